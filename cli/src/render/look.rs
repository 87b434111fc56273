//! The abilities of standard output. A terminal has a width and may have colours. A pipe has neither.

use std::io::{IsTerminal, stdout};

use anstream::AutoStream;
use anstyle::{AnsiColor, Style};
use clap::ColorChoice;
use terminal_size::terminal_size_of;

use crate::escape;

/// The width of a terminal that reports none.
const COLUMNS: u16 = 80;

/// Width and colours of the output. The default suits a pipe.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Look {
    /// Columns of the terminal; none for a pipe.
    pub(super) width: Option<u16>,
    pub(super) colour: bool,
}

/// The meaning of a colour. The text always states it too.
#[derive(Clone, Copy, Debug)]
pub(super) enum Tone {
    Heading,
    Good,
    Waits,
    Bad,
    Quiet,
}

impl Look {
    /// Inspects standard output. A pipe gets colours only with `--color always`, because scripts read it.
    pub(crate) fn of_output(choice: ColorChoice) -> Self {
        let is_terminal = stdout().is_terminal();
        let width = || terminal_size_of(stdout()).map_or(COLUMNS, |(width, _)| width.0);
        let colour = match choice {
            ColorChoice::Always => true,
            ColorChoice::Never => false,
            // This respects `NO_COLOR` and terminals without colours.
            ColorChoice::Auto => is_terminal && AutoStream::choice(&stdout()) != anstream::ColorChoice::Never,
        };
        Self { width: is_terminal.then(width), colour }
    }

    pub(super) fn paint(self, tone: Tone, text: &str) -> String {
        if !self.colour || text.is_empty() {
            return text.to_owned();
        }
        let style = match tone {
            Tone::Heading => Style::new().bold(),
            Tone::Good => AnsiColor::Green.on_default(),
            Tone::Waits => AnsiColor::Yellow.on_default(),
            Tone::Bad => AnsiColor::Red.on_default().bold(),
            Tone::Quiet => Style::new().dimmed(),
        };
        format!("{style}{text}{style:#}")
    }

    /// Escapes control characters for a terminal. A pipe gets the raw text.
    pub(super) fn visible(self, text: String) -> String {
        if self.width.is_some() { escape::text(text) } else { text }
    }

    /// The same for JSON.
    pub(super) fn visible_json(self, json: String) -> String {
        if self.width.is_some() { escape::json(json) } else { json }
    }
}
