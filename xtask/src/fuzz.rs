//! Runs the fuzz targets of the workspace `fuzz`. If cargo-fuzz is missing, it is built in the cache.

use std::fs;
use std::path::Path;

use crate::command::Line;
use crate::setup;

/// Seconds for each target, unless asked otherwise.
pub(crate) const SECONDS: u32 = 60;
const CARGO_FUZZ: &str = "0.13.2";
/// The targets contain no `unsafe`. An address sanitizer would find nothing, halve the speed, and need nightly Rust.
const BUILD: &str = "cargo-fuzz build --sanitizer none";
const RUN: &str = "cargo-fuzz run --sanitizer none";
const SEEDS: &str = "cargo run --quiet -p rejoin-fuzz -- seeds fuzz/corpus";
/// How libFuzzer's output names the end of loading the corpus, the number of runs, and the file of a failing input.
const LOADED: &str = "\tINITED";
const EXECUTIONS: &str = "stat::number_of_executed_units:";
const KEPT: &str = "Test unit written to ";

/// What a run of one target did.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Fuzzed {
    /// The inputs of the corpus, which earlier runs have tried.
    known: u64,
    /// The new inputs.
    pub(crate) executions: u64,
    /// The file with the failing input.
    pub(crate) broke: Option<String>,
}

/// Runs one target or all, each for `seconds`. A finding does not stop the others.
pub(crate) fn run(top: &Path, only: Option<&str>, seconds: u32) -> Result<(), String> {
    let targets: Vec<String> =
        targets(top)?.into_iter().filter(|target| only.is_none_or(|only| only == target)).collect();
    if targets.is_empty() {
        return Err(format!("no target is called `{}`", only.unwrap_or_default()));
    }
    build(top)?;
    let mut broken = Vec::new();
    for target in targets {
        println!("==> {target}, {seconds} s");
        let fuzzed = one(top, &target, seconds)?;
        println!("<== {target}: {} new inputs", fuzzed.executions);
        if let Some(file) = fuzzed.broke {
            println!("    breaks on {file}. To repeat it:\n    {}", repeat(&target, &file));
            broken.push(target);
        }
    }
    if broken.is_empty() { Ok(()) } else { Err(format!("broken: {}", broken.join(", "))) }
}

/// How to run an input again without a fuzzer.
pub(crate) fn repeat(target: &str, file: &str) -> String {
    format!("cargo run -p rejoin-fuzz -- run {target} {file}")
}

/// The names of the targets, sorted.
pub(crate) fn targets(top: &Path) -> Result<Vec<String>, String> {
    let folder = top.join("fuzz/fuzz_targets");
    let cannot = |error| format!("cannot read {}: {error}", folder.display());
    let mut names = Vec::new();
    for entry in fs::read_dir(&folder).map_err(cannot)? {
        let path = entry.map_err(cannot)?.path();
        names.extend(path.file_stem().and_then(|name| name.to_str()).map(str::to_owned));
    }
    names.sort();
    Ok(names)
}

/// Builds all targets and makes their seeds.
pub(crate) fn build(top: &Path) -> Result<(), String> {
    Line::parse(SEEDS).run(top)?;
    with_tool(top, BUILD)?.run(top)
}

fn with_tool(top: &Path, command: &str) -> Result<Line, String> {
    Ok(Line::parse(command).setting("PATH", &setup::cargo_tool(top, "cargo-fuzz", "cargo-fuzz", CARGO_FUZZ)?))
}

/// Runs one built target until its time is over or it fails.
pub(crate) fn one(top: &Path, target: &str, seconds: u32) -> Result<Fuzzed, String> {
    long_enough(seconds, &|seconds| once(top, target, seconds))
}

/// The time of a run includes loading the corpus, which grows. So a run that tried fewer new inputs than known ones is
/// followed by a longer one.
fn long_enough(seconds: u32, run: &impl Fn(u32) -> Result<Fuzzed, String>) -> Result<Fuzzed, String> {
    let fuzzed = run(seconds)?;
    if fuzzed.broke.is_some() || fuzzed.executions >= fuzzed.known {
        return Ok(fuzzed);
    }
    let longer = long_enough(2 * seconds, run)?;
    Ok(Fuzzed { executions: fuzzed.executions + longer.executions, ..longer })
}

fn once(top: &Path, target: &str, seconds: u32) -> Result<Fuzzed, String> {
    let limits = [
        target.to_owned(),
        "--".to_owned(),
        format!("-max_total_time={seconds}"),
        "-max_len=8192".to_owned(),
        // An input that takes longer, or more memory, is a finding too.
        "-timeout=10".to_owned(),
        "-rss_limit_mb=2048".to_owned(),
        "-print_final_stats=1".to_owned(),
    ];
    let line = with_tool(top, RUN)?.arguments(&limits.each_ref().map(String::as_str));
    let (went_well, text) = line.capture(top)?;
    read(&text, went_well).ok_or_else(|| format!("`{line}` failed:\n{text}"))
}

/// Reads what libFuzzer printed; `None` when it did not run.
fn read(text: &str, went_well: bool) -> Option<Fuzzed> {
    let after = |mark: &str| text.lines().find_map(|line| line.split_once(mark)).map(|(_, rest)| rest.trim());
    let known = text.lines().find_map(|line| line.split_once(LOADED)?.0.strip_prefix('#')?.parse().ok());
    let all = after(EXECUTIONS).and_then(|number| number.parse::<u64>().ok());
    let broke = after(KEPT).map(str::to_owned);
    match known.zip(all) {
        Some((known, all)) if went_well || broke.is_some() => {
            Some(Fuzzed { known, executions: all - known, broke })
        }
        // After a crash, libFuzzer may print no statistics.
        _ => broke.is_some().then_some(Fuzzed { known: 0, executions: 0, broke }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Most turns of a soak once spent all their time on loading the corpus.
    #[test]
    fn a_run_is_repeated_until_it_tries_new_inputs_or_fails() {
        let tried = |broke: Option<&str>| {
            // Ten inputs a second, of which the first 500 are known.
            let run = |seconds| {
                let executions = (10 * u64::from(seconds)).saturating_sub(500);
                Ok(Fuzzed { known: 500, executions, broke: broke.map(str::to_owned) })
            };
            long_enough(30, &run).unwrap().executions
        };
        assert_eq!(tried(None), 100 + 700);
        assert_eq!(tried(Some("crash-1")), 0);
    }

    #[test]
    fn what_a_fuzzer_prints_is_read() {
        let stats = "#34\tINITED cov: 9\n#1234\tDONE\nstat::number_of_executed_units: 1234\nstat::average_exec_per_sec: 3\n";
        assert_eq!(read(stats, true), Some(Fuzzed { known: 34, executions: 1200, broke: None }));
        let broken = format!("artifact_prefix='x/'; Test unit written to x/crash-1\n{stats}");
        let expected = Fuzzed { known: 34, executions: 1200, broke: Some("x/crash-1".to_owned()) };
        assert_eq!(read(&broken, false), Some(expected));
        assert_eq!(read("error: no such command", false), None);
        assert_eq!(read(stats, false), None, "it ended badly and kept nothing");
    }
}
