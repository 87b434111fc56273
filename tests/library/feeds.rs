//! The pages and scopes of a feed, and read models that follow one.

use std::assert_matches;

use rejoin::core::row::Kind;
use rejoin::{Change, Changed, Cursor, Error, Projection, Result, Scope, Space};

use crate::alone;

/// Records the pages that it gets.
#[derive(Default)]
struct Pages {
    changes: Vec<Vec<Changed>>,
    cursors: Vec<Cursor>,
}

impl Projection for Pages {
    type Error = Error;

    fn cursor(&mut self) -> Result<Option<Cursor>> {
        Ok(self.cursors.last().copied())
    }

    fn clear(&mut self) -> Result<()> {
        *self = Self::default();
        Ok(())
    }

    fn apply(&mut self, changes: &[Changed], cursor: Option<Cursor>) -> Result<()> {
        self.changes.extend((!changes.is_empty()).then(|| changes.to_vec()));
        self.cursors.extend(cursor);
        Ok(())
    }
}

impl Pages {
    async fn read(space: &Space, scope: Scope, after: Option<Cursor>) -> Result<Self> {
        let mut pages = Self { changes: Vec::new(), cursors: after.into_iter().collect() };
        space.project_now(scope, &mut pages).await?;
        Ok(pages)
    }

    fn sizes(&self) -> Vec<usize> {
        self.changes.iter().map(Vec::len).collect()
    }
}

#[tokio::test]
async fn a_reader_resumes_in_the_middle_of_a_large_commit() -> Result<()> {
    let (_node, board) = alone().await?;
    let (start, map) = (Pages::read(&board, Scope::Space, None).await?.cursor()?, board.map::<u32, u32>("m"));
    let written = board.batch(|batch| {
        (0..2100).for_each(|key| batch.put(&map, key, key));
        Ok(())
    });
    written.await?;
    let all = Pages::read(&board, Scope::Space, start).await?;
    assert_eq!(all.sizes(), [1024, 1024, 52]);
    assert!(Pages::read(&board, Scope::Space, Some(all.cursors[1])).await?.changes == all.changes[1..]);
    Ok(())
}

#[tokio::test]
async fn large_values_end_a_page_and_a_gap_rebuilds_the_model() -> Result<()> {
    let (_node, board) = alone().await?;
    let mut model = Pages::read(&board, Scope::Space, None).await?;
    let put = |key: u8| board.map("m").put(key, "a".repeat(250_000));
    for key in 0..6 {
        put(key).await?;
    }
    board.project_now(Scope::Space, &mut model).await?;
    assert_eq!(model.sizes(), [5, 1]);
    board.keep_feed(1, None).await?;
    // A new reader does not change the limit.
    board.feed(Scope::Space, None).await?;
    for key in 6..9 {
        put(key).await?;
    }
    board.project_now(Scope::Space, &mut model).await?;
    assert_eq!(model.sizes(), [2, 2, 2, 2, 1], "each row of a snapshot, and nothing from before");
    Ok(())
}

#[tokio::test]
async fn each_text_of_a_commit_is_reported_and_a_scope_selects_one() -> Result<()> {
    let (_node, board) = alone().await?;
    let (start, mut live) = (Pages::read(&board, Scope::Space, None).await?.cursor()?, board.changes());
    let written = board.batch(|batch| {
        for path in ["a", "b"] {
            batch.text(&board.text(path), |writer| writer.replace(0..0, "text"));
        }
        Ok(())
    });
    written.await?;
    board.counter("c").add(1).await?;
    let object = |kind, path: &str| Scope::Object(kind, path.into());
    for (scope, paths) in
        [(Scope::Space, "abc"), (object(Kind::TEXT, "b"), "b"), (object(Kind::TEXT, "c"), "")]
    {
        let changes = Pages::read(&board, scope, start).await?.changes.concat();
        assert_eq!(changes.iter().map(|change| &*change.path).collect::<String>(), paths);
    }
    for expected in ["a", "b", "c"] {
        assert_matches!(live.next().await, Some(Change::Row { path, .. }) if path == expected);
    }
    Ok(())
}
