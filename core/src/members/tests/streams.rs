//! Tests of the membership handshake.

use core::assert_matches;

use super::*;

/// A device with its records.
struct End {
    number: u8,
    members: Members,
    /// The devices that it has met since it started.
    met: Vec<u8>,
    invitation: Option<[u8; 32]>,
    now_ms: u64,
}

impl End {
    fn new(number: u8, members: &Members) -> Self {
        Self { number, members: members.clone(), met: Vec::new(), invitation: None, now_ms: 0 }
    }

    fn with<T>(&mut self, run: impl FnOnce(&mut Here<'_>) -> T) -> T {
        let (identity, invitation) = (device(self.number), self.invitation);
        run(&mut Here {
            members: &mut self.members,
            identity: &identity,
            invitation,
            name: "me",
            now_ms: self.now_ms,
        })
    }
}

/// Stand-ins for the hello of an engine and for the answer to it.
const HELLO: [u8; 30] = [0; 30];
const ANSWER: [u8; 20] = [1; 20];

/// Runs a handshake between two devices. Returns the number of frames, including the hello and its answer, and their bytes.
fn meet(a: &mut End, b: &mut End) -> Result<(usize, usize), Refusal> {
    meet_as(a, b, [[1, 2], [2, 1]], |_, _| {})
}

/// Announces new records as a host does.
fn tell(end: &End, gate: &mut Gate) -> Option<Vec<u8>> {
    let records = end.members.records();
    if gate.has_passed() {
        return news(records);
    }
    gate.owe(&names(&end.members.space(), &records));
    None
}

/// Like `meet`, with the transport identities that each side sees, its own first. `between` runs before each frame except the first.
fn meet_as(
    a: &mut End,
    b: &mut End,
    ends: [[u8; 2]; 2],
    mut between: impl FnMut(&mut End, &mut End),
) -> Result<(usize, usize), Refusal> {
    let gate = |role, seen: [u8; 2], end: &End, other: &End| {
        let known = end.met.contains(&other.number).then(|| key(other.number));
        Gate::new(role, [&seen[..1], &seen[1..]], [5; 8], known)
    };
    let [seen_by_a, seen_by_b] = ends;
    let mut gates =
        [gate(boundary::Role::Initiator, seen_by_a, a, b), gate(boundary::Role::Responder, seen_by_b, b, a)];
    let mut steps = vec![(0, a.with(|here| gates[0].begin(here)))];
    assert!(b.with(|here| gates[1].begin(here)).is_empty(), "the responder waits");
    let (mut frames, mut engines, mut sent, mut bytes) = (Vec::new(), [false; 2], 0, 0);
    loop {
        for (at, step) in
            steps.drain(..).flat_map(|(at, steps)| steps.into_iter().map(move |step| (at, step)))
        {
            let end = if at == 0 { &mut *a } else { &mut *b };
            match step {
                Step::Send(frame) | Step::Welcome(frame) => frames.push((1 - at, frame)),
                Step::Pass => {
                    assert!(!std::mem::replace(&mut engines[at], true), "the engine is connected only once");
                    if at == 0 {
                        frames.push((1, end.with(|here| gates[0].send(here, HELLO.to_vec()))));
                    }
                }
                Step::Anew => assert!(std::mem::take(&mut engines[at]), "the engine was connected"),
                Step::Hello(frame) if at == 1 => {
                    assert_eq!(frame, HELLO);
                    frames.push((0, end.with(|here| gates[1].send(here, ANSWER.to_vec()))));
                }
                Step::Hello(frame) => assert_eq!(frame, ANSWER),
                Step::News(_) => {}
                Step::Published(_) | Step::Refused(_) | Step::Refuse(_) => panic!("unexpected step"),
            }
        }
        if frames.is_empty() {
            break;
        }
        let (to, frame): (usize, Vec<u8>) = frames.remove(0);
        if sent > 0 {
            let before = [a.members.root(), b.members.root()];
            between(a, b);
            for (at, end) in [&*a, &*b].into_iter().enumerate() {
                let is_news = end.members.root() != before[at];
                frames
                    .extend(is_news.then(|| tell(end, &mut gates[at])).flatten().map(|news| (1 - at, news)));
            }
        }
        (sent, bytes) = (sent + 1, bytes + frame.len());
        if !is_of_gate(&frame) && gates[to].has_passed() {
            assert_eq!(frame, ANSWER);
            continue;
        }
        let end = if to == 0 { &mut *a } else { &mut *b };
        let heard = end.with(|here| gates[to].receive(here, &frame));
        if let Some(Step::Refuse(why)) = heard.last() {
            return Err(*why);
        }
        steps.push((to, heard));
    }
    assert!(engines == [true; 2] && gates.iter().all(Gate::has_passed), "both sides have passed");
    assert!(a.members.root() == b.members.root() || a.members.is_full());
    a.met.push(b.number);
    b.met.push(a.number);
    Ok((sent, bytes))
}

#[test]
fn members_meet_and_learn_of_others() {
    let mut members = begun();
    members.grant(key(2), Role::Write, "bo", &device(OWNER)).expect("the owner may");
    let (mut ada, mut bo) = (End::new(OWNER, &members), End::new(2, &members));
    assert_eq!(meet(&mut ada, &mut bo).map(|(frames, _)| frames), Ok(4), "one round trip, and a hello");
    ada.members.grant(key(3), Role::Admin, "cy", &device(OWNER)).expect("the owner may");
    let mut cy = End::new(3, &ada.members);
    cy.members.grant(key(4), Role::Read, "di", &device(3)).expect("an admin may");
    let mut di = End::new(4, &cy.members);
    assert!(meet(&mut di, &mut bo).is_ok(), "an unknown initiator sends its chain");
    assert!(meet(&mut ada, &mut di).is_ok(), "an unknown responder sends its chain");
    let mut silent = Gate::new(boundary::Role::Responder, [&[2], &[1]], [0; 8], None);
    // The responder may have restarted, so it asks who the peer is.
    let asked = bo.with(|here| silent.receive(here, &HELLO));
    assert!(matches!(&asked[..], [Step::Send(_)]) && !silent.has_passed());
    let refused = bo.with(|here| silent.receive(here, &HELLO));
    assert_eq!(refused, [Step::Refuse(Refusal::Stranger)], "the peer did not identify itself");
    let mut stranger = End::new(8, &members);
    assert_eq!(meet(&mut stranger, &mut bo), Err(Refusal::Stranger));
    assert_eq!(meet(&mut bo, &mut stranger), Err(Refusal::Stranger));
}

#[test]
fn known_peers_skip_the_handshake() {
    let mut members = begun();
    members.grant(key(2), Role::Write, "bo", &device(OWNER)).expect("the owner may");
    let (mut ada, mut bo) = (End::new(OWNER, &members), End::new(2, &members));
    let spoken = HELLO.len() + ANSWER.len();
    assert!(meet(&mut ada, &mut bo).is_ok());
    assert_eq!(meet(&mut ada, &mut bo), Ok((2, spoken + 8)), "the only overhead is the records tag");
    assert_eq!(meet(&mut bo, &mut ada), Ok((2, spoken + 8)), "in either direction");
    // A restarted device asks once who the peer is.
    bo.met.clear();
    assert_eq!(meet(&mut ada, &mut bo).map(|(frames, _)| frames), Ok(6));
    assert_eq!(meet(&mut ada, &mut bo), Ok((2, spoken + 8)));
    ada.met.clear();
    assert_eq!(meet(&mut ada, &mut bo).map(|(frames, _)| frames), Ok(4));
    // Missing records are exchanged first, whichever side lacks them.
    for lacks_them in [false, true] {
        let (one, other) = if lacks_them { (&mut ada, &mut bo) } else { (&mut bo, &mut ada) };
        ada_grants(&mut members, if lacks_them { 3 } else { 4 });
        other.members = members.clone();
        assert!(meet(one, other).is_ok_and(|(frames, _)| frames > 4), "`meet` compares the roots");
    }
    // A removed device is refused even if it was met before.
    ada.members.remove(&key(2), &Written::default(), &device(OWNER)).expect("the owner may");
    assert_eq!(meet(&mut bo, &mut ada), Err(Refusal::Removed));
    assert_eq!(meet(&mut ada, &mut bo), Err(Refusal::Removed));
}

fn ada_grants(members: &mut Members, number: u8) {
    members.grant(key(number), Role::Read, "", &device(OWNER)).expect("the owner may");
}

/// Regression: a stream in mid-handshake missed new records, and never asked for them.
#[test]
fn records_made_during_a_handshake_reach_the_peer() {
    let mut members = begun();
    members.grant(key(2), Role::Write, "bo", &device(OWNER)).expect("the owner may");
    let (mut ada, mut bo) = (End::new(OWNER, &members), End::new(2, &members));
    for (round, late) in [1, 2, 3, 1].into_iter().enumerate() {
        for ada_begins in [true, false] {
            let (mut frame, number) = (0, 10 + 2 * u8::try_from(round).expect("few") + u8::from(ada_begins));
            let mut grants = |ada: &mut End| {
                frame += 1;
                if frame == late {
                    ada_grants(&mut ada.members, number);
                }
            };
            let ends = [[1, 2], [2, 1]];
            let met = match ada_begins {
                true => meet_as(&mut ada, &mut bo, ends, |ada, _| grants(ada)),
                false => meet_as(&mut bo, &mut ada, ends, |_, ada| grants(ada)),
            };
            // `meet_as` checks that both end with the same records.
            assert!(met.is_ok(), "{met:?}");
        }
        if round < 3 {
            (ada.met, bo.met) = (Vec::new(), Vec::new());
        }
    }
}

#[test]
fn a_removed_device_is_refused_by_peers_that_have_the_removal() {
    let mut members = begun();
    members.grant(key(2), Role::Write, "bo", &device(OWNER)).expect("the owner may");
    members.grant(key(3), Role::Write, "cy", &device(OWNER)).expect("the owner may");
    let (mut ada, mut bo, mut cy) = (End::new(OWNER, &members), End::new(2, &members), End::new(3, &members));
    ada.members.remove(&key(2), &Written::default(), &device(OWNER)).expect("the owner may");
    assert!(meet(&mut bo, &mut cy).is_ok(), "cy does not have the removal yet");
    assert_eq!(meet(&mut bo, &mut ada), Err(Refusal::Removed));
    assert!(meet(&mut cy, &mut ada).is_ok());
    assert_eq!(meet(&mut bo, &mut cy), Err(Refusal::Removed));
    assert_eq!(meet(&mut cy, &mut bo), Err(Refusal::Removed));
    // The device is admitted again, by a record that cy lacks.
    ada.members.grant(key(2), Role::Write, "bo", &device(OWNER)).expect("the owner may");
    let mut bo = End::new(2, &ada.members);
    assert!(meet(&mut bo, &mut cy).is_ok(), "bo sends its new chain");
}

/// Regression: a removed device could keep revoking its own writes, and fill the list of records.
#[test]
fn records_from_a_removed_device_are_ignored() {
    let mut members = begun();
    let granted = members.grant(key(2), Role::Admin, "bo", &device(OWNER)).expect("the owner may");
    let grant = granted[0].id(&members.space()).tag();
    let replica = ReplicaId::from_u128(7);
    let mut bo = members.clone();
    let more = bo.grant(key(3), Role::Write, "cy", &device(2)).expect("bo does not have the removal yet");
    let left = bo.remove(&key(2), &Written::default(), &device(2)).expect("any member may leave");
    members
        .remove(&key(2), &Written(vec![((grant, key(2)), replica, 5)]), &device(OWNER))
        .expect("the owner may");

    let (mut ada, mut bo) = (End::new(OWNER, &members), End::new(2, &bo));
    for records in [left.clone(), more] {
        let mut from = Gate::new(boundary::Role::Initiator, [&[1], &[2]], [5; 8], None);
        let mut to = Gate::new(boundary::Role::Responder, [&[2], &[1]], [5; 8], None);
        let open = bo.with(|here| from.open(here));
        assert_matches!(ada.with(|here| to.receive(here, &open))[..], [Step::Send(_)], "asks for the chain");
        let chain = [&[0xff, 3], &crate::codec::encode(&records)[..]].concat();
        assert_eq!(ada.with(|here| to.receive(here, &chain)), [Step::Refuse(Refusal::Removed)]);
    }
    assert_eq!(ada.members.root(), members.root(), "no record was added");

    // A member may forward the record.
    members.insert(left[0].clone(), &device(9)).expect("the record is valid");
    let ends = members.writers(&key(OWNER)).grants[&(grant, key(2))].clone().expect("bo was removed");
    assert_eq!(ends, BTreeMap::from([(replica, 5)]), "the owner's ends still apply");
}

/// Regression: a record whose dependency did not fit was treated as misbehaviour.
#[test]
fn devices_with_different_full_lists_still_connect() {
    let mut members = begun();
    members.grant(key(2), Role::Admin, "bo", &device(OWNER)).expect("the owner may");
    let fill = |members: &mut Members, number: u8, from: u64, room: usize| {
        // A hostile admin signs records beyond the limit at which honest ones stop.
        let by = members.admin(&key(number)).expect("an admin");
        for until_ms in from.. {
            let body = Body::Invite { by, key: DeviceKey([7; 32]), role: Role::Read, until_ms };
            let record = Record::sign(&members.space(), body, &device(number));
            if members.sorts[0] + record.size() + room > MEMBER_BYTES {
                break;
            }
            members.insert(record, &device(number)).expect("there is room");
        }
    };
    fill(&mut members, 2, 0, 3 * GRANT_BYTES);
    let (mut ada, mut bo) = (End::new(OWNER, &members), End::new(2, &members));
    fill(&mut ada.members, 2, 1 << 20, 0);
    assert_eq!(bo.members.clone().grant(key(3), Role::Admin, "cy", &device(2)), Err(Refused::Full));
    let mut grant = |by: u8, of: u8, role| {
        let held = bo.members.admin(&key(by)).expect("an admin");
        let body = Body::Grant { by: held, device: key(of), role, name: called("other"), number: 0 };
        let record = Record::sign(&bo.members.space(), body, &device(by));
        bo.members.insert(record, &device(by)).expect("there is room");
    };
    grant(2, 3, Role::Admin);
    grant(3, 4, Role::Write);
    assert!(meet(&mut ada, &mut bo).is_ok());
    assert!(meet(&mut bo, &mut ada).is_ok());
    assert_eq!(ada.members.role(&key(3)), None, "there was no room for the grant");
}

#[test]
fn an_invitation_lets_one_device_in_once_and_in_time() {
    let mut members = begun();
    let secret = [40; 32];
    members.invite(key(40), Role::Write, HOUR, &device(OWNER)).expect("the owner may");
    members.grant(key(2), Role::Write, "bo", &device(OWNER)).expect("the owner may");
    let (mut ada, mut bo) = (End::new(OWNER, &members), End::new(2, &members));
    let no_records = Members::none(members.space());
    let invited = |number| End { invitation: Some(secret), ..End::new(number, &no_records) };
    assert_eq!(meet(&mut invited(5), &mut bo), Err(Refusal::NoAdmin));
    ada.now_ms = HOUR + 1;
    assert_eq!(meet(&mut invited(5), &mut ada), Err(Refusal::Expired));
    ada.now_ms = HOUR;
    let mut cy = invited(5);
    assert_eq!(meet(&mut cy, &mut ada).map(|(frames, _)| frames), Ok(4));
    assert_eq!(cy.members.role(&key(5)), Some(Role::Write));
    assert_eq!(meet(&mut invited(6), &mut ada), Err(Refusal::Used));
    assert!(meet(&mut cy, &mut bo).is_ok(), "bo receives the new records");
    let mut guess = End { invitation: Some([41; 32]), ..End::new(6, &no_records) };
    assert_eq!(meet(&mut guess, &mut ada), Err(Refusal::Used));
}

#[test]
fn a_relayed_proof_is_refused() {
    let mut members = begun();
    members.grant(key(2), Role::Write, "bo", &device(OWNER)).expect("the owner may");
    let (mut ada, mut bo) = (End::new(OWNER, &members), End::new(2, &members));
    // A man in the middle relays the frames, so each side sees a different peer.
    assert_eq!(meet_as(&mut ada, &mut bo, [[1, 9], [9, 2]], |_, _| {}), Err(Refusal::Misbehaved));
    assert!(meet_as(&mut ada, &mut bo, [[1, 2], [2, 1]], |_, _| {}).is_ok());
}

/// Regression: a stranger that a member dialled could send the member's proof back on a second stream, and pass as that member.
#[test]
fn a_reflected_proof_is_refused() {
    let mut bo = End::new(OWNER, &begun());
    let mut called = Gate::new(boundary::Role::Initiator, [&[1], &[9]], [5; 8], None);
    let heard = bo.with(|here| called.open(here));
    let mut calls = Gate::new(boundary::Role::Responder, [&[1], &[9]], [6; 8], None);
    assert_eq!(bo.with(|here| calls.receive(here, &heard)), [Step::Refuse(Refusal::Misbehaved)]);
}

#[test]
fn no_flipped_bit_of_a_first_frame_opens_a_stream() {
    let mut members = begun();
    members.grant(key(2), Role::Write, "bo", &device(OWNER)).expect("the owner may");
    let (mut ada, mut bo) = (End::new(OWNER, &members), End::new(2, &members));
    let mut gate = Gate::new(boundary::Role::Initiator, [&[1], &[2]], [5; 8], None);
    let frame = ada.with(|here| gate.open(here));
    // The eight bytes before the last one are the records tag. A wrong tag only costs a comparison.
    let end = frame.len() - 1;
    for bit in 0..(end - 8) * 8 {
        let mut flipped = frame.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        let mut other = Gate::new(boundary::Role::Responder, [&[2], &[1]], [0; 8], None);
        let heard = bo.with(|here| other.receive(here, &flipped));
        // A flip in the first byte makes it a sync frame from an unidentified peer.
        let is_asked = bit < 8 && matches!(heard[..], [Step::Send(_)]);
        assert!(is_asked || matches!(heard[..], [Step::Refuse(_)]), "bit {bit}: {heard:?}");
    }
    let heard = ada.with(|here| gate.receive(here, &frame));
    assert_eq!(heard, [Step::Refuse(Refusal::Misbehaved)], "the frame is reflected to its sender");
}

/// Returns the frame that a gate sends in answer to `frame`.
fn answer(end: &mut End, gate: &mut Gate, frame: &[u8]) -> Vec<u8> {
    let sent = end.with(|here| gate.receive(here, frame)).into_iter().find_map(|step| match step {
        Step::Send(frame) | Step::Welcome(frame) => Some(frame),
        _ => None,
    });
    sent.expect("an answer")
}

fn gates() -> [Gate; 2] {
    [(boundary::Role::Initiator, [&[1][..], &[2]]), (boundary::Role::Responder, [&[2], &[1]])]
        .map(|(role, ends)| Gate::new(role, ends, [5; 8], None))
}

#[test]
fn a_stranger_can_ask_only_for_the_chain() {
    // `Ask`, then `Have`, `Give` and `Publish` without content.
    const REQUESTS: [&[u8]; 4] = [&[0xff, 2], &[0xff, 4, 0], &[0xff, 5, 0, 0], &[0xff, 7, 0]];
    let (mut ada, mut stranger) = (End::new(OWNER, &begun()), End::new(8, &begun()));
    for request in REQUESTS {
        let [mut from, mut to] = gates();
        let unnamed = ada.with(|here| gates()[1].receive(here, request));
        assert_eq!(unnamed, [Step::Refuse(Refusal::Misbehaved)], "{request:?}");
        answer(&mut ada, &mut to, &stranger.with(|here| from.open(here)));
        // A proven device may ask for the chain, because it must check this device too.
        if request != REQUESTS[0] {
            assert_eq!(ada.with(|here| to.receive(here, request)), [Step::Refuse(Refusal::Stranger)]);
        }
    }
}

#[test]
fn an_invitation_is_not_redeemed_without_its_secret() {
    let mut ada = End::new(OWNER, &begun());
    ada.members.invite(key(40), Role::Write, HOUR, &device(OWNER)).expect("the owner may");
    let mut thief = End { invitation: Some([41; 32]), ..End::new(8, &Members::none(ada.members.space())) };
    let [mut from, mut to] = gates();
    // Every member knows the public key of an invitation.
    let mut open = thief.with(|here| from.open(here));
    let at = open.windows(32).position(|bytes| bytes == key(41).0).expect("the frame names the invitation");
    open[at..at + 32].copy_from_slice(&key(40).0);
    assert_eq!(ada.with(|here| to.receive(here, &open)), [Step::Refuse(Refusal::Misbehaved)]);
    assert_eq!(ada.members.role(&key(8)), None);
}

#[test]
fn a_welcome_is_refused_by_a_device_that_has_no_invitation() {
    let mut ada = End::new(OWNER, &begun());
    ada.members.invite(key(40), Role::Write, HOUR, &device(OWNER)).expect("the owner may");
    let mut cy = End { invitation: Some([40; 32]), ..End::new(5, &Members::none(ada.members.space())) };
    let [mut from, mut to] = gates();
    let welcome = answer(&mut ada, &mut to, &cy.with(|here| from.open(here)));
    cy.invitation = None;
    assert_eq!(cy.with(|here| from.receive(here, &welcome)), [Step::Refuse(Refusal::Misbehaved)]);
    assert!(cy.members.is_empty());
}

#[test]
fn a_stranger_that_answers_is_asked_for_its_chain_only_once() {
    let mut ada = End::new(OWNER, &begun());
    // The stranger has a grant from the owner, and withholds it.
    let mut stranger = End::new(8, &begun());
    stranger.members.grant(key(8), Role::Read, "", &device(OWNER)).expect("the owner may");
    let [mut from, mut to] = gates();
    let pass = answer(&mut stranger, &mut to, &ada.with(|here| from.open(here)));
    let (ask, empty_chain, who) = ([0xff, 2], [0xff, 3, 0], [0xff, 9]);
    assert_eq!(answer(&mut ada, &mut from, &pass), ask);
    for (frame, why) in [(&empty_chain[..], Refusal::Stranger), (&who, Refusal::Misbehaved)] {
        assert_eq!(ada.with(|here| from.clone().receive(here, frame)), [Step::Refuse(why)]);
    }
}
