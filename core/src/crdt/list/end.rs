//! Appends to a list without reading all of it, for callers that push many times.

use alloc::collections::BTreeSet;

use super::{ItemId, ListView, OnceKey, Spot, VALUE};
use crate::row::{ReadRows, WriteRows};
use crate::value::Value;

/// The last item of one list, as of one state of its rows. The default knows nothing.
#[derive(Clone, Debug, Default)]
pub struct ListEnd {
    last: Option<(Spot, ItemId)>,
    /// See [`ReadRows::state`].
    state: Option<u64>,
    items: usize,
}

impl ListEnd {
    /// The length of the list when it was last read whole, plus the items that were pushed since.
    pub const fn items(&self) -> usize {
        self.items
    }
}

impl ListView {
    /// Brings `end` up to date. Reads only the changed items, if the rows know them and the old last item is still in its place.
    pub fn find_end<R: ReadRows>(&self, rows: &R, end: &mut ListEnd) -> Result<(), R::Error> {
        end.last = match self.last_changed(rows, end)? {
            Some(last) => Some(last),
            None => {
                let mut items = self.whole(rows)?;
                end.items = items.len();
                items.pop().map(|placed| (placed.spot, placed.item.id))
            }
        };
        end.state = rows.state();
        Ok(())
    }

    fn last_changed<R: ReadRows>(&self, rows: &R, end: &ListEnd) -> Result<Option<(Spot, ItemId)>, R::Error> {
        let (Some(state), Some((spot, id))) = (end.state, &end.last) else { return Ok(None) };
        let mut changed = BTreeSet::new();
        let is_known = rows.visit_changed(state, &mut |key| {
            if key.as_bytes().starts_with(self.0.prefix()) {
                changed.extend(Self::item_of(key).filter(|other| other != id));
            }
        });
        // The item is also missing if the transaction that pushed it has failed.
        if !is_known || self.placed(rows, *id)?.is_none_or(|(now, _)| now != *spot) {
            return Ok(None);
        }
        let mut last = Some((spot.clone(), *id));
        for id in changed {
            last = last.max(self.placed(rows, id)?.map(|(spot, _)| (spot, id)));
        }
        Ok(last)
    }

    /// [`ListView::push`], or with a key [`ListView::push_once`]. `end` must be up to date, and stays so.
    pub fn push_at<W: WriteRows>(
        &self,
        rows: &mut W,
        end: &mut ListEnd,
        key: Option<&OnceKey>,
        value: &Value,
    ) -> Result<ItemId, W::Error> {
        let id = key.map(|key| ItemId(key.cut()));
        if let Some(id) = id
            && !rows.entries(&self.row(id, VALUE)?)?.is_empty()
        {
            return Ok(id);
        }
        let fresh = rows.fresh();
        let spot = match Spot::between(end.last.as_ref().map(|(spot, _)| spot), None, fresh) {
            Some(spot) => spot,
            None => {
                let items = self.whole(rows)?;
                self.spot_at(rows, &items, items.len(), fresh)?
            }
        };
        let id = self.put_new(rows, id, fresh, &spot, value)?;
        *end = ListEnd { last: Some((spot, id)), state: rows.state_below(), items: end.items + 1 };
        Ok(id)
    }
}
