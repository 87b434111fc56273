//! A text on an engine.

use rejoin_benches::host::Host;
use rejoin_benches::peer::TextReplica;
use rejoin_benches::trace::Edit;
use rejoin_core::crdt::TextView;
use rejoin_core::crdt::text::{LoadedText, Unit};
use rejoin_core::engine::Push;

const READS: &str = "a store in memory can be read";

/// A text that its writer keeps loaded. Each transaction first reads the changed rows, as the library does.
pub(crate) struct Text {
    host: Host,
    loaded: LoadedText,
}

impl Text {
    fn over(mut host: Host) -> Self {
        host.engine.track_rows();
        let loaded = TextView::at("body").expect("a path").load(&host.engine.reader()).expect(READS);
        Self { host, loaded }
    }
}

impl TextReplica for Text {
    fn new(id: u64) -> Self {
        Self::over(Host::new(id, Push::Off))
    }

    fn edit(&mut self, edits: &[Edit], mut letters: &str) {
        self.host.write(edits.len(), |tx| {
            self.loaded.refresh(tx)?;
            let edits = edits.iter().map(|edit| {
                let insert;
                (insert, letters) = letters.split_at(edit.insert);
                (edit.at..edit.at + edit.delete, insert)
            });
            self.loaded.replace_all(tx, Unit::Chars, edits)
        });
    }

    fn settle(&mut self) {
        self.host.settle();
    }

    fn length(&mut self) -> usize {
        self.loaded.len(Unit::Chars)
    }

    fn save(&mut self) -> Vec<u8> {
        self.host.image()
    }

    fn load(bytes: &[u8]) -> Self {
        Self::over(Host::from_image(bytes, 2, Push::Off))
    }

    fn merge(&mut self, other: &mut Self) {
        self.host.sync(&mut other.host);
        for text in [self, other] {
            text.loaded.refresh(&text.host.engine.reader()).expect(READS);
        }
    }
}
