//! The difference between two texts.
//!
//! It is the smallest one, unless more than [`EDITS`] letters differ. Then the texts are first aligned at words that occur once in each,
//! and the parts between them are compared. The result depends only on the two texts, so every device finds the same.

use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

/// Most inserted and deleted letters that one search finds. Its time and memory grow with the square.
pub(crate) const EDITS: usize = 1024;
/// How often the parts between aligned words are aligned again.
const LEVELS: usize = 4;

/// A range of the old text, and the range of the new text that replaces it.
type Hunk = [Range<usize>; 2];

/// The ranges of characters in `old` to replace, in order, each with its part of `new`.
/// `is_word` says whether a character belongs to a word.
pub(crate) fn hunks<'a>(old: &str, new: &'a str, is_word: fn(char) -> bool) -> Vec<(Range<usize>, &'a str)> {
    let texts = [old, new].map(|text| text.chars().collect::<Vec<char>>());
    let mut diff =
        Diff { old: &texts[0], new: &texts[1], is_word, hunks: Vec::new(), work: 64 * EDITS * EDITS };
    diff.work += 64 * (old.len() + new.len());
    diff.compare([0..texts[0].len(), 0..texts[1].len()], LEVELS);
    let (mut letter, mut byte) = (0, 0);
    let mut byte_of = |end: usize| {
        byte += texts[1][letter..end].iter().map(|letter| letter.len_utf8()).sum::<usize>();
        letter = end;
        byte
    };
    diff.hunks.into_iter().map(|[old, part]| (old, &new[byte_of(part.start)..byte_of(part.end)])).collect()
}

struct Diff<'a> {
    old: &'a [char],
    new: &'a [char],
    is_word: fn(char) -> bool,
    hunks: Vec<Hunk>,
    /// The comparisons that are left. Without any, differing parts are replaced whole.
    work: usize,
}

fn shared<'a>(one: impl Iterator<Item = &'a char>, other: impl Iterator<Item = &'a char>) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).count()
}

