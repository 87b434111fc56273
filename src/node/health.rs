//! Readiness checks. Waiting fixes none of these problems, except that the node does not listen yet.

use std::io::ErrorKind;

use rejoin_net::store::lineage;

use super::Node;
use crate::Space;

impl Space {
    /// Whether another program has deleted, moved or replaced the file of this open space.
    ///
    /// Writes still go to the old file, so the next opening will not find them. Make a backup before you close the node.
    pub fn has_lost_file(&self) -> bool {
        let Some((path, opened)) = &self.0.file else { return false };
        let differs =
            lineage(path).map_or_else(|error| error.kind() == ErrorKind::NotFound, |now| now != *opened);
        // The node closes a space before it moves the file itself.
        differs && self.status().is_ok()
    }
}

impl Node {
    /// Returns one line for each reason why this node is not ready to serve devices. It wakes no space.
    pub fn obstacles(&self) -> Vec<String> {
        let mut found: Vec<String> = self
            .unusable()
            .iter()
            .map(|(id, why)| format!("the space {id:?} cannot be used: {why}"))
            .collect();
        for space in self.open_spaces() {
            if let Err(error) = space.status() {
                found.push(format!("the store of the space {:?} cannot be read: {error}", space.id()));
            } else if space.has_lost_file() {
                let id = space.id();
                found.push(format!(
                    "the file of the space {id:?} was deleted, moved or replaced: back it up before a restart"
                ));
            }
        }
        if self.addresses().is_empty() {
            found.push("no address to listen on".to_owned());
        }
        found
    }
}
