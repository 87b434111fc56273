//! The bytes of log entries, snapshots and replies. Hubs of two releases exchange them, and a later release reads them.

use std::collections::{BTreeMap, BTreeSet};

use openraft::raft::AppendEntriesRequest;
use openraft::{EntryPayload, Membership};
use rejoin::claims::wire::{Act, Id};
use rejoin::core::codec::encode;
use rejoin_agree::claims::{Claims, Stamp};
use rejoin_agree::types::{Batch, Entry, Hub, Types, Vote};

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
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, FORMAT_1);
}
