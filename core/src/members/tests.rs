//! Tests that membership is independent of the order of records, and that only members can open a stream.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;

use super::gate::{Gate, Here, Refusal, Step, is_of_gate, names, news};
use super::record::{Body, Ended};
use super::{GRANT_BYTES, Members, Record, Refused, Role, called};
use crate::boundary;
use crate::id::{DeviceKey, ReplicaId};
use crate::identity::{Ed25519, Genesis, Identity};
use crate::limits::{MEMBER_BYTES, MEMBER_DEPTH};
use crate::state::Written;

mod streams;

const OWNER: u8 = 1;
const HOUR: u64 = 3_600_000;

fn device(number: u8) -> Ed25519 {
    Ed25519::from_seed([number; 32])
}

fn key(number: u8) -> DeviceKey {
    device(number).device()
}

fn begun() -> Members {
    let genesis = Genesis::closed(key(OWNER), [7; 32]);
    Members::begin(genesis, "ada's laptop", &device(OWNER)).expect("an owner may begin")
}

/// All permutations of `things`.
fn orders<T: Clone>(things: &[T]) -> Vec<Vec<T>> {
    if things.is_empty() {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for at in 0..things.len() {
        let mut rest = things.to_vec();
        let first = rest.remove(at);
        all.extend(orders(&rest).into_iter().map(|order| [vec![first.clone()], order].concat()));
    }
    all
}

#[test]
fn membership_does_not_depend_on_the_order_of_records() {
    let mut members = begun();
    let first = members.clone();
    members.grant(key(2), Role::Admin, "bo", &device(OWNER)).expect("the owner may");
    members.grant(key(3), Role::Write, "cy", &device(2)).expect("an admin may");
    // Concurrently: the owner removes the admin, and the admin admits one device and removes another.
    let mut apart = members.clone();
    members.remove(&key(2), &Written::default(), &device(OWNER)).expect("the owner is above");
    apart.grant(key(4), Role::Read, "di", &device(2)).expect("an admin may");
    apart.remove(&key(3), &Written::default(), &device(2)).expect("the admin admitted this device");
    let mut records = members.records();
    records.extend(apart.records().into_iter().filter(|record| !members.records().contains(record)));
    records.retain(|record| !first.records().contains(record));
    assert_eq!(records.len(), 5);
    let mut roots = Vec::new();
    for order in orders(&records) {
        let mut here = first.clone();
        let mut waiting = order;
        while !waiting.is_empty() {
            let before = waiting.len();
            waiting.retain(|record| here.insert(record.clone(), &device(9)) == Err(Refused::Orphan));
            assert!(waiting.len() < before, "some waiting record has all its dependencies");
        }
        assert_eq!(here.role(&key(OWNER)), Some(Role::Admin));
        for gone in [2, 3, 4] {
            assert_eq!(here.role(&key(gone)), None, "all devices below the removed admin are removed");
            assert!(here.was_removed(&key(gone)));
        }
        let writers = here.writers(&key(OWNER));
        let ends = writers.grants.iter().filter(|(_, ends)| ends.is_some()).map(|((_, device), _)| *device);
        assert_eq!(
            ends.collect::<BTreeSet<_>>(),
            BTreeSet::from([key(2), key(3)]),
            "a reader writes nothing"
        );
        roots.push((here.root(), writers.removals));
        let again = Members::decode(here.space(), &here.encode(), &device(9)).expect("the encoding decodes");
        assert_eq!(again.root(), here.root());
    }
    roots.dedup();
    assert_eq!((orders(&records).len(), roots.len()), (120, 1));
}

#[test]
fn changes_without_authority_are_refused() {
    let mut members = begun();
    members.grant(key(2), Role::Admin, "bo", &device(OWNER)).expect("the owner may");
    members.grant(key(3), Role::Admin, "cy", &device(OWNER)).expect("the owner may");
    members.grant(key(4), Role::Write, "di", &device(3)).expect("an admin may");
    let refused = |result: Result<Vec<Record>, Refused>| result.expect_err("the change is refused");
    assert_eq!(refused(members.grant(key(5), Role::Read, "", &device(4))), Refused::NotAllowed, "a writer");
    assert_eq!(refused(members.grant(key(5), Role::Read, "", &device(8))), Refused::NotAllowed, "a stranger");
    assert_eq!(
        refused(members.remove(&key(3), &Written::default(), &device(2))),
        Refused::NotAllowed,
        "a sibling is not above"
    );
    assert_eq!(
        refused(members.remove(&key(4), &Written::default(), &device(2))),
        Refused::NotAllowed,
        "admitted by another admin"
    );
    assert_eq!(refused(members.remove(&key(OWNER), &Written::default(), &device(2))), Refused::NotAllowed);
    assert_eq!(refused(members.remove(&key(8), &Written::default(), &device(OWNER))), Refused::NoMember);
    members.remove(&key(4), &Written::default(), &device(4)).expect("any member may leave");
    members.grant(key(4), Role::Read, "di", &device(3)).expect("a device may be admitted again");
    assert_eq!(members.role(&key(4)), Some(Role::Read));
    let names: Vec<_> = members.members().into_iter().map(|member| (member.name, member.by)).collect();
    assert_eq!(names[0], ("ada's laptop".into(), None));
    assert_eq!(names.last(), Some(&("di".into(), Some(key(3)))));
}

/// A changed program skips the checks of `grant` and `remove`, and signs any record.
#[test]
fn signed_records_without_authority_are_refused() {
    let (mut members, [admin, writer, sibling]) = (begun(), [2, 3, 4]);
    for (number, role) in [(admin, Role::Admin), (writer, Role::Write), (sibling, Role::Admin)] {
        members.grant(key(number), role, "", &device(OWNER)).expect("the owner may");
    }
    members.invite(key(40), Role::Read, HOUR, &device(admin)).expect("an admin may");
    let of = |number| members.held(&key(number)).next().expect("a grant").0;
    let is_invitation = |record: &Record| matches!(record.body, Body::Invite { .. });
    let invitation =
        members.records().into_iter().find(is_invitation).expect("it is there").id(&members.space());
    let removal =
        |by, of, ends: &[_]| Body::Removal { by, of, ends: Ended::new(ends.to_vec()).expect("few") };
    let forged = [
        (
            writer,
            Body::Grant { by: of(writer), device: key(8), role: Role::Read, name: called(""), number: 0 },
        ),
        (writer, Body::Invite { by: of(writer), key: key(41), role: Role::Read, until_ms: HOUR }),
        (writer, removal(of(writer), invitation, &[])),
        (admin, removal(of(admin), invitation, &[(ReplicaId::from_u128(1), 1)])),
        (admin, removal(of(admin), of(sibling), &[])),
        (admin, removal(of(admin), of(OWNER), &[])),
        (admin, Body::Quota { by: of(admin), of: invitation, bytes: None, number: 0 }),
    ];
    for (signer, body) in forged {
        let record = Record::sign(&members.space(), body.clone(), &device(signer));
        assert_eq!(members.clone().insert(record, &device(9)), Err(Refused::NotAllowed), "{body:?}");
    }
}

#[test]
fn the_genesis_of_another_space_makes_no_owner() {
    let mut members = begun();
    let record = Record::sign(&members.space(), Body::Genesis(Genesis::closed(key(8), [7; 32])), &device(8));
    assert_eq!((members.insert(record, &device(9)), members.role(&key(8))), (Err(Refused::Forged), None));
}

#[test]
fn a_long_name_is_cut_between_characters() {
    assert_eq!(called(&"€".repeat(30))[..], *"€".repeat(21).as_bytes());
}

#[test]
fn a_chain_of_admins_has_a_maximum_depth() {
    let mut members = begun();
    let mut last = OWNER;
    let outcome = (10..).find_map(|next| {
        let granted = members.grant(key(next), Role::Admin, "", &device(last));
        last = next;
        granted.err()
    });
    assert_eq!(outcome, Some(Refused::NotAllowed));
    assert_eq!(members.members().len(), MEMBER_DEPTH);
}

#[test]
fn the_highest_admin_sets_the_quota() {
    let mut members = begun();
    members.grant(key(2), Role::Admin, "bo", &device(OWNER)).expect("the owner may");
    members.grant(key(3), Role::Write, "cy", &device(2)).expect("an admin may");
    members.grant(key(4), Role::Admin, "di", &device(OWNER)).expect("the owner may");
    assert_eq!(members.quota(&key(3)), None);
    for (who, of) in [(3, 3), (4, 3), (2, OWNER), (2, 2), (OWNER, OWNER)] {
        let said = members.limit(&key(of), Some(1), &device(who));
        assert_eq!(said, Err(Refused::NotAllowed), "{who} about {of}");
    }
    assert_eq!(members.limit(&key(9), None, &device(OWNER)), Err(Refused::NoMember));
    let (before, mut said) = (members.clone(), Vec::new());
    let mut limit = |who, bytes| {
        said.extend(members.limit(&key(3), bytes, &device(who)).expect("the admin is above the member"));
        members.quota(&key(3))
    };
    assert_eq!((limit(2, Some(100)), limit(2, None)), (Some(100), None), "the latest quota applies");
    limit(OWNER, Some(50));
    limit(OWNER, Some(500));
    limit(2, Some(7));
    for order in orders(&said) {
        let mut here = before.clone();
        for record in order {
            assert!(here.insert(record, &device(9)).is_ok());
        }
        assert_eq!(here.root(), members.root(), "one quota of each admin is kept");
        assert_eq!(here.quota(&key(3)), Some(500), "the latest quota of the highest admin applies");
        assert_eq!(here.members().iter().filter_map(|member| member.quota).collect::<Vec<_>>(), [500]);
    }
    members.limit(&key(2), Some(9), &device(OWNER)).expect("the owner may");
    members.grant(key(2), Role::Admin, "bo", &device(2)).expect("an admin may");
    assert_eq!(members.quota(&key(2)), Some(9), "an admin cannot raise its own quota");
    members.grant(key(3), Role::Read, "cy", &device(4)).expect("an admin may");
    assert_eq!(members.quota(&key(3)), None, "another admin admitted it without a limit");
    members.remove(&key(3), &Written::default(), &device(OWNER)).expect("the owner may");
    members.grant(key(3), Role::Write, "cy", &device(2)).expect("an admin may");
    assert_eq!(members.quota(&key(3)), None, "a new grant has no quota");
}

/// Otherwise an admin that fills the list could not be removed.
#[test]
fn there_is_always_room_for_a_removal_by_the_owner() {
    let mut members = begun();
    members.grant(key(2), Role::Admin, "bo", &device(OWNER)).expect("the owner may");
    let mut filled = 0;
    let outcome = loop {
        // These keys are never verified, and generating real ones would be slow.
        let invited = members.invite(DeviceKey([7; 32]), Role::Read, filled, &device(2));
        filled += 1;
        if let Err(refused) = invited {
            break refused;
        }
    };
    assert_eq!(outcome, Refused::Full);
    members.remove(&key(2), &Written::default(), &device(OWNER)).expect("the removal fits");
    assert_eq!(members.role(&key(2)), None);
    members.grant(key(3), Role::Admin, "cy", &device(OWNER)).expect("the owner's grant fits");
    let again = Members::decode(members.space(), &members.encode(), &device(9)).expect("all of it fits");
    assert_eq!(again.root(), members.root());
}

#[test]
fn a_record_with_a_flipped_bit_is_rejected() {
    let mut members = begun();
    let first = members.clone();
    let said = members.grant(key(2), Role::Write, "bo", &device(OWNER)).expect("the owner may");
    let bytes = crate::codec::encode(&said[0]);
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        if let Ok(record) = crate::codec::decode::<Record>(&flipped) {
            assert!(first.clone().insert(record, &device(9)).is_err(), "bit {bit}");
        }
    }
    let other = Genesis::closed(key(OWNER), [8; 32]).space();
    assert!(Members::decode(other, &members.encode(), &device(9)).is_err(), "of another space");
}

