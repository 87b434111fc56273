//! Frames decode to the message that was sealed. Frames that exceed a limit or are not canonical are rejected.

use alloc::vec;
use alloc::vec::Vec;

use quickcheck::{Arbitrary, Gen};
use rejoin_testkit::properties;

use super::*;
use crate::codec::BoundedVec;
use crate::id::{ReplicaId, VectorDigest};
use crate::limits::{FRAME_NAMED, KEY_BYTES, MENTIONS, PAYLOAD_BYTES};
use crate::row::{DotRuns, Kind, Object, Payload, RowKey, Runs};
use crate::sort;
use crate::sync::hashed;
use crate::sync::message::{Accept, BulkChunk, Deltas, Name};
use crate::sync::table::column::{Columnar, Columns};
use crate::sync::table::*;

fn key(element: &[u8]) -> RowKey {
    Object::new(Kind(3), "things").unwrap().row(element).unwrap()
}

fn number(g: &mut Gen) -> u64 {
    let all = u64::arbitrary(g);
    *g.choose(&[0, 1, 2, all % 100, all >> 20, u64::MAX >> 2, all >> 2]).unwrap()
}

fn name(g: &mut Gen) -> u32 {
    *g.choose(&[0, 1, 2, u32::MAX]).unwrap()
}

#[derive(Clone, Debug)]
struct Some<T>(T);

impl Arbitrary for Some<WireDelta> {
    fn arbitrary(g: &mut Gen) -> Self {
        let mut offset = 0_u32;
        let count = usize::arbitrary(g) % 4;
        let puts: Vec<WirePut> = (0..count)
            .map(|_| {
                offset += 1 + u32::from(u8::arbitrary(g)) % 3;
                let row = match u8::arbitrary(g) % 3 {
                    0 => Row::OfKilled(name(g) & (u32::MAX >> 1)),
                    1 => Row::Key(key(&Vec::arbitrary(g))),
                    _ => {
                        let dots: Vec<_> = (0..u8::arbitrary(g) % 3).map(|_| (name(g), number(g))).collect();
                        let at = if dots.is_empty() { 0 } else { name(g) };
                        Row::Hashed(key(&Vec::arbitrary(g)), Mentions { at, dots })
                    }
                };
                WirePut { offset, row, payload: Payload::new(Vec::<u8>::arbitrary(g)).unwrap() }
            })
            .collect();
        let needed = puts.last().map_or(1, |put| u64::from(put.offset) + 1);
        let deps = match bool::arbitrary(g) {
            true => WireDeps::Digest(VectorDigest([u8::arbitrary(g); 16])),
            false => WireDeps::Dots((0..u8::arbitrary(g) % 5).map(|_| (name(g), number(g))).collect()),
        };
        let runs = |g: &mut Gen| (0..1 + u8::arbitrary(g) % 4).map(|_| number(g)).collect::<Runs>();
        let kills = (0..u8::arbitrary(g) % 3).map(|_| (name(g), runs(g))).collect();
        let (len, timestamp) = (needed + number(g), u64::arbitrary(g));
        Self(WireDelta { run: name(g), len, timestamp, deps, puts, kills })
    }
}

impl Arbitrary for Some<BulkEntry> {
    fn arbitrary(g: &mut Gen) -> Self {
        let (seq, timestamp) = (u64::arbitrary(g) >> 1, u64::arbitrary(g));
        let (key, payload) = (key(&Vec::arbitrary(g)), Payload::new(Vec::<u8>::arbitrary(g)).unwrap());
        let (key, payload) =
            hashed::restore(&key, &payload, 0, &[]).filter(|_| bool::arbitrary(g)).unwrap_or((key, payload));
        Self(BulkEntry { seq, timestamp, key, payload })
    }
}

fn deltas(deltas: Vec<WireDelta>) -> Message {
    let names = BoundedVec::new(vec![Name::Whole(ReplicaId::from_u128(1))]).unwrap();
    Message::Deltas(Deltas { names, runs: BoundedVec::default(), deltas: Table(deltas) })
}

fn chunk(all: Vec<Some<BulkEntry>>, round: u32) -> Message {
    let mut entries: Vec<BulkEntry> = all.into_iter().map(|entry| entry.0).collect();
    sort::by_key(&mut entries, |entry| entry.seq);
    entries.dedup_by_key(|entry| entry.seq);
    let (replica, staged) = (ReplicaId::from_u128(7), BoundedVec::default());
    let live = entries.iter().map(|entry| entry.seq).collect();
    Message::BulkChunk(BulkChunk { round, replica, upto: u64::MAX, live, staged, entries: Table(entries) })
}