impl Diff<'_> {
    fn compare(&mut self, [mut old, mut new]: Hunk, levels: usize) {
        let mut may_align = levels > 0;
        loop {
            let start = shared(self.old[old.clone()].iter(), self.new[new.clone()].iter());
            (old.start, new.start) = (old.start + start, new.start + start);
            let end = shared(self.old[old.clone()].iter().rev(), self.new[new.clone()].iter().rev());
            (old.end, new.end) = (old.end - end, new.end - end);
            if old.is_empty() || new.is_empty() || self.work == 0 {
                return self.push([old, new]);
            }
            let (steps, [in_old, in_new]) = self.search(&[old.clone(), new.clone()]);
            let is_whole = [in_old, in_new] == [old.len(), new.len()];
            if !is_whole && core::mem::take(&mut may_align) && self.align([old.clone(), new.clone()], levels)
            {
                return;
            }
            // Unrelated texts share letters by chance.
            if !is_whole && in_old + in_new < 4 * EDITS {
                return self.push([old, new]);
            }
            steps.into_iter().rev().for_each(|step| self.push(step));
            (old.start, new.start) = (old.start + in_old, new.start + in_new);
        }
    }

    fn push(&mut self, [old, new]: Hunk) {
        match self.hunks.last_mut() {
            _ if old.is_empty() && new.is_empty() => {}
            Some([before, with]) if before.end == old.start => (before.end, with.end) = (old.end, new.end),
            _ => self.hunks.push([old, new]),
        }
    }

    /// Myers' search. Returns its steps from the last to the first, and how far they get in each text.
    fn search(&mut self, [old_part, new_part]: &Hunk) -> (Vec<Hunk>, [usize; 2]) {
        let (old, new) = (&self.old[old_part.clone()], &self.new[new_part.clone()]);
        // rows[edits][deleted]: how far that many edits, of which that many delete, get in the old text.
        let mut rows: Vec<Vec<Option<usize>>> = vec![vec![Some(0)]];
        let in_new = |edits: usize, deleted: usize, at: usize| at + edits - 2 * deleted;
        // The position after the last edit, and whether that edit deletes.
        let step = |before: &[Option<usize>], deleted: usize| {
            let deletes = deleted.checked_sub(1).and_then(|fewer| before[fewer]).filter(|at| *at < old.len());
            let inserts = before.get(deleted).copied().flatten();
            let inserts = inserts.filter(|at| in_new(before.len() - 1, deleted, *at) < new.len());
            deletes.map(|at| (at + 1, true)).max(inserts.map(|at| (at, false)))
        };
        let mut best = (0, 0, 0);
        while rows.len() <= EDITS && self.work > 0 && best.0 < old.len() + new.len() {
            let (edits, before) = (rows.len(), &rows[rows.len() - 1]);
            let row = (0..=edits).map(|deleted| {
                let (at, _) = step(before, deleted)?;
                let same = shared(old[at..].iter(), new[in_new(edits, deleted, at)..].iter());
                self.work = self.work.saturating_sub(1 + same / 8);
                best = best.max((at + same + in_new(edits, deleted, at + same), edits, deleted));
                Some(at + same)
            });
            let row = row.collect();
            rows.push(row);
        }
        let (_, edits, mut deleted) = best;
        let end = rows[edits][deleted].expect("the best path has an end");
        let (reached, mut steps) = ([end, in_new(edits, deleted, end)], Vec::new());
        for edits in (1..=edits).rev() {
            let (at, deletes) = step(&rows[edits - 1], deleted).expect("each step has one before it");
            let [old, new] = [old_part.start + at, new_part.start + in_new(edits, deleted, at)];
            steps.push([old - usize::from(deletes)..old, new - usize::from(!deletes)..new]);
            deleted -= usize::from(deletes);
        }
        (steps, reached)
    }

    /// Compares the parts between words that occur once in each text. Returns `false` if there are none.
    fn align(&mut self, [old, new]: Hunk, levels: usize) -> bool {
        let mut words: Vec<(&[char], bool, usize)> = Vec::new();
        for (text, part, is_new) in [(self.old, &old, false), (self.new, &new, true)] {
            let mut at = part.start;
            for word in text[part.clone()].chunk_by(|one, next| (self.is_word)(*one) && (self.is_word)(*next))
            {
                words.extend((word.len() > 1).then_some((word, is_new, at)));
                at += word.len();
            }
        }
        words.sort_unstable();
        let mut partners = vec![None; old.len()];
        for same in words.chunk_by(|one, other| one.0 == other.0) {
            if let [(_, false, in_old), (_, true, in_new)] = same {
                partners[in_old - old.start] = Some(*in_new);
            }
        }
        let pairs: Vec<(usize, usize)> =
            old.clone().zip(partners).filter_map(|(at, partner)| Some((at, partner?))).collect();
        // The longest chain of pairs that rises in both texts: the last pair for each length, and each pair's predecessor.
        let (mut ends, mut before): (Vec<usize>, Vec<Option<usize>>) = Default::default();
        for (number, pair) in pairs.iter().enumerate() {
            let length = ends.partition_point(|end| pairs[*end].1 < pair.1);
            before.push(length.checked_sub(1).map(|shorter| ends[shorter]));
            if length == ends.len() { ends.push(number) } else { ends[length] = number }
        }
        let chain: Vec<usize> = core::iter::successors(ends.last().copied(), |pair| before[*pair]).collect();
        if chain.is_empty() {
            return false;
        }
        let mut from = (old.start, new.start);
        for end in chain.into_iter().rev().map(|pair| pairs[pair]).chain([(old.end, new.end)]) {
            self.compare([from.0..end.0, from.1..end.1], levels - 1);
            from = end;
        }
        true
    }
}
