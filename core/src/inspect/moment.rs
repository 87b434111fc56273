//! A durable snapshot of a store, for backups and for a complete check.
//!
//! The check compares rows and dots by sums of hashes, so it needs only a few words for each replica. Sums find the faults
//! of disks. They do not stop an attacker, who could rewrite both tables anyway.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::derived::{feed, index};
use crate::id::{Chain, ContentHash, Dot, ReplicaId, Root, SpaceId, cut, domain, hash};
use crate::identity::Identity;
use crate::row::RowKey;
use crate::state::heads::read_heads;
use crate::state::live_tree::{LiveTree, Range};
use crate::state::meta::read_own;
use crate::state::{Head, Heads};
use crate::store::format::{decode_dot, decode_row, try_scan};
use crate::store::log::Logged;
use crate::store::{Store, StoreError, Table};
use crate::tree::{self, ReplicaNode};

/// Rows and dots between two reports of progress.
const REPORT_EVERY: u64 = 4096;

/// A durable snapshot. A store in a file cannot reuse its old pages while this exists.
#[derive(Clone, Debug)]
pub struct Moment<S> {
    pub(crate) space: SpaceId,
    pub(crate) store: S,
    pub(crate) root: Root,
    pub(crate) leaf_dots: usize,
}

impl<S> Moment<S> {
    /// The root of this state.
    pub const fn root(&self) -> Root {
        self.root
    }

    /// Its store.
    pub const fn store(&self) -> &S {
        &self.store
    }
}

impl<S: Store> Moment<S> {
    /// Reads the whole store, and recomputes content hashes, dots, vector, signatures, chains, tree and root.
    /// Any `identity` will do: it only verifies signatures.
    ///
    /// # Errors
    /// The first contradiction, in words.
    pub fn check(&self, identity: &dyn Identity) -> Result<(), String> {
        self.check_telling(identity, &mut |_| {})
    }

    /// Like [`Moment::check`], and reports the number of checked rows from time to time.
    ///
    /// # Errors
    /// The first contradiction, in words.
    pub fn check_telling(&self, identity: &dyn Identity, tell: &mut dyn FnMut(u64)) -> Result<(), String> {
        let heads = self.check_rows(tell)?;
        let stored = LiveTree::open(&self.store, self.leaf_dots)
            .map_err(|error: StoreError| format!("tree: {error}"))?;
        let nodes = check_heads(&self.store, &self.space, &heads, &stored, identity)?;
        if tree::root(nodes) == self.root { Ok(()) } else { Err("the root is not that of the rows".into()) }
    }

    /// Like [`Moment::check`] without the tree and the signatures.
    pub(crate) fn check_data(&self) -> Result<(), String> {
        self.check_rows(&mut |_| {}).map(drop)
    }

    fn check_rows(&self, tell: &mut dyn FnMut(u64)) -> Result<Heads, String> {
        let heads = read_heads(&self.store).map_err(|error| format!("replicas: {error}"))?;
        // Each row is counted twice: in its table, and in the table of dots.
        let mut met = 0_u64;
        let mut count = || {
            met += 1;
            if met.is_multiple_of(REPORT_EVERY) {
                tell(met / 2);
            }
        };
        let rows = self.sum_of_rows(&heads, &mut count)?;
        let dots = self.sum_of_dots(&mut count)?;
        if rows != dots {
            let (rows, dots) = (rows.0, dots.0);
            return Err(format!(
                "the index names {dots} entries, the rows hold {rows}; they are not the same"
            ));
        }
        self.check_log(&heads)?;
        let own = read_own(&self.store).map_err(|error| format!("its own state: {error}"))?;
        if own.is_some_and(|own| own.frontier.iter().any(|dot| !heads.contains(dot))) {
            return Err("the frontier is not in the vector".into());
        }
        Ok(heads)
    }

    /// Checks the data that can be rebuilt: the change feed and the indexes.
    ///
    /// # Errors
    /// The first contradiction, in words.
    pub fn check_derived(&self) -> Result<(), String> {
        feed::check(&self.store)?;
        index::check(&self.store)
    }

