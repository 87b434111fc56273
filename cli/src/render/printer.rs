//! Prints what a command reports, as it comes.

use std::io::{self, ErrorKind, Write};

use serde_json::Value;

use super::layout::{Render, imported};
use super::look::Look;
use super::progress::Line;
use crate::answer::{Joiner, Part, Said};
use crate::failure::{Failure, talk};

pub(crate) struct Printer {
    render: Render,
    look: Look,
    progress: Line,
    joiner: Joiner,
    error: Option<io::Error>,
}

impl Printer {
    pub(crate) fn new(render: Render, look: Look) -> Self {
        Self { render, look, progress: Line::default(), joiner: Joiner::default(), error: None }
    }

    /// Returns whether standard output is still read.
    pub(crate) fn show(&mut self, said: Said) -> bool {
        if self.error.is_none() {
            self.error = self.print(said).err();
        }
        self.error.is_none()
    }

    /// A closed pipe is no failure: the reader has what it wanted.
    pub(crate) fn finish(self) -> Result<(), Failure> {
        let error = self.error.filter(|error| error.kind() != ErrorKind::BrokenPipe);
        error.map_or(Ok(()), |error| {
            Err(Failure::other(format!("the answer could not be written completely: {error}")))
        })
    }

    fn print(&mut self, said: Said) -> io::Result<()> {
        if !matches!(said, Said::Progress(_)) {
            self.progress.clear();
        }
        match said {
            Said::Progress(now) => self.progress.show(now),
            Said::Note(words) => talk(&words),
            Said::Value(value) => self.value(&value)?,
            Said::Part(part) if matches!(self.render, Render::Json | Render::Pretty) => {
                io::stdout().write_all(self.look.visible_json(self.joiner.text(part)).as_bytes())?
            }
            Said::Part(part) if self.render == Render::Csv => {
                io::stdout().write_all(self.look.visible(self.joiner.text(part)).as_bytes())?
            }
            Said::Part(Part::Rows(rows)) => self.value(&serde_json::from_str(&format!("[{rows}]"))?)?,
            Said::Part(Part::Json(_) | Part::End) => {}
        }
        Ok(())
    }

    fn value(&self, value: &Value) -> io::Result<()> {
        // Scripts read the bare number of rows from a pipe.
        if self.render == Render::Imported
            && self.look.width.is_none()
            && value.get("changed").is_some_and(|changed| *changed != value["rows"])
        {
            talk(&imported(value));
        }
        match self.render.text(value, self.look) {
            text if text.is_empty() => Ok(()),
            text if self.render == Render::Exact && (self.look.width.is_none() || text.ends_with('\n')) => {
                io::stdout().write_all(text.as_bytes()).and_then(|()| io::stdout().flush())
            }
            text => io::stdout().write_all(format!("{text}\n").as_bytes()),
        }
    }
}
