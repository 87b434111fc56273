//! Runs a transaction that is given as JSON lines.

use rejoin::Node;
use rejoin_forms::Mistake;
use rejoin_forms::batch::read;
use serde_json::json;

use super::confirm::settle;
use super::resolve;
use crate::answer::Answer;
use crate::arguments::{self, Receipt};
use crate::failure::Failure;
use crate::phrases;

/// Runs all lines as one transaction.
pub(super) async fn batch(
    node: &Node,
    asked: &arguments::Batch,
    input: &str,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let (space, once) = (resolve::space(node, &asked.space)?, asked.once.as_deref());
    let help = |Mistake(why)| Mistake(format!("{why} (`rejoin batch --help` shows the forms)"));
    let (lines, described) = read(input).map_err(help)?;
    let (count, mut stale) = (lines.paths().len(), Vec::new());
    let commit = space.batch(|batch| {
        let is_first = once.map_or(Ok(true), |key| batch.once_with(key, described.as_bytes()))?;
        batch.rows().force(asked.force);
        if is_first {
            stale = lines.apply(&space, batch);
        }
        Ok(is_first)
    });
    let is_first = settle(commit, receipt, answer).await?;
    let mut said = json!({ "acts": if is_first { count } else { 0 } });
    if once.is_some() {
        said["done_before"] = (!is_first).into();
    }
    if let Some(first) = stale.first() {
        answer.note(format!(
            "skipped {} with a stale token, such as that of {}/{first}: another holder has taken over; all other lines are written",
            phrases::count(stale.len() as u64, "fenced line"),
            space.name()
        ));
        said["stale"] = stale.into();
    }
    answer.say(said);
    Ok(())
}
