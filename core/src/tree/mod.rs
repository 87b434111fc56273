//! The canonical tree: one hash for a whole state. Equal roots mean equal data.
//!
//! A plain Merkle hash over the version vector and the live dots; it depends on the set alone, not on the order of
//! operations that led there.
//!
//! | node | hash of |
//! |---|---|
//! | top, inner | 3, then (index, child) of each child, by index; radix 16 over the hash of the replica id |
//! | top, leaf: at most one replica below | the replica node, or 32 zero bytes for none |
//! | replica | 2, replica id, seq, chain, live root; kept when nothing is live |
//! | live, inner | 1, then (index, child) of each child that is not empty |
//! | live, leaf: at most 256 live dots | 0, then (seq, content hash) of each, by seq |
//!
//! A live node covers an aligned range of 16^k seqs; the topmost has the smallest k that covers the replica's own seq.
//! Not XOR and not a sum: sets of entries whose hashes cancel are found in milliseconds.

use alloc::vec::Vec;

use crate::id::{Chain, ContentHash, ReplicaId, Root, domain, hash, hash_written, write_domain};

/// Most live dots in a leaf.
pub(crate) const LEAF_DOTS: usize = 256;
/// A node's children cover `2^RADIX_BITS` times fewer seqs.
pub(crate) const RADIX_BITS: u32 = 4;
/// A seq and a content hash.
const DOT_BYTES: usize = 24;

/// The node of one replica in the tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaNode {
    /// The replica id.
    pub replica: ReplicaId,
    /// The number of its dots that are known.
    pub seq: u64,
    /// Its chain at `seq`.
    pub chain: Chain,
    /// The hash over its live dots.
    pub live: [u8; 32],
}

/// The hash over one replica's live dots. They must be sorted by seq, and none may exceed `seq`.
pub fn live_root(seq: u64, dots: &[(u64, ContentHash)]) -> [u8; 32] {
    debug_assert!(dots.windows(2).all(|pair| pair[0].0 < pair[1].0));
    live_node(top_bits(seq), dots)
}

/// The topmost live node of a replica covers `2^top_bits` seqs.
pub(crate) const fn top_bits(seq: u64) -> u32 {
    seq.bit_width().next_multiple_of(RADIX_BITS)
}

/// The node that covers `2^bits` seqs.
fn live_node(bits: u32, dots: &[(u64, ContentHash)]) -> [u8; 32] {
    if dots.len() <= LEAF_DOTS {
        return live_leaf(dots);
    }
    let shift = bits - RADIX_BITS;
    let index = |dot: &(u64, ContentHash)| nibble(dot.0 >> shift);
    let children = dots.chunk_by(|a, b| index(a) == index(b));
    live_inner(children.map(|child| (index(&child[0]), live_node(shift, child))))
}

/// The hash of a leaf. The dots must be sorted by seq.
pub(crate) fn live_leaf(dots: &[(u64, ContentHash)]) -> [u8; 32] {
    let mut leaves = Leaves::default();
    leaves.push(dots);
    leaves.hashes()[0]
}

/// Leaves that are hashed together, which is faster than hashing each.
#[derive(Default)]
pub(crate) struct Leaves(Vec<Vec<u8>>);

impl Leaves {
    /// Adds a leaf. The dots must be sorted by seq.
    pub(crate) fn push(&mut self, dots: &[(u64, ContentHash)]) {
        let mut bytes = Vec::with_capacity(domain::TREE.len() + 2 + dots.len() * DOT_BYTES);
        write_domain(domain::TREE, &mut bytes);
        let start = bytes.len() + 1;
        bytes.resize(start + dots.len() * DOT_BYTES, 0);
        for (place, (seq, content)) in bytes[start..].as_chunks_mut::<DOT_BYTES>().0.iter_mut().zip(dots) {
            place[..8].copy_from_slice(&seq.to_le_bytes());
            place[8..].copy_from_slice(&content.0);
        }
        self.0.push(bytes);
    }

    /// The hash of each leaf, in order.
    pub(crate) fn hashes(self) -> Vec<[u8; 32]> {
        #[cfg(all(target_arch = "x86_64", target_feature = "sse2"))]
        if let Some(hashes) = crate::lanes::hash_trees(&self.0) {
            return hashes;
        }
        self.0.iter().map(|bytes| blake3::hash(bytes).into()).collect()
    }
}

/// The hash of an inner node, from its non-empty children sorted by index.
pub(crate) fn live_inner(children: impl Iterator<Item = (u8, [u8; 32])>) -> [u8; 32] {
    hash_written(domain::TREE, 1 + (33 << RADIX_BITS), |bytes| {
        bytes.push(1);
        for (index, child) in children {
            bytes.push(index);
            bytes.extend_from_slice(&child);
        }
    })
}

