//! Presence: each user's name, colour and location on the board. None of it is stored.

use std::collections::BTreeMap;

use rejoin::{Here, Presence, Result, Space, Value};

/// How many colours there are for people.
pub const COLORS: u8 = 8;
/// Maximum characters of a name that are shown.
const NAME: usize = 40;

/// The user of a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Person {
    /// The name that others see.
    pub name: String,
    /// Which colour others see, from 0 and below [`COLORS`].
    pub color: u8,
}

/// A user's location on the board.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Spot {
    /// No particular place.
    #[default]
    Board,
    /// At a card.
    Card(String),
    /// In the note, at a cursor.
    Note(String),
}

/// Another user who is present.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Other {
    /// The user.
    pub person: Person,
    /// The user's location.
    pub spot: Spot,
    /// The peer id of the user's node, if it publishes one.
    pub peer: Option<String>,
}

/// Publishes the local user's presence, and reads that of others.
pub struct People {
    presence: Presence<Value>,
    node: Option<String>,
    said: Option<Value>,
}

impl People {
    /// Opens the presence of a space. `node` is this device's peer id.
    pub fn new(space: &Space, node: Option<String>) -> Self {
        Self { presence: space.presence(), node, said: None }
    }

    /// Publishes the local user and location, unless they are unchanged.
    pub fn say(&mut self, person: &Person, spot: &Spot) -> Result<()> {
        let at = match spot {
            Spot::Board => None,
            Spot::Card(id) => Some(format!("card:{id}")),
            Spot::Note(cursor) => Some(format!("note:{cursor}")),
        };
        let said = [
            ("name", Some(person.name.as_str().into())),
            ("color", Some(i64::from(person.color).into())),
            ("at", at.map(Value::from)),
            ("peer", self.node.as_deref().map(Value::from)),
        ];
        let said = said.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
        let said = Value::from(said.collect::<BTreeMap<_, _>>());
        if self.said.as_ref() != Some(&said) {
            self.presence.set(&said)?;
            self.said = Some(said);
        }
        Ok(())
    }

    /// Returns the other users, sorted by name.
    pub fn others(&self) -> Result<Vec<Other>> {
        let mut others: Vec<Other> = self.presence.others()?.iter().map(read).collect();
        others.sort_by(|one, other| one.person.name.cmp(&other.person.name));
        Ok(others)
    }
}

/// Parses a presence value. It comes from another program, so any field may be missing or invalid.
fn read(here: &Here<Value>) -> Other {
    let said = |key: &str| here.value.as_map().and_then(|said| said.get(key));
    let text = |key| said(key).and_then(Value::as_str);
    let name: String = text("name").unwrap_or_default().trim().chars().take(NAME).collect();
    let color = said("color").and_then(Value::as_i64).unwrap_or_default().rem_euclid(i64::from(COLORS));
    let spot = match text("at").and_then(|at| at.split_once(':')) {
        Some(("card", id)) => Spot::Card(id.to_owned()),
        Some(("note", cursor)) => Spot::Note(cursor.to_owned()),
        _ => Spot::Board,
    };
    Other {
        person: Person {
            name: if name.is_empty() { "Guest".into() } else { name },
            color: u8::try_from(color).unwrap_or_default(),
        },
        spot,
        peer: text("peer").map(str::to_owned),
    }
}
