//! The sync protocol `/rejoin/sync/1`: messages on one stream between two replicas of one space.
//!
//! Messages are postcard, each at most [`crate::limits::FRAME_BYTES`]. [`super::frame`] deflates them, and the transport
//! prefixes their length. The format is binary so that a hello fits in a packet, and a delta of two short strings does not
//! double in size. Any encoding other than the canonical one closes the stream.
//!
//! | n | message | meaning | data frame |
//! |---|---|---|---|
//! | 0 | Hello | the sender's durable state; asks for what it lacks | |
//! | 1 | Root | the state in short: the proof after a catch-up, and the answer to an equal hello | |
//! | 2 | Vector | a vector that was too wide for the hello | |
//! | 3 | Deltas | a range of the log; without deltas, a preview of one | yes |
//! | 4 | Ack | the number of data frames received, and durable | |
//! | 5 | YouWere | a signed head that is further than the peer reported | |
//! | 6 | BulkOffer | offers a snapshot when the vector is too wide for `Offer` | |
//! | 7 | BulkAsk | requests all live dots, seen or not, and lists the staged ones | |
//! | 8 | BulkChunk | the live dots in a range of one replica, with the entries that the receiver lacks | yes |
//! | 9 | BulkHeads | the snapshot's vector, with signatures | yes |
//! | 10 | BulkTail | the deltas applied since that vector | yes |
//! | 11 | BulkEnd | ends the snapshot and counts its frames; the receiver commits | yes |
//! | 12 | BulkAbort | the receiver has aborted the snapshot | |
//! | 13 | BulkVoid | the sender cannot finish the snapshot; the receiver may request another | |
//! | 14 | Offer | offers a snapshot: the vector, and for each replica a hash of the live dots that the peer has seen | |
//! | 15 | Accept | accepts an `Offer`: unseen dots are sent, and the rest is compared | |
//! | 16 | Compare | hashes of parts of a tree; empty when the comparison is finished | |
//! | 17 | Compared | what differs in those parts: hashes of smaller parts, or the live dots | |
//! | 18 | Rest | the sums of both hellos match, so only these entries may differ | |
//! | 19 | Keys | a row that was named by a dot is unknown; requests keys from now on | |
//! | 20 | Show | the peer's entry for the own id was not written here; requests its signed head | |
//! | 21 | Settled | `Ack` and `Root` in one | |
//!
//! A peer with another version is refused with that reason. The position of the version in a hello never changes.
//!
//! Snapshot messages carry a round, which the receiver counts. So late frames of an aborted snapshot cannot enter the next one.
//!
//! Hashes of state (root, vector, control root) and replica ids in hellos travel as 8 bytes, keyed by a nonce.
//! An attacker therefore cannot prepare collisions.

mod bulk;
mod live_set;

use serde::{Deserialize, Serialize};

pub(crate) use bulk::{
    Accept, BulkAsk, BulkChunk, BulkEnd, BulkHeads, Compare, Compared, Leaf, LiveSet, Offer, Offered, Part,
    Place,
};

use crate::codec::{self, BoundedBytes, BoundedVec};
use crate::error::CodecError;
use crate::id::{Chain, DeviceKey, Nonce, ReplicaId, Root, Signature, SpaceId, VectorDigest};
use crate::id::{cut, domain, hash};
use crate::limits::{
    DELTA_REPLICAS, FRAME_REPLICAS, GOSSIP_BYTES, HELLO_LISTED, HELLO_REPLICAS, PRESENCE_BYTES,
};
use crate::row::stored::take_array;
use crate::state::{Head, SignedHead, Tags};
use crate::sync::table::{Table, WireDelta};

/// The protocol version, sent in each hello.
pub(crate) const PROTOCOL: u8 = 3;

/// Eight bytes of a keyed hash.
pub(crate) type Tag = [u8; 8];

/// The key of all hashes on a stream: the nonce of the initiator's first hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Key(pub(crate) [u8; 8]);

impl Key {
    fn tag(self, what: u8, bytes: &[u8]) -> Tag {
        cut(&hash(domain::SESSION, &[&self.0, &[what], bytes]))
    }

    pub(crate) fn space(self, space: &SpaceId) -> Tag {
        self.tag(0, &space.0)
    }

    pub(crate) fn replica(self, replica: &ReplicaId) -> Tag {
        self.tag(1, replica.as_bytes())
    }

    /// One entry's share in a sum over a vector.
    pub(crate) fn share(self, replica: &ReplicaId, head: &Head) -> u64 {
        let (seq, forked) = (head.seq.to_le_bytes(), [head.forked.into()]);
        let parts: [&[u8]; 6] = [&self.0, &[5], replica.as_bytes(), &seq, &head.chain.0, &forked];
        u64::from_le_bytes(cut(&hash(domain::SESSION, &parts)))
    }

    pub(crate) fn node(self, hash: &[u8; 32]) -> Tag {
        self.tag(4, hash)
    }

