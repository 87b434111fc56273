//! A request for a snapshot crosses an offer of the release.
//!
//! The release serves the request and counts that snapshot as delivered. The device drops it when the offer arrives.
//! Unless the device reports the drop, it never gets what the release wrote after the offer.

use super::*;

const RELEASE: u8 = 0;
const DEVICE: u8 = 1;
/// The first byte of a frame is the kind of its message.
const BULK_OFFER: u8 = 6;
const BULK_ASK: u8 = 7;
const OFFER: u8 = 14;
const ACCEPT: u8 = 15;

impl Network {
    /// The release has written more than its log holds, so an offer is on its way to the device.
    fn with_open_offer() -> Self {
        let disk = released::create_space(2, false);
        let node = |number| {
            let settings = Settings {
                number,
                log_bytes: 2000,
                chunk_bytes: 1 << 16,
                window_bytes: 1 << 22,
                leaf_dots: LEAF_DOTS,
                preview_above: 1 << 15,
                undo_steps: 0,
                gossips: false,
                is_hub: false,
            };
            let is_released = number == RELEASE;
            Node { settings, is_released, device: open(is_released, &settings, &disk, number.into()) }
        };
        let nodes = [RELEASE, DEVICE].map(node).into();
        let mut network = Self { nodes, is_closed: false, rolls_back: None, ..Self::new(Rng::with_seed(1)) };
        for _ in 0..30 {
            network.write(RELEASE);
            network.save(RELEASE);
        }
        network.connect(DEVICE, RELEASE);
        network.deliver_all(DEVICE, RELEASE);
        assert!(network.is_sent(RELEASE, DEVICE, OFFER));
        network
    }

    /// The release writes again, and the device will request a snapshot before it reads the offer.
    fn cause_crossing(&mut self) {
        self.write(RELEASE);
        self.save(RELEASE);
        // A repair after a fork makes such a request. This frame, right after the hello, causes one without a fork.
        self.streams.entry((RELEASE, DEVICE)).or_default().insert(1, vec![BULK_OFFER]);
    }

    /// A random step that keeps the stream. A new stream would hide the fault.
    fn step_while_connected(&mut self) {
        let number = self.rng.u8(..2);
        match self.rng.u8(..10) {
            0 => self.write(number),
            1..3 => self.tell(number, Stimulus::Save),
            3 => {
                self.now += self.rng.u64(..4000);
                self.tell(number, Stimulus::Tick);
            }
            _ => self.deliver(),
        }
    }

    fn save(&mut self, number: u8) {
        while self.node(number).device.is_saving() {
            self.tell(number, Stimulus::Save);
        }
    }

    fn is_sent(&self, from: u8, to: u8, kind: u8) -> bool {
        self.streams[&(from, to)].iter().any(|frame| frame[0] == kind)
    }

    fn deliver_all(&mut self, from: u8, to: u8) {
        while let Some(frame) = self.streams.get_mut(&(from, to)).and_then(VecDeque::pop_front) {
            self.tell(to, Stimulus::Received(from, frame));
            self.save(to);
        }
    }
}

/// Regression: the device accepted the offer, merged its older snapshot, and reported no drop.
#[test]
fn a_device_that_accepts_the_offer_gets_the_later_write() {
    let mut network = Network::with_open_offer();
    network.cause_crossing();
    (0..2).for_each(|_| network.deliver());
    assert!(network.is_sent(DEVICE, RELEASE, BULK_ASK));
    network.deliver_all(DEVICE, RELEASE);
    network.deliver_all(RELEASE, DEVICE);
    assert!(network.is_sent(DEVICE, RELEASE, ACCEPT));
    network.heal();
    network.judge();
}

#[test]
fn the_devices_converge_whatever_follows_the_crossing() {
    for seed in 0..20 {
        println!("seed {seed}");
        let mut network = Network { rng: Rng::with_seed(seed), ..Network::with_open_offer() };
        network.cause_crossing();
        (0..network.rng.u8(..60)).for_each(|_| network.step_while_connected());
        network.heal();
        network.judge();
    }
}