/// Whether `decode` agrees with the general decoder after each byte is changed, padded as a varint, or followed by another.
fn decodes_as_the_codec_does(message: &Message, bits: u8) -> bool {
    let plain = codec::encode(message);
    (0..plain.len()).all(|at| {
        let with = |bytes: &[u8]| [&plain[..at], bytes, &plain[at + 1..]].concat();
        let damaged = [with(&[plain[at] ^ bits]), with(&[plain[at] | 0x80, 0]), with(&[plain[at], bits])];
        damaged.iter().all(|bytes| decode(bytes).ok() == codec::decode(bytes).ok())
    })
}

/// Joins columns of several sorts: random symbols of a small or large alphabet, runs, and copies of earlier bytes.
fn columns(seed: u64, count: usize) -> Vec<u8> {
    let mut random = blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof();
    let mut draw = |length: usize| {
        let mut bytes = vec![0; length];
        random.fill(&mut bytes);
        bytes
    };
    let mut all: Vec<u8> = Vec::new();
    for _ in 0..count {
        let [sort, scale, a, b, c, d] = draw(6).try_into().unwrap();
        let length = usize::from(u16::from_le_bytes([a, b])) >> (scale % 16);
        let distance = 1 + (usize::from(u16::from_le_bytes([c, d])) >> (scale / 16));
        match sort % 6 {
            0 => all.extend(draw(2 * length)),
            1 => all.extend(draw(length).iter().map(|byte| c.wrapping_add(byte & d))),
            2 => all.extend(
                draw(2 * length)
                    .chunks(2)
                    .map(|two| two[0].max(1).ilog2() + 8 * two[1].max(1).ilog2())
                    .map(|n| n.to_le_bytes()[0]),
            ),
            3 => all.resize(all.len() + length, c),
            _ => (0..length).for_each(|_| all.push(all.len().checked_sub(distance).map_or(d, |at| all[at]))),
        }
    }
    all
}

/// Deflates bytes, checks that a plain inflater restores them, and returns the deflated size.
fn deflated_size(bytes: &[u8]) -> usize {
    let mut stream = Vec::new();
    deflate::deflate(bytes, &mut stream);
    assert!(miniz_oxide::inflate::decompress_to_vec(&stream).unwrap() == bytes);
    stream.len()
}

#[test]
fn a_plain_inflater_reads_every_stream() {
    for seed in 0..400 {
        let bytes = columns(seed, usize::try_from(seed % 12).unwrap());
        assert!(deflated_size(&bytes) <= bytes.len() + bytes.len() / 100 + 10, "seed {seed}");
    }
    // The limits of the window and of a match.
    let random: Vec<u8> = (0..1100_u32).flat_map(|n| *blake3::hash(&n.to_le_bytes()).as_bytes()).collect();
    for distance in [32_767, 32_768, 32_769] {
        let size = deflated_size(&[&random[..distance], &random[..2000]].concat());
        assert_eq!(size < distance + 1000, distance <= 32_768, "{distance}");
    }
    (0..600).for_each(|length| assert!(deflated_size(&vec![7; length]) < 16));
}

#[test]
fn streams_are_as_short_as_those_of_a_general_encoder() {
    let hex = |n: u64| blake3::hash(&n.to_le_bytes()).to_hex().as_bytes()[..32].to_vec();
    let digits: Vec<u8> = (0..2000).flat_map(hex).collect();
    assert!(deflated_size(&digits) < digits.len() * 51 / 100);
    // Matches are found again after a column without any.
    let text = include_bytes!("../table/deltas.rs");
    let repeated: Vec<u8> = (0..2000_u64).flat_map(|n| hex(n * n % 101)).collect();
    for bytes in [text.to_vec(), [&digits, &text[..]].concat(), [digits, repeated].concat()] {
        let (own, general) = (deflated_size(&bytes), miniz_oxide::deflate::compress_to_vec(&bytes, 6).len());
        assert!(own < general * 108 / 100, "{own} against {general}");
    }
}

