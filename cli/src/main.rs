//! The `rejoin` command: runs a node, and reads and writes its data.
//!
//! While `serve` runs on a data directory, other commands go through its socket. Otherwise they open the directory
//! themselves. Data goes to standard output, and messages go to standard error.
//!
//! Each module uses only those below it in this table.
//!
//! | module | what it holds |
//! |---|---|
//! | [`doctor`] | the checks of the data directory |
//! | [`dispatch`] | the choice between the running node and a node in this process |
//! | [`serve`] | the running node |
//! | [`agreeing`] | its part in a group of hubs |
//! | [`socket`] | commands through a running node |
//! | [`commands`] | what each command does to a node, as JSON values |
//! | [`render`] | those values as text |
//! | [`pages`] | the list of commands, completions and the manual |
//! | [`request`], [`answer`] | the input and the output of a command |
//! | [`arguments`] | the command line and its help |
//! | [`input`] | input files: encodings, cells, tables |
//! | [`observe`] | logs, traces, metrics |
//! | [`outlet`] | the lines that a running node prints |
//! | [`failure`], [`phrases`], [`escape`], [`heap`] | exit codes; shared text; control characters; the allocator's setup |

mod agreeing;
mod answer;
mod arguments;
mod commands;
mod dispatch;
mod doctor;
mod escape;
mod failure;
#[cfg(unix)]
mod heap;
mod input;
mod observe;
mod outlet;
mod pages;
mod phrases;
mod render;
mod request;
mod serve;
mod socket;

use std::io::{IsTerminal, stdin, stdout};
use std::path::Path;
use std::process::ExitCode;

use answer::{Answer, Said, Show};
use arguments::{Arguments, Command};
use failure::Failure;
use rejoin::net::store::panics_are_caught;
use render::{Look, Printer};
use request::Request;

fn main() -> ExitCode {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // The store turns panics on damaged pages into errors.
        if !panics_are_caught() {
            print(panic);
        }
    }));
    let arguments = arguments::help::parse();
    match &arguments.request.command {
        Command::Commands => {
            pages::commands(arguments.color);
            return ExitCode::SUCCESS;
        }
        Command::Completions { shell } => {
            pages::completions(*shell);
            return ExitCode::SUCCESS;
        }
        Command::Man { folder } => {
            let written = pages::manual(folder.as_deref());
            return written.map_or_else(|failure| failure.report(), |()| ExitCode::SUCCESS);
        }
        #[cfg(unix)]
        Command::Serve(_) | Command::Watch { .. } => heap::limit_to(1),
        // With one heap, the thread that writes rows and the one that saves them would wait for each other.
        #[cfg(unix)]
        Command::Import(_) => heap::limit_to(2),
        _ => {}
    }
    rejoin::net::machine::raise_open_files();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return Failure::other(format!("cannot start threads: {error}")).report(),
    };
    match runtime.block_on(run(arguments)) {
        Ok(code) => code,
        Err(failure) => failure.report(),
    }
}

async fn run(arguments: Arguments) -> Result<ExitCode, Failure> {
    let log = match &arguments.request.command {
        Command::Serve(options) => options.log,
        _ => None,
    };
    let exporter = observe::begin(log)?;
    let outcome = act(arguments).await;
    if let Some(exporter) = exporter {
        exporter.end().await;
    }
    outcome
}

async fn act(arguments: Arguments) -> Result<ExitCode, Failure> {
    let Arguments { data, json, color, request } = arguments;
    if let Command::Demo(options) = request.command {
        let outcome = rejoin_demo::run(rejoin_demo::Options { json, ..options }).await;
        return outcome.map_err(|error| Failure::other(format!("the demo failed: {error:#}")));
    }
    let data = data.map_or_else(arguments::default_directory, Ok)?;
    if let Command::Serve(options) = request.command {
        return serve::run(&data, &options, serve::Reader::of_output(json)).await.map(|()| ExitCode::SUCCESS);
    }
    let (request, look) = (Request::read(request, json)?, Look::of_output(color));
    let is_interactive = !json && stdin().is_terminal() && stdout().is_terminal();
    if is_interactive && matches!(&request.arguments.command, Command::Adopt(asked) if !asked.preview) {
        confirm(&data, &request).await?;
    }
    let mut printer = Printer::new(render::of(&request.arguments.command, json), look);
    let outcome = answered(&data, &request, json, &mut |said| printer.show(said)).await;
    printer.finish().and(outcome)
}

/// Runs the preview of a command. If that has warnings, shows them and asks whether to go on.
async fn confirm(data: &Path, request: &Request) -> Result<(), Failure> {
    let (mut words, mut warnings) = (request.words.clone(), Vec::new());
    words.insert(words.iter().position(|word| word == "--").unwrap_or(words.len()), "--preview".into());
    let mut collect = |said| {
        if let Said::Note(words) = said {
            warnings.push(words);
        }
        true
    };
    // Only the command itself decides the exit code.
    let _ = dispatch::run(data, &Request::parse(words, None)?, &mut collect).await?;
    if warnings.is_empty() {
        return Ok(());
    }
    failure::talk(&format!("{}. Continue? [y/N]", warnings.join("; ")));
    match stdin().lines().next() {
        Some(Ok(reply)) if ["y", "yes"].contains(&&*reply.trim().to_lowercase()) => Ok(()),
        _ => Err(Failure::other("nothing was written".into())),
    }
}

/// Runs a request. `doctor` and the check of a backup file work without a node.
async fn answered(
    data: &Path,
    request: &Request,
    json: bool,
    show: &mut Show<'_>,
) -> Result<ExitCode, Failure> {
    if let Command::Doctor = request.arguments.command {
        return doctor::run(data, request, show).await;
    }
    if let Some(file) = request.arguments.command.backup_to_verify() {
        let mut answer = Answer::new(show);
        commands::backup::verify(file, &mut answer).await?;
        return Ok(answer.code());
    }
    if let Command::Here { set: Some(_), .. } = request.arguments.command
        && !json
        && !socket::answers(data).await
    {
        failure::talk("no other device sees this: presence lasts only while `rejoin serve` runs");
    }
    dispatch::run(data, request, show).await
}
