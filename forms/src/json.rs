//! Splits a JSON text of any size into its values. serde_json parses each one.

use std::io::BufRead;

use serde::de::{DeserializeOwned, IgnoredAny};

use super::mistake::{Mistake, Place};
use super::number;

/// The longest text of one value: enough for the largest stored value, pretty-printed.
pub const VALUE_BYTES: usize = 4 * 1024 * 1024;

/// A cursor in a JSON text.
pub struct Json<'a> {
    input: Box<dyn BufRead + 'a>,
    /// Where the next byte is.
    pub place: Place,
}

/// The text of one value, not parsed yet.
pub struct Raw {
    /// Its bytes.
    pub text: Vec<u8>,
    /// Where it starts.
    pub place: Place,
}

/// Tracks whether a byte is inside a string.
#[derive(Default)]
struct Strings {
    is_inside: bool,
    is_escaped: bool,
}

impl Strings {
    /// Counts the next bytes that continue a string and need no step.
    fn plain_bytes(&self, bytes: &[u8]) -> usize {
        if !self.is_inside || self.is_escaped {
            return 0;
        }
        bytes.iter().position(|byte| matches!(byte, b'"' | b'\\' | b'\n' | b'\r')).unwrap_or(bytes.len())
    }

    const fn step(&mut self, byte: u8) {
        self.is_inside ^= byte == b'"' && !self.is_escaped;
        self.is_escaped = self.is_inside && byte == b'\\' && !self.is_escaped;
    }
}

impl<'a> Json<'a> {
    /// Reads a text that starts at `place`.
    pub fn new(input: impl BufRead + 'a, place: Place) -> Self {
        Self { input: Box::new(input), place }
    }

    /// Skips white space and returns the next byte.
    pub fn peek(&mut self) -> Result<Option<u8>, Mistake> {
        loop {
            let bytes = self.input.fill_buf()?;
            let blank = bytes.iter().take_while(|byte| byte.is_ascii_whitespace()).count();
            if blank == 0 {
                return Ok(bytes.first().copied());
            }
            self.place = self.place.after(&bytes[..blank]);
            self.input.consume(blank);
        }
    }

    /// Skips a byte if it is next.
    pub fn eat(&mut self, byte: u8) -> Result<bool, Mistake> {
        let is_next = self.peek()? == Some(byte);
        self.input.consume(is_next.into());
        self.place.column += u64::from(is_next);
        Ok(is_next)
    }

    /// The error for a text that does not go on with `what`.
    pub fn expected(&mut self, what: &str) -> Mistake {
        let end = if matches!(self.peek(), Ok(None)) { "the input ends early: " } else { "" };
        self.place.mistake(format!("{end}expected {what}"))
    }

    /// Reads the next value, of at most [`VALUE_BYTES`].
    pub fn value(&mut self) -> Result<Raw, Mistake> {
        self.value_within(VALUE_BYTES)
    }

    /// Reads the next value, of at most `most` bytes.
    pub fn value_within(&mut self, most: usize) -> Result<Raw, Mistake> {
        let first =
            self.peek()?.filter(|byte| !b",:]}".contains(byte)).ok_or_else(|| self.expected("a value"))?;
        let is_word = !b"[{\"".contains(&first);
        let mut raw = Raw { text: Vec::new(), place: self.place };
        let (mut strings, mut depth, mut is_whole) = (Strings::default(), 0_usize, false);
        while !is_whole {
            let (bytes, mut taken) = (self.input.fill_buf()?, 0);
            is_whole = bytes.is_empty();
            while !is_whole && let Some(&byte) = bytes.get(taken) {
                let plain = strings.plain_bytes(&bytes[taken..]);
                if plain > 0 && !is_word {
                    taken += plain;
                    continue;
                }
                // A string that lacks its last quote must not swallow the next lines.
                is_whole = if is_word {
                    b",]} \t\r\n".contains(&byte)
                } else {
                    strings.is_inside && matches!(byte, b'\n' | b'\r')
                };
                taken += usize::from(!is_whole);
                strings.step(byte);
                if !is_word && !strings.is_inside {
                    depth = depth + usize::from(matches!(byte, b'[' | b'{'))
                        - usize::from(matches!(byte, b']' | b'}'));
                    is_whole = depth == 0;
                }
            }
            raw.text.extend_from_slice(&bytes[..taken]);
            self.input.consume(taken);
            if raw.text.len() > most {
                return Err(match serde_json::from_slice::<IgnoredAny>(&raw.text) {
                    Err(error) if error.is_syntax() => raw.mistake(&error),
                    _ => raw.place.mistake(format!("this value is longer than {} MiB; split it", most >> 20)),
                });
            }
        }
        self.place = self.place.after(&raw.text);
        Ok(raw)
    }