/// Regression: a removed admin could still revoke writes of the devices below it, which other devices had kept.
#[test]
fn a_removed_admin_cannot_revoke_writes() {
    let (mut members, replica) = (begun(), ReplicaId::from_u128(7));
    members.grant(key(2), Role::Admin, "bo", &device(OWNER)).expect("the owner may");
    let granted = members.grant(key(3), Role::Write, "cy", &device(2)).expect("an admin may");
    let grant = granted[0].id(&members.space()).tag();
    let grant = (grant, key(3));
    let written = |seq| Written(vec![(grant, replica, seq)]);
    let ends = |members: &Members| members.writers(&key(OWNER)).grants[&grant].clone();
    let kept = |seq| Some(BTreeMap::from([(replica, seq)]));

    let mut apart = members.clone();
    let taken = apart.remove(&key(3), &written(2), &device(2)).expect("the admin admitted this device");
    assert_eq!(ends(&apart), kept(2), "while the admin is a member");
    let removed = members.remove(&key(2), &written(5), &device(OWNER)).expect("the owner may");
    assert_eq!(ends(&members), kept(5));
    for (members, records) in [(&mut members, taken), (&mut apart, removed)] {
        for record in records {
            members.insert(record, &device(9)).expect("the record is valid");
        }
        assert_eq!(ends(members), kept(5), "in either order");
        assert_eq!(members.role(&key(3)), None);
    }

    // Writes that the admin revoked before its own removal stay revoked.
    let mut members = begun();
    members.grant(key(2), Role::Admin, "bo", &device(OWNER)).expect("the owner may");
    members.insert(granted[0].clone(), &device(9)).expect("the same grant");
    members.remove(&key(3), &written(2), &device(2)).expect("the admin admitted this device");
    members.remove(&key(2), &written(5), &device(OWNER)).expect("the owner may");
    assert_eq!(ends(&members), kept(2));
}