    pub(crate) fn vector(self, digest: &VectorDigest) -> Tag {
        self.tag(3, &digest.0)
    }

    pub(crate) fn claim(self, digest: &VectorDigest, root: &Root) -> Claim {
        Claim { root: self.tag(2, &root.0), vector: self.vector(digest) }
    }
}

/// The sum, modulo 2^64, over keyed hashes of entries of a vector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sum(#[serde(with = "postcard::fixint::le")] pub(crate) u64);

/// Identifies a durable state by 16 keyed bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claim {
    pub(crate) root: Tag,
    pub(crate) vector: Tag,
}

impl Claim {
    /// Identifies no state. A receiver needs no rule for it, because it differs from the receiver's own claim.
    pub(crate) const BLANK: Self = Self { root: [0; 8], vector: [0; 8] };
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    Hello(Hello),
    Root(Claim),
    Vector(Vector),
    Deltas(Deltas),
    Ack(Ack),
    YouWere(YouWere),
    BulkOffer,
    BulkAsk(BulkAsk),
    BulkChunk(BulkChunk),
    BulkHeads(BulkHeads),
    BulkTail(u32, Deltas),
    BulkEnd(BulkEnd),
    BulkAbort(u32),
    BulkVoid(u32),
    Offer(Offer),
    Accept(Accept),
    Compare(Compare),
    Compared(Compared),
    Rest(Rest),
    Keys,
    Show(ReplicaId),
    Settled(Ack, Claim),
}

impl Message {
    /// Whether the message counts against the window and is acknowledged.
    pub(crate) const fn is_data(&self) -> bool {
        matches!(
            self,
            Self::Deltas(_) | Self::BulkChunk(_) | Self::BulkHeads(_) | Self::BulkTail(..) | Self::BulkEnd(_)
        )
    }

    /// Whether a message of this kind may be deflated.
    pub(crate) const fn may_deflate(kind: u8) -> bool {
        matches!(kind, 3 | 8 | 10 | 15 | 17)
    }

    /// Whether a message of this kind acknowledges frames and carries no data.
    pub(crate) const fn acknowledges(kind: u8) -> bool {
        matches!(kind, 4 | 21)
    }

    /// The length of the incompressible prefix of hashes and signatures. `None` if the whole message is incompressible.
    pub(crate) fn open_bytes(&self) -> Option<usize> {
        let of = |deltas: &Deltas| codec::encode(&(&deltas.names, &deltas.runs)).len();
        match self {
            Self::Deltas(deltas) => Some(1 + of(deltas)),
            Self::BulkChunk(chunk) => Some(1 + codec::encode(&(chunk.round, chunk.replica)).len()),
            Self::BulkTail(_, tail) => Some(1 + of(tail)),
            Self::Accept(_) => Some(1),
            Self::Compared(compared) => Some(1 + codec::encode(&(compared.round, &compared.children)).len()),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) version: u8,
    pub(crate) key: Key,
    pub(crate) space: Tag,
    pub(crate) claim: Claim,
    /// The hash of the removed members and [where their writes end](crate::state::Writers). Zero in an open space.
    pub(crate) control: Tag,
    /// This hello answers another one, and needs no answer.
    pub(crate) reply: bool,
    pub(crate) state: Standing,
    /// The index of the sender's own replica among the entries.
    pub(crate) me: Option<u8>,
    pub(crate) vector: HelloVector,
}

/// The flags of a hello, in one byte.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "u8", into = "u8")]
pub(crate) struct Standing {
    /// The sender dropped data on this stream, so it may lack what was sent to it.
    pub(crate) dropped: bool,
    /// The sender stores nothing durably, so peers must not rely on its copy.
    pub(crate) forgets: bool,
}

impl From<Standing> for u8 {
    fn from(standing: Standing) -> Self {
        Self::from(standing.dropped) | Self::from(standing.forgets) << 1
    }
}

impl TryFrom<u8> for Standing {
    type Error = &'static str;

