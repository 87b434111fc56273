//! Compares stored trees with recomputed ones, over random histories of commits, queries and crashes.

use alloc::string::String;
use alloc::vec::Vec;

use quickcheck::{Arbitrary, Gen};
use rejoin_testkit::properties;

use super::*;
use crate::Timestamp;
use crate::row::{Entry, Kind, Object, Payload};
use crate::store::format::dot_value;
use crate::store::{Commit, MemoryStore};

#[derive(Clone, Debug)]
enum Act {
    /// Puts a run of dots.
    Put { replica: u8, first: u16, len: u16 },
    /// Removes a run of dots.
    Remove { replica: u8, first: u16, len: u16 },
    /// Asks for every live root.
    Ask,
    /// The commit that is being made fails.
    Fail,
    /// Opens the store again: whatever was only in memory is gone.
    Reopen,
}

impl Arbitrary for Act {
    fn arbitrary(g: &mut Gen) -> Self {
        let run = |g: &mut Gen| {
            let reach = *g.choose(&[20_u16, 300, 5_000]).unwrap();
            (
                u8::arbitrary(g) % 2,
                u16::arbitrary(g) % reach + 1,
                u16::arbitrary(g) % *g.choose(&[2, 40, 700]).unwrap(),
            )
        };
        match u8::arbitrary(g) % 8 {
            0..=2 => {
                let (replica, first, len) = run(g);
                Self::Put { replica, first, len }
            }
            3 | 4 => {
                let (replica, first, len) = run(g);
                Self::Remove { replica, first, len }
            }
            5 => Self::Ask,
            6 => Self::Fail,
            _ => Self::Reopen,
        }
    }
}

const SEQ: u64 = 8_000;

/// The highest seq of each replica, over its live and dead dots.
type Seqs = [u64; 2];

fn replica(number: u8) -> ReplicaId {
    ReplicaId::from_u128(u128::from(number) + 1)
}

/// One commit of puts or removals, with what the tree writes; durable unless it fails.
fn commit(store: &mut MemoryStore, tree: &mut LiveTree, put: bool, run: (u8, u16, u16), durable: bool) {
    let key = Object::new(Kind::OR_SET, "s").unwrap().row(b"x").unwrap();
    let (number, first, len) = run;
    let dots: Vec<Dot> = (first..=first + len).map(|seq| Dot::new(replica(number), u64::from(seq))).collect();
    let changes = tree.changes(dots.iter().copied());
    let entry =
        |dot: &Dot| dot_value(&Entry::new(&key, *dot, Timestamp(1), Payload::default()).hash, key.as_bytes());
    let dots = dots.iter().map(|dot| (Table::Dots, dot.to_bytes().to_vec(), put.then(|| entry(dot))));
    let rows = changes.rows().map(|(key, value)| (Table::Tree, key, value));
    let commit = Commit::new(0, dots.chain(rows).collect());
    if durable {
        store.apply(&commit).expect("sound");
        tree.persisted(changes);
    }
}

fn is_right(store: &MemoryStore, tree: &LiveTree, seqs: Seqs) -> Result<(), String> {
    let marked = LiveTree::open(store, tree.leaf_dots).unwrap().stale;
    if !tree.mismarked.iter().eq(tree.stale.symmetric_difference(&marked)) {
        return Err("marks and blocks out of date differ elsewhere than noted".into());
    }
    let tops = (0..2).zip(seqs).map(|(number, seq)| Range::top(replica(number), seq));
    tops.clone().try_for_each(|top| tree.audit(store, top).map(drop))?;
    let is_whole = tree.is_whole(store, tops).map_err(|error| alloc::format!("{error}"))?;
    if is_whole { Ok(()) } else { Err("some nodes are out of place".into()) }
}

/// Carries out acts; `scale` divides their numbers.
fn runs(acts: Vec<Act>, leaf_dots: usize, scale: u16) -> Result<(), String> {
    let scaled = |replica, first, len| (replica, first / scale + 1, len / scale);
    let mut store = MemoryStore::new();
    let mut tree = LiveTree::open(&store, leaf_dots).unwrap();
    let mut fails = false;
    let mut seqs = [0; 2];
    for act in acts {
        match act {
            Act::Put { replica, first, len } => {
                let run = scaled(replica, first, len);
                if !fails {
                    let seq = &mut seqs[usize::from(replica)];
                    *seq = u64::from(run.1 + run.2).max(*seq);
                }
                commit(&mut store, &mut tree, true, run, !fails);
                fails = false;
            }
            Act::Remove { replica, first, len } => {
                commit(&mut store, &mut tree, false, scaled(replica, first, len), !fails);
                fails = false;
            }
            Act::Ask => {
                for (number, seq) in (0..2).zip(seqs) {
                    let kept = tree.live_root(&store, &replica(number), seq).unwrap();
                    let Live::All(dots) =
                        scan_live(&store, &Range::top(replica(number), seq), seq, usize::MAX).unwrap()
                    else {
                        return Err("no end of dots".into());
                    };
                    if leaf_dots == tree::LEAF_DOTS && kept != tree::live_root(seq, &dots) {
                        return Err("the kept root is not that from scratch".into());
                    }
                }
            }
            Act::Fail => fails = true,
            Act::Reopen => tree = LiveTree::open(&store, leaf_dots).unwrap(),
        }
        is_right(&store, &tree, seqs)?;
    }
    Ok(())
}

