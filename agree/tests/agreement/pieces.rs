//! A snapshot travels in pieces, which may be lost, repeated or mixed with those of another snapshot.

use openraft::SnapshotMeta;
use rejoin_agree::messages::{Arriving, Piece, Refusal};
use rejoin_agree::types::{Snapshot, Types, Vote};

/// Three pieces long. `index` is its last entry.
fn snapshot(index: u8) -> Snapshot {
    let last_log_id = Some(openraft::testing::log_id::<Types>(1, 1, index.into()));
    let bytes = (index..251).cycle().take(600_000).collect();
    Snapshot { meta: SnapshotMeta { last_log_id, ..SnapshotMeta::default() }, snapshot: bytes }
}

/// Sends pieces, each named by its snapshot and its number. Returns the outcome of the last.
fn send(pieces: &[(u8, usize)]) -> Result<Option<Vec<u8>>, Refusal> {
    let mut arriving = Arriving::default();
    pieces.iter().try_fold(None, |_, &(index, number)| {
        let piece =
            Piece::all(Vote::new_committed(1, 1), &snapshot(index)).nth(number).expect("it has three");
        Ok(arriving.add(piece)?.map(|whole| whole.snapshot))
    })
}

#[test]
fn a_snapshot_is_whole_after_repeated_pieces_and_after_an_unfinished_one() {
    let whole = Ok(Some(snapshot(9).snapshot));
    assert_eq!(send(&[(9, 0), (9, 1)]), Ok(None));
    assert!(send(&[(9, 0), (9, 1), (9, 1), (9, 2)]) == whole);
    assert!(send(&[(5, 0), (5, 1), (9, 0), (9, 1), (9, 2)]) == whole);
}

#[test]
fn a_piece_after_a_gap_or_of_another_snapshot_is_refused() {
    for pieces in [&[(9, 1)][..], &[(9, 0), (9, 2)], &[(5, 0), (9, 1)], &[(9, 0), (9, 1), (9, 2), (9, 2)]] {
        assert!(send(pieces).is_err(), "{pieces:?}");
    }
}