    fn sum_of_rows(&self, heads: &Heads, count: &mut dyn FnMut()) -> Result<Sum, String> {
        let mut sum = Sum::default();
        self.scan(Table::Rows, &mut |key, value| {
            count();
            let (key, entries) =
                decode_row(key, value).map_err(|error| format!("a row does not read back: {error}"))?;
            entries.iter().for_each(|entry| sum.add(&entry.dot, &entry.hash, &key));
            let uncovered = entries.iter().find(|entry| !heads.contains(&entry.dot));
            uncovered.map_or(Ok(()), |entry| {
                Err(format!("{:?} is live and the vector does not cover it", entry.dot))
            })
        })?;
        Ok(sum)
    }

    fn sum_of_dots(&self, count: &mut dyn FnMut()) -> Result<Sum, String> {
        let mut sum = Sum::default();
        self.scan(Table::Dots, &mut |key, value| {
            count();
            let (dot, hash, row) =
                decode_dot(key, value).map_err(|error| format!("the index of dots: {error}"))?;
            sum.add(&dot, &hash, &row);
            Ok(())
        })?;
        Ok(sum)
    }

    /// Checks that each replica's deltas form a chain from its floor to its head. Snapshots leave holes below the floor.
    fn check_log(&self, heads: &Heads) -> Result<(), String> {
        let mut ends: BTreeMap<ReplicaId, (u64, Chain)> = BTreeMap::new();
        self.scan(Table::Log, &mut |key, value| {
            let words = |error| format!("the log: {error}");
            let logged = Logged::parse(key, value).map_err(words)?;
            let (Dot { replica, seq: first }, previous) = (logged.first, logged.stored.previous);
            let chain =
                logged.read().map_err(words)?.delta.chain(&self.space, &previous, logged.stored.delta);
            let end = ends.insert(replica, (logged.last.seq, chain));
            if heads.get(&replica).is_some_and(|head| first - 1 > head.floor)
                && end != Some((first - 1, previous))
            {
                return Err(format!("the log breaks off before {replica:?}:{first}"));
            }
            Ok(())
        })?;
        let is_missing = |(replica, head): &(&ReplicaId, &Head)| {
            head.floor < head.seq && ends.get(*replica) != Some(&(head.seq, head.chain))
        };
        heads.iter().find(is_missing).map_or(Ok(()), |(replica, head)| {
            Err(format!("the log lacks the last delta of {replica:?}, which ends at {}", head.seq))
        })
    }

    fn scan(&self, table: Table, visit: CheckEntry<'_>) -> Result<(), String> {
        let mut result = Ok(());
        let scanned = try_scan(|each| self.store.scan(table, &[], each), &mut |key, value| {
            result = visit(key, value);
            Ok(result.is_ok())
        });
        scanned.map_err(|error| format!("{error}")).and(result)
    }
}

type CheckEntry<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), String>;

/// Checks the signatures of the heads and the stored tree. Returns the replica nodes, recomputed from the dots.
pub(super) fn check_heads<S: Store>(
    store: &S,
    space: &SpaceId,
    heads: &Heads,
    tree: &LiveTree,
    identity: &dyn Identity,
) -> Result<Vec<ReplicaNode>, String> {
    let mut nodes = Vec::with_capacity(heads.len());
    for (replica, head) in heads.iter() {
        if !head.is_vouched_for(space, replica, identity) {
            return Err(format!("the head of {replica:?} at {} is not signed", head.seq));
        }
        if head.floor > head.seq {
            return Err(format!("the floor of {replica:?} lies above its seq"));
        }
        let live =
            tree.audit(store, Range::top(*replica, head.seq)).map_err(|wrong| format!("tree: {wrong}"))?;
        nodes.push(ReplicaNode { replica: *replica, seq: head.seq, chain: head.chain, live });
    }
    let tops = heads.iter().map(|(replica, head)| Range::top(*replica, head.seq));
    let is_whole = tree.is_whole(store, tops).map_err(|error| format!("tree: {error}"))?;
    if is_whole { Ok(nodes) } else { Err("the tree has nodes that do not belong to it".into()) }
}

/// The number of entries, and a sum of hashes over their dots, contents and rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sum(u64, u128);

impl Sum {
    fn add(&mut self, dot: &Dot, content: &ContentHash, row: &RowKey) {
        let hash = hash(domain::IMAGE, &[&dot.to_bytes(), &content.0, row.as_bytes()]);
        *self = Self(self.0 + 1, self.1.wrapping_add(u128::from_be_bytes(cut(&hash))));
    }
}