/// Regression: a member could leave many times with different records, and fill the list.
#[test]
fn a_member_leaves_once_and_can_be_removed_after_that() {
    let mut members = begun();
    members.grant(key(2), Role::Write, "bo", &device(OWNER)).expect("the owner may");
    let before = members.clone();
    let left = |seq| {
        let written = Written(vec![(
            (before.held(&key(2)).next().expect("the member has a grant").0.tag(), key(2)),
            ReplicaId::from_u128(7),
            seq,
        )]);
        before.clone().remove(&key(2), &written, &device(2)).expect("any member may leave").remove(0)
    };
    let all: Vec<Record> = (1..5).map(left).collect();
    let mut roots = BTreeSet::new();
    assert!(all.windows(2).all(|pair| pair[0] != pair[1]));
    for order in orders(&all) {
        let mut here = before.clone();
        order.into_iter().for_each(|record| assert!(here.insert(record, &device(9)).is_ok()));
        assert_eq!(here.records().len(), before.records().len() + 1);
        roots.insert(here.root());
        members = here;
    }
    assert_eq!(roots.len(), 1, "all orders keep the same record");
    // Another admin admits the device again. The grant that it left must not block that admin's removal.
    members.grant(key(3), Role::Admin, "cy", &device(OWNER)).expect("the owner may");
    members.grant(key(2), Role::Read, "bo", &device(3)).expect("an admin may");
    members.remove(&key(2), &Written::default(), &device(3)).expect("this admin admitted the device");
    members
        .remove(&key(2), &Written::default(), &device(OWNER))
        .expect("the owner may remove the grant that was left");
    assert_eq!(members.remove(&key(2), &Written::default(), &device(OWNER)), Err(Refused::NoMember));
}

