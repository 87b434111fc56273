//! The runs that some rows name, as a tree of steps.
//!
//! A row states each path as a change of the previous one, and so does this tree. So reading rows allocates nothing for a piece.
//! A path that rows state twice is in the tree twice.

use alloc::vec::Vec;

use super::place::{DEPTH, Run, Step};

/// Names a run in [`Paths`]. The default is the root, which has no steps and no letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Path(pub(super) u32);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Node {
    pub(super) step: Step,
    pub(super) parent: Path,
    depth: u32,
}

#[derive(Debug)]
pub(super) struct Paths(Vec<Node>);

impl Default for Paths {
    fn default() -> Self {
        Self::for_bytes(0)
    }
}

impl Paths {
    /// Only the root, with room for the steps that rows of this size usually state.
    pub(super) fn for_bytes(bytes: usize) -> Self {
        let mut nodes = Vec::with_capacity(4 + (bytes / 16).min(1 << 15));
        nodes.push(Node::default());
        Self(nodes)
    }

    pub(super) const fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.0.shrink_to_fit();
    }

    /// The last step of a path. `None` for the root.
    #[inline]
    pub(super) fn last(&self, path: Path) -> Option<&Node> {
        (path != Path::default()).then(|| &self.0[path.0 as usize])
    }

    /// Adds a run below another. `None` if its path would be too long.
    #[inline]
    pub(super) fn push(&mut self, parent: Path, step: Step) -> Option<Path> {
        let depth = self.0[parent.0 as usize].depth + 1;
        let path = Path(u32::try_from(self.0.len()).expect("fewer than 2^32 steps fit in memory"));
        (depth as usize <= DEPTH).then(|| {
            self.0.push(Node { step, parent, depth });
            path
        })
    }

    pub(super) fn is_same(&self, mut one: Path, mut other: Path) -> bool {
        while one != other {
            match self.last(one).zip(self.last(other)) {
                Some((own, others)) if own.step == others.step => (one, other) = (own.parent, others.parent),
                _ => return false,
            }
        }
        true
    }

    pub(super) const fn walker(&self) -> Walker<'_> {
        Walker { paths: self, nodes: Vec::new(), steps: Vec::new(), run: None }
    }
}

/// Spells out paths. Each costs only the steps that it does not share with the previous one.
pub(super) struct Walker<'p> {
    paths: &'p Paths,
    nodes: Vec<Path>,
    steps: Vec<Step>,
    run: Option<(Path, Run)>,
}

impl Walker<'_> {
    pub(super) fn steps(&mut self, mut path: Path) -> &[Step] {
        let depth = self.paths.0[path.0 as usize].depth as usize;
        self.nodes.resize(depth, Path::default());
        self.steps.resize(depth, Step::default());
        for (known, step) in self.nodes.iter_mut().zip(&mut self.steps).rev() {
            if *known == path {
                break;
            }
            let node = &self.paths.0[path.0 as usize];
            (*known, *step, path) = (path, node.step, node.parent);
        }
        &self.steps
    }

    pub(super) fn run(&mut self, path: Path) -> Run {
        let known = self.run.take().filter(|(known, _)| *known == path);
        let run = known.map_or_else(|| self.steps(path).into(), |(_, run)| run);
        self.run.insert((path, run)).1.clone()
    }
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;

    properties! {
        /// With only two ranks, many paths are stated twice.
        fn paths_read_and_compare_as_their_steps(runs: Vec<(u8, bool)>, reads: Vec<u8>) -> bool {
            let (mut paths, mut all) = (Paths::default(), alloc::vec![(Path::default(), Vec::new())]);
            for (parent, rank) in runs.into_iter().take(DEPTH) {
                let (parent, mut steps) = all[usize::from(parent) % all.len()].clone();
                let step = Step { rank: rank.into(), ..Step::default() };
                steps.push(step);
                all.push((paths.push(parent, step).unwrap(), steps));
            }
            let mut walker = paths.walker();
            reads.into_iter().map(|read| &all[usize::from(read) % all.len()]).all(|(path, steps)| {
                *walker.run(*path) == **steps
                    && walker.steps(*path) == steps
                    && all.iter().all(|(other, others)| paths.is_same(*path, *other) == (steps == others))
            })
        }
    }

    #[test]
    fn no_path_is_longer_than_the_limit() {
        let mut paths = Paths::default();
        let longest = (0..DEPTH).fold(Path::default(), |path, _| paths.push(path, Step::default()).unwrap());
        assert_eq!(paths.push(longest, Step::default()), None);
    }
}
