//! Finds races: repeats the tests of real nodes, while `stall.c` makes their threads sleep at random. It needs Linux.

use std::path::Path;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use crate::command::Line;
use crate::{folders, workspace};

/// The test programs that run nodes on several threads.
const PROGRAMS: [&str; 6] = ["library", "nodes", "tool", "lab", "fleet", "agreement"];
/// Tests that run at once. They sleep most of the time.
const AT_ONCE: usize = 16;
/// Charged for each run besides its time, or the shortest tests would get nearly all runs.
const FEE: Duration = Duration::from_secs(2);

/// Gives each test whose name contains `filter` an equal share of the time, and prints each failure.
pub(crate) fn run(top: &Path, minutes: u16, filter: &str) -> Result<(), String> {
    let library = folders::target().join("stall.so");
    let programs = workspace::test_programs(top, &PROGRAMS)?;
    Line::parse("cc -O2 -Wall -Wextra -Werror -shared -fPIC xtask/src/stall.c -ldl -o")
        .path(&library)
        .run(top)?;
    let mut tests = Vec::new();
    for (program, folder) in &programs {
        let list = Line::of(program, "--list").arguments(&[filter]).output(folder)?;
        for name in list.lines().filter_map(|line| line.strip_suffix(": test")) {
            // With more workers than cores, other tasks go on while one sleeps.
            let line = Line::parse("TOKIO_WORKER_THREADS=6 timeout 300").setting("LD_PRELOAD", &library);
            tests.push((line.path(program).arguments(&["--exact", name]), folder));
        }
    }
    if tests.is_empty() {
        return Err(format!("no test of {} has `{filter}` in its name", PROGRAMS.join(", ")));
    }
    let end = Instant::now() + Duration::from_secs(60 * u64::from(minutes));
    let outcomes = repeat(tests.len(), end, |test| {
        let (line, folder) = &tests[test];
        let (passed, text) = line.capture(folder).unwrap_or_else(|why| (false, why));
        if !passed {
            println!("==> {line}\n{text}");
        }
        passed
    });
    let failed = outcomes.iter().filter(|passed| !**passed).count();
    println!("{} tests, {} runs", tests.len(), outcomes.len());
    if failed == 0 { Ok(()) } else { Err(format!("{failed} runs failed: their output is above")) }
}

/// Always runs the test that has had the least time. Returns whether each run passed.
fn repeat(tests: usize, end: Instant, run: impl Fn(usize) -> bool + Sync) -> Vec<bool> {
    let spent = Mutex::new(vec![Duration::ZERO; tests]);
    let spent = || spent.lock().expect("no thread panics while it holds the lock");
    let turn = || {
        let begin = Some(Instant::now()).filter(|now| *now < end)?;
        let mut times = spent();
        let test = (0..tests).min_by_key(|test| times[*test])?;
        times[test] += FEE;
        drop(times);
        let passed = run(test);
        spent()[test] += begin.elapsed();
        Some(passed)
    };
    thread::scope(|scope| {
        let threads = [(); AT_ONCE].map(|()| scope.spawn(|| std::iter::from_fn(&turn).collect::<Vec<_>>()));
        threads.into_iter().flat_map(|thread| thread.join().expect("a turn does not panic")).collect()
    })
}
