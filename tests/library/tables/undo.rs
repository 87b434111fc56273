//! Undo of records that another device has edited too.

use rejoin::Result;
use serde_json::{Value, json};

use super::Pair;

/// The first undo restored Bo's title under Ada's stamp. The second took the record for Ada's alone, and removed it.
#[tokio::test]
async fn a_restored_edit_of_another_device_keeps_its_record() -> Result<()> {
    let pair = Pair::new().await?;
    let ([ada, bo], board) = (pair.tables::<Value>("tasks"), &pair.spaces[0]);
    board.keep_undo(9).await?;
    ada.insert("t1", json!({ "title": "Ship" })).await?;
    pair.meet().await?;
    bo.patch("t1", json!({ "title": "Ship today" })).await?;
    pair.meet().await?;
    ada.patch("t1", json!({ "title": "Oops" })).await?;
    board.undo().await?;
    board.undo().await?;
    assert_eq!(ada.get("t1")?, Some(json!({ "title": "Ship today" })));
    pair.net.close().await
}

/// The second undo saw that `tags/red` was still missing, and replaced Bo's text by a map to restore it.
#[tokio::test]
async fn a_removed_entry_does_not_return_over_the_value_of_another_device() -> Result<()> {
    let pair = Pair::new().await?;
    let ([ada, bo], board) = (pair.tables::<Value>("tasks"), &pair.spaces[0]);
    board.keep_undo(9).await?;
    ada.insert("t1", json!({ "tags": { "red": true } })).await?;
    ada.unset("t1", &["tags", "red"]).await?;
    pair.meet().await?;
    bo.patch("t1", json!({ "tags": "none" })).await?;
    pair.meet().await?;
    ada.patch("t1", json!({ "tags": "Oops" })).await?;
    board.undo().await?;
    board.undo().await?;
    assert_eq!(ada.get("t1")?, Some(json!({ "tags": "none" })));
    pair.net.close().await
}

/// See "An undo retracts a patch that created a map" in docs/decisions/tables.md.
#[tokio::test]
async fn a_retracted_patch_returns_with_a_concurrent_entry() -> Result<()> {
    let pair = Pair::new().await?;
    let ([ada, bo], board) = (pair.tables::<Value>("tasks"), &pair.spaces[0]);
    board.keep_undo(9).await?;
    ada.insert("t1", json!({})).await?;
    ada.patch_at("t1", &["tags"], json!({ "red": true })).await?;
    pair.meet().await?;
    bo.patch_at("t1", &["tags"], json!({ "blue": true })).await?;
    board.undo().await?;
    assert_eq!(ada.get("t1")?, Some(json!({})));
    pair.meet().await?;
    assert_eq!(ada.get("t1")?, Some(json!({ "tags": { "blue": true, "red": true } })));
    pair.net.close().await
}