/// Regression: an admin could admit its own second device through a higher admin, and that device survived the admin's removal.
#[test]
fn an_invited_device_is_removed_with_its_inviter() {
    let mut members = begun();
    for number in [2, 3] {
        members.grant(key(number), Role::Admin, "admin", &device(OWNER)).expect("the owner may");
    }
    members.grant(key(4), Role::Admin, "below", &device(2)).expect("an admin may");
    members.invite(key(40), Role::Admin, HOUR, &device(2)).expect("an admin may");
    // Another admin invites the same key. The first invitation still applies.
    members.invite(key(40), Role::Read, HOUR, &device(4)).expect("an admin may");
    let let_in = |by: u8| {
        let mut members = members.clone();
        members.redeem(&key(40), key(5), "new", 0, &device(by)).map(|news| (members, news))
    };
    assert_eq!(let_in(3).map(drop), Err(Refused::NotAllowed), "this admin is neither above nor below");
    for by in [OWNER, 2, 4] {
        let (mut after, news) = let_in(by).expect("there is an invitation");
        assert_eq!(after.role(&key(5)), Some(Role::Admin));
        let mut elsewhere = members.clone();
        assert_eq!(elsewhere.take_in(news, &device(9)).1, Ok(()), "other devices accept the records");
        assert_eq!(elsewhere.root(), after.root());
        after.remove(&key(2), &Written::default(), &device(OWNER)).expect("the owner may");
        assert_eq!(after.role(&key(5)), None, "admitted by {by}");
    }
}

