//! A read model: the tasks of a shared table as SQLite tables, which stay consistent with the space across crashes.
//!
//! Run it with `cargo run --example read_model`. It updates the model, writes more while the model is stopped, and lets the
//! model catch up from its cursor.

mod tasks;

use rejoin::core::row::Kind;
use rejoin::{Node, Scope};
use rusqlite::Connection;
use tasks::{Task, Tasks, Wrong};

#[tokio::main]
async fn main() -> Result<(), Wrong> {
    let node = Node::memory().await?;
    let board = node.create("board").await?;
    let tasks = board.table::<Task>("tasks");
    let scope = || Scope::Object(Kind::TABLE, "tasks".into());
    let task = |owner: &str, done| Task { owner: owner.into(), done };

    let mut model = Tasks::open(Connection::open_in_memory()?)?;
    tasks.insert("paint", task("ada", false)).await?;
    tasks.insert("glue", task("bo", false)).await?;
    board.project_now(scope(), &mut model).await?;
    println!("open tasks:           {:?}", model.open_by_owner()?);

    // The model is stopped, and the space keeps changing.
    tasks.update("paint", |task| task.done = true).await?;
    tasks.insert("sand", task("bo", false)).await?;
    tasks.remove("glue").await?;
    tasks.insert("varnish", task("bo", false)).await?;

    board.project_now(scope(), &mut model).await?;
    println!("after it caught up:   {:?}", model.open_by_owner()?);
    assert_eq!(model.open_by_owner()?, [("bo".to_owned(), 2)]);
    assert_eq!(model.all()?.len(), tasks.len()?);
    assert_eq!(model.begun()?, 1, "the second time it went on where it was");
    Ok(node.close().await?)
}
