//! A command with its input, as it comes from the command line or through the socket.

use std::fs::File;
use std::io::{IsTerminal, Read};

use clap::Parser;
use encoding_rs::Encoding;

use crate::arguments::{Arguments, Backup, Command, RequestArguments, Restore};
use crate::failure::{Failure, talk};
use crate::input::{self, Mistake, encoding};

/// The longest input of any command but `import`. One transaction holds much less.
const TEXT_BYTES: u64 = 32 * 1024 * 1024;

pub(crate) struct Request {
    /// The words of the command line, for the socket of a running node.
    pub(crate) words: Vec<String>,
    pub(crate) arguments: RequestArguments,
    /// Whether the answer is printed as JSON.
    pub(crate) json: bool,
    /// The input of `batch`, `text`, `doc text` or `protect`.
    pub(crate) input: Option<String>,
    /// The input of `import`.
    pub(crate) file: Option<File>,
}

impl Request {
    /// Opens the command's input in this process, because its path may be relative.
    pub(crate) fn read(mut arguments: RequestArguments, json: bool) -> Result<Self, Failure> {
        let words = words(&arguments, json)?;
        let (input, file) = match (&arguments.command, arguments.file()) {
            (_, None) => (None, None),
            (Command::Import(_), Some(path)) => (None, Some(input::open(path)?)),
            (Command::Protect { .. }, _) => (Some(passphrase()?), None),
            (Command::Text(command), Some(path)) => {
                let given = command.input().and_then(|input| input.encoding);
                (Some(text(&input::open(path)?, given, "a text: split it into several texts")?), None)
            }
            (_, Some(path)) => {
                let what = "one transaction: split it, or use `rejoin import`";
                (Some(text(&input::open(path)?, None, what)?), None)
            }
        };
        arguments.quote_texts();
        Ok(Self { words, arguments, json, input, file })
    }

    /// A command that came through the socket.
    pub(crate) fn parse(words: Vec<String>, input: Option<String>) -> Result<Self, Failure> {
        let all = std::iter::once("rejoin").chain(words.iter().map(String::as_str));
        let Arguments { json, request: mut arguments, .. } = Arguments::try_parse_from(all)
            .map_err(|error| Failure::usage(error.to_string().trim().to_owned()))?;
        arguments.quote_texts();
        Ok(Self { words, arguments, json, input, file: None })
    }
}

/// The command line, with absolute paths for files that the node opens.
fn words(arguments: &RequestArguments, json: bool) -> Result<Vec<String>, Failure> {
    let flag = |is_set: &bool, name: &str| is_set.then(|| format!("--{name}"));
    let option = |value: &Option<String>, name: &str| value.as_ref().map(|value| format!("--{name}={value}"));
    let (command, words) = match &arguments.command {
        Command::Backup(Backup { space, file, force }) => {
            ("backup", vec![space.clone(), Some(absolute(file)?), flag(force, "force")])
        }
        Command::Restore(Restore { file, space, name, into_space, path, preview }) => {
            let options = [
                option(name, "as"),
                option(path, "path"),
                flag(into_space, "into-space"),
                flag(preview, "preview"),
            ];
            ("restore", [Some(absolute(file)?), space.clone()].into_iter().chain(options).collect())
        }
        Command::Salvage { file, alone, others } => {
            ("salvage", vec![Some(absolute(file)?), flag(alone, "alone"), flag(others, "others")])
        }
        // The parser has checked what must be text. The data directory need not be, and the node ignores it.
        _ => {
            return Ok(std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect());
        }
    };
    Ok([Some(command.to_owned()), flag(&json, "json")].into_iter().chain(words).flatten().collect())
}

/// Makes a path absolute, because the node that runs the command may have another working directory.
pub(crate) fn absolute(file: &str) -> Result<String, Failure> {
    if file.is_empty() || file == "-" {
        return Err(Failure::usage("a backup needs a file: give its path".into()));
    }
    let cannot = |why: &str| Failure::other(format!("cannot use {file}: {why}"));
    let path = std::path::absolute(file).map_err(|error| cannot(&error.to_string()))?;
    path.into_os_string().into_string().map_err(|_| cannot("the path of its folder is not valid Unicode"))
}

/// Read into memory only: it must not reach a temporary file.
fn passphrase() -> Result<String, Failure> {
    if std::io::stdin().is_terminal() {
        let words =
            "a typed passphrase would be visible: pipe it in, as in `pass show rejoin | rejoin protect`";
        return Err(Failure::usage(words.into()));
    }
    std::io::read_to_string(std::io::stdin())
        .map_err(|error| Failure::other(format!("cannot read the passphrase: {error}")))
}

/// `limit` names what the input may be too large for, and what to do then.
fn text(file: &File, given: Option<&'static Encoding>, limit: &str) -> Result<String, Mistake> {
    if file.metadata()?.len() > TEXT_BYTES {
        return Err(Mistake(format!("the input is too large for {limit}")));
    }
    let ((file, guess), mut text) = (encoding::utf8(file, given)?, String::new());
    guess.iter().for_each(|guess| talk(guess));
    input::from_start(&file)?.read_to_string(&mut text)?;
    Ok(text)
}
