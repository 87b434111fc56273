//! Readiness checks. Waiting fixes none of these problems, except that the node does not listen yet.

use super::Node;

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
            }
        }
        if self.addresses().is_empty() {
            found.push("no address to listen on".to_owned());
        }
        found
    }
}
