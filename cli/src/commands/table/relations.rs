//! References between tables, and fields that should be unique.

use rejoin::Error;
use rejoin::core::crdt::Hold;
use serde_json::{Value as Json, json};
use tokio::task::block_in_place;

use super::Named;
use crate::answer::Answer;
use crate::failure::Failure;

/// Declares or ends a rule.
pub(super) async fn hold(
    named: &Named<'_>,
    field: &str,
    other: &Named<'_>,
    drop: bool,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    if drop {
        if !rules(named)?.iter().any(|hold| hold.field == field && hold.target == other.path) {
            answer.note(format!("the field `{field}` of {} did not hold {}", named.target, other.target));
        }
        answer.wrote();
        return Ok(named.table.drop_hold(field, &other.table).await?);
    }
    let dangling = missing_keys(named, field, other)?;
    answer.wrote();
    named.table.holds(field, &other.table).await?;
    if !dangling.is_empty() {
        let (target, other) = (named.target, other.target);
        answer.note(format!(
            "some records already refer to missing records: `rejoin table missing {target} {field} {other}` lists them"
        ));
    }
    Ok(())
}

fn rules(named: &Named<'_>) -> Result<Vec<Hold>, Error> {
    let mut holds = Hold::all(&named.space.snapshot()?.rows())?;
    holds.retain(|hold| hold.holder == named.path);
    Ok(holds)
}

/// The rules for the fields of a table.
pub(super) fn holds(named: &Named<'_>) -> Result<Json, Error> {
    Ok(rules(named)?.iter().map(|hold| json!({ "field": hold.field, "holds": hold.target })).collect())
}

fn missing_keys(named: &Named<'_>, field: &str, other: &Named<'_>) -> Result<Vec<rejoin::Value>, Failure> {
    block_in_place(|| {
        if let Some(words) = named.other_kind()?.or(other.other_kind()?) {
            return Err(Failure::other(words));
        }
        named.check_field(field)?;
        Ok(named.table.missing(field, &other.table)?)
    })
}

pub(super) fn missing(named: &Named<'_>, field: &str, other: &Named<'_>) -> Result<Json, Failure> {
    Ok(json!(missing_keys(named, field, other)?))
}

pub(super) fn duplicates(named: &Named<'_>, field: &str) -> Result<Json, Failure> {
    block_in_place(|| {
        named.other_kind()?.map_or(Ok(()), |words| Err(Failure::other(words)))?;
        named.check_field(field)?;
        let all = named.table.duplicates(field)?;
        Ok(all
            .iter()
            .map(|it| json!({ "value": it.value, "keeper": it.keeper, "others": it.others }))
            .collect())
    })
}
