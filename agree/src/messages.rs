//! The messages between hubs. Most have their own types, so that a new version of openraft does not change their bytes.

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use rejoin::claims::wire::Id;
use serde::{Deserialize, Serialize};

use crate::types::{About, LogId, Seat, Snapshot, Types, Vote};

/// The most bytes of a snapshot in one message.
const PIECE_BYTES: usize = 256 * 1024;

/// Raft's messages name the seat that they are for.
#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    /// Asks for a [`Greeting`].
    Hello,
    /// The candidate's vote and its last entry. The answer is Raft's.
    Vote(Seat, Vote, Option<LogId>),
    /// The answer is [`Appended`].
    Append(Seat, AppendEntriesRequest<Types>),
    /// The answer is [`Received`].
    Snapshot(Seat, Piece),
}

/// What a hub says of itself.
#[derive(Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(crate) seat: Seat,
    pub(crate) has_leader: bool,
    /// The hubs in its log. Empty if it was never in a group.
    pub(crate) members: Vec<Id>,
    /// The hubs that it was started with, in order.
    pub(crate) named: Vec<Id>,
}

/// A follower's answer to entries or to a heartbeat.
#[derive(Serialize, Deserialize)]
pub enum Appended {
    All,
    UpTo(Option<LogId>),
    /// The follower lacks the entry before them.
    Conflict,
    HigherVote(Vote),
}

impl Appended {
    /// `last` is the last entry that the request names.
    pub(crate) fn of(result: AppendResult<Types>, last: Option<LogId>) -> Self {
        match result {
            Ok(stored) if stored == last => Self::All,
            Ok(stored) => Self::UpTo(stored),
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }

    /// Returns `None` for a conflict at the start of the log, which no sound follower reports.
    pub(crate) fn result(self, before: Option<LogId>, last: Option<LogId>) -> Option<AppendResult<Types>> {
        Some(match self {
            Self::All => Ok(last),
            Self::UpTo(stored) => Ok(stored),
            Self::Conflict => Err(AppendError::Conflict { log_id: before?, hint: None }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

/// A piece of a snapshot.
#[derive(Serialize, Deserialize)]
pub struct Piece {
    /// The vote of the leader that sends it.
    pub(crate) vote: Vote,
    about: About,
    offset: usize,
    bytes: Vec<u8>,
    is_last: bool,
}

impl Piece {
    pub fn all(vote: Vote, snapshot: &Snapshot) -> impl Iterator<Item = Self> {
        let (about, claims) = (About::of(&snapshot.meta), &snapshot.snapshot);
        (0..).step_by(PIECE_BYTES).zip(claims.chunks(PIECE_BYTES)).map(move |(offset, bytes)| Self {
            vote,
            about: about.clone(),
            offset,
            bytes: bytes.to_vec(),
            is_last: offset + bytes.len() == claims.len(),
        })
    }
}

/// A follower's answer to a piece: its vote, or a refusal.
pub type Received = Result<Vote, Refusal>;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum Refusal {
    /// The leader must begin again. A position is the name of a snapshot and an offset in it.
    Gap { expected: (String, usize), found: (String, usize) },
}

/// The pieces of one snapshot that a follower has so far.
#[derive(Default)]
pub struct Arriving(Option<(About, Vec<u8>)>);

impl Arriving {
    /// Returns the snapshot after its last piece. A piece may come twice.
    pub fn add(&mut self, piece: Piece) -> Result<Option<Snapshot>, Refusal> {
        let Piece { about, offset, bytes, is_last, .. } = piece;
        if offset == 0 {
            self.0 = Some((about.clone(), Vec::new()));
        }
        let Some((_, claims)) = self.0.as_mut().filter(|(begun, has)| *begun == about && offset <= has.len())
        else {
            return Err(Refusal::Gap { expected: (about.name.clone(), 0), found: (about.name, offset) });
        };
        claims.truncate(offset);
        claims.extend(bytes);
        Ok(self.0.take_if(|_| is_last).map(|(about, claims)| about.with(claims)))
    }
}
