//! A demonstration: a phone and a laptop, each with its own folder, edit offline and sync.

use anyhow::Result;
use rejoin::{Grant, Node};
use tempfile::TempDir;

use crate::notes::Notes;
use crate::run;

struct Device {
    name: &'static str,
    folder: TempDir,
}

impl Device {
    fn new(name: &'static str) -> Result<Self> {
        Ok(Self { name, folder: tempfile::tempdir()? })
    }

    async fn open(&self, alone: bool) -> Result<Node> {
        let listen = "/ip4/127.0.0.1/tcp/0".parse().expect("an address");
        Ok(Node::builder(self.folder.path()).offline(alone).mdns(false).listen([listen]).open().await?)
    }

    /// Runs a command offline on this device, and returns its output.
    async fn types(&self, words: &[&str]) -> Result<String> {
        let node = self.open(true).await?;
        let text = run(&node, words).await;
        node.close().await?;
        let text = text?;
        println!("{:>6} $ notes {}\n{text}\n", self.name, words.join(" "));
        Ok(text)
    }
}

/// `share` on one device, `sync` on the other.
async fn meet(phone: &Device, laptop: &Device) -> Result<()> {
    let (here, there) = (phone.open(false).await?, laptop.open(false).await?);
    let ticket = Notes::open(&here).await?.space.ticket(Grant::Write).await?.to_string();
    let said = run(&there, &["sync", &ticket]).await;
    println!("{:>6} $ notes sync TICKET\n{}\n", laptop.name, said?);
    there.close().await?;
    Ok(here.close().await?)
}

pub(crate) async fn show() -> Result<()> {
    let (phone, laptop) = (Device::new("phone")?, Device::new("laptop")?);
    phone.types(&["add", "Paint the boat", "Two coats, before winter."]).await?;
    phone.types(&["tag", "paint", "boat"]).await?;
    assert_eq!(laptop.types(&["ls"]).await?, "no notes");
    meet(&phone, &laptop).await?;

    // No network: both write in the same text, and each adds a note.
    phone.types(&["edit", "paint", "Two blue coats, before winter."]).await?;
    phone.types(&["add", "Buy brushes"]).await?;
    laptop.types(&["edit", "paint", "Two coats, before winter. Ask Bo for the shed."]).await?;
    laptop.types(&["tag", "paint", "autumn"]).await?;
    laptop.types(&["add", "Call the harbour"]).await?;
    meet(&phone, &laptop).await?;

    let text = phone.types(&["read", "paint"]).await?;
    assert_eq!(text, "Two blue coats, before winter. Ask Bo for the shed.");
    let all = phone.types(&["ls"]).await?;
    assert_eq!(all, "Buy brushes\nCall the harbour\nPaint the boat  #autumn  #boat");
    assert_eq!(all, laptop.types(&["ls"]).await?);
    assert_eq!(laptop.types(&["find", "shed"]).await?, "Paint the boat  #autumn  #boat");
    laptop.types(&["add", "Paint", "A whole title wins over a part of another."]).await?;
    assert_eq!(laptop.types(&["read", "Paint"]).await?, "A whole title wins over a part of another.");
    Ok(())
}
