//! Fuzzes the membership handshake of a closed space, with frames from a non-member.
//!
//! The first byte chooses which side opened the stream, and whether the peer first authenticates as a removed member. The rest
//! are frames. A peer without a member's key must be rejected and must change nothing, even if it replays frames from other
//! streams.

use std::sync::LazyLock;

use rejoin::core::engine::{Role as Side, Written};
use rejoin::core::identity::{Ed25519, Genesis, Identity as _};
use rejoin::core::members::gate::{Gate, Here, Step, news};
use rejoin::core::members::{Members, Role};

use crate::draw::Draw;

/// The secret of an open invitation.
const SECRET: [u8; 32] = [40; 32];

fn device(number: u8) -> Ed25519 {
    Ed25519::from_seed([number; 32])
}

/// The device of a removed admin.
const REMOVED: u8 = 4;

/// Returns a member list with admins, writers, a removed admin and an open invitation.
fn members() -> Members {
    let owner = device(1);
    let genesis = Genesis::closed(owner.device(), [7; 32]);
    let mut members = Members::begin(genesis, "ada", &owner).expect("an owner may begin");
    members.grant(device(2).device(), Role::Admin, "bo", &owner).expect("the owner may");
    members.grant(device(3).device(), Role::Write, "cy", &device(2)).expect("an admin may");
    members.grant(device(REMOVED).device(), Role::Admin, "di", &owner).expect("the owner may");
    members.grant(device(6).device(), Role::Write, "ed", &device(REMOVED)).expect("an admin may");
    members.remove(&device(REMOVED).device(), &Written::default(), &owner).expect("the owner may");
    members.invite(device(40).device(), Role::Write, 1000, &owner).expect("the owner may");
    members
}

fn with<T>(
    members: &mut Members,
    number: u8,
    invitation: Option<[u8; 32]>,
    run: impl FnOnce(&mut Here<'_>) -> T,
) -> T {
    run(&mut Here { members, identity: &device(number), invitation, name: "me", now_ms: 0 })
}

/// Returns the member list of the removed device, which has not learned of its removal.
fn known_before(members: &Members) -> Members {
    let mut theirs = Members::none(members.space());
    for record in members.records() {
        let mut after = theirs.clone();
        after.insert(record, &device(REMOVED)).expect("sound");
        if !after.was_removed(&device(REMOVED).device()) {
            theirs = after;
        }
    }
    theirs
}

/// Returns the first frame of the removed device. `called` is the opening frame, if the other side dialled.
fn removed(ends: [&[u8]; 2], members: &Members, called: Option<Vec<u8>>) -> Vec<u8> {
    let mut theirs = known_before(members);
    let side = if called.is_some() { Side::Responder } else { Side::Initiator };
    let mut gate = Gate::new(side, [ends[1], ends[0]], [8; 8], None);
    with(&mut theirs, REMOVED, None, |here| match called {
        None => gate.open(here),
        Some(open) => match &gate.receive(here, &open)[..] {
            [Step::Send(pass)] => pass.clone(),
            other => panic!("{other:?}"),
        },
    })
}

/// Sends the input as handshake frames to a member of a closed space.
pub fn gates(data: &[u8]) {
    let mut draw = Draw::new(data);
    let first = draw.byte();
    let side = if first.is_multiple_of(2) { Side::Responder } else { Side::Initiator };
    // Finding the id of a closed space takes longer than most inputs.
    static MEMBERS: LazyLock<Members> = LazyLock::new(members);
    let mut members = MEMBERS.clone();
    let before = members.encode();
    let fresh = |members: &mut Members| {
        let ends: [&[u8]; 2] = [b"ada's end", b"a stranger's end"];
        let mut gate = Gate::new(side, ends, [9; 8], None);
        let opened = (side == Side::Initiator).then(|| with(members, 1, None, |here| gate.open(here)));
        if first & 2 != 0 {
            let proof = removed(ends, members, opened);
            let heard = with(members, 1, None, |here| gate.receive(here, &proof));
            assert!(matches!(heard[..], [Step::Send(_)]), "the peer is asked for proof of admission");
        }
        gate
    };
    let mut gate = fresh(&mut members);
    while !draw.is_empty() {
        let said = draw.bytes();
        let (frame, hello) = ([&[0xff], said].concat(), [&[0], said].concat());
        let steps = with(&mut members, 1, None, |here| gate.receive(here, &frame));
        assert!(!steps.contains(&Step::Pass), "a stranger has passed");
        if matches!(steps.last(), Some(Step::Refuse(_))) {
            gate = fresh(&mut members);
        }
        let greeted = with(&mut members, 1, None, |here| gate.clone().receive(here, &hello));
        assert!(!greeted.contains(&Step::Pass), "a stranger is let in");
    }
    assert_eq!(members.encode(), before, "a stranger has changed who is a member");
}

/// Records the handshakes of members and of an invited device on other streams.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    // The removed device sends the records that admitted it, and a later record that removes another member.
    let mut theirs = known_before(&members());
    theirs.remove(&device(6).device(), &Written::default(), &device(REMOVED)).expect("as far as it knows");
    let gives = news(theirs.records()).expect("there are some").split_off(1);
    // The same records in the frame that proves admission. The other frame ends with a request, which is cut off here.
    let shows = [&[3], &gives[1..gives.len() - 1]].concat();
    for (side, said) in (2..4).flat_map(|side| [(side, &gives), (side, &shows)]) {
        let length = u16::try_from(said.len()).expect("a small frame").to_le_bytes();
        seeds.push([&[side], &length[..], said].concat());
    }
    for (from, invitation) in [(2, None), (3, None), (5, Some(SECRET))] {
        let (mut ours, mut theirs) = (members(), members());
        if invitation.is_some() {
            theirs = Members::none(ours.space());
        }
        let [here, there]: [&[u8]; 2] = [b"ada's end", b"a member's end"];
        let mut gates = [(Side::Responder, [here, there]), (Side::Initiator, [there, here])]
            .map(|(side, ends)| Gate::new(side, ends, [9; 8], None));
        let mut said = [Vec::new(), Vec::new()];
        let mut frames = vec![(0, with(&mut theirs, from, invitation, |here| gates[1].open(here)))];
        while let Some((to, frame)) = frames.pop() {
            let frame: Vec<u8> = frame;
            let bytes = frame.get(1..).unwrap_or_default();
            said[to].extend(u16::try_from(bytes.len()).expect("small frames").to_le_bytes());
            said[to].extend_from_slice(bytes);
            let (members, number) = if to == 0 { (&mut ours, 1) } else { (&mut theirs, from) };
            let steps = with(members, number, invitation, |here| gates[to].receive(here, &frame));
            assert!(!matches!(steps.last(), Some(Step::Refuse(_))), "they mean well");
            frames.extend(steps.into_iter().filter_map(|step| match step {
                Step::Send(frame) | Step::Welcome(frame) => Some((1 - to, frame)),
                _ => None,
            }));
        }
        let said = said
            .into_iter()
            .zip(0..)
            .flat_map(|(said, side)| [side, side + 2].map(|first| [vec![first], said.clone()].concat()));
        seeds.extend(said);
    }
    seeds
}
