//! Rejects a write that would create a second object, of another kind, at a path that is in use.
//!
//! Each kind is a separate namespace. If two offline devices create a counter and a set at one path, both survive the
//! sync, because dropping either would lose data. But a local write of the set `likes`, where a counter `likes` exists,
//! is a mistake. So only the first write of an object is checked. An object that has rows, from any device, is always
//! writable. So is a table that has adopted the map at its path.

use rejoin_core::crdt::MvRegisterView;
use rejoin_core::engine::Transaction;
use rejoin_core::row::{Kind, Object};
use rejoin_net::replica::Storage;

use crate::{Error, Result};

/// Rejects the first write of an object if another kind has rows at its path.
pub(crate) fn check_first(rows: &Transaction<'_, Storage>, object: &Object) -> Result<()> {
    if rows.has_rows(object)? {
        return Ok(());
    }
    let row = object.row(&[])?;
    let others = Kind::KNOWN.iter().map(|(kind, _)| *kind);
    for kind in others.filter(|kind| ![row.kind(), Kind::ONCE].contains(kind)) {
        let is_successor = || {
            Ok::<_, Error>(
                (kind, row.kind()) == (Kind::LWW_MAP, Kind::TABLE) && is_adopted(rows, row.path())?,
            )
        };
        if rows.has_rows(&Object::new(kind, row.path())?)? && !is_successor()? {
            return Err(Error::WrongKind { path: row.path().to_owned(), is: kind, asked: row.kind() });
        }
    }
    Ok(())
}

/// The register that holds the version of each map that a table has adopted.
pub(crate) fn adoption(table: &str) -> Result<MvRegisterView> {
    Ok(MvRegisterView::at(&format!("rejoin/adopted/{}", table.replace('/', "%2F")))?)
}

fn is_adopted(rows: &Transaction<'_, Storage>, table: &str) -> Result<bool> {
    Ok(!adoption(table)?.values(rows)?.is_empty())
}
