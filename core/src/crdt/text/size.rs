//! Lengths of text, in each unit that a position can count.

use core::ops::{Add, Index, Sub};

/// What a position in a text counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Unit {
    /// Unicode scalar values, as Rust's `char` and Python's strings.
    #[default]
    Chars,
    /// UTF-16 code units, as JavaScript, Java and C#. An emoji takes at least two.
    Utf16,
    /// Bytes of UTF-8, as Rust's `str`.
    Bytes,
}

impl Unit {
    /// The length of a letter.
    #[inline]
    pub(crate) const fn width(self, letter: char) -> usize {
        match self {
            Self::Chars => 1,
            Self::Utf16 => letter.len_utf16(),
            Self::Bytes => letter.len_utf8(),
        }
    }
}

/// A length in each [`Unit`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Size([usize; 3]);

impl Size {
    #[inline]
    pub(super) fn of(text: &str) -> Self {
        if text.len() == 1 || text.is_ascii() {
            return Self([text.len(); 3]);
        }
        let chars = text.chars().count();
        Self([chars, chars + text.bytes().filter(|byte| *byte >= 0xf0).count(), text.len()])
    }
}

impl Index<Unit> for Size {
    type Output = usize;

    #[inline]
    fn index(&self, unit: Unit) -> &usize {
        &self.0[unit as usize]
    }
}

impl Add for Size {
    type Output = Self;

    #[inline]
    fn add(self, Self(other): Self) -> Self {
        Self([self.0[0] + other[0], self.0[1] + other[1], self.0[2] + other[2]])
    }
}

impl Sub for Size {
    type Output = Self;

    #[inline]
    fn sub(self, Self(other): Self) -> Self {
        Self([self.0[0] - other[0], self.0[1] - other[1], self.0[2] - other[2]])
    }
}