impl ReplicaNode {
    /// The node's position in the top tree, and its hash.
    pub(crate) fn hashed(&self) -> ([u8; 32], [u8; 32]) {
        let parts: [&[u8]; 5] =
            [&[2], self.replica.as_bytes(), &self.seq.to_le_bytes(), &self.chain.0, &self.live];
        (hash(domain::TREE, &[self.replica.as_bytes()]), hash(domain::TREE, &parts))
    }
}

/// The root over all replicas, given in any order.
pub fn root(replicas: impl IntoIterator<Item = ReplicaNode>) -> Root {
    let mut nodes: Vec<_> = replicas.into_iter().map(|node| node.hashed()).collect();
    nodes.sort_unstable();
    top(&nodes)
}

/// The root over replicas as [`ReplicaNode::hashed`], sorted.
pub(crate) fn top(nodes: &[([u8; 32], [u8; 32])]) -> Root {
    Root(top_node(0, nodes))
}

/// The node over the replicas that share the first `depth` nibbles of their position.
fn top_node(depth: usize, nodes: &[([u8; 32], [u8; 32])]) -> [u8; 32] {
    match nodes {
        [] => [0; 32],
        [only] => only.1,
        _ => {
            let index = |node: &([u8; 32], [u8; 32])| {
                let byte = node.0[depth / 2];
                nibble(u64::from(if depth.is_multiple_of(2) { byte >> 4 } else { byte }))
            };
            let mut bytes = alloc::vec![3];
            for child in nodes.chunk_by(|a, b| index(a) == index(b)) {
                bytes.push(index(&child[0]));
                bytes.extend_from_slice(&top_node(depth + 1, child));
            }
            hash(domain::TREE, &[&bytes])
        }
    }
}

#[allow(clippy::cast_possible_truncation, reason = "masked to four bits")]
pub(crate) const fn nibble(bits: u64) -> u8 {
    (bits & 15) as u8
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use rejoin_testkit::properties;

    use super::*;

    fn dots(seqs: &BTreeSet<u16>) -> Vec<(u64, ContentHash)> {
        seqs.iter().map(|seq| (u64::from(*seq), ContentHash([7; 16]))).collect()
    }

    fn node(replica: u128, seq: u64) -> ReplicaNode {
        ReplicaNode { replica: ReplicaId::from_u128(replica), seq, chain: Chain([1; 32]), live: [2; 32] }
    }

    properties! {
        fn different_sets_have_different_roots(a: BTreeSet<u16>, b: BTreeSet<u16>) -> bool {
            let seq = u64::from(u16::MAX);
            (live_root(seq, &dots(&a)) == live_root(seq, &dots(&b))) == (a == b)
        }

        fn the_root_does_not_depend_on_the_order(ids: BTreeSet<u8>) -> bool {
            let nodes = || ids.iter().map(|id| node(u128::from(*id), 5));
            root(nodes()) == root(nodes().collect::<Vec<_>>().into_iter().rev())
        }
    }

    #[test]
    fn every_field_of_a_replica_counts() {
        let base = node(1, 5);
        let others = [
            node(2, 5),
            node(1, 6),
            ReplicaNode { chain: Chain([9; 32]), ..base },
            ReplicaNode { live: [9; 32], ..base },
        ];
        for other in others {
            assert_ne!(root([base]), root([other]));
        }
        assert_ne!(root([base]), root([base, node(2, 5)]));
        assert_eq!(root([]), Root([0; 32]));
    }

    #[test]
    fn large_sets_split_and_the_split_is_canonical() {
        // 257 dots in one aligned range of 4096 and one far away: leaves on different levels.
        let mut seqs: BTreeSet<u16> = (1..=257).collect();
        seqs.insert(60_000);
        let whole = live_root(60_000, &dots(&seqs));
        assert_ne!(whole, live_root(60_000, &dots(&(1..=257).collect())));
        // The topmost range grows with the replica's own seq, not with its largest live dot.
        assert_ne!(
            live_root(300, &dots(&(1..=257).collect())),
            live_root(60_000, &dots(&(1..=257).collect()))
        );
        // Within one power of 16 the seq does not matter: it is hashed in the replica node.
        assert_eq!(live_root(60_000, &dots(&seqs)), live_root(65_535, &dots(&seqs)));
    }

    /// With an XOR of entry hashes, 120 entries that cancel were found in a third of a millisecond. The tree hashes the concatenated parts
    /// instead, so two small sets never share a root.
    #[test]
    fn all_pairs_of_small_sets_differ() {
        let mut seen = BTreeSet::new();
        for mask in 0_u32..(1 << 10) {
            let set: BTreeSet<u16> = (0..10).filter(|bit| mask >> bit & 1 == 1).collect();
            assert!(seen.insert(live_root(10, &dots(&set))), "mask {mask:b}");
        }
    }
}
