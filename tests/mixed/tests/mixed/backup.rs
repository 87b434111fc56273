//! Writes and reads backup images. This file is compiled for both versions.

use std::io::Read as _;

use super::host::{Engine, SOUND};
use super::version::identity::Ed25519;
use super::version::image::{ImageReader, ImageWriter, Part, completed};
use super::version::store::{Commit, MemoryStore};

pub(super) fn write(engine: &mut Engine) -> Vec<u8> {
    let (moment, mut image) = (engine.moment().expect(SOUND), Vec::new());
    let mut sink = |part: &[u8]| {
        image.extend_from_slice(part);
        Ok(())
    };
    let mut writer = ImageWriter::begin(&mut sink).expect(SOUND);
    writer.space(&moment, 0, 0, &[], &mut sink, &mut |_| {}).expect(SOUND);
    writer.end(&mut sink).expect(SOUND);
    image
}

/// Verifies an image, and returns the root of the store that it restores.
pub(crate) fn restored_root(mut image: &[u8]) -> [u8; 32] {
    const VALID: &str = "both versions accept the image";
    let (mut store, verifier) = (MemoryStore::new(), Ed25519::from_seed([0; 32]));
    let mut source = |buffer: &mut [u8]| Ok(image.read(buffer).expect("a slice can be read"));
    let mut reader = ImageReader::begin(&mut source, &verifier).expect(VALID);
    while let Some(part) = reader.next_part().expect(VALID) {
        if let Part::Changes(changes) | Part::Close(_, changes) = part {
            store.apply(&Commit::new(0, changes)).expect(VALID);
        }
    }
    completed(&store).expect(VALID).0.0
}
