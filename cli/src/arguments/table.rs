//! The subcommands of `table`.

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum Table {
    /// Create a record, or write it again. Fields that you do not name stay.
    Insert(Write),
    /// Create a record, or replace it. Fields that you do not name are dropped.
    Replace(Write),
    /// Print a record.
    Get(Record),
    /// Change some fields of a record. It fails if the record is missing.
    Patch(Patch),
    /// Change some fields of a record, or create it with them.
    Upsert(Patch),
    /// Remove a record.
    Rm(Record),
    /// Print all records, in the order of their keys.
    Ls {
        /// SPACE/PATH of the table.
        target: String,
    },
    /// Print the records that meet conditions.
    #[command(after_help = "\
A missing field counts as null. <, <=, > and >= match only values of the same type. Without an index the table is read once.")]
    Query(Selection),
    /// Build an index on this device, and list the table's indexes.
    #[command(after_help = "Name the fields that a query compares with = first, and then its sort fields.")]
    Index {
        /// SPACE/PATH of the table.
        target: String,
        /// Fields with commas between them. `-` before a name puts large values first.
        #[arg(allow_hyphen_values = true)]
        fields: Option<String>,
        /// Delete the index of these fields.
        #[arg(long, requires = "fields")]
        drop: bool,
    },
    /// Make a field a reference that keeps its target, and list such fields.
    #[command(after_help = "\
The field must then hold the key of a record in the other table, or null. That record cannot be removed while the field refers to it.
The rule is stored in the space, so all devices follow it.")]
    Holds {
        /// SPACE/PATH of the table that refers.
        target: String,
        /// Its field.
        #[arg(requires = "other")]
        field: Option<String>,
        /// SPACE/PATH of the table that the field refers to.
        other: Option<String>,
        /// End the rule.
        #[arg(long, requires = "field")]
        drop: bool,
    },
    /// Print the keys of records that refer to a missing record.
    Missing {
        /// SPACE/PATH of the table that refers.
        target: String,
        /// Its field.
        field: String,
        /// SPACE/PATH of the table that the field refers to.
        other: String,
    },
    /// List the values of a field that several records have.
    #[command(
        after_help = "The keeper is the record that had the value first. All devices choose the same one."
    )]
    Duplicates {
        /// SPACE/PATH of the table.
        target: String,
        /// The field that should be unique.
        field: String,
    },
    /// Copy the entries of a map into a table. The map stays.
    #[command(after_help = "\
Run it on one device. Each further run copies only the entries that were written since. A copy never replaces a later edit in the table.")]
    Adopt {
        /// SPACE/PATH of the table.
        target: String,
        /// SPACE/PATH of the map. Default: that of the table.
        #[arg(long, value_name = "MAP")]
        from: Option<String>,
    },
    /// Merge the writes that `lost` lists for a record into it. Newer changes stay.
    Recover(Record),
}

#[derive(Debug, Args)]
pub(crate) struct Record {
    /// SPACE/PATH of the table.
    pub(crate) target: String,
    /// The key of the record, as text.
    #[arg(allow_negative_numbers = true)]
    pub(crate) key: String,
}

#[derive(Debug, Args)]
pub(crate) struct Write {
    #[command(flatten)]
    pub(crate) record: Record,
    /// A value is JSON; a bare word is text. `a/b` is a field within `a`. A JSON object gives several fields.
    #[arg(value_name = "FIELD=VALUE")]
    pub(crate) fields: Vec<String>,
    /// Write unchanged values too, so that they win against edits and removals not received yet.
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Patch {
    #[command(flatten)]
    pub(crate) write: Write,
    /// Remove this field; repeatable.
    #[arg(long, value_name = "FIELD")]
    pub(crate) unset: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// SPACE/PATH of the table.
    pub(crate) target: String,
    /// A field, one of = != < <= > >= ^= (starts with), and a value; repeatable. JSON; a bare word is text.
    #[arg(long = "where", value_name = "CONDITION")]
    pub(crate) conditions: Vec<String>,
    /// Fields with commas between them. `-` before a name puts large values first. Default: by key.
    #[arg(long, value_name = "FIELDS", value_delimiter = ',', allow_hyphen_values = true)]
    pub(crate) sort: Vec<String>,
    /// Print at most this many records, and a cursor if there are more. Default: all.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) limit: Option<u32>,
    /// Continue after the records of an earlier call, which printed this cursor.
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) cursor: Option<String>,
    /// Print only the number of matching records.
    #[arg(long, conflicts_with_all = ["limit", "cursor", "plan"])]
    pub(crate) count: bool,
    /// Print only whether the query uses an index.
    #[arg(long)]
    pub(crate) plan: bool,
}

impl Table {
    pub(crate) fn target(&self) -> &str {
        match self {
            Self::Insert(write)
            | Self::Replace(write)
            | Self::Patch(Patch { write, .. })
            | Self::Upsert(Patch { write, .. }) => &write.record.target,
            Self::Get(record) | Self::Rm(record) | Self::Recover(record) => &record.target,
            Self::Ls { target }
            | Self::Query(Selection { target, .. })
            | Self::Index { target, .. }
            | Self::Holds { target, .. }
            | Self::Missing { target, .. }
            | Self::Duplicates { target, .. }
            | Self::Adopt { target, .. } => target,
        }
    }
}
