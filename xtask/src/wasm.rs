//! The WebAssembly modules: compiled, bound to JavaScript, and made small.

use std::path::{Path, PathBuf};

use crate::command::{Line, run};
use crate::{files, folders};

/// The features that Rust uses by default. With `--all-features`, some browsers would refuse the module.
const FEATURES: &str = "--enable-bulk-memory --enable-bulk-memory-opt --enable-sign-ext --enable-mutable-globals \
     --enable-nontrapping-float-to-int --enable-reference-types --enable-multivalue";
/// The flags that make a module small in gzip. The lowest kilobyte is unused, because it is the far end of the stack.
/// Sorting by name puts similar functions side by side, where gzip finds the repeats. Inlining would hide them.
/// A few cheap passes remove the locals that flattening adds. Further rounds of `-Oz` take longer and gain nothing in gzip.
const SMALL: &str = "--flatten --rereloop --simplify-locals --vacuum --merge-blocks --remove-unused-brs --remove-unused-names \
     --coalesce-locals -Oz --one-caller-inline-max-function-size=0 --low-memory-unused --reorder-functions-by-name \
     --strip-debug --strip-producers --strip-target-features";

/// Keeps functions with one caller apart, so that the module can be split by them. LLVM would inline those that cost less than
/// 15,000, at 5 an instruction; the other prices keep their ratio. The relocations show which function uses which constant.
const APART: &str = "-Cllvm-args=-inline-instr-cost=100 -Cllvm-args=-inline-call-penalty=500 -Cllvm-args=-inline-threshold=100 \
     -Clink-arg=--emit-relocs";

/// Compiler flags for the modules, but not for build scripts.
const FLAGS: &str = "CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUSTFLAGS";

/// Compiles SHA-512 as a loop instead of eighty unrolled rounds.
const COMPACT: &str = "--cfg sha2_backend_soft=\"compact\"";

/// Each module is built alone. Together they would share features, and the entry would contain Automerge and libp2p.
pub(crate) struct Module {
    package: &'static str,
    /// Built in the dev profile, with assertions.
    is_test: bool,
    features: &'static str,
    /// The stem of its file name.
    name: &'static str,
    /// Compiler flags for its own crate.
    flags: &'static str,
}

pub(crate) const ENTRY: Module = Module { flags: APART, ..Module::new("rejoin-wasm", "rejoin") };
pub(crate) const DOCUMENT: Module = Module::new("rejoin-document", "document");
pub(crate) const NETWORK: Module = Module::new("rejoin-network", "network");
pub(crate) const WEBRTC: Module = Module { features: "webrtc", ..NETWORK };
pub(crate) const SIMULATOR: Module = Module { is_test: true, ..Module::new("rejoin-same", "rejoin") };

impl Module {
    const fn new(package: &'static str, name: &'static str) -> Self {
        Self { package, is_test: false, features: "", name, flags: "" }
    }

    /// Compiles the module, and writes it with its JavaScript into `folder`.
    pub(crate) fn build(&self, top: &Path, folder: &Path) -> Result<(), String> {
        let Self { package, features, name, flags, .. } = self;
        let profile = if self.is_test { "dev" } else { "wasm" };
        let selection = format!("-p {package} --features={features} --profile {profile}");
        Line::parse(&format!("cargo rustc --locked {selection} --target wasm32-unknown-unknown -- {flags}"))
            .setting(FLAGS, format!("{} {COMPACT}", without_paths(top)?))
            .run(top)?;
        binder("bind").path(self.linked()).path(folder).path(name).run(top)
    }

    /// The file that cargo links.
    pub(crate) fn linked(&self) -> PathBuf {
        let profile = if self.is_test { "debug" } else { "wasm" };
        folders::target()
            .join(format!("wasm32-unknown-unknown/{profile}/{}.wasm", self.package.replace('-', "_")))
    }
}

/// A command of the tool in `wasm/bind`.
pub(crate) fn binder(command: &str) -> Line {
    let line = Line::parse("cargo run --quiet --locked --manifest-path wasm/bind/Cargo.toml --target-dir");
    line.path(folders::target().join("bind")).arguments(&["--", command])
}

/// Runs `wasm-opt` on a module of the npm package. Reuses the last result if module, flags and tool are unchanged.
pub(crate) fn shrink(package: &Path, module: &str) -> Result<(), String> {
    let command = format!("node_modules/.bin/wasm-opt {SMALL} {FEATURES} {module} -o {module}");
    let (file, result) = (package.join(module), folders::target().join("wasm-opt").join(module));
    let tool = files::read(&package.join("node_modules/binaryen/package.json"))?;
    let inputs = [command.as_bytes(), &tool, &files::read(&file)?].concat();
    files::make_once(&result, &inputs, || run(package, &command).and_then(|()| files::copy(&file, &result)))?;
    files::copy(&result, &file)
}

/// Flags that keep this machine's paths out of panic messages. The paths are private, and take space.
fn without_paths(top: &Path) -> Result<String, String> {
    run(top, "cargo fetch --quiet --locked --target wasm32-unknown-unknown")?;
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| Some(std::env::home_dir()?.join(".cargo"))).unwrap_or_default();
    let registries = files::entries(&home.join("registry/src"));
    let flags = registries.iter().map(|folder| format!("--remap-path-prefix={}/=", folder.display()));
    Ok(flags.collect::<Vec<_>>().join(" "))
}
