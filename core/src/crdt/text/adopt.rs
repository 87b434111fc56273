//! Takes the insertions of another device without its deletions.

use alloc::vec::Vec;

use super::codec::decode;
use super::compact::pages;
use super::paths::Paths;
use super::piece::Facts;
use super::session::Class;
use crate::id::{cut, domain, hash};
use crate::row::{DataError, Kind, Payload, RowKey};

/// Drops the deletions from sorted changes of rows: removed rows, and the deleted letters that pages and notes state.
///
/// Letters that these changes both insert and delete are left out. The other letters get new pages, so that no stored row is replaced.
pub(crate) fn without_deletions(
    changes: Vec<(RowKey, Option<Payload>)>,
) -> Result<Vec<(RowKey, Option<Payload>)>, DataError> {
    let mut kept = Vec::new();
    for rows in changes.chunk_by(|(one, _), (next, _)| one.object() == next.object()) {
        let (mut paths, mut facts) = (Paths::default(), Facts::default());
        for (key, payload) in rows {
            let Some(payload) = payload else { continue };
            if key.kind() == Kind::TEXT && matches!(Class::of(key), Some(Class::Page | Class::Note)) {
                decode(payload, &mut paths, &mut facts);
            } else {
                kept.push((key.clone(), Some(payload.clone())));
            }
        }
        for (page, _) in pages(&paths, Facts { deleted: Vec::new(), ..facts.summed(&paths) }) {
            let name: [u8; 16] = cut(&hash(domain::TEXT_PAGE, &[&page]));
            kept.push((rows[0].0.object().row(&[&[Class::Page as u8], &name[..]].concat())?, Some(page)));
        }
    }
    Ok(kept)
}
