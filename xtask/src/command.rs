//! A command as one line of text, which is printed, run, and can be pasted into a shell.
//!
//! A line has settings (`NAME=value`), the program and its arguments, separated by spaces. It has no
//! quotes: pass an argument with spaces through [`Line::arguments`].

use std::borrow::Cow;
use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fmt, iter, thread};

use crate::folders;

/// Prints a line and runs it in `folder`. It must succeed.
pub(crate) fn run(folder: &Path, line: &str) -> Result<(), String> {
    Line::parse(line).run(folder)
}

/// A command: settings for its environment, the program, its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    settings: Vec<(String, String)>,
    program: String,
    arguments: Vec<String>,
}

impl Line {
    /// Reads a line such as `RUSTDOCFLAGS=-Dwarnings cargo doc --no-deps`.
    pub(crate) fn parse(text: &str) -> Line {
        let mut words = text.split_whitespace().peekable();
        let mut settings = Vec::new();
        while let Some((name, value)) = words.peek().and_then(|word| word.split_once('=')) {
            settings.push((name.to_owned(), value.to_owned()));
            words.next();
        }
        let program = words.next().unwrap_or_default().to_owned();
        Line { settings, program, arguments: words.map(str::to_owned).collect() }
    }

    /// A program by its path, which may hold spaces, with arguments that hold none.
    pub(crate) fn of(program: &Path, arguments: &str) -> Line {
        Line::parse(&format!("{{program}} {arguments}")).fill("program", program)
    }

    /// Adds a path as one argument.
    pub(crate) fn path(self, path: impl AsRef<Path>) -> Line {
        self.arguments(&[&path.as_ref().to_string_lossy()])
    }

    /// Puts a text in the place of `{name}`; it may hold spaces.
    pub(crate) fn fill(mut self, name: &str, text: impl AsRef<OsStr>) -> Line {
        let name = format!("{{{name}}}");
        for word in iter::once(&mut self.program).chain(&mut self.arguments) {
            *word = word.replace(&name, &text.as_ref().to_string_lossy());
        }
        self
    }

    /// Adds arguments as they are; they may hold spaces.
    pub(crate) fn arguments(mut self, more: &[&str]) -> Line {
        self.arguments.extend(more.iter().map(|word| (*word).to_owned()));
        self
    }

    /// Adds a setting; its value may hold spaces.
    pub(crate) fn setting(mut self, name: &str, value: impl AsRef<OsStr>) -> Line {
        self.settings.push((name.to_owned(), value.as_ref().to_string_lossy().into_owned()));
        self
    }

    /// Prints the command and runs it in `folder`. It must succeed.
    pub(crate) fn run(&self, folder: &Path) -> Result<(), String> {
        println!("==> {self}");
        self.expect_success(self.start(folder)?)
    }

    /// Runs the command in `folder` and returns its standard output. It must succeed.
    pub(crate) fn output(&self, folder: &Path) -> Result<String, String> {
        let output = self.command(folder).stderr(Stdio::inherit()).output();
        let output = output.map_err(|error| format!("cannot start `{self}`: {error}"))?;
        self.expect_success(output.status)?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn expect_success(&self, status: ExitStatus) -> Result<(), String> {
        if status.success() { Ok(()) } else { Err(format!("`{self}` failed ({status})")) }
    }

    /// Runs the command in `folder` until it ends. It prints to our output.
    pub(crate) fn start(&self, folder: &Path) -> Result<ExitStatus, String> {
        self.command(folder).status().map_err(|error| format!("cannot start `{self}`: {error}"))
    }

    /// Replaces this process with the command, so that signals reach it. Returns only on failure.
    pub(crate) fn become_it(&self, folder: &Path) -> Result<(), String> {
        #[cfg(unix)]
        let outcome = std::os::unix::process::CommandExt::exec(&mut self.command(folder));
        #[cfg(not(unix))]
        let outcome = match self.start(folder)? {
            status if status.success() => return Ok(()),
            status => status,
        };
        Err(format!("cannot run `{self}`: {outcome}"))
    }

    /// Runs the command in `folder`. Returns whether it succeeded, and all its output.
    pub(crate) fn capture(&self, folder: &Path) -> Result<(bool, String), String> {
        let output =
            self.command(folder).output().map_err(|error| format!("cannot start `{self}`: {error}"))?;
        let text = [output.stdout, output.stderr].concat();
        Ok((output.status.success(), String::from_utf8_lossy(&text).into_owned()))
    }

    /// Like [`Line::capture`], but for the standard output alone, which it also prints as it comes.
    pub(crate) fn follow(&self, folder: &Path) -> Result<(bool, String), String> {
        let failed = |error| format!("cannot run `{self}`: {error}");
        let mut child = self.command(folder).stdout(Stdio::piped()).spawn().map_err(failed)?;
        let output = BufReader::new(child.stdout.take().expect("it is piped"));
        #[expect(clippy::disallowed_methods, reason = "the whole output is kept anyway")]
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            for line in output.split(b'\n').map_while(Result::ok) {
                let line = format!("{}\n", String::from_utf8_lossy(&line));
                print!("{line}");
                let _ = sender.send(line);
            }
        });
        let passed = child.wait().map_err(failed)?.success();
        // A failed test may leave a process behind, which keeps the pipe open.
        let end = Instant::now() + Duration::from_secs(5);
        let next = || lines.recv_timeout(end.checked_duration_since(Instant::now())?).ok();
        Ok((passed, iter::from_fn(next).collect()))
    }

    fn command(&self, folder: &Path) -> Command {
        let mut command = Command::new(&self.program);
        by_hand(&mut command);
        command.args(&self.arguments).current_dir(folder).env("CARGO_TARGET_DIR", folders::target());
        command.envs(self.settings.iter().map(|(name, value)| (name, value)));
        command
    }
}

