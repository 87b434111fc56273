//! List operations for callers that keep the order themselves. Each reads a few rows, however long the list is.

use alloc::vec::Vec;

use super::{ItemId, ListView, MOVED, Spot, VALUE, decode_home, newest};
use crate::id::Dot;
use crate::row::{DataError, ReadRows, WriteRows};
use crate::value::Value;

impl ListView {
    /// The position and value of an item. Items sort by the bytes of their positions, then by their ids.
    pub fn locate<R: ReadRows>(&self, rows: &R, id: ItemId) -> Result<Option<(Vec<u8>, Value)>, R::Error> {
        Ok(self.placed(rows, id)?.map(|(spot, value)| (spot.as_bytes().to_vec(), value)))
    }

    /// Inserts between two adjacent items; a missing neighbour is an end of the list.
    /// Returns `None` if there is no room between them. [`ListView::insert`] makes room.
    pub fn insert_between<W: WriteRows>(
        &self,
        rows: &mut W,
        neighbours: [Option<ItemId>; 2],
        value: &Value,
    ) -> Result<Option<ItemId>, W::Error> {
        let fresh = rows.fresh();
        let Some(spot) = self.spot_between(rows, neighbours, fresh)? else { return Ok(None) };
        self.put_new(rows, None, fresh, &spot, value).map(Some)
    }

    /// Moves an item between two adjacent items. Returns `false` if there is no room. [`ListView::move_to`] makes room.
    pub fn move_between<W: WriteRows>(
        &self,
        rows: &mut W,
        id: ItemId,
        neighbours: [Option<ItemId>; 2],
    ) -> Result<bool, W::Error> {
        self.placed(rows, id)?.ok_or(DataError::NoItem)?;
        let fresh = rows.fresh();
        let Some(spot) = self.spot_between(rows, neighbours, fresh)? else { return Ok(false) };
        self.put_moved(rows, id, &spot).map(|()| true)
    }

    pub(super) fn placed<R: ReadRows>(
        &self,
        rows: &R,
        id: ItemId,
    ) -> Result<Option<(Spot, Value)>, R::Error> {
        let home = newest(&rows.entries(&self.row(id, VALUE)?)?, decode_home);
        let moved = newest(&rows.entries(&self.row(id, MOVED)?)?, Spot::from_bytes);
        Ok(home.map(|(home, value)| (moved.unwrap_or(home), value)))
    }

    fn spot_between<R: ReadRows>(
        &self,
        rows: &R,
        [left, right]: [Option<ItemId>; 2],
        fresh: Dot,
    ) -> Result<Option<Spot>, R::Error> {
        let spot = |id| Ok::<_, R::Error>(self.placed(rows, id)?.ok_or(DataError::NoItem)?.0);
        let (left, right) = (left.map(spot).transpose()?, right.map(spot).transpose()?);
        Ok(Spot::run_between(left.as_ref(), right.as_ref(), fresh, 1).and_then(|mut spots| spots.pop()))
    }
}
