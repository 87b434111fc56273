//! The messages that offer, compare and transfer a snapshot.

use serde::{Deserialize, Serialize};

use crate::codec::{BoundedBytes, BoundedVec};
use crate::id::{ContentHash, Dot, ReplicaId};
use crate::limits::{CHUNK_ENTRIES, CHUNK_RUNS, COMPARE_PARTS, COMPARED_PARTS, FRAME_REPLICAS, LEAF_BYTES};
use crate::row::{DotRuns, Runs};
use crate::snapshot::BulkHead;
use crate::sync::message::Tag;
use crate::sync::table::{BulkEntry, Table};
use crate::tree::LEAF_DOTS;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BulkAsk {
    /// The number of snapshots requested on this stream.
    pub(crate) round: u32,
    /// The dots that the receiver has staged.
    pub(crate) staged: DotRuns,
    /// The vectors are equal and the roots are not. Requests every live entry, known or not.
    pub(crate) deep: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BulkChunk {
    pub(crate) round: u32,
    pub(crate) replica: ReplicaId,
    /// The chunk covers the seqs after the previous chunk, up to and including this one.
    pub(crate) upto: u64,
    /// The live seqs in that range.
    pub(crate) live: Runs,
    /// The content hashes of live dots that the receiver has staged, in seq order.
    pub(crate) staged: BoundedVec<ContentHash, CHUNK_ENTRIES>,
    /// Entries that the receiver lacks, and all live entries of a forked replica.
    pub(crate) entries: Table<BulkEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BulkHeads {
    pub(crate) round: u32,
    /// Replicas that the receiver knows as far as the sender.
    pub(crate) known: BoundedVec<Dot, FRAME_REPLICAS>,
    /// The signed heads of the other replicas.
    pub(crate) heads: BoundedVec<BulkHead, FRAME_REPLICAS>,
    pub(crate) frontier: BoundedVec<Dot, FRAME_REPLICAS>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BulkEnd {
    pub(crate) round: u32,
    /// The number of chunk, head and tail frames. Without this check, the dots of a lost chunk would count as dead.
    pub(crate) frames: u64,
}

/// The offer of a snapshot. It fixes the vector before anything under it is compared or read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offer {
    /// The number of the sender's offers on this stream.
    pub(crate) number: u32,
    pub(crate) replicas: BoundedVec<Offered, FRAME_REPLICAS>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offered {
    pub(crate) replica: Tag,
    pub(crate) seq: u64,
    /// The last seq that the receiver is known to have seen. Chunks cover the seqs above it.
    pub(crate) seen: u64,
    /// The hash of the live dots up to `seen`.
    pub(crate) live: Tag,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Accept {
    /// The number of the offer.
    pub(crate) number: u32,
    /// The number of snapshots requested on this stream.
    pub(crate) round: u32,
    /// The dots that the receiver has staged.
    pub(crate) staged: DotRuns,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Compare {
    pub(crate) round: u32,
    /// Empty when the comparison is finished.
    pub(crate) parts: BoundedVec<Part, COMPARE_PARTS>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Compared {
    pub(crate) round: u32,
    pub(crate) children: BoundedVec<Part, COMPARED_PARTS>,
    pub(crate) leaves: BoundedVec<Leaf, COMPARED_PARTS>,
    /// This is the last frame of the answer.
    pub(crate) last: bool,
}

/// Names a node of a replica's live tree: the seqs whose bits above `bits` are `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Place {
    /// The index of the replica in the offer.
    pub(crate) at: u32,
    pub(crate) bits: u8,
    pub(crate) index: u64,
}

/// A node with the hashes of its children.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) place: Place,
    /// One bit for each non-empty child, the first in the lowest bit. Zero for a leaf.
    pub(crate) mask: u16,
    /// The hashes of those children.
    pub(crate) tags: BoundedVec<Tag, 16>,
}

/// A node with the dots that are live below it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Leaf {
    pub(crate) place: Place,
    pub(crate) live: LiveSet,
}

/// Live seqs, as offsets from the start of their range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LiveSet {
    Runs(BoundedVec<(u64, u64), LEAF_DOTS>),
    /// The number of seqs between each live seq and the previous one.
    Gaps(BoundedVec<u64, LEAF_DOTS>),
    Bitmap(BoundedBytes<LEAF_BYTES>),
}

const _: () = assert!(CHUNK_RUNS >= CHUNK_ENTRIES, "a chunk's live dots fit in its runs");
