//! Compares causal tokens with this replica and with each other.
//!
//! The vector tells whether a token was seen here. The log tells how two tokens relate: each delta names its author's
//! frontier, so the log is a graph that can be walked back from a token. Below the floors the graph ends, and an answer that
//! would need more is not given.
//!
//! Let P(t) be what the walk from t finds, and ends(t) the dots in it that have left the log.
//!
//! * a is in the past of b if each dot of a is in P(b).
//! * It is not if b was seen here and a dot of a was not, because histories are closed.
//! * It is not if a dot of a is missing in P(b) and all ends of b are in P(a). What lies below an end is then before a.
//!
//! Timestamps are not used, because those of a wrong clock are not in causal order.

use alloc::vec::Vec;

use crate::clock::{Causality, Frontier, Token, VersionVector};
use crate::id::{Dot, ReplicaId};
use crate::replica::Space;
use crate::row::{DeltaBytes, Deps};
use crate::state::log;
use crate::store::format::damaged;
use crate::store::{Store, StoreError};

/// A delta of the log, without its puts and kills.
struct Link {
    replica: ReplicaId,
    first: u64,
    deps: Deps,
}

/// What is known of the past of a token, itself included.
struct Past {
    known: VersionVector,
    /// The dots at which the walk left the log. `None` if a digest hides some of them.
    ends: Option<Vec<Dot>>,
}

impl<S: Store> Space<S> {
    /// What memory has seen. A pending delta depends on all of it, because it is sealed before a remote delta is applied.
    pub(crate) fn token(&self) -> Token {
        match self.own.incarnation.filter(|_| self.local.pending.is_some()) {
            Some(own) => Token::of_write(Dot::new(own.replica, self.heads.seq(&own.replica))),
            None => self.frontier.clone().into(),
        }
    }

    /// The dots of a token, after renames.
    fn renamed(&self, token: &Token) -> Vec<Dot> {
        token.dots().map(|dot| self.own.current(dot)).collect()
    }

    /// The dots of a token that were not seen, after renames.
    pub(crate) fn missing(&self, token: &Token) -> Vec<Dot> {
        let mut dots = self.renamed(token);
        dots.retain(|dot| !self.heads.contains(dot));
        dots
    }

    /// How two tokens relate, where memory and the log can tell.
    pub(crate) fn compare(&mut self, a: &Token, b: &Token) -> Result<Option<Causality>, StoreError> {
        let (a, b) = (self.renamed(a), self.renamed(b));
        if a == b {
            return Ok(Some(Causality::Equal));
        }
        self.seal()?;
        let links = self.links()?;
        let (past_a, past_b) = (self.past(&a, &links), self.past(&b, &links));
        let (a_first, b_first) =
            (self.is_past(&a, &past_a, &b, &past_b), self.is_past(&b, &past_b, &a, &past_a));
        Ok(match (a_first, b_first) {
            (Some(true), Some(true)) => Some(Causality::Equal),
            (Some(true), _) => Some(Causality::Before),
            (_, Some(true)) => Some(Causality::After),
            (Some(false), Some(false)) => Some(Causality::Concurrent),
            _ => None,
        })
    }

    /// All that lies in the past of a token, itself included, where memory and the log can tell.
    pub(crate) fn version_at(&mut self, token: &Token) -> Result<Option<VersionVector>, StoreError> {
        self.seal()?;
        if !self.missing(token).is_empty() {
            return Ok(None);
        }
        let dots = self.renamed(token);
        if Token::from(Frontier::from_dots(dots.iter().copied())) == self.frontier.clone().into() {
            return Ok(Some(self.heads.vector()));
        }
        let past = self.past(&dots, &self.links()?);
        Ok(past.ends.filter(Vec::is_empty).map(|_| past.known))
    }

    /// The log in memory, oldest first.
    fn links(&self) -> Result<Vec<Link>, StoreError> {
        let mut links = Vec::new();
        log::visit(&self.overlay, &mut |logged| {
            let deps = DeltaBytes::parse(logged.stored.delta).map_err(damaged)?.deps;
            links.push(Link { replica: logged.first.replica, first: logged.first.seq, deps });
            Ok(true)
        })?;
        Ok(links)
    }

    fn past(&self, dots: &[Dot], links: &[Link]) -> Past {
        let mut known = VersionVector::new();
        dots.iter().for_each(|dot| known.observe(dot.replica, dot.seq));
        let mut is_whole = true;
        // Arrival order is causal: what a delta depends on comes before it.
        for link in links.iter().rev() {
            if link.first <= known.seq(&link.replica) {
                link.deps.dots().iter().for_each(|dot| known.observe(dot.replica, dot.seq));
                is_whole &= matches!(link.deps, Deps::Dots(_));
            }
        }
        let end = |(replica, seq): (ReplicaId, u64)| {
            let end = match self.heads.get(&replica) {
                Some(head) if seq <= head.seq => seq.min(head.floor),
                _ => seq,
            };
            (end > 0).then(|| Dot::new(replica, end))
        };
        let ends = is_whole.then(|| known.iter().filter_map(end).collect());
        Past { known, ends }
    }

    /// Whether `b` covers all of `a`. `None` if the log cannot tell.
    fn is_past(&self, a: &[Dot], past_a: &Past, b: &[Dot], past_b: &Past) -> Option<bool> {
        if a.iter().all(|dot| past_b.known.contains(dot)) {
            return Some(true);
        }
        let is_seen = |dots: &[Dot]| dots.iter().all(|dot| self.heads.contains(dot));
        if is_seen(b) && !is_seen(a) {
            return Some(false);
        }
        let ends = past_b.ends.as_ref()?;
        ends.iter().all(|end| past_a.known.contains(end)).then_some(false)
    }
}
