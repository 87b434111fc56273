//! What a command reports while it runs: values, long answers in parts, notes and progress.

use std::ops::ControlFlow;
use std::process::ExitCode;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::task::block_in_place;

use crate::failure::Failure;

/// A long answer travels in parts of about this size.
pub(crate) const CHUNK_BYTES: usize = 64 * 1024;

/// One item of a command's output.
#[derive(Clone, Debug)]
pub(crate) enum Said {
    /// One value of its answer.
    Value(Value),
    Part(Part),
    /// A line for standard error.
    Note(String),
    /// Progress, which is not part of the answer.
    Progress(Progress),
}

/// A part of one long value.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Part {
    /// Items of an array, as JSON with commas between them. Only an empty array has an empty part.
    Rows(String),
    /// A piece of text: JSON, or the CSV of an export.
    Json(String),
    End,
}

/// Turns parts into pieces of the value's JSON text.
#[derive(Default)]
pub(crate) struct Joiner {
    is_in_array: bool,
}

impl Joiner {
    pub(crate) fn text(&mut self, part: Part) -> String {
        let was_in_array = std::mem::replace(&mut self.is_in_array, matches!(part, Part::Rows(_)));
        match part {
            Part::Rows(rows) => format!("{}{rows}", if was_in_array { ',' } else { '[' }),
            Part::Json(text) => text,
            Part::End => if was_in_array { "]\n" } else { "\n" }.into(),
        }
    }
}

/// The progress of a long command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) unit: Unit,
    pub(crate) done: u64,
    /// The total, if known.
    pub(crate) of: Option<u64>,
    /// The size of the finished rows, if known.
    pub(crate) bytes: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Unit {
    Rows,
    Bytes,
}

/// Passes output to the reader, and blocks while the reader is slow. Returns whether the reader is still there.
pub(crate) type Show<'a> = dyn FnMut(Said) -> bool + Send + 'a;

/// The output and the exit code of a running command.
pub(crate) struct Answer<'a> {
    show: &'a mut Show<'a>,
    code: u8,
    is_heard: bool,
    /// The command has written, so a retry would write again.
    pub(crate) has_written: bool,
}

impl<'a> Answer<'a> {
    pub(crate) fn new(show: &'a mut Show<'a>) -> Self {
        Self { show, code: 0, is_heard: true, has_written: false }
    }

    pub(crate) fn say(&mut self, value: Value) {
        self.is_heard &= (self.show)(Said::Value(value));
    }

    pub(crate) fn note(&mut self, words: impl Into<String>) {
        self.is_heard &= (self.show)(Said::Note(words.into()));
    }

    /// Breaks when the reader has gone.
    pub(crate) fn part(&mut self, part: Part) -> ControlFlow<()> {
        self.is_heard = self.is_heard && (self.show)(Said::Part(part));
        if self.is_heard { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    /// Answers with an array, row by row. `fill` waits for the reader, so it must read from a snapshot.
    pub(crate) fn rows(
        &mut self,
        fill: impl FnOnce(&mut Rows<'_, 'a>) -> rejoin::Result<()>,
    ) -> Result<(), Failure> {
        self.open_rows(|rows| Ok(fill(rows)?))?;
        let _ = self.part(Part::End);
        Ok(())
    }

    /// The same for an array within a longer value. The next part must close the array.
    pub(crate) fn open_rows<T>(
        &mut self,
        fill: impl FnOnce(&mut Rows<'_, 'a>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut rows = Rows { answer: self, text: String::new() };
        let outcome = block_in_place(|| fill(&mut rows))?;
        let _ = rows.answer.part(Part::Rows(rows.text));
        Ok(outcome)
    }

    pub(crate) fn progress(&mut self, now: Progress) {
        self.is_heard &= (self.show)(Said::Progress(now));
    }

    /// Whether the reader is still there.
    pub(crate) fn is_heard(&self) -> bool {
        self.is_heard
    }

    /// Records a write. After it, the command must not be retried automatically.
    pub(crate) fn wrote(&mut self) {
        self.has_written = true;
    }

    /// Sets a failing exit code for a command that still answers. The highest code wins.
    pub(crate) fn bad_news(&mut self, code: u8) {
        self.code = self.code.max(code);
    }

    pub(crate) fn exit(&self) -> u8 {
        self.code
    }

    pub(crate) fn code(&self) -> ExitCode {
        ExitCode::from(self.code)
    }
}

/// The rows of an answer that is an array.
pub(crate) struct Rows<'a, 'b> {
    answer: &'a mut Answer<'b>,
    text: String,
}

impl Rows<'_, '_> {
    /// Breaks when the reader has gone.
    pub(crate) fn push(&mut self, row: &impl Serialize) -> ControlFlow<()> {
        if self.text.len() > CHUNK_BYTES {
            self.answer.part(Part::Rows(std::mem::take(&mut self.text)))?;
        }
        if !self.text.is_empty() {
            self.text.push(',');
        }
        self.text += &serde_json::to_string(row).expect("stored values have a JSON form");
        ControlFlow::Continue(())
    }
}
