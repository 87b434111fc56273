//! Helpers that the tests of several packages share: sample sizes, seeds, missing tools and process isolation.
//!
//! | variable | effect |
//! |---|---|
//! | `REJOIN_FULL=1` | sampled tests run all their cases |
//! | `REJOIN_SEED=N` | property tests and disk faults draw other cases |
//! | `CI=true` | a test that lacks a tool or a permission fails |

use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::str::FromStr;
use std::{env, fs, io, thread};

use quickcheck::{Gen, QuickCheck, Testable};

/// Returns `sample` in `cargo test`, and `full` in `cargo xtask soak`.
pub fn sample_or<T>(sample: T, full: T) -> T {
    if setting("REJOIN_FULL", 0_u8) == 0 { sample } else { full }
}

/// Reads a number from an environment variable. Panics if the variable holds something else.
pub fn setting<T: FromStr>(name: &str, default: T) -> T {
    let parse = |text: String| text.parse().unwrap_or_else(|_| panic!("${name} is `{text}`, not a number"));
    env::var(name).map_or(default, parse)
}

/// Checks a property on `cases` seeded inputs, so a failure repeats on every machine.
pub fn check_property(cases: u64, property: impl Testable) {
    let seed = setting("REJOIN_SEED", 1);
    println!("REJOIN_SEED={seed}");
    QuickCheck::new().tests(cases).rng(Gen::from_size_and_seed(100, seed)).quickcheck(property);
}

/// Declares property tests that run on 100 seeded inputs. A leading `sample = N;` limits slow ones in `cargo test`.
#[macro_export]
macro_rules! properties {
    (sample = $sample:literal; $($(#[$meta:meta])* fn $name:ident($($input:ident: $of:ty),*) -> $verdict:ty $body:block)+) => {
        $(
            $(#[$meta])*
            #[test]
            fn $name() {
                let property: fn($($of),*) -> $verdict = |$($input),*| $body;
                $crate::check_property($crate::sample_or($sample, 100), property);
            }
        )+
    };
    ($($tests:tt)+) => {
        $crate::properties! { sample = 100; $($tests)+ }
    };
}

/// Reports that this machine cannot run the calling test. Panics in CI, where every test must run.
#[track_caller]
pub fn skip(reason: &str) {
    assert!(env::var_os("CI").is_none(), "this test cannot run, and CI skips no test: {reason}");
    // Written directly, because the test harness hides what a passing test prints.
    let _ = writeln!(io::stderr(), "\nSKIPPED: {reason}");
}

/// Runs the calling test in a process of its own, where it can measure memory and count panics.
///
/// Returns true in the parent after the child has passed, and false in the child.
#[must_use = "the parent must return from the test"]
pub fn passed_in_child() -> bool {
    const IS_CHILD: &str = "REJOIN_TEST_CHILD";
    if env::var_os(IS_CHILD).is_some() {
        return false;
    }
    let name = thread::current().name().expect("the harness names a thread after its test").to_owned();
    let mut child = Command::new(env::current_exe().expect("the path of this program"));
    let output = child.args([&name, "--exact", "--nocapture"]).env(IS_CHILD, "1").output();
    let output = output.expect("the child starts");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    println!("{text}");
    assert!(output.status.success() && text.contains(" 1 passed"), "{name} did not pass in the child");
    true
}

/// Copies a folder with all its contents.
pub fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("the folder is created");
    for entry in fs::read_dir(from).expect("the folder is readable") {
        let entry = entry.expect("the folder is readable");
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_folder(&from, &to);
        } else {
            fs::copy(from, to).expect("the file is copied");
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    #[should_panic(expected = "did not pass in the child")]
    fn a_failure_in_the_child_fails_the_parent() {
        assert!(super::passed_in_child(), "only the child fails here");
    }

    properties! {
        sample = 20;
        #[should_panic(expected = "TEST FAILED")]
        fn a_false_property_fails(numbers: Vec<u8>) -> bool {
            numbers.is_sorted()
        }
    }
}
