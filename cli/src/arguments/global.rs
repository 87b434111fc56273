//! The whole command line: the options that all commands accept, and the command.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ColorChoice, Parser};
use rejoin::{Quorum, Token};

use super::agreement::Fenced;
use super::command::Command;
use super::files::{Batch, Import};
use super::objects::{Doc, List, Log, Map, Query, Queue, Register, Set};
use super::text::Text;
use super::values::token;

/// The devices that must confirm a change, and how long to wait for them.
pub(crate) type Receipt = Option<(Quorum, Duration)>;

/// The help heading of the options that all commands accept.
const EVERYWHERE: &str = "Global options";

/// Share data between devices: work offline, and sync when they connect.
#[derive(Debug, Parser)]
#[command(
    name = "rejoin",
    version,
    after_help = "\
Exit codes: 0 done, 1 error, 2 usage, 3 not confirmed in time or not seen, 4 damage found, 5 locked by another process.
SPACE/PATH is the name of a space and the path of an object in it, such as board/tasks.
`rejoin COMMAND --help` explains one command, with examples."
)]
pub(crate) struct Arguments {
    /// The data directory. Default: rejoin/ in the user's data folder.
    #[arg(long, global = true, env = "REJOIN_DATA", value_name = "DIR", help_heading = EVERYWHERE)]
    pub(crate) data: Option<PathBuf>,
    /// Print JSON: one value, or one per line for `watch` and `serve`.
    #[arg(long, global = true, help_heading = EVERYWHERE)]
    pub(crate) json: bool,
    /// When to use colours; `auto` means on a terminal, unless NO_COLOR is set.
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto", help_heading = EVERYWHERE)]
    pub(crate) color: ColorChoice,
    #[command(flatten)]
    pub(crate) request: RequestArguments,
}

/// The arguments that are passed to a running node through its socket.
#[derive(Debug, Args)]
pub(crate) struct RequestArguments {
    /// Wait until the change is on the disks of this many connected devices. Also takes a peer id, or `majority` (see `voters`).
    #[arg(long, global = true, value_name = "DEVICES", help_heading = EVERYWHERE)]
    pub(crate) confirm: Option<Quorum>,
    /// How long --confirm, --after, --read-from, `join` and `claim` wait.
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = 10, help_heading = EVERYWHERE)]
    pub(crate) within: u64,
    /// First wait until this device has the changes that a token from another device names.
    #[arg(long, global = true, value_name = "TOKEN", value_parser = token, help_heading = EVERYWHERE)]
    pub(crate) after: Option<Token>,
    /// First sync with this many connected devices, so that the answer is at least as new as their data.
    #[arg(long, global = true, value_name = "DEVICES", help_heading = EVERYWHERE)]
    pub(crate) read_from: Option<usize>,
    /// Also print a token that covers the change, for --after on another device.
    #[arg(long, global = true, help_heading = EVERYWHERE)]
    pub(crate) token: bool,
    /// Treat values and table cells as text, even if they look like JSON.
    #[arg(long = "text", global = true, help_heading = EVERYWHERE)]
    pub(crate) as_text: bool,
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl RequestArguments {
    /// The file that the command reads as its input.
    pub(crate) fn file(&self) -> Option<&str> {
        match &self.command {
            Command::Import(Import { file, .. }) | Command::Batch(Batch { file, .. }) => Some(file),
            Command::Doc(Doc::Text { text, .. }) if text == "-" && !self.as_text => Some("-"),
            Command::Text(command) => {
                let input = command.input()?;
                input.file.as_deref().or_else(|| (input.text == "-" && !self.as_text).then_some("-"))
            }
            Command::Protect { off: false } => Some("-"),
            _ => None,
        }
    }

    /// With `--text`, turns each value into a JSON string.
    pub(crate) fn quote_texts(&mut self) {
        let words: Vec<&mut String> = match &mut self.command {
            Command::Set(Set::Add { element, .. } | Set::Rm { element, .. } | Set::Has { element, .. }) => {
                vec![element]
            }
            Command::Map(Map::Put { value, .. })
            | Command::Register(Register::Put { value, .. })
            | Command::Fenced(Fenced::Put { value, .. })
            | Command::List(
                List::Push { value, .. } | List::Insert { value, .. } | List::Set { value, .. },
            )
            | Command::Log(Log::Append { value, .. })
            | Command::Queue(Queue::Push { value, .. })
            | Command::Doc(Doc::Set { value, .. } | Doc::Insert { value, .. } | Doc::Push { value, .. })
            | Command::Text(Text::Mark { value, .. })
            | Command::Here { set: Some(value), .. } => vec![value],
            Command::Query(Query { equal, from, to, .. }) => equal.iter_mut().chain(from).chain(to).collect(),
            _ => Vec::new(),
        };
        words
            .into_iter()
            .filter(|_| self.as_text)
            .for_each(|word| *word = serde_json::json!(word).to_string());
    }

    pub(crate) fn receipt(&self) -> Receipt {
        self.confirm.map(|quorum| (quorum, Duration::from_secs(self.within)))
    }
}
