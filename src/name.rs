//! The name of a space on this device.

use std::sync::OnceLock;

use crate::{Error, Result};

/// Maximum length of a name.
const LENGTH: usize = 64;

pub(crate) fn check_form(name: &str) -> Result<()> {
    let sound = (1..=LENGTH).contains(&name.len())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    if sound { Ok(()) } else { Err(Error::Name(name.to_owned())) }
}

/// Appends a number to a valid name, and shortens the name if necessary.
pub(crate) fn numbered(name: &str, number: u32) -> String {
    let suffix = format!("-{number}");
    format!("{}{suffix}", &name[..name.len().min(LENGTH - suffix.len())])
}

/// A name that can change. Earlier names stay in memory, because `Space::name` has lent them out.
pub(crate) struct Name {
    text: String,
    next: OnceLock<Box<Self>>,
}

impl Name {
    pub(crate) const fn new(text: String) -> Self {
        Self { text, next: OnceLock::new() }
    }

    pub(crate) fn get(&self) -> &str {
        &self.newest().text
    }

    pub(crate) fn set(&self, text: String) {
        let mut name = Box::new(Self::new(text));
        while let Err(refused) = self.newest().next.set(name) {
            name = refused;
        }
    }

    fn newest(&self) -> &Self {
        std::iter::successors(Some(self), |name| name.next.get().map(Box::as_ref)).last().unwrap_or(self)
    }
}

impl Drop for Name {
    /// A loop, because recursion would overflow the stack after many renames.
    fn drop(&mut self) {
        let mut next = self.next.take();
        while let Some(mut name) = next {
            next = name.next.take();
        }
    }
}
