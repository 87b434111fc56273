//! Runs steps in their lanes and times them. If the first step passes, all others run, so one run shows every failure.

use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;
use std::{env, thread};

use crate::command::Line;
use crate::steps::{self, Lane, Step};
use crate::{cache, files, folders, setup};

/// Runs its arguments, and writes their CPU time to the file `$0`.
const TIMED: &str = r#""$@" 2>&1; code=$?; LC_ALL=C; times > "$0"; exit $code"#;

/// How many lines of a failed step are repeated at the end of the run.
const REPEATED_LINES: usize = 40;

struct Finished {
    name: &'static str,
    seconds: f64,
    /// CPU seconds, or why the step failed.
    outcome: Result<f64, String>,
}

/// Runs steps on a copy of the checkout.
pub(crate) fn test(top: &Path, steps: &[&Step]) -> Result<(), String> {
    let _lock = cache::lock(top, &folders::source())?;
    setup::install_missing(top)?;
    setup::system_package(top, "ip -V", "iproute2")?;
    setup::system_package(top, "nft --version", "nftables")?;
    setup::system_package(top, "openssl version", "openssl")?;
    setup::system_package(top, "curl --version", "curl")?;
    cache::copy_checkout(top)?;
    // A copy, because cargo replaces this program when the checkout changes during the run.
    let xtask = folders::target().join("xtask");
    files::copy(&env::current_exe().map_err(|error| error.to_string())?, &xtask)?;
    let commit = Line::parse("git rev-parse HEAD").capture(top)?.1;
    let seed = commit.get(..12).and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or(1);
    all(steps, |step| in_child(&xtask, step, seed))
}

/// Runs a step as a process, which has its own priority and CPU time. Returns its CPU seconds.
fn in_child(xtask: &Path, step: &Step, seed: u64) -> Result<f64, String> {
    let times = folders::target().join(format!("{}.times", step.name));
    let niceness = step.lane.niceness();
    let line = Line::parse(&format!("nice -n {niceness} sh -c")).arguments(&[TIMED]);
    let line =
        line.path(&times).path(xtask).arguments(&["step", step.name]).setting(steps::SEED, seed.to_string());
    let (passed, text) = if step.lane.is_live() {
        line.follow(&folders::source())?
    } else {
        line.capture(&folders::source())
            .inspect(|(_, text)| println!("\n--- output of {}\n{text}", step.name))?
    };
    if passed { Ok(cpu_seconds(&files::read_text(&times)?)) } else { Err(last_lines(&text)) }
}

fn last_lines(text: &str) -> String {
    let lines: Vec<_> = text.lines().filter(|line| !line.is_empty() && !line.ends_with("... ok")).collect();
    lines[lines.len().saturating_sub(REPEATED_LINES)..].join("\n")
}

/// Sums what the shell's `times` prints, such as `1m2.5s 0m0.1s`.
fn cpu_seconds(times: &str) -> f64 {
    let seconds = |word: &str| {
        let (minutes, seconds) = word.strip_suffix('s')?.split_once('m')?;
        Some(minutes.parse::<f64>().ok()? * 60.0 + seconds.parse::<f64>().ok()?)
    };
    times.split_whitespace().filter_map(seconds).sum()
}

fn all(steps: &[&Step], start: impl Fn(&Step) -> Result<f64, String> + Sync) -> Result<(), String> {
    let (begin, finished) = (Instant::now(), Mutex::new(Vec::<Finished>::new()));
    let finished = || finished.lock().expect("no lane panics while it holds the lock");
    let lane = |lane| steps.iter().copied().filter(move |step| step.lane == lane);
    let is_stopped = AtomicBool::new(false);
    let run = |step: &Step| {
        if is_stopped.load(Relaxed) {
            return;
        }
        println!("\n=== {}: {}", step.name, step.about);
        let begin = Instant::now();
        let (outcome, seconds) = (start(step), begin.elapsed().as_secs_f64());
        println!("=== {}: {} after {seconds:.0} s", step.name, if outcome.is_ok() { "ok" } else { "FAILED" });
        is_stopped.fetch_or(step.lane == Lane::First && outcome.is_err(), Relaxed);
        finished().push(Finished { name: step.name, seconds, outcome });
    };
    thread::scope(|scope| {
        let packing = scope.spawn(|| lane(Lane::Packing).for_each(run));
        scope.spawn(|| lane(Lane::Background).for_each(run));
        lane(Lane::First).for_each(run);
        scope.spawn(|| lane(Lane::Rust).for_each(run));
        packing.join().expect("running a step does not panic");
        lane(Lane::Package).for_each(run);
    });
    report(&finished(), steps.len(), begin.elapsed().as_secs_f64())
}

fn report(finished: &[Finished], steps: usize, seconds: f64) -> Result<(), String> {
    println!("\nstep       seconds  CPU seconds");
    for Finished { name, seconds, outcome } in finished {
        let cpu = outcome.as_ref().map_or("FAILED".into(), |cpu| format!("{cpu:.0}"));
        println!("{name:<10} {seconds:>7.0}  {cpu:>11}");
    }
    let cpu: f64 = finished.iter().flat_map(|step| &step.outcome).sum();
    println!("whole run  {seconds:>7.0}  {cpu:>11.0}");
    let failure = |Finished { name, outcome, .. }: &Finished| {
        let why = outcome.as_ref().err()?;
        Some(format!("`{name}` failed with:\n{why}\nRepeat it with `cargo xtask test {name}`"))
    };
    let failures: Vec<_> = finished.iter().filter_map(failure).collect();
    if !failures.is_empty() {
        return Err(failures.join("\n\n"));
    }
    println!("all {steps} steps passed");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_failure(failing: &str) -> (Result<(), String>, Vec<&'static str>) {
        let started = Mutex::new(Vec::new());
        let result = all(&steps::named(&[]).unwrap(), |step| {
            started.lock().unwrap().push(step.name);
            if step.name == failing { Err("planted".into()) } else { Ok(1.0) }
        });
        (result, started.into_inner().unwrap())
    }

    #[test]
    fn every_step_runs_after_those_that_it_needs() {
        let (result, started) = with_failure("");
        assert_eq!((result, started.len()), (Ok(()), steps::ALL.len()));
        let place = |name| started.iter().position(|started| *started == name);
        for (earlier, later) in [("test", "workspace"), ("test", "node"), ("npm", "node")] {
            assert!(place(earlier) < place(later), "{started:?}");
        }
    }

    #[test]
    fn a_failure_in_any_lane_fails_the_run() {
        for Step { name, .. } in steps::ALL {
            assert!(with_failure(name).0.unwrap_err().ends_with(&format!("`cargo xtask test {name}`")));
        }
        assert!(!with_failure("test").1.contains(&"workspace"));
    }

    /// Other lanes went on for minutes after a test had failed. A shortened log then lacked its message.
    #[test]
    fn the_run_ends_with_the_message_of_each_failure() {
        let failed = |name| {
            let text = format!("{}{name} broke\n{}", "noise\n".repeat(99), "test a ... ok\n".repeat(99));
            Finished { name, seconds: 1.0, outcome: Err(last_lines(&text)) }
        };
        let end = report(&[failed("node"), failed("docs")], 2, 1.0).unwrap_err();
        assert!(end.contains("node broke") && end.contains("docs broke"), "{end}");
        assert_eq!(end.matches("noise").count(), 2 * (REPEATED_LINES - 1));
    }

    #[test]
    fn cpu_time_is_user_plus_system() {
        assert_eq!(cpu_seconds("0m0.000s 0m0.000s\n2m1.500s 0m3.250s\n"), 124.75);
    }
}
