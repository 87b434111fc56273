//! A device that catches up from two hubs at once. One engine plays both, on two streams.

use super::*;

/// Carries the frames of all streams, except those that `is_late` picks by receiver, stream and message.
fn carry(pair: &mut Pair, now: Now, mut is_late: impl FnMut(usize, u64, &Message) -> bool) {
    while let Some((from, output)) = (0..2).find_map(|from| Some((from, pair.engines[from].poll_output()?))) {
        match output {
            Output::Persist(commit) => {
                let result = pair.engines[from].store_mut().apply(&commit);
                pair.engines[from].handle(now, Input::Persisted { commit: commit.id, result });
            }
            Output::Send { session, frame }
                if !is_late(1 - from, session.0, &frame::open(&frame).unwrap()) =>
            {
                pair.engines[1 - from].handle(now, Input::Received { session, frame });
            }
            Output::Disconnect { reason, .. } => panic!("{reason:?}"),
            _ => {}
        }
    }
}

fn connect(pair: &mut Pair, session: u64) {
    for (number, role) in [(0, Role::Responder), (1, Role::Initiator)] {
        pair.engines[number].handle(NOW, Input::Connected { session: SessionId(session), role });
    }
}

/// The device uploaded everything from the faster hub to the slower one, whose hello had listed all of it.
#[test]
fn a_device_sends_the_slower_hub_only_what_that_lacks() {
    for knows_writer in [false, true] {
        let mut pair = apart(1 << 20);
        if knows_writer {
            pair.meet(9, |_, _| {});
        }
        // The slower hub's hello lists the first of these rows, and not the second.
        for (row, session) in [(5, 1), (6, 2)] {
            write(&mut pair.engines[0], row, "a");
            carry(&mut pair, NOW, |_, _, _| true);
            connect(&mut pair, session);
            carry(&mut pair, NOW, |_, session, message| {
                session == 1 && !matches!(message, Message::Hello(_))
            });
        }
        pair.check_same();
        assert_eq!(pair.engines[1].traffic(SessionId(1)).unwrap().rows_out, 1);
    }
}

/// The seconds at which a download is aborted, if no data arrives. The second hub connects at `second_at`.
/// From then on, the line counts as slow instead of stuck.
fn aborts(second_at: u64, end: u64) -> Vec<u64> {
    let (mut pair, mut aborted_at) = (apart(0), Vec::new());
    connect(&mut pair, 1);
    for seconds in 0..end {
        if seconds == second_at {
            connect(&mut pair, 2);
        }
        let (now, before) =
            (Now { mono_ms: seconds * 1000 + 1, ..NOW }, pair.engines[1].stats().bulk_aborted);
        pair.engines[1].extend_download(now, |_| seconds >= second_at);
        pair.engines.iter_mut().for_each(|engine| engine.handle(now, Input::Tick));
        carry(&mut pair, now, |_, _, message| message.is_data());
        aborted_at.extend((pair.engines[1].stats().bulk_aborted > before).then_some(seconds));
    }
    aborted_at
}

/// On a slow line no chunk came within a minute, so the hubs took turns for ever.
#[test]
fn each_snapshot_that_times_out_gives_the_next_one_more_time() {
    assert_eq!(aborts(0, 3000), [60, 180, 420, 900, 1860, 2820]);
}

/// A peer that stalled while it was alone could then block the next peer for 16 minutes.
#[test]
fn timeouts_without_a_waiting_peer_give_no_more_time() {
    assert_eq!(aborts(130, 200), [30, 60, 90, 120, 180]);
}