    fn try_from(bits: u8) -> Result<Self, Self::Error> {
        let standing = Self { dropped: bits & 1 != 0, forgets: bits & 2 != 0 };
        if bits < 4 { Ok(standing) } else { Err("unknown flag") }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HelloVector {
    Whole(BoundedVec<VectorEntry, HELLO_REPLICAS>),
    /// The recently changed entries, those of the answered hello, and the sum over all others.
    /// The sum only saves bytes: the roots prove equality.
    Newest(BoundedVec<VectorEntry, HELLO_LISTED>, Sum),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VectorEntry {
    pub(crate) replica: Tag,
    /// Twice the seq, plus one if the replica is known to have forked.
    seq_forked: u64,
    /// The truncated chain hash.
    pub(crate) chain: Tag,
}

impl VectorEntry {
    pub(crate) fn new(replica: Tag, seq: u64, forked: bool, chain: &Chain) -> Self {
        Self { replica, seq_forked: seq << 1 | u64::from(forked), chain: cut(&chain.0) }
    }

    pub(crate) const fn seq(&self) -> u64 {
        self.seq_forked >> 1
    }

    pub(crate) const fn forked(&self) -> bool {
        self.seq_forked & 1 == 1
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Vector {
    pub(crate) entries: BoundedVec<VectorEntry, FRAME_REPLICAS>,
    /// This is the last part of the vector.
    pub(crate) last: bool,
}

/// Counts of data frames on this stream, from its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ack {
    /// Frames received, which frees their room in the window.
    pub(crate) received: u64,
    /// Frames that are durable, or were dropped and reported in a hello.
    pub(crate) durable: u64,
}

/// The sender's head of a replica. The signature is the evidence, and the tags locate a fork.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct YouWere {
    pub(crate) head: SignedHead,
    pub(crate) tags: Tags,
}

impl YouWere {
    pub(crate) fn of(replica: &ReplicaId, head: &Head) -> Self {
        Self { head: SignedHead::of(replica, head), tags: head.tags.clone() }
    }
}

/// Deltas in causal order. The receiver rebuilds the canonical bytes of each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Deltas {
    /// Every replica named in the frame, once.
    pub(crate) names: BoundedVec<Name, DELTA_REPLICAS>,
    pub(crate) runs: BoundedVec<Run, FRAME_REPLICAS>,
    pub(crate) deltas: Table<WireDelta>,
}

/// A replica in a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Name {
    /// The receiver knows the replica.
    Known(Tag),
    /// The receiver does not know the replica, and derives the id from these fields.
    New(Intro),
    /// The receiver may know the replica.
    Whole(ReplicaId),
}

/// Consecutive deltas of one author. An author has two runs if the second is not signed yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Run {
    /// Index of the author.
    pub(crate) name: u32,
    pub(crate) first_seq: u64,
    /// The chain before its first delta.
    pub(crate) previous: Previous,
    /// The signature on the chain after its last delta here, if the sender has one.
    pub(crate) signature: Option<Signature>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Previous {
    /// Enough to detect a fork.
    Short(Tag),
    /// Enough to prove a fork. Such a run names no row by the dot that it replaces.
    Whole(Chain),
    /// The run begins with the author's first delta. The initial chain follows from the id.
    Start,
}

impl Previous {
    pub(crate) fn matches(&self, chain: &Chain) -> bool {
        match self {
            Self::Short(tag) => *tag == cut::<8>(&chain.0),
            Self::Whole(whole) => whole == chain,
            Self::Start => true,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Intro {
    pub(crate) device: DeviceKey,
    pub(crate) nonce: Nonce,
}

/// The sender's entries that may differ from the peer's vector.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rest {
    /// The number of the peer's hello that this answers.
    pub(crate) about: u32,
    pub(crate) entries: BoundedVec<VectorEntry, HELLO_LISTED>,
    /// If `true`, all other entries are equal. If `false`, the sender knows none of them.
    pub(crate) same: bool,
}

/// A gossip message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Gossip {
    /// A delta with the whole chain before it and the signature after it, so any peer can verify and forward it.
    Delta(Gossiped),
    /// Announces a delta that is too large for gossip, so that peers fetch it.
    Announce(Announcement),
    /// A device's presence value.
    Presence(Beat),
    /// The devices that a device sees, in the same form. Hosts use this.
    Sightings(Beat),
}

impl Gossip {
    /// Accepts the same bytes as [`codec::decode`], which reads and compares the keys and hashes of a delta byte by byte.
    pub(crate) fn decode(frame: &[u8]) -> Result<Self, CodecError> {
        let Some(rest) = &mut frame.strip_prefix(&[0]) else { return codec::decode(frame) };
        let intro = Intro { device: DeviceKey(take_array(rest)?), nonce: Nonce(take_array(rest)?) };
        let (previous, signature) = (Chain(take_array(rest)?), Signature(take_array(rest)?));
        Ok(Self::Delta(Gossiped { intro, previous, signature, delta: codec::decode(rest)? }))
    }
}

/// One presence update: see `engine::presence`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Beat {
    pub(crate) device: DeviceKey,
    /// Increases with each update of a device.
    pub(crate) number: u64,
    /// How long the value may be shown after it was received, in milliseconds.
    pub(crate) lives_ms: u32,
    /// `None` when the device leaves.
    pub(crate) value: Option<BoundedBytes<PRESENCE_BYTES>>,
    pub(crate) signature: Signature,
}

/// A replica's signed head. The signature prevents announcements of deltas that the author did not make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Announcement {
    pub(crate) head: SignedHead,
    pub(crate) intro: Intro,
}

/// A self-contained delta.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gossiped {
    pub(crate) intro: Intro,
    pub(crate) previous: Chain,
    pub(crate) signature: Signature,
    /// The canonical bytes.
    pub(crate) delta: BoundedBytes<GOSSIP_BYTES>,
}