properties! {
    fn only_canonical_messages_are_accepted(some: [Some<WireDelta>; 2], entries: [Some<BulkEntry>; 2], bits: u8) -> bool {
        let accept = Message::Accept(Accept { number: 1, round: 1, staged: DotRuns::default() });
        let messages = [deltas(some.map(|delta| delta.0).into()), chunk(entries.into(), 1), accept];
        messages.iter().all(|message| decodes_as_the_codec_does(message, bits))
    }

    fn deltas_come_back(all: Vec<Some<WireDelta>>) -> bool {
        let all: Vec<WireDelta> = all.into_iter().map(|delta| delta.0).collect();
        let message = deltas(all.clone());
        WireDelta::read(Columns(&WireDelta::write(&all))).unwrap() == all && open(&seal(&message)).unwrap() == message
    }

    fn entries_come_back(all: Vec<Some<BulkEntry>>, round: u32) -> bool {
        let chunk = chunk(all, round);
        open(&seal(&chunk)).unwrap() == chunk
    }

    fn damaged_columns_are_rejected_or_canonical(all: Vec<Some<WireDelta>>, at: usize, bits: u8) -> bool {
        let all: Vec<WireDelta> = all.into_iter().map(|delta| delta.0).collect();
        let mut bytes = WireDelta::write(&all);
        let at = at % bytes.len();
        bytes[at] ^= bits;
        // Columns that are accepted must be canonical.
        WireDelta::read(Columns(&bytes)).is_none_or(|read| WireDelta::write(&read) == bytes)
    }
}

fn put(row: Row, payload: Payload) -> WireDelta {
    let deps = WireDeps::Dots([].into());
    WireDelta {
        run: 0,
        len: 1,
        timestamp: 5,
        deps,
        puts: vec![WirePut { offset: 0, row, payload }],
        kills: [].into(),
    }
}

/// Deltas that each replace one row.
fn edits(count: u64, value: impl Fn(u64) -> Vec<u8>) -> Vec<WireDelta> {
    let one = |n| {
        let runs = Runs::from_range(n * 7, n * 7);
        let payload = Payload::new(value(n)).unwrap();
        WireDelta { timestamp: n << 20, kills: [(0, runs)].into(), ..put(Row::OfKilled(0), payload) }
    };
    (1..=count).map(one).collect()
}

fn digits(n: u64) -> Vec<u8> {
    alloc::format!("{:032x}", u128::from(n.wrapping_mul(0x9e37_79b9_7f4a_7c15)).pow(2)).into_bytes()
}

#[test]
fn columns_cost_what_differs() {
    let hex = seal(&deltas(edits(500, digits))).len();
    assert!(hex < 500 * 22, "16 bytes of entropy each: {hex}");
    let same = seal(&deltas(edits(500, |_| vec![1; 40]))).len();
    assert!(same < 500 * 2, "{same}");
    // Every other dot of a range, at random: a bit or so for each dot of the range.
    let odd = |n: u64| n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 63 == 1;
    let kills = [(0, (1..16_000).filter(|n| odd(n * n)).collect::<Runs>())].into();
    let thinned =
        seal(&deltas(vec![WireDelta { kills, ..put(Row::Key(key(b"")), Payload::default()) }])).len();
    assert!(thinned < 16_000 / 8 * 3 / 2, "{thinned} bytes for 16,000 dots");
}

#[test]
fn an_incompressible_message_is_sent_plain() {
    let random =
        |n: u64| (0..32).map(|at| blake3::hash(&(n * 32 + at).to_le_bytes()).as_bytes()[0]).collect();
    let one = deltas(edits(1, random));
    assert_eq!(seal(&one), codec::encode(&one));
    let root = Message::Keys;
    assert_eq!(seal(&root), [19]);
}

/// A frame that claims `claimed` bytes and holds a stream of `bytes`.
fn frame_of(kind: u8, claimed: usize, bytes: &[u8]) -> Vec<u8> {
    let mut frame = vec![kind | DEFLATED, 0];
    number::push(&mut frame, claimed as u64);
    frame.extend(miniz_oxide::deflate::compress_to_vec(bytes, 6));
    frame
}