/// Regression: when an admin was removed, only 256 replica ids of the devices below it stayed valid.
#[test]
fn writes_of_many_ids_below_a_removed_admin_stay_valid() {
    let mut members = begun();
    members.grant(key(2), Role::Admin, "bo", &device(OWNER)).expect("the owner may");
    let granted = members.grant(key(3), Role::Write, "cy", &device(2)).expect("an admin may");
    let grant = (granted[0].id(&members.space()).tag(), key(3));
    let written = (1..=600).map(|id| (grant, ReplicaId::from_u128(id), 7)).collect();
    members.remove(&key(2), &Written(written), &device(OWNER)).expect("the owner may");
    let ends =
        members.writers(&key(OWNER)).grants[&grant].clone().expect("the writer was removed with its admin");
    assert!((1..=600).all(|id| ends.get(&ReplicaId::from_u128(id)) == Some(&7)));
    let again = Members::decode(members.space(), &members.encode(), &device(9)).expect("it fits");
    assert_eq!(again.root(), members.root());
}

/// An owner restored last night's backup and revoked a member there. The earlier removal won in half of all cases.
#[test]
fn the_later_of_two_removals_by_one_admin_wins() {
    let (owner, replica) = (device(OWNER), ReplicaId::from_u128(2));
    let mut backup = begun();
    backup.grant(key(2), Role::Write, "bo", &owner).expect("the owner may");
    let grant = *backup.writers(&key(2)).grants.keys().find(|(_, of)| *of == key(2)).expect("it writes");
    let mut reasserted = 0;
    for time in 1..=16 {
        let [(mut first, early), (mut second, late)] = [(9, time), (4, time + HOUR)].map(|(seq, time)| {
            let mut members = backup.clone();
            let records = members.revoke(&key(2), &Written(vec![(grant, replica, seq)]), None, time, &owner);
            (members, records.expect("the owner may"))
        });
        second.take_in(early, &owner).1.expect("the records are valid");
        let again = second.reassert(&owner);
        reasserted += again.len();
        first.take_in([late, again].concat(), &owner).1.expect("the records are valid");
        assert_eq!((first.reassert(&owner), first.root()), (Vec::new(), second.root()));
        assert_eq!(first.writers(&key(OWNER)).grants[&grant].as_ref().map(|ends| ends[&replica]), Some(4));
    }
    assert!((1..16).contains(&reasserted), "both orders of ids occur");
}
