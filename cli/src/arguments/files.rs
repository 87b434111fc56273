//! The arguments of commands that move many rows: imports, batches, backups and merges.

use clap::Args;
use encoding_rs::Encoding;
use rejoin::core::row::Kind;

use super::values::{encoding, kind};

#[derive(Debug, Args)]
#[command(after_help = "\
It reads JSON, JSON lines, CSV and TSV, and detects encoding, separator and header. It checks the whole input before it writes.
Unchanged rows are skipped, and no row is deleted. In a table, only the fields that differ are written.
Into a pipe it prints the number of rows.")]
pub(crate) struct Import {
    /// SPACE/PATH, or SPACE for the export of a whole space.
    pub(crate) target: String,
    /// The file; `-` reads standard input.
    pub(crate) file: String,
    /// The column or field that holds the key of each record. A new object is a map, unless --kind is `table`.
    #[arg(long, value_name = "COLUMN")]
    pub(crate) key: Option<String>,
    /// The kind of a new object, as `ls` prints it. Default: detected from the input.
    #[arg(long, value_parser = kind)]
    pub(crate) kind: Option<Kind>,
    /// If a key repeats, keep its last row instead of failing.
    #[arg(long)]
    pub(crate) last_wins: bool,
    /// The encoding, if it is not UTF-8, UTF-16 or Windows-1252.
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    pub(crate) encoding: Option<&'static Encoding>,
    /// Write unchanged values too, so that they win against edits and removals not received yet.
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
#[command(after_help = r#"Lines:
  {"map": PATH, "put": KEY, "value": V}         {"map": PATH, "rm": KEY}
  {"set": PATH, "add": E}                       {"set": PATH, "rm": E}
  {"list": PATH, "push": V}                     {"log": PATH, "append": V}
  {"fenced": PATH, "token": N, "put": V}        {"register": PATH, "put": V}
  {"counter": PATH, "add": N}                   {"bounded": PATH, "add": N}
  {"bounded": PATH, "give": N, "to": REPLICA}   {"bounded": PATH, "take": N}
  {"table": PATH, "insert": KEY, "record": R}   or "upsert", or "replace"
  {"table": PATH, "patch": KEY, "record": R}    also takes "at": FIELD
  {"table": PATH, "patch": KEY, "unset": FIELD} {"table": PATH, "rm": KEY}
  {"text": PATH, "put": S}                      {"text": PATH, "push": S}
  {"text": PATH, "from": N, "to": N, "insert": S}
  {"text": PATH, "from": N, "to": N, "mark": NAME, "value": V}
The last two also take "unit"."#)]
pub(crate) struct Batch {
    /// The space's name, or the start of its id.
    pub(crate) space: String,
    /// The file; `-` reads standard input.
    #[arg(default_value = "-")]
    pub(crate) file: String,
    /// Apply the batch once for this key, across all devices. A retry with other content is refused.
    /// If two devices use the key for different batches while offline, `lost` lists the older one.
    #[arg(long, value_name = "KEY")]
    pub(crate) once: Option<String>,
    /// Write unchanged values too, so that they win against edits and removals not received yet.
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
#[command(
    allow_missing_positional = true,
    after_help = "\
An older backup of that name is replaced when the new one is complete, unless it holds much more. Other files are left alone.
The file holds all data, not encrypted. It does not hold device.key: owners of closed spaces must keep a copy of that too."
)]
pub(crate) struct Backup {
    /// The space's name, or the start of its id. Default: all spaces.
    pub(crate) space: Option<String>,
    /// The file to write.
    pub(crate) file: String,
    /// Replace a backup that holds much more.
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
A restored space syncs like a device that was offline: rows that were deleted since the backup are deleted again.
To undo deletions, use --into-space on a device that has received them. It leaves existing rows, counters and queues alone.")]
pub(crate) struct Restore {
    /// The backup.
    pub(crate) file: String,
    /// The space's name, or the start of its id. Default: all spaces.
    pub(crate) space: Option<String>,
    /// The name for that space on this device.
    #[arg(long = "as", value_name = "NAME", requires = "space")]
    pub(crate) name: Option<String>,
    /// Write the rows that a space on this device lacks, as new changes for all devices.
    #[arg(long, conflicts_with = "name")]
    pub(crate) into_space: bool,
    /// Only the object at this path.
    #[arg(long, requires = "into_space")]
    pub(crate) path: Option<String>,
    /// Show what would change, and write nothing.
    #[arg(long, alias = "dry-run", requires = "into_space")]
    pub(crate) preview: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Counters are added. Sets, lists, logs, queues and documents are combined. Of two values the newer one wins, and equal data is skipped.
The first space stays as it is. Merging again adds only what a counter has gained since.")]
pub(crate) struct Merge {
    /// The space to read.
    pub(crate) space: String,
    /// The space to write.
    pub(crate) into: String,
    /// Show what would change, and write nothing.
    #[arg(long, alias = "dry-run")]
    pub(crate) preview: bool,
}
