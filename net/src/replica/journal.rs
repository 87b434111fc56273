//! The journal of a space in memory: the host stores each commit as a record. Browsers need this, because their calls
//! cannot block.
//!
//! The host appends records, and returns them in order when the space is reopened. It keeps the journal short with
//! [`Journal::compact`].

use futures::future::BoxFuture;
use rejoin_core::codec::{self, BoundedBytes, BoundedVec};
use rejoin_core::store::{Changes, Commit, MemoryStore, Store, StoreError, Table};

/// Stores the records of a space.
pub trait Journal: Send + Sync {
    /// Makes a record durable, after all earlier ones. An error means that none of it was stored.
    fn append(&self, record: Vec<u8>) -> BoxFuture<'static, Result<(), StoreError>>;

    /// Offers to shorten the journal. It is called before most appends, when no earlier append is pending.
    ///
    /// `image` returns records that can replace all earlier ones, and takes time in proportion to the space. Replace them
    /// atomically, and before the next record. If that fails, keep the old ones.
    fn compact(&self, _image: &mut dyn FnMut() -> Result<Vec<Vec<u8>>, StoreError>) {}
}

/// Approximate size of one record of an image.
const IMAGE_BYTES: usize = 1024 * 1024;
/// Bytes of the checksum at the end of a record.
const CHECK: usize = 8;
const MOST: usize = u32::MAX as usize;

type Bytes = BoundedBytes<MOST>;
/// Changes as table number, key and new value. `None` deletes the key.
type Kept = BoundedVec<(u8, Bytes, Option<Bytes>), MOST>;

/// Encodes the changes of a commit as a record: postcard, then eight bytes of its BLAKE3 hash.
pub fn record(changes: &Changes) -> Vec<u8> {
    let mut record = Record::new(changes.len());
    changes.iter().for_each(|(table, key, value)| record.push(table, key, value));
    record.finish()
}

/// A record that is encoded change by change.
pub(super) struct Record {
    bytes: Vec<u8>,
    check: blake3::Hasher,
}

impl Record {
    /// Starts a record with exactly this number of changes.
    pub(super) fn new(changes: usize) -> Self {
        let bytes = codec::encode(&(changes as u64));
        let mut check = blake3::Hasher::new();
        check.update(&bytes);
        Self { bytes, check }
    }

    /// Makes room at once. Growing copies the record, which blocks a page if it has many megabytes.
    pub(super) fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes + CHECK);
    }

    pub(super) fn push(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        let bytes = |bytes: &[u8]| Bytes::new(bytes.to_vec()).expect("no key and no value has 4 GiB");
        let change = codec::encode(&(table as u8, bytes(key), value.map(bytes)));
        self.check.update(&change);
        self.bytes.extend_from_slice(&change);
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        self.bytes.extend_from_slice(&self.check.finalize().as_bytes()[..CHECK]);
        self.bytes
    }
}

/// Applies a record to a store.
pub fn replay(store: &mut MemoryStore, record: &[u8]) -> Result<(), StoreError> {
    let damaged = |what: &str| StoreError::Damaged(format!("a record of the journal {what}"));
    let (body, check) = record.split_last_chunk::<CHECK>().ok_or_else(|| damaged("is cut off"))?;
    if blake3::hash(body).as_bytes()[..CHECK] != check[..] {
        return Err(damaged("has a wrong checksum"));
    }
    let kept: Kept = codec::decode(body).map_err(|_| damaged("is of another version"))?;
    let mut changes = Changes::default();
    for (table, key, value) in kept.into_vec() {
        let table = Table::ALL.get(usize::from(table)).ok_or_else(|| damaged("is of a later version"))?;
        let value = value.map(Bytes::into_vec);
        changes.push(*table, &key.into_vec(), value.as_deref());
    }
    store.apply(&Commit { id: 0, changes, merge: None }).map(drop)
}

/// Returns records that hold the whole store, to compact a long journal.
pub fn image(store: &MemoryStore) -> Result<Vec<Vec<u8>>, StoreError> {
    let (mut records, mut changes, mut bytes) = (Vec::new(), Changes::default(), 0);
    for table in Table::ALL {
        store.scan(table, &[], &mut |key, value| {
            changes.push(table, key, Some(value));
            bytes += key.len() + value.len();
            if bytes >= IMAGE_BYTES {
                records.push(record(&std::mem::take(&mut changes)));
                bytes = 0;
            }
            std::ops::ControlFlow::Continue(())
        })?;
    }
    if !changes.is_empty() {
        records.push(record(&changes));
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use rejoin_core::store::Change;

    use super::*;

    fn changes(changes: &[Change]) -> Changes {
        changes.iter().cloned().collect()
    }

    #[test]
    fn records_and_images_rebuild_the_store() {
        let (mut store, mut again, mut from_image) =
            (MemoryStore::new(), MemoryStore::new(), MemoryStore::new());
        for n in 0..200_u8 {
            let gone = (Table::Log, vec![n.wrapping_sub(3)], None);
            let put = (Table::Meta, vec![n], Some(vec![n; 20_000]));
            let changes = changes(&[gone, put, (Table::Log, vec![n], Some(Vec::new()))]);
            replay(&mut again, &record(&changes)).expect("sound");
            store.apply(&Commit { id: 0, changes, merge: None }).expect("memory takes it");
        }
        assert_eq!(format!("{again:?}"), format!("{store:?}"));
        let image = image(&store).expect("memory is read");
        assert!(image.len() > 3 && image.iter().all(|record| record.len() < IMAGE_BYTES + 50_000));
        image.iter().for_each(|record| replay(&mut from_image, record).expect("sound"));
        assert_eq!(format!("{from_image:?}"), format!("{store:?}"));
    }

    #[test]
    fn any_flipped_bit_is_noticed_and_nothing_is_applied() {
        let sound =
            record(&changes(&[(Table::Rows, vec![1, 2, 3], Some(vec![4, 5])), (Table::Dots, vec![6], None)]));
        for bit in 0..sound.len() * 8 {
            let mut damaged = sound.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let mut store = MemoryStore::new();
            assert_matches!(replay(&mut store, &damaged), Err(StoreError::Damaged(_)), "{bit}");
            assert_eq!(format!("{store:?}"), format!("{:?}", MemoryStore::new()));
        }
        for cut in 0..sound.len() {
            assert!(replay(&mut MemoryStore::new(), &sound[..cut]).is_err());
        }
    }
}
