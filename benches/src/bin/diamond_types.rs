//! diamond-types: a text, with the history of its edits.

use std::process::ExitCode;

use diamond_types::AgentId;
use diamond_types::list::ListCRDT;
use diamond_types::list::encoding::{ENCODE_FULL, ENCODE_PATCH};
use rejoin_benches::peer::TextReplica;
use rejoin_benches::program::{self, Task};
use rejoin_benches::trace::Edit;
use rejoin_benches::workload;

const SOUND: &str = "bytes of this same program";

struct Text {
    list: ListCRDT,
    agent: AgentId,
    /// The version that was saved or loaded last. Both sides of a merge have it.
    shared: Vec<usize>,
}

impl Text {
    fn over(mut list: ListCRDT, id: u64) -> Self {
        let (agent, shared) =
            (list.get_or_create_agent_id(&id.to_string()), list.oplog.local_version().to_vec());
        Self { list, agent, shared }
    }
}

impl TextReplica for Text {
    fn new(id: u64) -> Self {
        Self::over(ListCRDT::new(), id)
    }

    fn edit(&mut self, edits: &[Edit], mut letters: &str) {
        for edit in edits {
            let insert;
            (insert, letters) = letters.split_at(edit.insert);
            if edit.delete > 0 {
                self.list.delete_without_content(self.agent, edit.at..edit.at + edit.delete);
            }
            if !insert.is_empty() {
                self.list.insert(self.agent, edit.at, insert);
            }
        }
    }

    fn length(&mut self) -> usize {
        self.list.len()
    }

    fn save(&mut self) -> Vec<u8> {
        self.shared = self.list.oplog.local_version().to_vec();
        self.list.oplog.encode(ENCODE_FULL)
    }

    fn load(bytes: &[u8]) -> Self {
        Self::over(ListCRDT::load_from(bytes).expect(SOUND), 2)
    }

    fn merge(&mut self, other: &mut Self) {
        let [mine, theirs] =
            [&*self, &*other].map(|text| text.list.oplog.encode_from(ENCODE_PATCH, &text.shared));
        self.list.merge_data_and_ff(&theirs).expect(SOUND);
        other.list.merge_data_and_ff(&mine).expect(SOUND);
    }
}

fn main() -> ExitCode {
    program::main(|task: &Task| match task.workload.as_str() {
        "W9" => Some(workload::text::<Text>(task)),
        "W9m" => Some(workload::merge_texts::<Text>(task)),
        _ => None,
    })
}
