//! A Bloom filter for the few hundred keys of one leaf. All bits of a key lie in one word, so a test needs one load.
//!
//! Its hash has no secret. Keys that collide on purpose only cause the search that the filter would have saved.

/// Pages leave filters out, to keep their download small.
pub(super) const HAS_FILTERS: bool = !cfg!(target_family = "wasm");
/// Eight bits for each key of a full leaf.
const WORDS: usize = if HAS_FILTERS { 32 } else { 0 };

/// See the module page.
#[derive(Clone, Default)]
pub(super) struct Filter {
    words: [u64; WORDS],
    len: usize,
}

impl Filter {
    /// How many keys were added.
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(super) fn add(&mut self, key: u64) {
        let (word, bits) = place(key);
        self.words[word] |= bits;
        self.len += 1;
    }

    /// Always true for a key that was added.
    #[inline]
    pub(super) fn may_have(&self, key: u64) -> bool {
        let (word, bits) = place(key);
        self.words[word] & bits == bits
    }
}

#[inline]
const fn place(key: u64) -> (usize, u64) {
    let hash = (key ^ key >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((hash >> 59) as usize, 1 << (hash >> 53 & 63) | 1 << (hash >> 47 & 63) | 1 << (hash >> 41 & 63))
}