#[test]
fn bombs_are_refused() {
    let zeros = vec![0; 8 * FRAME_BYTES];
    for claimed in [zeros.len(), FRAME_BYTES, FRAME_BYTES - 1, 1000, 0, usize::MAX] {
        assert!(inflated(&frame_of(3, claimed, &zeros)).is_none(), "{claimed}");
    }
    // The largest frame is inflated. A length beyond deflate's best ratio is rejected.
    let most = &zeros[..FRAME_BYTES - 1];
    assert_eq!(inflated(&frame_of(3, most.len(), most)).unwrap().len(), FRAME_BYTES);
    assert!(inflated(&frame_of(3, most.len(), &zeros[..1000])).is_none(), "too short a stream for that");
    assert!(
        inflated(&frame_of(3, 1001, &zeros[..1000])).is_none()
            && inflated(&frame_of(3, 999, &zeros[..1000])).is_none()
    );
    // Kinds that carry no data, and bytes after the stream.
    for kind in [0, 1, 2, 4, 5, 9, 12, 14, 16, 18, 19, 21, 100] {
        assert!(inflated(&frame_of(kind, 1000, &zeros[..1000])).is_none(), "{kind}");
    }
    let mut longer = frame_of(3, 1000, &zeros[..1000]);
    longer.push(0);
    assert!(inflated(&longer).is_none());
    let long_head = [vec![3 | DEFLATED], vec![0xff; 9], vec![1], vec![0; 100]].concat();
    assert!(inflated(&long_head).is_none() && inflated(&[3 | DEFLATED]).is_none());
}

#[test]
fn restored_keys_and_payloads_are_bounded() {
    // A few bytes each, a kilobyte each when they are put together.
    let long = vec![7; KEY_BYTES - 20];
    let same =
        |count: usize| (0..count).map(|_| put(Row::Key(key(&long)), Payload::default())).collect::<Vec<_>>();
    let fits = WireDelta::write(&same(2000));
    assert!(fits.len() < 40_000 && WireDelta::read(Columns(&fits)).is_some());
    assert!(WireDelta::read(Columns(&WireDelta::write(&same(2200)))).is_none());
    let large = Payload::new(vec![7; PAYLOAD_BYTES]).unwrap();
    let large: Vec<_> = (0..9).map(|_| put(Row::Key(key(b"")), large.clone())).collect();
    assert!(WireDelta::read(Columns(&WireDelta::write(&large))).is_none());
    let named = |count: u32| {
        let one = |offset| WirePut { offset, row: Row::OfKilled(0), payload: Payload::default() };
        let puts: Vec<WirePut> = (0..1024).map(one).collect();
        let delta = WireDelta { len: 1024, puts, ..put(Row::OfKilled(0), Payload::default()) };
        WireDelta::read(Columns(&WireDelta::write(&(0..count).map(|_| delta.clone()).collect::<Vec<_>>())))
    };
    assert!(named(16).is_some() && named(17).is_none() && FRAME_NAMED == 16 * 1024);
}

#[test]
fn omitted_hashes_count_against_the_bounds() {
    let dots = vec![(0, 1); MENTIONS];
    let mentioning = |dots: &[(u32, u64)], count: usize| {
        let row = Row::Hashed(key(b""), Mentions { at: 0, dots: dots.to_vec() });
        let deltas: Vec<_> = (0..count).map(|_| put(row.clone(), Payload::default())).collect();
        WireDelta::read(Columns(&WireDelta::write(&deltas))).is_some()
    };
    assert!(mentioning(&dots, FRAME_NAMED / MENTIONS) && !mentioning(&dots, FRAME_NAMED / MENTIONS + 1));
    assert!(!mentioning(&[(0, 1); MENTIONS + 1], 1));
    // A hashed row in a bulk always omits its hash.
    let (key, payload) = hashed::restore(&key(b""), b"mark", 0, &[]).unwrap();
    let entry = BulkEntry { seq: 1, timestamp: 1, key: key.clone(), payload };
    let short = BulkEntry::write(core::slice::from_ref(&entry));
    assert!(short.len() < 32 && BulkEntry::read(Columns(&short)).unwrap() == [entry.clone()]);
    let payload = Payload::new([&entry.payload[..], b"!"].concat()).unwrap();
    let mut whole = BulkEntry::write(&[BulkEntry { payload, ..entry.clone() }]);
    assert!(BulkEntry::read(Columns(&whole)).is_some());
    // Without the added byte, these columns hold the hashed row with its hash.
    whole.pop();
    let length = whole.len() - entry.payload.len() - 1;
    whole[length] -= 1;
    assert!(BulkEntry::read(Columns(&whole)).is_none());
}

#[test]
fn the_kinds_that_may_be_deflated_are_those_that_are() {
    let accept = Message::Accept(Accept { number: 1, round: 1, staged: DotRuns::default() });
    for message in [deltas(vec![]), accept, Message::Keys, Message::BulkOffer, Message::BulkVoid(1)] {
        assert_eq!(message.open_bytes().is_some(), Message::may_deflate(codec::encode(&message)[0]));
    }
}
