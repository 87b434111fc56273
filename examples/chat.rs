//! A chat. Messages are a log: they are stored, and users who were offline read them later. Who is online and who is typing
//! is presence, which is not stored.
//!
//! `cargo run --example chat` runs two users in one process. For a real chat:
//!
//! ```text
//! cargo run --example chat -- Ada            begins a chat in ./chat-Ada and prints a ticket
//! cargo run --example chat -- Bo TICKET      joins it, on this device or on another one
//! ```

use std::collections::HashSet;
use std::time::Duration;

use rejoin::{Grant, Here, Log, Node, Presence, Result, Space};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Message {
    from: String,
    text: String,
}

/// The presence value that each user publishes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Person {
    name: String,
    types: bool,
}

/// One user's side of a chat.
struct Chat {
    name: String,
    messages: Log<Message>,
    people: Presence<Person>,
}

impl Chat {
    fn enter(space: &Space, name: &str) -> Result<Self> {
        let chat = Self { name: name.to_owned(), messages: space.log("messages"), people: space.presence() };
        chat.types(false)?;
        Ok(chat)
    }

    fn types(&self, types: bool) -> Result<()> {
        self.people.set(&Person { name: self.name.clone(), types })
    }

    /// Sends a message. It is on this disk when the call returns, and syncs in the background.
    async fn say(&self, text: &str) -> Result<()> {
        self.messages.append(Message { from: self.name.clone(), text: text.to_owned() }).await?;
        self.types(false)
    }
}

fn who(others: &[Here<Person>]) -> String {
    let person = |here: &Here<Person>| {
        let types = if here.value.types { " (types)" } else { "" };
        format!("{}{types}", here.value.name)
    };
    let names: Vec<String> = others.iter().map(person).collect();
    if names.is_empty() { "you are alone here".into() } else { format!("here: {}", names.join(", ")) }
}

#[tokio::main]
async fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    match arguments.next() {
        Some(name) => talk(&name, arguments.next()).await,
        None => show().await,
    }
}

/// Runs an interactive chat: each input line is sent, until the input ends.
async fn talk(name: &str, ticket: Option<String>) -> Result<()> {
    let node = Node::open(format!("chat-{name}")).await?;
    let space = match ticket {
        Some(ticket) => node.join(&ticket.parse()?).await?,
        None => node.space_or_create("chat").await?,
    };
    println!("Others join with this ticket, which is a secret:\n{}\n", space.ticket(Grant::Write).await?);
    let chat = Chat::enter(&space, name)?;
    let (mut messages, mut people) = (chat.messages.watch(50), chat.people.watch());
    let (typed, mut lines) = mpsc::channel(16);
    std::thread::spawn(move || {
        let lines = std::io::stdin().lines().map_while(std::result::Result::ok);
        // Stop when the input or the chat ends.
        lines.map(|line| typed.blocking_send(line)).all(|sent| sent.is_ok())
    });
    let mut shown = HashSet::new();
    loop {
        tokio::select! {
            Some(last) = messages.next() => {
                // A message that was written offline arrives with an earlier position. A window would redraw the list.
                for line in last.iter().filter(|line| shown.insert(line.place)) {
                    println!("{}: {}", line.value.from, line.value.text);
                }
            }
            Some(others) = people.next() => println!("-- {}", who(&others)),
            // A terminal delivers whole lines, so typing is not shown. A window would call `types` at each key.
            line = lines.recv() => match line {
                Some(text) if !text.trim().is_empty() => chat.say(text.trim()).await?,
                Some(_) => {}
                None => break,
            },
        }
    }
    node.close().await
}

/// Runs two users in one process, over a real connection.
async fn show() -> Result<()> {
    let here = || Node::memory_builder().listen(["/ip4/127.0.0.1/tcp/0".parse().expect("an address")]);
    let (first, second) = (here().open().await?, here().open().await?);
    let space = first.create("chat").await?;
    let ada = Chat::enter(&space, "Ada")?;
    ada.say("Is anybody there?").await?;

    // Bo joins later, and reads the earlier messages.
    let bo = Chat::enter(&second.join(&space.ticket(Grant::Write).await?).await?, "Bo")?;
    let sees = |chat: &Chat, types: bool, name: &'static str| {
        let mut people = chat.people.watch();
        async move {
            while let Some(others) = people.next().await {
                if others.iter().any(|it| it.value.name == name && it.value.types == types) {
                    return who(&others);
                }
            }
            String::new()
        }
    };
    let patience = Duration::from_secs(30);
    let in_time = "two nodes on one machine find each other";
    println!("Ada sees {}", tokio::time::timeout(patience, sees(&ada, false, "Bo")).await.expect(in_time));
    bo.types(true)?;
    println!("Ada sees {}", tokio::time::timeout(patience, sees(&ada, true, "Bo")).await.expect(in_time));
    let reads = async {
        let mut messages = bo.messages.watch(50);
        while messages.next().await.is_some_and(|all| all.is_empty()) {}
    };
    tokio::time::timeout(patience, reads).await.expect(in_time);
    bo.say("I am. Shall we sail?").await?;
    let answered = async {
        let mut messages = ada.messages.watch(50);
        while messages.next().await.is_some_and(|all| all.len() < 2) {}
    };
    tokio::time::timeout(patience, answered).await.expect(in_time);

    println!("\nBoth read:");
    let read = |chat: &Chat| -> Result<Vec<Message>> {
        Ok(chat.messages.tail(50)?.into_iter().map(|line| line.value).collect())
    };
    for message in read(&ada)? {
        println!("  {}: {}", message.from, message.text);
    }
    assert_eq!(read(&ada)?, read(&bo)?);
    assert_eq!(read(&ada)?.len(), 2, "an answer stands behind what it answers");
    assert_eq!(space.objects()?.len(), 1, "who is here is no data");

    second.close().await?;
    let left = async {
        let mut people = ada.people.watch();
        while people.next().await.is_some_and(|others| !others.is_empty()) {}
    };
    tokio::time::timeout(patience, left).await.expect("who closes says goodbye");
    println!("\nBo has gone; Ada sees that {}", who(&ada.people.others()?));
    first.close().await
}
