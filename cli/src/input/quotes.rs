//! Checks the quotes of a table on its way to the `csv` crate, and notes the line of each row.
//!
//! That crate accepts an open quote and reads the rest of the file into one cell, which would lose rows silently.

use std::collections::VecDeque;
use std::io::{self, Read};

use super::json::VALUE_BYTES;
use super::{Mistake, Place};

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    RowStart,
    CellStart,
    Plain,
    Quoted,
    /// After a quote in a quoted cell: its end, or half of an escaped quote.
    Closed,
}

pub(super) struct Quotes<R> {
    input: R,
    separator: u8,
    state: State,
    previous: u8,
    place: Place,
    opened: Place,
    row_bytes: usize,
    /// The first line of each row that was passed on and not taken yet.
    pub(super) lines: VecDeque<u64>,
    pub(super) mistake: Option<Mistake>,
}

impl<R> Quotes<R> {
    pub(super) const fn new(input: R, separator: u8) -> Self {
        let (state, place) = (State::RowStart, Place::START);
        Self {
            input,
            separator,
            state,
            previous: 0,
            place,
            opened: place,
            row_bytes: 0,
            lines: VecDeque::new(),
            mistake: None,
        }
    }

    fn unclosed(&self) -> Mistake {
        self.opened.mistake("this quote is not closed at the end of its cell; put the cell in quotes and double each quote inside")
    }

    /// Passes on the start of `bytes` that only continues a cell, and returns its length.
    fn continue_cell(&mut self, bytes: &[u8]) -> usize {
        if !matches!(self.state, State::Plain | State::Quoted) {
            return 0;
        }
        let is_text = |byte: &&u8| !matches!(byte, b'"' | b'\r' | b'\n') && **byte != self.separator;
        let count = bytes.iter().take(VALUE_BYTES - self.row_bytes).take_while(is_text).count();
        if let text @ [.., last] = &bytes[..count] {
            (self.previous, self.place, self.row_bytes) =
                (*last, self.place.after(text), self.row_bytes + count);
        }
        count
    }

    /// Returns whether the byte is passed on.
    fn step(&mut self, byte: u8) -> Result<bool, Mistake> {
        let before = self.state;
        self.state = match (before, byte) {
            (State::Quoted, b'"') => State::Closed,
            (State::Quoted, _) | (State::Closed, b'"') => State::Quoted,
            (_, b'\r' | b'\n') => State::RowStart,
            _ if byte == self.separator => State::CellStart,
            // People type a space after a separator, also before a quote. DOS ends a file with 0x1a.
            (State::RowStart | State::CellStart | State::Closed, b' ' | 0x1a) => {
                self.place.column += 1;
                return Ok(false);
            }
            (State::Closed, _) => return Err(self.unclosed()),
            (State::RowStart | State::CellStart, b'"') => {
                self.opened = self.place;
                State::Quoted
            }
            _ => State::Plain,
        };
        self.row_bytes = if before == State::RowStart { 0 } else { self.row_bytes + 1 };
        if before == State::RowStart && self.state != before {
            self.lines.push_back(self.place.line);
        }
        match (std::mem::replace(&mut self.previous, byte), byte) {
            (b'\r', b'\n') => {}
            (_, b'\r') => self.place = self.place.after(b"\n"),
            _ => self.place = self.place.after(&[byte]),
        }
        match self.state {
            _ if self.row_bytes <= VALUE_BYTES => Ok(true),
            State::Quoted => Err(self.unclosed()),
            _ => Err(self.place.mistake("this row is longer than 4 MiB")),
        }
    }
}

impl<R: Read> Read for Quotes<R> {
    /// Passes on the bytes before a mistake, and fails at the next call.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut kept = 0;
        while kept == 0 {
            if self.mistake.is_some() {
                return Err(io::ErrorKind::InvalidData.into());
            }
            let count = self.input.read(buffer)?;
            match (count, self.state) {
                (0, State::Quoted) => self.mistake = Some(self.unclosed()),
                (0, _) => break,
                _ => {}
            }
            let mut at = 0;
            loop {
                let text = self.continue_cell(&buffer[at..count]);
                buffer.copy_within(at..at + text, kept);
                (at, kept) = (at + text, kept + text);
                if at == count {
                    break;
                }
                buffer[kept] = buffer[at];
                match self.step(buffer[at]) {
                    Ok(passes) => kept += usize::from(passes),
                    Err(mistake) => {
                        self.mistake = Some(mistake);
                        break;
                    }
                }
                at += 1;
            }
        }
        Ok(kept)
    }
}