    /// Calls `item` before each item of an array. It must read that item.
    pub fn items(&mut self, item: impl FnMut(&mut Self) -> Result<(), Mistake>) -> Result<(), Mistake> {
        self.between(*b"[]", item)
    }

    /// Calls `field` with the name and place of each field of an object. It must read the field's value.
    pub fn fields(
        &mut self,
        mut field: impl FnMut(&mut Self, String, Place) -> Result<(), Mistake>,
    ) -> Result<(), Mistake> {
        self.between(*b"{}", |json| {
            if json.peek()? != Some(b'"') {
                return Err(json.expected("a name in double quotes"));
            }
            let (place, name) = (json.place, json.value()?.parse()?);
            if json.eat(b':')? { field(json, name, place) } else { Err(json.expected("`:`")) }
        })
    }

    fn between(
        &mut self,
        [open, close]: [u8; 2],
        mut each: impl FnMut(&mut Self) -> Result<(), Mistake>,
    ) -> Result<(), Mistake> {
        if !self.eat(open)? {
            return Err(self.expected(&format!("`{}`", char::from(open))));
        }
        while !self.eat(close)? {
            each(self)?;
            let place = self.place;
            match (self.eat(b',')?, self.peek()? == Some(close)) {
                (true, true) => return Err(place.mistake("trailing comma")),
                (false, false) => return Err(self.expected(&format!("`,` or `{}`", char::from(close)))),
                _ => {}
            }
        }
        Ok(())
    }
}

impl Raw {
    /// Parses the value. Fails for a number that would lose digits.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, Mistake> {
        let value = serde_json::from_slice(&self.text).map_err(|error| self.mistake(&error))?;
        let (mut strings, mut at) = (Strings::default(), 0);
        while let Some(&byte) = self.text.get(at) {
            strings.step(byte);
            let mut length = 1 + strings.plain_bytes(&self.text[at + 1..]);
            if !strings.is_inside && (byte == b'-' || byte.is_ascii_digit()) {
                length = self.text[at..]
                    .iter()
                    .take_while(|byte| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E'))
                    .count();
                if let Some(why) = number::loss(&String::from_utf8_lossy(&self.text[at..at + length])) {
                    return Err(self.place.after(&self.text[..at]).mistake(why));
                }
            }
            at += length;
        }
        Ok(value)
    }

    /// Translates an error's position within this value to its position in the whole text.
    fn mistake(&self, error: &serde_json::Error) -> Mistake {
        let lines = self.text.split_inclusive(|byte| *byte == b'\n').take(error.line().saturating_sub(1));
        let at = lines.map(<[u8]>::len).sum::<usize>() + error.column().saturating_sub(1);
        let (place, why) = (self.place.after(&self.text[..at.min(self.text.len())]), error.to_string());
        let why = why
            .rsplit_once(" at line ")
            .map_or(&*why, |(why, _)| why)
            .replace("EOF while parsing", "the end is missing of");
        let why = match self.text.get(at) {
            Some(b'/' | b'#') => format!("{why} (JSON has no comments)"),
            Some(b'`') => format!("{why} (remove the Markdown fence)"),
            Some(b'\'') => format!("{why} (JSON needs double quotes)"),
            Some(b'N' | b'I') => format!("{why} (JSON has no NaN, None or Infinity, and text needs quotes)"),
            _ => why,
        };
        match self.place.line {
            line if line == place.line => place.mistake(why),
            line => place.mistake(format!("{why}, in the value that starts on line {line}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;

    #[test]
    fn a_string_ends_at_its_quote_wherever_the_buffer_ends() {
        let texts = [r#""a \" 1e999 \\""#, r#"{"]":["}\\\"",""]}"#, "12"];
        let input = texts.join(" ");
        for capacity in 1..=input.len() {
            let mut json = Json::new(BufReader::with_capacity(capacity, input.as_bytes()), Place::START);
            for text in texts {
                let raw = json.value().unwrap();
                assert!(
                    raw.text == text.as_bytes() && raw.parse::<IgnoredAny>().is_ok(),
                    "{text}, {capacity}"
                );
            }
        }
    }
}
