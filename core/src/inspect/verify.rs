//! Checks an open space: its rows in memory against its dots, and its cached state against its store.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use core::ops::ControlFlow;

use crate::derived::{feed, index};
use crate::id::{Dot, ReplicaId};
use crate::inspect::moment::check_heads;
use crate::replica::Space;
use crate::state::heads::read_heads;
use crate::store::Store;

impl<S: Store> Space<S> {
    /// Reads the whole store, and describes the first contradiction.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.check_dots()?;
        let store = self.overlay.store();
        feed::check(store)?;
        index::check(store)?;
        if read_heads(store).map_err(|error| format!("replicas: {error}"))? != self.durable.heads {
            return Err("the stored heads differ from those in memory".into());
        }
        let nodes =
            check_heads(store, &self.id, &self.durable.heads, &self.durable.tree, self.identity.as_ref())?;
        if self.durable.agrees_with(nodes) { Ok(()) } else { Err("the root is not that of the rows".into()) }
    }

    fn check_dots(&self) -> Result<(), String> {
        let mut live = BTreeMap::new();
        let rows = self.overlay.scan_rows(&[], &[], false, &mut |key, entries| {
            live.extend(entries.iter().map(|entry| (entry.dot, (entry.hash, key.clone()))));
            ControlFlow::Continue(())
        });
        rows.map_err(|error| format!("rows: {error}"))?;
        let (mut indexed, mut wrong) = (0_usize, None);
        let dots = self.overlay.scan_dots(Dot::new(ReplicaId::from_u128(0), 0), &mut |dot, locate| {
            indexed += 1;
            wrong = match locate() {
                Err(error) => Some(format!("the index of dots: {error}")),
                Ok(found) if live.get(&dot) != Some(&found) => {
                    Some(format!("{dot:?} is indexed and no row holds it so"))
                }
                Ok(_) if !self.heads.contains(&dot) => {
                    Some(format!("{dot:?} is live and the vector does not cover it"))
                }
                Ok(_) => None,
            };
            Ok(wrong.is_none())
        });
        dots.map_err(|error| format!("dots: {error}"))?;
        let miscounted = || {
            (indexed != live.len())
                .then(|| format!("{indexed} dots are indexed, {} are live in rows", live.len()))
        };
        wrong.or_else(miscounted).map_or(Ok(()), Err)
    }
}