/// Removes the variables that `cargo run` sets for this package. Some build scripts read them, so their crates would be
/// built again at each switch between `cargo xtask` and `cargo`.
fn by_hand(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
}

impl fmt::Display for Line {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, value) in &self.settings {
            write!(out, "{name}={} ", quoted(value))?;
        }
        out.write_str(&quoted(&self.program))?;
        for word in &self.arguments {
            write!(out, " {}", quoted(word))?;
        }
        Ok(())
    }
}

/// Quotes the line for a shell.
fn quoted(word: &str) -> Cow<'_, str> {
    let bare = !word.is_empty() && !word.contains([' ', '\'', '"', '$', '*', ';', '&', '|', '(', ')']);
    if bare { word.into() } else { format!("'{}'", word.replace('\'', r"'\''")).into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_shown_as_it_was_written() {
        let text = "RUSTDOCFLAGS=-Dwarnings cargo doc --workspace --no-deps";
        let line = Line::parse(text);
        assert_eq!(line.settings, [("RUSTDOCFLAGS".to_owned(), "-Dwarnings".to_owned())]);
        assert_eq!(line.program, "cargo");
        assert_eq!(line.to_string(), text);
    }

    #[cfg(unix)]
    #[test]
    fn what_was_printed_is_captured() {
        let line = Line::parse("NAME=it sh -c").arguments(&["echo $NAME; echo too >&2; exit 3"]);
        assert_eq!(line.capture(Path::new(".")), Ok((false, "it\ntoo\n".to_owned())));
        assert_eq!(line.follow(Path::new(".")), Ok((false, "it\n".to_owned())));
    }

    #[cfg(unix)]
    #[test]
    fn commands_hear_nothing_of_this_package() {
        assert!(std::env::var("CARGO_PKG_NAME").is_ok(), "cargo says nothing: this tests nothing");
        let line =
            Line::parse("sh -c").arguments(&["echo ${CARGO_PKG_NAME-none} ${CARGO_MANIFEST_DIR-none}"]);
        assert_eq!(line.capture(Path::new(".")), Ok((true, "none none\n".to_owned())));
    }

    #[test]
    fn an_equals_sign_after_the_program_is_an_argument() {
        let line = Line::parse("cargo run --seed=7");
        assert!(line.settings.is_empty());
        assert_eq!(line.arguments, ["run", "--seed=7"]);
    }

    #[test]
    fn what_fills_a_place_stays_one_word() {
        let line = Line::parse("{target}/run --in {target}").fill("target", "my builds");
        assert_eq!(line.to_string(), "'my builds/run' --in 'my builds'");
    }

    #[test]
    fn added_arguments_are_quoted_for_a_shell() {
        let line = Line::parse("sim").setting("PATH", "/a b:/c").arguments(&["two words", "it's"]);
        assert_eq!(line.to_string(), r"PATH='/a b:/c' sim 'two words' 'it'\''s'");
    }
}
