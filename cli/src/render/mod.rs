//! Answers as text: tab-separated lines for a pipe, tables and colours for a terminal.

mod agreement;
mod code;
mod explain;
mod fleet;
mod layout;
mod look;
mod printer;
mod progress;
mod records;
mod status;
mod table;
mod values;

pub(crate) use layout::of;
pub(crate) use look::Look;
pub(crate) use printer::Printer;
