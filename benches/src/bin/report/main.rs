//! Runs each benchmark program on each workload, one process at a time, and writes the report.
//!
//! | module | what it holds |
//! |---|---|
//! | [`plan`] | the workloads, contenders, metrics and goals |
//! | [`goal`] | what a goal is, and whether it is met |
//! | [`parts`] | lower bounds, from parts that are measured alone |
//! | [`run`] | one process for each round; medians |
//! | [`table`] | the page in Markdown |
//! | [`plot`] | the pictures |
//! | [`instructions`] | instructions a row, when asked for |
//! | [`machine`] | the hardware and the library versions |

mod goal;
mod instructions;
mod machine;
mod parts;
mod plan;
mod plot;
mod run;
mod table;

use std::path::PathBuf;
use std::process::ExitCode;

use crate::run::Outcomes;

/// How much to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Amount {
    /// The full sizes.
    Full,
    /// A tenth of the rows and fewer rounds, as a smoke test.
    Quick,
}

struct Arguments {
    amount: Amount,
    only: Option<String>,
    instructions: bool,
    /// The folder for the page and its plots. Without it, the page is printed.
    docs: Option<PathBuf>,
    /// Figures of a run that was interrupted.
    resume: Option<PathBuf>,
}

fn arguments() -> Result<Arguments, String> {
    let mut found =
        Arguments { amount: Amount::Full, only: None, instructions: false, docs: None, resume: None };
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or(format!("`{word}` needs a value"));
        match word.as_str() {
            "--quick" => found.amount = Amount::Quick,
            "--instructions" => found.instructions = true,
            "--only" => found.only = Some(value()?),
            "--resume" => found.resume = Some(PathBuf::from(value()?)),
            "--docs" => found.docs = Some(PathBuf::from(value()?)),
            _ => {
                return Err(format!(
                    "`{word}` is not known; there are --quick, --only W5, --resume FILE and --docs FOLDER"
                ));
            }
        }
    }
    Ok(found)
}

fn main() -> ExitCode {
    match arguments().and_then(|arguments| report(&arguments)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            eprintln!("bench-report: {problem}");
            ExitCode::FAILURE
        }
    }
}

fn report(arguments: &Arguments) -> Result<(), String> {
    if arguments.instructions {
        print!("{}", instructions::table()?);
        return Ok(());
    }
    let mut sections = plan::sections();
    if let Some(only) = &arguments.only {
        sections.retain(|section| section.id == only);
        if sections.is_empty() {
            return Err(format!("no workload is called `{only}`"));
        }
    }
    let name = format!("rejoin-bench-{}.tsv", std::process::id());
    let notes = arguments.resume.clone().unwrap_or_else(|| std::env::temp_dir().join(name));
    eprintln!("figures are noted in {0}; after an interruption go on with --resume {0}", notes.display());
    let outcomes = Outcomes::measure(&sections, arguments.amount, &notes)?;
    let page = table::page(&sections, &outcomes, arguments.amount);
    let Some(folder) = &arguments.docs else {
        print!("{page}");
        return Ok(());
    };
    let file = folder.join("benchmarks.md");
    std::fs::write(&file, page).map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    plot::draw(&outcomes, folder)?;
    println!("written: {}", file.display());
    Ok(())
}
