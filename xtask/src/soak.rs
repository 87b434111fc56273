//! The two soak tests: the sampled tests in full, and random cases for a given time.
//!
//! Random cases run in turns of a few minutes, each with new seeds. A turn runs simulated schedules, networks with the last release, property tests,
//! power cuts, bit flips and one fuzz target.
//! The run continues after a finding. The totals go to a report in the checkout; copy its table to docs/testing.md.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::command::Line;
use crate::scoreboard::{Board, Row};
use crate::{fuzz, workspace};

/// The simulator, fully optimised for long runs.
pub(crate) const SIMULATOR: &str = "cargo run --profile soak -p rejoin-sim --features planted --";
const STORE: &str = "cargo test --quiet --test store --";
/// The store tests to run. Each filter matches one test.
const CRASH: [&str; 2] = [
    "crash::a_power_cut_anywhere_loses_nothing_that_was_reported",
    "wal::a_power_cut_anywhere_loses_nothing_that_was_reported",
];
const FLIP: [&str; 2] =
    ["damage::a_flipped_bit_is_never_read", "wal::a_flipped_bit_in_the_log_is_never_read"];
/// Amounts for one turn, and for each of these tests.
const SCHEDULES: u64 = 5_000;
const MIXED_SCHEDULES: u64 = 100;
const IMAGES: u64 = 5_000;
const FLIPS: u64 = 1_000;
const FUZZ_SECONDS: u32 = 30;
const FILE: &str = "soak-report.md";

/// Runs in full what `cargo test` and CI only sample.
pub(crate) fn all_cases(top: &Path) -> Result<(), String> {
    let tests = format!("REJOIN_FULL=1 REJOIN_SEED={} cargo test --no-fail-fast", fresh());
    let runs = ["run --schedules 100000", "members --schedules 500", "twice --seeds 200"];
    let lines = [tests].into_iter().chain(runs.map(|words| format!("{SIMULATOR} {words}")));
    all_failures(lines.map(|line| Line::parse(&line).run(top)))
}

fn all_failures(results: impl IntoIterator<Item = Result<(), String>>) -> Result<(), String> {
    let failures: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}

/// Runs turns of random cases until the time is up, and writes the report after each.
pub(crate) fn random_cases(top: &Path, hours: f64) -> Result<(), String> {
    let time = Duration::try_from_secs_f64(hours * 3600.0).map_err(|_| format!("{hours} is no time"))?;
    let targets = fuzz::targets(top)?;
    fuzz::build(top)?;
    let begin = Instant::now();
    let mut board = Board::new(commit(top)?, word(top, "date -u +%Y-%m-%d")?);
    for turn in 0_usize.. {
        let target = &targets[turn % targets.len()];
        for step in 0..6 {
            if begin.elapsed() >= time {
                break;
            }
            match step {
                0 => simulate(top, &mut board)?,
                1 => mixed(top, &mut board)?,
                2 => properties(top, &mut board)?,
                3 => images(top, &mut board)?,
                4 => flips(top, &mut board)?,
                _ => fuzzed(top, &mut board, target)?,
            }
        }
        board.time = begin.elapsed();
        fs::write(top.join(FILE), board.to_string())
            .map_err(|error| format!("cannot write {FILE}: {error}"))?;
        println!("after {:.2} h:\n{board}", board.time.as_secs_f64() / 3600.0);
        if begin.elapsed() >= time {
            break;
        }
    }
    match board.findings() {
        0 => Ok(()),
        found => Err(format!("{found} findings, see {FILE}")),
    }
}

/// Returns a new seed from the clock.
fn fresh() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_nanos() % 1_000_000_000_007).unwrap_or_default()
}

fn word(top: &Path, command: &str) -> Result<String, String> {
    let (_, text) = Line::parse(command).capture(top)?;
    Ok(text.trim().to_owned())
}

/// Returns the commit id, with a note if the work tree has changes.
fn commit(top: &Path) -> Result<String, String> {
    let commit = word(top, "git rev-parse --short HEAD")?;
    let changes = word(top, "git status --porcelain")?;
    let others = changes.lines().filter(|line| !line.ends_with(FILE)).count();
    Ok(if others == 0 { commit } else { format!("{commit} with changes") })
}

fn simulate(top: &Path, board: &mut Board) -> Result<(), String> {
    let (schedules, seed) = (SCHEDULES.to_string(), fresh().to_string());
    let line = Line::parse(SIMULATOR).arguments(&[
        "run",
        "--keep-going",
        "--no-shrink",
        "--schedules",
        &schedules,
        "--seed",
        &seed,
    ]);
    println!("==> {line}");
    let (went_well, text) = line.capture(top)?;
    let [count, events, hours] =
        sums(&text, [" schedules, ", " events, ", " simulated hours"]).ok_or_else(|| failed(&line, &text))?;
    board.add(Row::Schedules, count);
    board.add(Row::Events, events);
    board.add(Row::SimulatedHours, hours);
    let violations: Vec<&str> = text.lines().filter(|line| line.contains(" first with seed ")).collect();
    for violation in &violations {
        board.found(Row::Schedules, violation.trim());
    }
    if !went_well && violations.is_empty() {
        board.found(Row::Schedules, &format!("`{line}` failed"));
    }
    Ok(())
}

