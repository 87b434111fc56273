//! The arguments of `rejoin text`.

use std::ops::Range;

use clap::{Args, Subcommand, ValueEnum};
use encoding_rs::Encoding;
use rejoin::Unit;
use rejoin_forms::text::unit;

use super::values::encoding;

#[derive(Debug, Subcommand)]
pub(crate) enum Text {
    /// Print a text, or a range of it.
    Get {
        #[command(flatten)]
        of: Counted,
        /// Such as 4..9, 4.. or ..9. The end is not included.
        #[arg(value_parser = positions)]
        range: Option<Positions>,
        /// The form of the output. `raw` has U+FFFC for each embedded object, and `plain` does not. `spans` is JSON with all marks.
        #[arg(long, value_enum, default_value = "raw")]
        format: Format,
    },
    /// Print the length of a text.
    Len {
        #[command(flatten)]
        of: Counted,
    },
    /// Replace a whole text. Only the difference is written, and the same change on two devices counts once.
    Set {
        #[command(flatten)]
        of: Counted,
        #[command(flatten)]
        input: Input,
    },
    /// Insert text at a position.
    Insert {
        #[command(flatten)]
        of: Counted,
        /// The position, counted from 0, or `end`.
        #[arg(value_parser = position)]
        at: Positions,
        #[command(flatten)]
        input: Input,
    },
    /// Delete a range.
    Delete {
        #[command(flatten)]
        within: Ranged,
    },
    /// Replace a range.
    Replace {
        #[command(flatten)]
        within: Ranged,
        #[command(flatten)]
        input: Input,
    },
    /// Set a mark on a range, such as bold or a link.
    Mark {
        #[command(flatten)]
        within: Ranged,
        /// bold, italic, underline, strike, code, link, comment:ID, or a name of your own.
        name: String,
        /// JSON; a bare word is text. A link takes its URL.
        #[arg(default_value = "true", allow_hyphen_values = true)]
        value: String,
    },
    /// Remove a mark from a range.
    Unmark {
        #[command(flatten)]
        within: Ranged,
        /// The name of the mark.
        name: String,
    },
    /// Replace a text by the text in a document, with its marks. The document stays as it is.
    FromDoc(Conversion),
    /// Copy a text into a document, with its marks.
    ToDoc(Conversion),
}

/// A text, and the unit of its positions.
#[derive(Debug, Args)]
pub(crate) struct Counted {
    /// SPACE/PATH of the text.
    pub(crate) target: String,
    /// What positions and lengths count: chars (Unicode scalar values), utf16 or bytes (of UTF-8).
    #[arg(long, default_value = "chars", value_parser = unit)]
    pub(crate) unit: Unit,
}

#[derive(Debug, Args)]
pub(crate) struct Ranged {
    #[command(flatten)]
    pub(crate) of: Counted,
    /// Such as 4..9, 4.. or ..9. The end is not included.
    #[arg(value_parser = positions)]
    pub(crate) range: Positions,
}

/// The text to write.
#[derive(Debug, Args)]
pub(crate) struct Input {
    /// The text; `-` reads standard input.
    #[arg(allow_hyphen_values = true, default_value = "-")]
    pub(crate) text: String,
    /// Read the text from a file.
    #[arg(long, conflicts_with = "text")]
    pub(crate) file: Option<String>,
    /// The encoding of the input, if it is not UTF-8, UTF-16 or Windows-1252.
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    pub(crate) encoding: Option<&'static Encoding>,
    /// Keep the carriage returns of the input. By default, each line ends with a line feed alone.
    #[arg(long)]
    pub(crate) keep_cr: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Conversion {
    #[command(flatten)]
    pub(crate) of: Counted,
    /// SPACE/PATH of the document.
    pub(crate) document: String,
    /// The path of the text in the document.
    pub(crate) path: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Raw,
    Plain,
    Markdown,
    Html,
    Spans,
}

/// The two ends of a range. `None` is the end of the text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Positions(Option<usize>, Option<usize>);

impl Positions {
    pub(crate) fn within(self, length: usize) -> Range<usize> {
        let start = self.0.unwrap_or(length);
        start..self.1.unwrap_or(length.max(start))
    }
}

fn position(word: &str) -> Result<Positions, String> {
    let at = (word != "end").then(|| word.parse()).transpose();
    at.map(|at| Positions(at, at)).map_err(|_| "write a position, counted from 0, or `end`".into())
}

fn positions(word: &str) -> Result<Positions, String> {
    let parse = || {
        let (start, end) = word.split_once("..")?;
        let start = if start.is_empty() { 0 } else { start.parse().ok()? };
        let end = if ["", "end"].contains(&end) { None } else { Some(end.parse().ok()?) };
        Some((start, end))
    };
    match parse() {
        Some((start, Some(end))) if end < start => Err("the range ends before it starts".into()),
        Some((start, end)) => Ok(Positions(Some(start), end)),
        None => Err("write a range such as 4..9, 4.. or ..9".into()),
    }
}

impl Text {
    pub(crate) const fn of(&self) -> &Counted {
        match self {
            Self::Get { of, .. } | Self::Len { of } | Self::Set { of, .. } | Self::Insert { of, .. } => of,
            Self::Delete { within }
            | Self::Replace { within, .. }
            | Self::Mark { within, .. }
            | Self::Unmark { within, .. } => &within.of,
            Self::FromDoc(conversion) | Self::ToDoc(conversion) => &conversion.of,
        }
    }

    pub(crate) const fn input(&self) -> Option<&Input> {
        match self {
            Self::Set { input, .. } | Self::Insert { input, .. } | Self::Replace { input, .. } => Some(input),
            _ => None,
        }
    }
}
