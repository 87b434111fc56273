//! The membership handshake of a closed space, compared with what released devices sent.

use std::collections::VecDeque;

use rejoin::Role;
use rejoin::core::engine::Role::{Initiator, Responder};
use rejoin::core::identity::{Ed25519, Genesis, Identity};
use rejoin::core::members::Members;
use rejoin::core::members::gate::{Gate, Here, Step};

use crate::{Frame, assert_as_recorded, section};

struct Device {
    identity: Ed25519,
    members: Members,
    invitation: Option<[u8; 32]>,
}

impl Device {
    fn here(&mut self) -> Here<'_> {
        let Self { identity, members, invitation } = self;
        Here { members, identity, invitation: *invitation, name: "phone", now_ms: 0 }
    }
}

fn identity(seed: u8) -> Ed25519 {
    Ed25519::from_seed([seed; 32])
}

/// Runs a handshake that the first device opens, and returns its frames.
fn handshake(devices: [&mut Device; 2]) -> Vec<Frame> {
    let mut gates =
        [Gate::new(Initiator, [b"a", b"b"], [5; 8], None), Gate::new(Responder, [b"b", b"a"], [6; 8], None)];
    let first = gates[0].begin(&devices[0].here());
    let mut steps: VecDeque<_> = first.into_iter().map(|step| (0, step)).collect();
    let mut frames = Vec::new();
    while let Some((from, step)) = steps.pop_front() {
        if let Step::Send(frame) | Step::Welcome(frame) = step {
            let to = 1 - from;
            let answers = gates[to].receive(&mut devices[to].here(), &frame);
            steps.extend(answers.into_iter().map(|step| (to, step)));
            frames.push((['a', 'b'][from], frame));
        }
    }
    assert!(gates[0].has_passed());
    assert_eq!(devices[0].members.root(), devices[1].members.root());
    frames
}

#[test]
fn handshakes_are_as_recorded() {
    let owner = identity(1);
    let mut members = Members::begin(Genesis::closed(owner.device(), [7; 32]), "ada", &owner).expect("begun");
    members.invite(identity(40).device(), Role::Write, 1000, &owner).expect("invited");
    let mut bo =
        Device { identity: identity(2), members: Members::none(members.space()), invitation: Some([40; 32]) };
    let mut ada = Device { identity: identity(1), members, invitation: None };
    let invited = section("an invited device", &handshake([&mut bo, &mut ada]));
    assert_eq!(bo.members.role(&bo.identity.device()), Some(Role::Write));

    bo.invitation = None;
    ada.members.grant(identity(3).device(), Role::Read, "cy", &owner).expect("granted");
    ada.members.grant(identity(4).device(), Role::Admin, "di", &owner).expect("granted");
    let mut cy = Device { identity: identity(3), members: ada.members, invitation: None };
    let unknown = section("a member that the responder does not know", &handshake([&mut cy, &mut bo]));
    assert_as_recorded("handshake", &(invited + &unknown));
}
