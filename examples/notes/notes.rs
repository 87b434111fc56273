//! The notes of a space: a map of titles, a document for each text, a set of tags.

use anyhow::{Result, bail};
use rejoin::{Map, Node, Set, Space};
use serde::{Deserialize, Serialize};

/// A tag of a note. Two devices that add tags at the same time keep both.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Tag {
    note: String,
    tag: String,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Note {
    /// The id, which never changes. The title may change.
    pub(crate) id: String,
    pub(crate) title: String,
    pub(crate) tags: Vec<String>,
}

pub(crate) struct Notes {
    pub(crate) space: Space,
    titles: Map<String, String>,
    tags: Set<Tag>,
}

impl Notes {
    /// Opens the node's space, or creates one.
    pub(crate) async fn open(node: &Node) -> Result<Self> {
        let space = match node.spaces().into_iter().next() {
            Some(space) => space,
            None => node.create("notes").await?,
        };
        let (titles, tags) = (space.map("titles"), space.set("tags"));
        Ok(Self { space, titles, tags })
    }

    pub(crate) async fn add(&self, title: &str, text: &str) -> Result<String> {
        // A random id, so that notes added concurrently on two devices stay separate.
        let id = format!("{:032x}", rand::random::<u128>());
        let document = self.space.document(&path(&id));
        let add = self.space.batch(|batch| {
            batch.put(&self.titles, id.clone(), title.to_owned());
            batch.splice(&document, "text", 0, 0, text);
            Ok(())
        });
        add.await?;
        Ok(format!("added: {title}"))
    }

    pub(crate) fn all(&self) -> Result<Vec<Note>> {
        let mut tags = self.tags.elements()?;
        tags.sort();
        let of = |id: &str| tags.iter().filter(|it| it.note == id).map(|it| it.tag.clone()).collect();
        let note = |(id, title): (String, String)| Note { tags: of(&id), id, title };
        let mut notes: Vec<Note> = self.titles.entries()?.into_iter().map(note).collect();
        notes.sort_by(|a, b| a.title.cmp(&b.title));
        Ok(notes)
    }

    /// Returns the notes whose title or text contains the words.
    pub(crate) fn find(&self, words: &str) -> Result<Vec<Note>> {
        let wanted = words.to_lowercase();
        let mut found = Vec::new();
        for note in self.all()? {
            if format!("{}\n{}", note.title, self.text(&note)?).to_lowercase().contains(&wanted) {
                found.push(note);
            }
        }
        Ok(found)
    }

    /// Returns the one note that has the words as its title, in its title, or as its id.
    pub(crate) fn one(&self, words: &str) -> Result<Note> {
        let (wanted, mut fitting) = (words.to_lowercase(), self.all()?);
        fitting.retain(|note| note.title.to_lowercase().contains(&wanted) || note.id == words);
        if fitting.iter().any(|note| note.title == words) {
            fitting.retain(|note| note.title == words);
        }
        let list = || fitting.iter().map(|it| format!("\n{}  {}", it.id, it.title)).collect::<String>();
        match &fitting[..] {
            [note] => Ok(note.clone()),
            [] => bail!("no title holds `{words}`: `notes ls` shows them"),
            _ => bail!("`{words}` fits several notes: write more of the title, or the id{}", list()),
        }
    }

    pub(crate) fn text(&self, note: &Note) -> Result<String> {
        Ok(self.space.document(&path(&note.id)).text("text")?.unwrap_or_default())
    }

    /// Replaces the text by the smallest change. Concurrent edits elsewhere in it stay.
    pub(crate) async fn edit(&self, note: &Note, text: &str) -> Result<String> {
        self.space.document(&path(&note.id)).update_text("text", text).await?;
        Ok(format!("edited: {}", note.title))
    }

    pub(crate) async fn tag(&self, note: &Note, tag: &str) -> Result<String> {
        self.tags.insert(Tag { note: note.id.clone(), tag: tag.to_owned() }).await?;
        Ok(format!("{}  #{tag}", note.title))
    }
}

fn path(id: &str) -> String {
    format!("text/{id}")
}
