//! Backups that are wrong although their checksums are valid, and the files that a backup touches.

use std::assert_matches;
use std::fs;

use rejoin_core::engine::WriteError;
use rejoin_core::image::{Fact, ImageWriter};
use rejoin_core::row::{Kind, Object, Payload, WriteRows};
use rejoin_core::store::Table;
use rejoin_net::backup::{BackupError, load, verify, write};
use rejoin_net::store::{FreshStore, OpenOptions, RedbStore};

use crate::damage::{drive, engine};
use crate::disk::TestDisk;

/// Byte lengths: the magic and version, a block's kind and length, and a block's checksum.
const BEGIN: usize = 9;
const HEAD: usize = 5;
const CHECK: usize = 8;
/// The offset of the root in a space's block: after the space id, the format and the time, which is one byte here.
const ROOT: usize = 32 + 1 + 1;

fn image() -> Vec<u8> {
    let disk = TestDisk::new(Vec::new());
    let (store, writer) = RedbStore::open_on(disk, &OpenOptions::default()).unwrap();
    let mut engine = engine(store);
    let object = Object::new(Kind::LWW_MAP, "tasks").unwrap();
    for number in 0..400_u32 {
        let key = object.row(&number.to_be_bytes()).unwrap();
        let payload = Payload::new(format!("value {number}").into_bytes()).unwrap();
        let written =
            engine.write(crate::damage::NOW, |tx| -> Result<(), WriteError> { tx.put(key, payload) });
        written.unwrap();
    }
    drive(&mut engine, &writer);
    let moment = engine.moment().unwrap();
    let (mut bytes, facts) = (Vec::new(), Vec::<Fact>::new());
    let mut sink = |part: &[u8]| {
        bytes.extend_from_slice(part);
        Ok(())
    };
    let mut image = ImageWriter::begin(&mut sink).unwrap();
    image.space(&moment, 1, 400, &facts, &mut sink, &mut |_| {}).unwrap();
    image.end(&mut sink).unwrap();
    bytes
}

/// Recomputes the checksum of the first block and the hash of the whole image.
fn resealed(mut image: Vec<u8>) -> Vec<u8> {
    let block = |number: u64, kind: u8, bytes: &[u8]| {
        let domain = b"rejoin/1/image";
        let mut hasher = blake3::Hasher::new();
        hasher.update(&[14]).update(domain).update(&number.to_le_bytes()).update(&[kind]).update(bytes);
        hasher.finalize().as_bytes()[..CHECK].to_vec()
    };
    let length = usize::from(image[BEGIN + 1]);
    let first = BEGIN + HEAD..BEGIN + HEAD + length;
    let check = block(0, image[BEGIN], &image[first.clone()]);
    image[first.end..first.end + CHECK].copy_from_slice(&check);
    let mut blocks = 0;
    let mut at = BEGIN;
    while image[at] != 7 {
        let length = u32::from_le_bytes(image[at + 1..at + HEAD].try_into().unwrap());
        at += HEAD + usize::try_from(length).unwrap() + CHECK;
        blocks += 1;
    }
    let whole = blake3::hash(&image[..at]);
    let end = [&[1], whole.as_bytes().as_slice()].concat();
    let check = block(blocks, 7, &end);
    image.truncate(at + HEAD);
    [image, end, check].concat()
}

#[test]
fn a_backup_with_a_wrong_root_creates_no_store() {
    let folder = tempfile::tempdir().unwrap();
    let (file, store) = (folder.path().join("backup"), folder.path().join("store"));
    let sound = image();
    assert_eq!(resealed(sound.clone()), sound);
    let mut begin = |_: &_| {
        Ok(Some((FreshStore::begin(&store, &OpenOptions::default())?, vec![(b"name".to_vec(), None)])))
    };
    let mut other = sound.clone();
    other[BEGIN + HEAD + ROOT] ^= 1;
    fs::write(&file, resealed(other)).unwrap();
    verify(&file, &mut |_| {}).unwrap();
    let refused = load(&file, &mut begin, &mut |_| {});
    assert_matches!(refused, Err(BackupError::OtherRoot { .. }));
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1, "nothing is left of the store");

    fs::write(&file, sound).unwrap();
    let (made, saved) = load(&file, &mut begin, &mut |_| {}).unwrap().remove(0);
    assert!(!store.exists(), "the store appears only after put_in_place");
    made.put_in_place().unwrap();
    let (store, _) = RedbStore::open(&store, &OpenOptions::default()).unwrap();
    assert_eq!((store.count(Table::Rows).unwrap(), saved.contents.rows), (400, 400));
    assert_eq!(engine(store).root().unwrap(), saved.about.root);
}

/// Regression: a backup to `board` truncated and renamed any existing file `board.new`.
#[test]
fn a_backup_touches_no_file_but_its_own() {
    let folder = tempfile::tempdir().unwrap();
    let [path, near, part] =
        ["board", "board.new", ".board.rejoin-part"].map(|name| folder.path().join(name));
    fs::write(&near, "a letter").unwrap();
    write(&path, &[], &mut |_| {}).unwrap();
    assert_eq!(fs::read(&near).unwrap(), b"a letter");
    // An unrelated file has the name of the temporary file.
    fs::write(&part, "a letter").unwrap();
    let refused = write(&path, &[], &mut |_| {});
    assert_eq!(refused, Err(BackupError::Taken { path: part.clone() }));
    assert_eq!(fs::read(&part).unwrap(), b"a letter");
    // The temporary file of an interrupted backup is reused, even if it is longer than the new backup.
    let long = image();
    for leftover in [&long[..BEGIN], &long] {
        fs::write(&part, leftover).unwrap();
        write(&path, &[], &mut |_| {}).unwrap();
        assert!(!part.exists());
        verify(&path, &mut |_| {}).unwrap();
    }
}
