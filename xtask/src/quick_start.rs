//! The Rust program of the README, run as three processes.
//!
//! The first creates a board, and the others join with the ticket that it prints. Each must see all likes and both
//! others, and exit with success when it is interrupted. After a crash or a second start, each must find the same board.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::{files, folders};

/// How the quick start begins.
const BEGIN: &str = "use std::time::Duration;";
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(20);
/// Each of three adds three.
const LIKES: &str = "likes: 9";
const ONLINE: &str = "online: 2";
/// Lines that wait to be read.
const LINES: usize = 1000;

/// Runs the built program in empty folders.
pub(crate) fn run(program: &Path) -> Result<(), String> {
    let folder = folders::target().join("quick-start");
    files::remove(&folder)?;
    together(program, &folder)
}

/// The program's source code.
pub(crate) fn source(top: &Path) -> Result<String, String> {
    let readme = files::read_text(&top.join("README.md"))?;
    Ok(quick_start(&readme)
        .ok_or(format!("README.md has no block of code that begins with `{BEGIN}`"))?
        .to_owned())
}

/// The quick start: the block of code in a README that begins as it does.
fn quick_start(readme: &str) -> Option<&str> {
    let (_, behind) = readme.split_once(&format!("\n{BEGIN}"))?;
    let code = &readme[readme.len() - behind.len() - BEGIN.len()..];
    Some(&code[..code.find("\n```")? + 1])
}

/// Runs three of them until they agree.
fn together(program: &Path, folder: &Path) -> Result<(), String> {
    let begin = Instant::now();
    let mut first = Running::start(program, &folder.join("ada"), None)?;
    let share = first.line_with("share: ")?;
    let ticket = share.trim_start_matches("share: ").to_owned();
    let mut second = Running::start(program, &folder.join("bo"), Some(&ticket))?;
    let mut third = Running::start(program, &folder.join("cy"), Some(&ticket))?;
    for running in [&mut first, &mut second, &mut third] {
        running.until_all_is_told()?;
    }
    // Dropping kills the process. Each start adds three likes, so a new board would show only three.
    drop(first);
    let first = Running::start(program, &folder.join("ada"), None)?;
    first.line_with("likes: 12")?;
    second.interrupt()?;
    let second = Running::start(program, &folder.join("bo"), None)?;
    for running in [&second, &first, &third] {
        running.line_with("likes: 15")?;
    }
    for running in [first, third, second] {
        running.interrupt()?;
    }
    println!(
        "three of them: all likes everywhere, also after a crash and a second start; {:.1} s",
        begin.elapsed().as_secs_f64()
    );
    Ok(())
}

/// One process. Killed when dropped.
struct Running {
    child: Child,
    lines: Receiver<String>,
    deadline: Instant,
}

impl Running {
    fn start(program: &Path, folder: &Path, ticket: Option<&str>) -> Result<Self, String> {
        let cannot = |error: std::io::Error| format!("cannot run {}: {error}", program.display());
        fs::create_dir_all(folder).map_err(cannot)?;
        let mut command = Command::new(program);
        command.current_dir(folder).args(ticket).stdout(Stdio::piped());
        let mut child = command.spawn().map_err(cannot)?;
        let (say, lines) = sync_channel(LINES);
        let stdout = child.stdout.take().ok_or("its output is not to be had")?;
        thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                if say.send(line).is_err() {
                    break;
                }
            }
        });
        Ok(Self { child, lines, deadline: Instant::now() + PATIENCE })
    }

    fn line(&self) -> Result<String, String> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        self.lines.recv_timeout(left).map_err(|error| format!("the quick start says no more: {error}"))
    }

    fn line_with(&self, start: &str) -> Result<String, String> {
        loop {
            let line = self.line()?;
            if line.starts_with(start) {
                return Ok(line);
            }
        }
    }

    fn until_all_is_told(&mut self) -> Result<(), String> {
        let (mut likes, mut online) = (false, false);
        while !(likes && online) {
            let line = self.line()?;
            likes |= line == LIKES;
            online |= line == ONLINE;
        }
        Ok(())
    }

    /// As a person does it with Ctrl-C.
    fn interrupt(mut self) -> Result<(), String> {
        let kill = format!("kill -INT {}", self.child.id());
        Command::new("sh")
            .args(["-c", &kill])
            .status()
            .map_err(|error| format!("cannot start sh: {error}"))?;
        while Instant::now() < self.deadline {
            match self.child.try_wait().map_err(|error| error.to_string())? {
                Some(status) if status.success() => return Ok(()),
                Some(status) => return Err(format!("interrupted, the quick start ended badly ({status})")),
                None => thread::park_timeout(PAUSE),
            }
        }
        Err("interrupted, the quick start does not end".into())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Ended already is what is wanted.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quick_start_is_found() {
        let readme = format!(
            "# Title\n```rust\nlet other = 1;\n```\n```rust,no_run\n{BEGIN}\nfn main() {{}}\n```\ntext\n"
        );
        assert_eq!(quick_start(&readme), Some(format!("{BEGIN}\nfn main() {{}}\n").as_str()));
        assert_eq!(quick_start("# Title\n"), None);
    }
}
