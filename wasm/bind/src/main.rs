//! Post-processes a module that cargo built, for the npm package.
//!
//! | command | what it does |
//! |---|---|
//! | `bind MODULE FOLDER NAME` | generates the bindings: `NAME_bg.wasm`, `glue.js` and `glue.d.ts` in a folder |
//! | `mark MODULE OUT` | instruments a module to record which functions run |
//! | `split MODULE LINKED PLACES OUT...` | splits a module. `PLACES` lists function indexes, each with the first part that needs it. `LINKED` is the module before `bind` |

use std::collections::BTreeMap;
use std::env;
use std::fs;
use std::path::Path;
use std::process::ExitCode;

use walrus::Module;
use wasm_bindgen_cli_support::Bindgen;

mod acts;
mod split;
mod uses;

type Error = Box<dyn std::error::Error>;

/// The linker's custom sections. [`uses`] reads them; other tools cannot.
const NOTES: [&str; 3] = ["linking", "reloc.CODE", "reloc.DATA"];

fn main() -> ExitCode {
    let words: Vec<String> = env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let done = match words[..] {
        ["bind", module, folder, name] => bind(module, Path::new(folder), name),
        ["mark", module, out] => mark(module, out),
        ["split", module, linked, places, ref parts @ ..] if !parts.is_empty() => {
            split(module, linked, places, parts)
        }
        _ => Err("takes `bind MODULE FOLDER NAME`, `mark MODULE OUT` or `split MODULE LINKED PLACES OUT...`"
            .into()),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("rejoin-bind: {}: {error}", words.join(" "));
            ExitCode::FAILURE
        }
    }
}

fn bind(module: &str, folder: &Path, name: &str) -> Result<(), Error> {
    fs::create_dir_all(folder)?;
    let mut linked = Module::from_file(module)?;
    split::tag(&mut linked);
    NOTES.iter().for_each(|name| drop(linked.customs.remove_raw(name)));
    let mut bindgen = Bindgen::new();
    bindgen.input_bytes(name, linked.emit_wasm()).out_name(name).typescript(true);
    // The package locates the module itself. With the glue's default path, some bundlers emit a second copy.
    bindgen.web(true)?.omit_default_module_path(true).remove_producers_section(true);
    bindgen.generate(folder)?;
    for end in ["js", "d.ts"] {
        fs::rename(folder.join(format!("{name}.{end}")), folder.join(format!("glue.{end}")))?;
    }
    portable_types(&folder.join("glue.d.ts"))
}

/// Makes the generated types compile in any project. As generated, they need the `dom` and `esnext.disposable` libraries.
fn portable_types(file: &Path) -> Result<(), Error> {
    let types = fs::read_to_string(file)?;
    let (classes, _) = types.split_once("export type InitInput").ok_or("the types have no `InitInput`")?;
    let init = "export default function init(options: { module_or_path: unknown }): Promise<unknown>;";
    Ok(fs::write(file, format!("/// <reference lib=\"esnext.disposable\" />\n{classes}{init}\n"))?)
}

fn mark(module: &str, out: &str) -> Result<(), Error> {
    Ok(fs::write(out, split::mark(&fs::read(module)?)?)?)
}

fn split(module: &str, linked: &str, places: &str, parts: &[&str]) -> Result<(), Error> {
    let uses = uses::Uses::read(&fs::read(linked)?)?;
    let mut ran = BTreeMap::new();
    for line in fs::read_to_string(places)?.lines() {
        let (place, part) =
            line.split_once(' ').ok_or_else(|| format!("`{line}` is no place and its part"))?;
        ran.insert(place.parse()?, part.parse()?);
    }
    let made = split::split(&fs::read(module)?, &uses, &ran, parts.len())?;
    Ok(parts.iter().zip(made).try_for_each(|(file, part)| fs::write(file, part))?)
}
