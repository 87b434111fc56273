//! The arguments of commands that look back: revoking, adopting, and the change feed.

use clap::Args;
use rejoin::{Cursor, Token};

use super::values::{When, when};

#[derive(Debug, Args)]
#[command(after_help = "\
A device stops syncing with the member when it receives the removal. The member's changes that this device holds stay, unless --as-of
takes them back. Its other changes are revoked, unless a member adopts them. The owner may remove any member, an admin those it let in.")]
pub(crate) struct Revoke {
    /// The name of the space, or the beginning of its id.
    pub(crate) space: String,
    /// The name of the member, or the beginning of its key.
    pub(crate) member: String,
    /// Take back its changes after a time (2h, yesterday, 2026-12-24T18:00) or a token. Also works after an earlier revoke.
    #[arg(long, value_name = "TIME|TOKEN", value_parser = |text: &str| when::<Token>(text, "token"))]
    pub(crate) as_of: Option<When<Token>>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
This device writes the member's revoked changes again, deletions too, as far as its recent history has them. Newer values stay.
It ends this device's undo history. On a terminal it asks first if it would delete rows or undo steps.")]
pub(crate) struct Adopt {
    /// The name of the space, or the beginning of its id.
    pub(crate) space: String,
    /// The name of the former member, or the beginning of its key.
    pub(crate) member: String,
    /// Take its writes, and drop its deletions.
    #[arg(long)]
    pub(crate) no_deletions: bool,
    /// Show what would change, and write nothing.
    #[arg(long, alias = "dry-run")]
    pub(crate) preview: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Without --since, or with a cursor that is too old, it prints what is there. From the first call on the space notes its
changes, 16 MB of them: --keep and --days say how much. Counters, lists and documents are only said to have changed.")]
pub(crate) struct Feed {
    /// SPACE, or SPACE/PATHS for those that begin so.
    pub(crate) target: String,
    /// The cursor that was printed last, or a time such as 2h, yesterday or 2026-12-24T18:00.
    #[arg(long, value_name = "CURSOR|TIME", value_parser = |text: &str| when::<Cursor>(text, "cursor"))]
    pub(crate) since: Option<When<Cursor>>,
    /// Keep so many megabytes of changes from now on.
    #[arg(long, value_name = "MEGABYTES")]
    pub(crate) keep: Option<u64>,
    /// Keep changes for so many days: an archive of what was removed and overwritten, on this device.
    #[arg(long, value_name = "DAYS")]
    pub(crate) days: Option<u32>,
    /// Note nothing any more, and drop what was noted.
    #[arg(long, conflicts_with_all = ["since", "keep", "days"])]
    pub(crate) off: bool,
}
