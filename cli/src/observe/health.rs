//! Readiness checks. Waiting fixes none of these problems, except that the node does not listen yet.

use rejoin::Node;

/// Returns one line for each reason why the node is not ready.
pub(crate) fn obstacles(node: &Node) -> Vec<String> {
    let mut found: Vec<String> =
        node.unusable().iter().map(|(id, why)| format!("the space {id:?} cannot be used: {why}")).collect();
    for space in node.open_spaces() {
        if let Err(error) = space.status() {
            found.push(format!("the store of the space {:?} cannot be read: {error}", space.id()));
        }
    }
    if node.addresses().is_empty() {
        found.push("no address to listen on".to_owned());
    }
    found
}