fn mixed(top: &Path, board: &mut Board) -> Result<(), String> {
    let tests = workspace::NATIVE.replace("--no-run", "--quiet --test mixed");
    seeded(
        top,
        board,
        Row::Mixed,
        MIXED_SCHEDULES,
        &format!("REJOIN_SCHEDULES={MIXED_SCHEDULES} cargo {tests}"),
    )
}

/// CI gives the property tests the same seed each time. Most of them are unit tests.
fn properties(top: &Path, board: &mut Board) -> Result<(), String> {
    seeded(top, board, Row::Seeds, 1, "cargo test --quiet --lib")
}

/// Runs tests with a new seed. They count as `cases` if they pass.
fn seeded(top: &Path, board: &mut Board, row: Row, cases: u64, command: &str) -> Result<(), String> {
    let line = Line::parse(&format!("REJOIN_SEED={} {command}", fresh()));
    println!("==> {line}");
    match line.start(top)?.success() {
        true => board.add(row, cases),
        false => board.found(row, &format!("`{line}` failed")),
    }
    Ok(())
}

fn images(top: &Path, board: &mut Board) -> Result<(), String> {
    let setting = format!("REJOIN_CRASH_IMAGES={IMAGES}");
    CRASH.iter().try_for_each(|test| store_test(top, board, Row::Images, &setting, test, " images of "))
}

fn flips(top: &Path, board: &mut Board) -> Result<(), String> {
    let setting = format!("REJOIN_BIT_FLIPS={FLIPS}");
    FLIP.iter().try_for_each(|test| store_test(top, board, Row::Flips, &setting, test, " flips: "))
}

/// Runs a store test, and counts the number that it prints before `mark`.
fn store_test(
    top: &Path,
    board: &mut Board,
    row: Row,
    setting: &str,
    test: &str,
    mark: &str,
) -> Result<(), String> {
    let line = format!("{setting} REJOIN_SEED={} {STORE} {test} --exact --nocapture", fresh());
    let line = Line::parse(&line);
    println!("==> {line}");
    let (went_well, text) = line.capture(top)?;
    let [count] = sums(&text, [mark]).ok_or_else(|| failed(&line, &text))?;
    board.add(row, count);
    if !went_well {
        board.found(row, &format!("`{line}` failed"));
    }
    Ok(())
}

fn fuzzed(top: &Path, board: &mut Board, target: &str) -> Result<(), String> {
    println!("==> fuzz {target}, {FUZZ_SECONDS} s");
    let fuzzed = fuzz::one(top, target, FUZZ_SECONDS)?;
    board.add(Row::Executions, fuzzed.executions);
    if let Some(file) = fuzzed.broke {
        board.found(Row::Executions, &format!("`{}`", fuzz::repeat(target, &file)));
    }
    Ok(())
}

fn failed(line: &Line, text: &str) -> String {
    format!("`{line}` did not say what it did:\n{text}")
}

/// Parses the number before each mark, from the first line that has them all.
fn sums<const N: usize>(text: &str, marks: [&str; N]) -> Option<[u64; N]> {
    let number =
        |line: &str, mark: &str| -> Option<u64> { line.split_once(mark)?.0.rsplit(' ').next()?.parse().ok() };
    text.lines().find_map(|line| {
        let found: Option<Vec<u64>> = marks.iter().map(|mark| number(line, mark)).collect();
        found?.try_into().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_are_parsed_from_the_output() {
        let text = "base seed 9\n120 schedules, 24000 events, 7 simulated hours in 1.0 s\n";
        let marks = [" schedules, ", " events, ", " simulated hours"];
        assert_eq!(sums(text, marks), Some([120, 24_000, 7]));
        assert_eq!(sums("50 images of 659 events in 1s: 0 wrong", [" images of "]), Some([50]));
        assert_eq!(sums("running 0 tests", [" images of "]), None);
    }

    /// One failed test ended the soak before the simulator had started.
    #[test]
    fn a_failure_hides_no_later_one() {
        assert_eq!(
            all_failures([Err("tests".into()), Ok(()), Err("members".into())]),
            Err("tests\nmembers".into())
        );
        assert_eq!(all_failures([Ok(())]), Ok(()));
    }

    #[test]
    fn each_seed_is_new() {
        assert_ne!(fresh(), fresh());
    }
}
