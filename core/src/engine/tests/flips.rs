//! Tests of frames damaged in transit, by flipping each bit in turn.

use super::*;

/// Syncs A, which has written, with B. `damage` gets the receiver, the number and the bytes of each frame.
fn meet(mut damage: impl FnMut(usize, usize, &mut Vec<u8>)) -> Pair {
    let mut pair = Pair::new([1, 2].map(|device| engine(device, device, 1 << 20, MemoryStore::new())));
    write(&mut pair.engines[0], 1, "what A wrote");
    pair.save();
    pair.connect(1);
    let mut count = 0;
    while let Some((to, mut frame)) = pair.wire.pop_front() {
        damage(to, count, &mut frame);
        count += 1;
        if pair.closed.is_empty() {
            pair.engines[to].handle(NOW, Input::Received { session: SessionId(1), frame });
            pair.drain(to);
        }
    }
    pair
}

#[test]
fn only_signed_data_is_applied_whichever_bit_flips() {
    let mut frames = Vec::new();
    let pair = meet(|to, _, frame| frames.push((to, frame.len() * 8)));
    assert!(pair.closed.is_empty() && values(&pair.engines[1], 1) == [b"what A wrote"]);
    let mut stopped = 0;
    for (number, (_, bits)) in frames.iter().enumerate().filter(|(_, (to, _))| *to == 1) {
        for bit in 0..*bits {
            let mut pair = meet(|_, count, frame| {
                if count == number {
                    frame[bit / 8] ^= 1 << (bit % 8);
                }
            });
            let here = values(&pair.engines[1], 1);
            let place = || alloc::format!("bit {bit} of frame {number}");
            if here.is_empty() {
                stopped += 1;
                assert!(pair.engines[1].version_vector().is_empty(), "{}", place());
            } else {
                assert_eq!(here, [b"what A wrote"], "{}", place());
            }
            assert!(!pair.has_forked(0) && !pair.has_forked(1), "{}", place());
            // The next sync must succeed.
            let session = SessionId(1);
            pair.engines.iter_mut().for_each(|engine| engine.handle(NOW, Input::Disconnected { session }));
            pair.save();
            pair.closed.clear();
            pair.meet(2, |_, _| {});
            assert!(pair.closed.is_empty(), "{}", place());
            pair.check_same();
        }
    }
    assert!(stopped > 1_000, "every bit of the delta's frame must matter: {stopped}");
}
