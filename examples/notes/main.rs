//! Notes on the command line. They work offline, and sync to every device that has joined.
//!
//! ```text
//! cargo run --example notes -- add "Paint the boat" "Two coats, before the winter."
//! cargo run --example notes -- ls
//! cargo run --example notes -- tag paint boat
//! cargo run --example notes -- find winter
//! cargo run --example notes -- share                prints a ticket and stays, until Ctrl-C
//! cargo run --example notes -- sync TICKET          on another device; without TICKET later on
//! ```
//!
//! The notes are stored in `$NOTES`, or in `./notes.rejoin`. Without arguments the program runs a demonstration: two devices
//! edit offline and then sync.

mod notes;
mod show;

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use notes::{Note, Notes};
use rejoin::{Grant, Node, Ticket};

const HELP: &str =
    "notes add TITLE [TEXT] | ls [TAG] | read NOTE | edit NOTE TEXT | find WORDS | tag NOTE TAG
      share | sync [TICKET]      NOTE is a part of a title, or an id";

/// How long `sync` waits for a peer.
const PATIENCE: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    if words.is_empty() {
        return show::show().await;
    }
    let folder = std::env::var("NOTES").unwrap_or_else(|_| "notes.rejoin".into());
    // Only `share` and `sync` need the network.
    let alone = !matches!(words[0], "share" | "sync");
    let node = Node::builder(folder).offline(alone).open().await?;
    let outcome = run(&node, &words).await;
    node.close().await?;
    println!("{}", outcome?);
    Ok(())
}

/// Runs a command, and returns its output.
async fn run(node: &Node, words: &[&str]) -> Result<String> {
    if let ["sync", ticket] = words {
        let ticket: Ticket = ticket.parse()?;
        // Any earlier command has created a space, also one that only reads.
        for other in node.spaces().iter().filter(|space| space.id() != ticket.space()) {
            let is_empty = other.objects()?.is_empty();
            ensure!(is_empty, "there are other notes in this folder: name another one with NOTES=FOLDER");
            node.forget(other, false).await?;
        }
        node.join(&ticket).await?;
    }
    let notes = Notes::open(node).await?;
    Ok(match words {
        ["add", title, text @ ..] => notes.add(title, &text.join(" ")).await?,
        ["ls"] => list(notes.all()?),
        ["ls", tag] => {
            list(notes.all()?.into_iter().filter(|note| note.tags.iter().any(|it| it == tag)).collect())
        }
        ["find", words @ ..] => list(notes.find(&words.join(" "))?),
        ["read", note] => notes.text(&notes.one(note)?)?,
        ["edit", note, text @ ..] => notes.edit(&notes.one(note)?, &text.join(" ")).await?,
        ["tag", note, tag] => notes.tag(&notes.one(note)?, tag).await?,
        ["share"] => {
            println!("On another device: notes sync {}", notes.space.ticket(Grant::Write).await?);
            // Stop on an error as well as on the signal.
            let _ = tokio::signal::ctrl_c().await;
            "shared no longer".into()
        }
        ["sync"] | ["sync", _] => sync(&notes).await?,
        _ => HELP.into(),
    })
}

fn list(notes: Vec<Note>) -> String {
    let line = |note: &Note| {
        format!("{}{}", note.title, note.tags.iter().map(|tag| format!("  #{tag}")).collect::<String>())
    };
    if notes.is_empty() { "no notes".into() } else { notes.iter().map(line).collect::<Vec<_>>().join("\n") }
}

/// Waits until a peer has the same root hash.
async fn sync(notes: &Notes) -> Result<String> {
    let mut peers = notes.space.peers();
    let together = async {
        while let Some(peers) = peers.next().await {
            if peers.iter().any(|peer| peer.in_sync) {
                return true;
            }
        }
        false
    };
    match tokio::time::timeout(PATIENCE, together).await {
        Ok(true) => Ok(format!("in sync; notes here: {}", notes.all()?.len())),
        _ => bail!("no device answers; your notes are safe here: run `notes share` on another device"),
    }
}
