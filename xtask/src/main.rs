//! The project's own commands, run as `cargo xtask COMMAND` from the top of the repository.
//!
//! | modules | job |
//! |---|---|
//! | [`steps`], [`run`] | the checks of CI, and their runner |
//! | [`cache`], [`setup`], [`command`], [`files`], [`node`] | the build folder, missing tools, processes, files, a running node |
//! | [`workspace`], [`wasm`], [`npm`], [`dist`] | builds and packages |
//! | [`npm_tests`], [`install`], [`quick_start`], [`observe`], [`gateway`], [`wasm_pack`] | checks that need more than cargo |
//! | [`soak`], [`scoreboard`], [`stall`], [`fuzz`], [`mod@bench`] | long runs |
//! | [`web`], [`playground`] | the example pages |

mod bench;
mod cache;
mod command;
mod dist;
mod files;
mod folders;
mod fuzz;
mod gateway;
mod install;
mod node;
mod npm;
mod npm_tests;
mod observe;
mod playground;
mod quick_start;
mod run;
mod scoreboard;
mod setup;
mod soak;
mod stall;
mod steps;
mod wasm;
mod wasm_pack;
mod web;
mod workspace;

use std::env;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::command::Line;

const HELP: &str = "\
Usage: cargo xtask COMMAND, at the top of the repository. Builds are kept in ${XDG_CACHE_HOME:-~/.cache}/rejoin.

Check
    test [STEP...]      run every step of CI, or the named ones; --quick is `test format clippy`
    steps               list the steps
    npm-test            test the npm package in Node, in Chromium and with bundlers; as root, since a test mounts a disk
    gateway [--load] [PROGRAM]
                        check the HTTP gateway with schemathesis; --load measures the optimised one. PROGRAM is a built `rejoin`
    wasm-pack           build the bare classes with wasm-pack, and use them in Node
    webrtc              build and test the experimental WebRTC transport

Pack
    npm                 the npm package, into target/npm
    dist                the crates, the npm packages and an archive of the command, into target/dist

Run for long
    soak                every case that the tests only sample
    soak --hours N      new schedules, seeds, power cuts, flipped bits and fuzzing for N hours, summed in
                        soak-report.md
    stall MINUTES [NAME]
                        find races: repeat the tests of real nodes while their threads sleep at random; needs Linux
    sim -- ARGS         the optimised simulator, for example: sim -- run --schedules 1000
    lab                 real processes: ten partitions, fifty kills, 100,000 rows, twenty interrupted bulk syncs
    scale               optimised: the cost of a write in meshes of 5 to 40 nodes, and 1,000 devices at a hub
    asleep              optimised: a hub with 100,000 sleeping spaces; needs 10 GB in the temporary folder
    fuzz [--seconds N] [TARGET]
                        one fuzz target or all, each for N seconds (60)
    bench               measure rejoin beside its peers, into docs/benchmarks.md; --resume FILE continues a run.
                        These only print: --quick (a tenth), --only W5, --instructions (valgrind), --micro

Show
    web [--port N] [--host] [--data DIR]
                        serve the shared board with a node; --host lets other devices in this network open it
    playground [--port N]
                        serve a page with three replicas that you can disconnect
";

/// Real processes under faults, at full length.
const LAB: &str = "REJOIN_LAB_PARTITIONS=10 REJOIN_LAB_SECONDS=30 REJOIN_LAB_KILLS=50 REJOIN_LAB_ROWS=100000 \
     REJOIN_LAB_CHANGES=1000 REJOIN_LAB_INTERRUPTIONS=20 REJOIN_LAB_STREAMED=1000000 REJOIN_LAB_FAULTS=1000 \
     cargo test --test lab -- --nocapture --test-threads 1";

/// A hub with very many sleeping spaces, with the optimised command.
const ASLEEP: &str = "REJOIN_LAB_ASLEEP=100000 REJOIN_LAB_WOKEN=1000 REJOIN_LAB_AWAKE=500 REJOIN_LAB_STRANGER_SECONDS=20 \
     cargo test --release -p rejoin-cli --test lab -- --nocapture a_hub_opens_only";

