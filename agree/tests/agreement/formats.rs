//! The bytes of log entries, snapshots and replies. Hubs of two releases exchange them, and a later release reads them.

use std::collections::{BTreeMap, BTreeSet};

use openraft::raft::{AppendEntriesRequest, VoteResponse};
use openraft::{EntryPayload, Membership, SnapshotMeta, StoredMembership};
use rejoin::claims::wire::{Act, Id};
use rejoin::core::codec::encode;
use rejoin_agree::claims::{Claims, Stamp};
use rejoin_agree::messages::{Appended, Piece, Received, Refusal};
use rejoin_agree::types::{Batch, Entry, Hub, Snapshot, Types, Vote};

use crate::{claim, device};

const FORMAT_1: &str = "\
    0307010103070903030709000307090103050605000301260024080112203b6a27bcceb6a42d62a3a8d02a6f0d7365321577\
    1de243a63ac048a18b59da29010004040000016b0361646101d00f000001016b0103616461000002016b0307090201010701\
    070000000307010103070900010506050101016b036164610005010180897a0180897a016b680001260024080112203b6a27\
    bcceb6a42d62a3a8d02a6f0d73653215771de243a63ac048a18b59da290404000503010103616461000501d00f";

/// A new version of openraft may change them too.
#[test]
fn the_bytes_are_those_of_format_1() {
    let (log_id, vote, device) =
        (openraft::testing::log_id::<Types>(3, 7, 9), Vote::new_committed(3, 7), Some(Id(device())));
    let release = Act::Release { key: "k".into(), holder: Some("ada".into()), revision: None };
    let acts = [
        Act::Allow { device, is_allowed: true },
        Act::Skip(4),
        claim("k", "ada", Some(2)),
        release,
        Act::Read("k".into()),
    ];
    let (mut claims, stamp) = (Claims::default(), Stamp { session: 5, micros: 6 });
    claims.advance(Some(stamp));
    let replies = acts.clone().map(|act| claims.apply(None, act));
    let batch = Batch { term: 3, stamp, acts: acts.map(|act| (None, act)).into() };
    let members = Membership::new(vec![BTreeSet::from([7])], BTreeMap::from([(7, Hub::default())])).unwrap();
    let entries = [EntryPayload::Blank, EntryPayload::Normal(batch), EntryPayload::Membership(members)];
    let entries = entries.map(|payload| Entry { log_id, payload }).into();
    let append =
        AppendEntriesRequest::<Types> { vote, prev_log_id: Some(log_id), entries, leader_commit: None };
    let bytes = encode(&(append, (vote, Some(log_id)), claims, replies));
    assert_eq!(hex(&bytes), FORMAT_1);
}

/// Recorded with openraft 0.9, whose own types were sent.
const PIECE_AND_ANSWERS: &str = "\
    0307010103070901030709010107010700000139000201c80100010103070902030307010003070101000139000139ac0203\
    07010101030709";

#[test]
fn pieces_and_answers_have_the_bytes_of_protocol_1() {
    let (last, vote) = (Some(openraft::testing::log_id::<Types>(3, 7, 9)), Vote::new_committed(3, 7));
    let members = Membership::new(vec![BTreeSet::from([7])], BTreeMap::from([(7, Hub::default())])).unwrap();
    let meta = SnapshotMeta { last_log_id: last, last_membership: StoredMembership::new(last, members) };
    let piece = Piece::all(vote, &Snapshot { meta, snapshot: vec![1, 200] }).next().unwrap();
    let appended = [Appended::All, Appended::UpTo(last), Appended::Conflict, Appended::HigherVote(vote)];
    let gap = Refusal::Gap { expected: ("9".into(), 0), found: ("9".into(), 300) };
    let received: [Received; 2] = [Ok(vote), Err(gap)];
    let voted = VoteResponse::<Types>::new(vote, last, true);
    assert_eq!(hex(&encode(&(piece, appended, received, voted))), PIECE_AND_ANSWERS);
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
