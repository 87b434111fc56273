//! Tests that a quota counts the net effect of a member's changes.

use super::closed::member;
use super::*;
use crate::state::writers::Quota;

/// Syncs, and returns whether the changes of engine 0 wait for its quota of 1,000 bytes.
fn waits(pair: &mut Pair, session: u64) -> bool {
    let (writer, hub) = (Ed25519::from_seed([1; 32]).device(), &mut pair.engines[1]);
    hub.space.permissions.writers.as_mut().unwrap().quotas = alloc::vec![Quota::new(writer, 1000)];
    pair.save();
    pair.connect(session);
    pair.engines[1].identify(SessionId(session), Some(writer));
    pair.carry(session, |_, _| {});
    let waits = pair.engines[1].exceeds_quota(writer);
    let session = SessionId(session);
    pair.engines.iter_mut().for_each(|engine| engine.handle(NOW, Input::Disconnected { session }));
    waits
}

#[test]
fn a_member_at_its_quota_can_replace_its_own_rows_but_not_those_of_others() {
    for log_bytes in [0, 1 << 20] {
        let mut pair = Pair::new([1, 2].map(|number| member(number, log_bytes, &[1, 2])));
        write(&mut pair.engines[1], 2, &"h".repeat(900));
        for (session, letter) in [(1, "a"), (2, "b")] {
            write(&mut pair.engines[0], 1, &letter.repeat(900));
            assert!(!waits(&mut pair, session), "{letter} with a log of {log_bytes}");
            pair.check_same();
        }
        write(&mut pair.engines[0], 2, &"c".repeat(900));
        assert!(waits(&mut pair, 3), "log of {log_bytes}");
        assert_eq!(values(&pair.engines[1], 2), [[b'h'; 900]]);
    }
}