/// Meshes and hubs at full size, with the optimised command.
fn scale(top: &Path) -> Result<(), String> {
    const RUN: &str = "cargo test --release -p rejoin-cli --test lab -- --nocapture";
    command::run(top, &format!("REJOIN_LAB_MESHES=5,10,20,40 REJOIN_LAB_WRITES=24 {RUN} of_a_mesh"))?;
    let hub = |spaces| format!("REJOIN_LAB_DEVICES=1000 REJOIN_LAB_SPACES={spaces} {RUN} at_a_hub");
    [1, 1000].into_iter().try_for_each(|spaces| command::run(top, &hub(spaces)))
}

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["test", "--quick"] => test(&["test", "format", "clippy"]),
        // Deprecated: there is no time limit, because no step may be left out.
        ["test", "--minutes", _] => test(&[]),
        ["test", names @ ..] => test(names),
        // Started by the runner, which holds the cache's lock.
        ["step", name] => done(steps::named(&[name]).and_then(|steps| (steps[0].work)(&top()))),
        ["steps"] => {
            steps::ALL.iter().for_each(|step| println!("{:<10} {}", step.name, step.about));
            ExitCode::SUCCESS
        }
        ["sim", "--", rest @ ..] | ["sim", rest @ ..] => {
            with_cache(|top| Line::parse(soak::SIMULATOR).arguments(rest).become_it(top))
        }
        ["lab"] => with_cache(|top| command::run(top, LAB)),
        ["asleep"] => with_cache(|top| command::run(top, ASLEEP)),
        ["scale"] => with_cache(scale),
        ["soak"] => with_cache(soak::all_cases),
        ["stall", rest @ ..] => match rest.split_first().map(|(minutes, name)| (minutes.parse(), name)) {
            Some((Ok(minutes @ 1..), name @ ([] | [_]))) => {
                with_cache(|top| stall::run(top, minutes, &name.concat()))
            }
            _ => usage("`stall` takes whole minutes, and at most one part of a test's name"),
        },
        ["dist"] => with_cache(dist::run),
        ["fuzz", rest @ ..] => match fuzz_arguments(rest) {
            Some((seconds, target)) => with_cache(|top| fuzz::run(top, target, seconds)),
            None => usage("`fuzz` takes --seconds N and the name of a target"),
        },
        ["soak", "--hours", hours] => match hours.parse() {
            Ok(hours) => with_cache(|top| soak::random_cases(top, hours)),
            Err(_) => usage("`soak` takes --hours and a number"),
        },
        ["bench", rest @ ..] => match bench::Bench::parse(rest) {
            Ok(bench) => with_cache(|top| bench.run(top)),
            Err(problem) => usage(&problem),
        },
        ["fresh"] => with_cache(install::run),
        ["npm"] => with_cache(npm::pack),
        ["npm-test" | "browser"] => with_cache(npm_tests::all),
        ["webrtc"] => with_cache(npm_tests::webrtc),
        ["gateway", rest @ ..] => with_cache(|top| gateway::command(top, rest)),
        ["observe"] => with_cache(observe::run),
        ["playground"] => with_cache(|top| playground::run(top, playground::PORT)),
        ["playground", "--port", port] => match port.parse() {
            Ok(port) => with_cache(|top| playground::run(top, port)),
            Err(_) => usage("`playground` takes --port and a number below 65536"),
        },
        ["web", rest @ ..] => match web::Web::parse(rest) {
            Ok(web) => with_cache(|top| web.run(top)),
            Err(problem) => usage(&problem),
        },
        ["wasm-pack"] => with_cache(wasm_pack::run),
        ["help" | "--help" | "-h"] => {
            print!("{HELP}");
            ExitCode::SUCCESS
        }
        [] => usage("no command given"),
        ["soak", ..] => usage("`soak` takes --hours and a number"),
        [unknown, ..] => usage(&format!("no command is called `{unknown}`")),
    }
}

/// Seconds for each target, and which one if not all.
fn fuzz_arguments<'a>(words: &[&'a str]) -> Option<(u32, Option<&'a str>)> {
    let (seconds, rest) = match words {
        ["--seconds", seconds, rest @ ..] => (seconds.parse().ok()?, rest),
        rest => (fuzz::SECONDS, rest),
    };
    match rest {
        [] => Some((seconds, None)),
        [target] if !target.starts_with('-') => Some((seconds, Some(target))),
        _ => None,
    }
}

fn done(result: Result<(), String>) -> ExitCode {
    result.map_or_else(|problem| fail(&problem), |()| ExitCode::SUCCESS)
}

fn test(names: &[&str]) -> ExitCode {
    steps::named(names).map_or_else(|problem| usage(&problem), |steps| done(run::test(&top(), &steps)))
}

/// Runs a command that builds the checkout in the cache.
fn with_cache(work: impl FnOnce(&Path) -> Result<(), String>) -> ExitCode {
    let top = top();
    done(cache::lock(&top, &top).and_then(|_lock| work(&top)))
}

/// The folder above this package, or the current folder for a step. Read at run time, because a checkout can move.
fn top() -> PathBuf {
    let above =
        env::var_os("CARGO_MANIFEST_DIR").and_then(|package| Some(Path::new(&package).parent()?.to_owned()));
    above.unwrap_or_else(|| env::current_dir().expect("the current folder exists"))
}

fn fail(problem: &str) -> ExitCode {
    eprintln!("xtask: {problem}");
    ExitCode::FAILURE
}

/// Exit code 2, as for any other usage error.
fn usage(problem: &str) -> ExitCode {
    eprintln!("xtask: {problem}\n\n{HELP}");
    ExitCode::from(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuzz_takes_seconds_and_a_target() {
        assert_eq!(fuzz_arguments(&[]), Some((fuzz::SECONDS, None)));
        assert_eq!(fuzz_arguments(&["frames"]), Some((fuzz::SECONDS, Some("frames"))));
        assert_eq!(fuzz_arguments(&["--seconds", "5"]), Some((5, None)));
        assert_eq!(fuzz_arguments(&["--seconds", "5", "frames"]), Some((5, Some("frames"))));
        assert_eq!(fuzz_arguments(&["--seconds", "x"]), None);
        assert_eq!(fuzz_arguments(&["frames", "deltas"]), None);
        assert_eq!(fuzz_arguments(&["--hours"]), None);
    }
}