properties! {
    sample = 40;
    fn a_kept_tree_is_the_tree_from_scratch(acts: Vec<Act>) -> Result<(), String> {
        runs(acts, tree::LEAF_DOTS, 1)
    }

    fn a_kept_tree_with_small_leaves_is_the_tree_from_scratch(acts: Vec<Act>) -> Result<(), String> {
        runs(acts, 3, 16)
    }
}

#[test]
fn a_root_recomputes_only_changed_nodes() {
    let mut store = MemoryStore::new();
    let mut tree = LiveTree::open(&store, tree::LEAF_DOTS).unwrap();
    commit(&mut store, &mut tree, true, (0, 1, 7_000), true);
    tree.live_root(&store, &replica(0), SEQ).unwrap();
    let all = tree.unsaved.len();
    assert!(all > 28, "{all} nodes over 7,001 dots");
    // The tree causes no commit of its own. Its nodes are written with the next commit.
    commit(&mut store, &mut tree, false, (0, 300, 0), true);
    assert!(tree.unsaved.is_empty());
    tree.live_root(&store, &replica(0), SEQ).unwrap();
    assert_eq!(tree.unsaved.len(), 3, "one leaf, and what is above it");
    let opened = LiveTree::open(&store, tree::LEAF_DOTS).unwrap();
    assert_eq!(opened.stale.len(), 1, "one block was marked when the process ended");
}

#[test]
fn marks_stay_right_if_a_root_is_computed_during_a_commit() {
    for (has_marks, is_hashed_before) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut store = MemoryStore::new();
        let mut tree = LiveTree::open(&store, 256).unwrap();
        commit(&mut store, &mut tree, true, (0, 1, 999), true);
        if !has_marks {
            let marks = tree.stale.iter().map(|block| (Table::Tree, mark_key(block), None));
            store.apply(&Commit::new(0, marks.collect())).unwrap();
            tree = LiveTree::over_all_dots(&store, 256).unwrap();
        }
        if is_hashed_before {
            tree.live_root(&store, &replica(0), 1000).unwrap();
        }
        let killed = Dot::new(replica(0), 300);
        let changes = tree.changes([killed].into_iter());
        let before = tree.live_root(&store, &replica(0), 1000).unwrap();
        let rows = changes.rows().map(|(key, value)| (Table::Tree, key, value));
        let rows = rows.chain([(Table::Dots, killed.to_bytes().to_vec(), None)]);
        store.apply(&Commit::new(0, rows.collect())).unwrap();
        tree.persisted(changes);
        assert_eq!(is_right(&store, &tree, [1000, 0]), Ok(()));
        assert_ne!(tree.live_root(&store, &replica(0), 1000).unwrap(), before);
    }
}

/// A root may be asked for while a commit is in flight. The next root then needs nodes that no commit has stored.
#[test]
fn unsaved_children_hide_the_stored_ones() {
    let mut store = MemoryStore::new();
    let mut tree = LiveTree::open(&store, tree::LEAF_DOTS).unwrap();
    for (put, run) in [(true, (0, 1, 7_000)), (false, (0, 256, 300))] {
        commit(&mut store, &mut tree, put, run, true);
        tree.live_root(&store, &replica(0), SEQ).unwrap();
    }
    assert!(tree.unsaved.values().any(Option::is_none), "one block has no dots left");
    let top = Range::top(replica(0), SEQ);
    for range in [top, top.child(0), top.child(1)] {
        let single = range.children().map(|(_, child)| tree.node(&store, &child).unwrap());
        assert!(single.eq(tree.child_nodes(&store, range).unwrap()), "{range:?}");
    }
}

#[test]
fn many_writes_to_few_keys_leave_few_marks() {
    let mut store = MemoryStore::new();
    let mut tree = LiveTree::open(&store, tree::LEAF_DOTS).unwrap();
    let mut most = 0;
    for block in 0..1_000 {
        let first = block * 60 + 1;
        commit(&mut store, &mut tree, true, (0, first, 59), true);
        commit(&mut store, &mut tree, false, (0, first, 59), true);
        most = most.max(tree.stale.len());
        if tree.is_full(1) {
            tree.live_root(&store, &replica(0), 60_000).unwrap();
        }
    }
    assert!(most <= MARKS_BEYOND_DOTS + 2, "{most} marks");
}
