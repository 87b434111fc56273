//! Tests concurrent edits of a board on two devices, without a window.

mod conversion;

use std::time::Duration;

use rejoin::testing::{Network, network};
use rejoin::{Space, Value};
use rejoin_desktop::model::{Column, Content, Layout, Model, Place};
use rejoin_desktop::note::Note;
use serde_json::json;

fn titles(content: &Content, column: Column) -> Vec<&str> {
    content.of(column).map(|card| card.title.as_str()).collect()
}

fn add(model: &Model, title: &str, column: Column) -> String {
    model.add(title, column).detach().expect("made")
}

fn put(model: &Model, card: &str, column: Column, before: Option<&str>) {
    model.place(card, &Place { column, before: before.map(str::to_owned) }).detach().expect("moved");
}

/// The titles of each column.
fn columns(model: &Model) -> [String; 3] {
    let content = model.read().expect("read");
    Column::ALL.map(|column| titles(&content, column).join(", "))
}

/// Devices that share an empty board.
async fn board<const N: usize>(layout: Layout) -> (Network, Vec<Space>, [Model; N]) {
    let net = network(N).await.expect("a network");
    let spaces = net.create("board").await.expect("a space");
    let models: [Model; N] = std::array::from_fn(|at| Model::new(&spaces[at]));
    if layout == Layout::Table {
        models[0].convert().await.expect("converted");
    }
    net.settle(&spaces).await.expect("equal");
    (net, spaces, models)
}

/// Connects all devices, and returns the columns that each of them then shows.
async fn meet(net: &Network, spaces: &[Space]) -> [String; 3] {
    net.heal_all();
    net.settle(spaces).await.expect("equal");
    let shown: Vec<_> = spaces.iter().map(|space| columns(&Model::new(space))).collect();
    assert!(shown.iter().all(|columns| *columns == shown[0]), "{shown:?}");
    shown[0].clone()
}

#[tokio::test]
async fn a_concurrently_moved_card_exists_once_and_keeps_its_new_title() {
    for layout in [Layout::List, Layout::Table] {
        let (net, spaces, [ada, bo]) = board(layout).await;
        let [milk, bread, salt] = ["milk", "bread", "salt"].map(|title| add(&ada, title, Column::Todo));
        meet(&net, &spaces).await;

        net.isolate(1);
        bo.rename(&bread, "rye bread").detach().expect("renamed");
        put(&bo, &bread, Column::Done, None);
        put(&ada, &bread, Column::Doing, None);
        put(&bo, &salt, Column::Todo, Some(&milk));
        let [todo, doing, done] = meet(&net, &spaces).await;
        assert_eq!(todo, "salt, milk");
        assert_eq!(doing + &done, "rye bread", "in one column, and there once");

        ada.remove(&bread).detach().expect("removed");
        let back = Place { column: Column::Todo, before: None };
        assert!(ada.place(&bread, &back).detach().is_err(), "it is gone");
        assert!(ada.rename(&bread, "toast").detach().is_err(), "it is gone");
        assert_eq!(columns(&ada), ["salt, milk", "", ""]);
        net.close().await.expect("closed");
    }
}

#[tokio::test]
async fn a_rename_and_a_field_of_another_program_both_stay() {
    let (net, spaces, [ada, _]) = board(Layout::Table).await;
    let tea = add(&ada, "tea", Column::Todo);
    meet(&net, &spaces).await;
    net.isolate(1);
    let records = spaces[1].table::<serde_json::Value>("records");
    ada.rename(&tea, "green tea").detach().expect("renamed");
    assert!(records.patch(&tea, json!({ "due": 7 })).await.expect("written"));
    records.insert(17, json!({ "rank": "first" })).await.expect("written");
    assert_eq!(meet(&net, &spaces).await, ["(a card of another program), green tea", "", ""]);
    assert_eq!(records.get(&tea).expect("read").expect("there")["due"], 7);
    ada.remove("17").detach().expect("removed");
    assert_eq!(columns(&ada), ["green tea", "", ""]);
    net.close().await.expect("closed");
}

#[tokio::test]
async fn a_new_card_is_one_change_wherever_it_is_added() {
    for layout in [Layout::List, Layout::Table] {
        let (net, spaces, [model]) = board(layout).await;
        spaces[0].keep_undo(10).await.expect("kept");
        let changes = || spaces[0].status().expect("read").unsynced;
        let before = changes();
        let bread = add(&model, "bread", Column::Doing);
        assert_eq!(changes(), before + 1);
        put(&model, &bread, Column::Doing, None);
        assert_eq!(changes(), before + 1, "a card that stays in its place is not written");
        put(&model, &bread, Column::Done, None);
        assert_eq!(changes(), before + 2);
        assert_eq!(columns(&model), ["", "", "bread"]);
        model.undo().await.expect("undone");
        assert_eq!(columns(&model), ["", "bread", ""]);
        model.undo().await.expect("undone");
        assert_eq!(model.read().expect("read").cards, []);
        net.close().await.expect("closed");
    }
}

/// Each move halves the room between two ranks, so the column has to be numbered again.
#[tokio::test]
async fn cards_keep_their_order_through_many_moves_into_one_gap() {
    let (net, _, [model]) = board(Layout::Table).await;
    let [_, b, c, _] = ["a", "b", "c", "d"].map(|title| add(&model, title, Column::Todo));
    for _ in 0..100 {
        put(&model, &c, Column::Todo, Some(&b));
        assert_eq!(columns(&model)[0], "a, c, b, d");
        put(&model, &b, Column::Todo, Some(&c));
        assert_eq!(columns(&model)[0], "a, b, c, d");
    }
    net.close().await.expect("closed");
}

#[tokio::test]
async fn steps_end_at_the_edges() {
    let (net, _, [model]) = board(Layout::Table).await;
    let [one, two] = ["one", "two"].map(|title| add(&model, title, Column::Todo));
    let three = add(&model, "three", Column::Doing);
    let content = model.read().expect("read");
    assert_eq!(content.step(&one, 0, -1), None);
    assert_eq!(content.step(&two, 0, 1), None);
    assert_eq!(content.step(&one, -1, 0), None);
    assert_eq!(content.step(&one, 0, 1), Some(Place { column: Column::Todo, before: None }));
    assert_eq!(content.step(&one, 1, 0), Some(Place { column: Column::Doing, before: Some(three) }));
    assert_eq!(content.step(&two, 1, 0), Some(Place { column: Column::Doing, before: None }));
    net.close().await.expect("closed");
}

#[tokio::test]
async fn data_of_other_programs_is_shown_and_preserved() {
    let net = network(1).await.expect("a network");
    let space = net.create("board").await.expect("a space").remove(0);
    let due = Value::from(
        [("title".to_owned(), "tea".into()), ("due".to_owned(), 7_i64.into())]
            .into_iter()
            .collect::<std::collections::BTreeMap<String, Value>>(),
    );
    let tea = space.list::<Value>("cards").push(due).await.expect("written");
    space.list::<Value>("cards").push(9_i64.into()).await.expect("written");
    space.map::<String, Value>("column").put(tea.to_string(), "someday".into()).await.expect("written");
    space.set::<Value>("tags").insert(5_i64.into()).await.expect("written");
    let model = Model::new(&space);
    let content = model.read().expect("read");
    assert_eq!(titles(&content, Column::Todo), ["tea", "(a card of another program)"]);
    assert!(content.tags.is_empty());
    model.rename(&tea.to_string(), "green tea").await.expect("renamed");
    let kept = space.list::<Value>("cards").get(tea).expect("read").expect("there");
    assert_eq!(kept.as_map().and_then(|card| card.get("due")), Some(&7_i64.into()));
    net.close().await.expect("closed");
}

/// A seeded random generator, so that a failure can be repeated.
struct Draw(u64);

impl Draw {
    fn below(&mut self, most: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).expect("31 bits") % most.max(1)
    }
}

/// A user with a caret, who types letters that no other user types.
struct Writer {
    note: Note,
    letters: std::ops::Range<u32>,
    caret: usize,
}

impl Writer {
    fn new(space: &Space, first: char) -> Self {
        let first = u32::from(first);
        let mut note = Note::new(space);
        let _ = note.refresh(false, &mut []).expect("read");
        Self { note, letters: first..first + 500, caret: 0 }
    }

    fn write(&mut self, draw: &mut Draw, now: Duration) {
        let length = self.note.text().chars().count();
        if draw.below(4) == 0 {
            self.caret = draw.below(length + 1);
        }
        // As in the window: pending input at another position is written first.
        if self.note.due(self.caret).is_some_and(|due| due <= now) {
            self.refresh();
        }
        if draw.below(3) == 0 && self.caret > 0 {
            self.caret -= 1;
            self.note.splice(self.caret, 1, "", now);
        } else {
            let letter = self.letters.next().and_then(char::from_u32).expect("a letter");
            self.note.splice(self.caret, 0, &letter.to_string(), now);
            self.caret += 1;
        }
    }

    /// Shows remote edits, and checks that the caret stays behind the same letter if that still exists.
    fn refresh(&mut self) {
        let before: Vec<char> = self.note.text().chars().collect();
        let mut places = [self.caret];
        let _ = self.note.refresh(true, &mut places).expect("written");
        let after: Vec<char> = self.note.text().chars().collect();
        let letter = self.caret.checked_sub(1).map(|at| before[at]);
        match letter.map(|letter| after.iter().position(|other| *other == letter)) {
            Some(Some(at)) => assert_eq!(places, [at + 1], "{before:?} {after:?}"),
            Some(None) => assert!(places[0] <= after.len()),
            None => assert_eq!(places, [0]),
        }
        [self.caret] = places;
    }
}

#[tokio::test]
async fn concurrent_typing_keeps_all_letters_and_carets() {
    let net = network(2).await.expect("a network");
    for seed in 0..12 {
        let boards = net.create(&format!("board-{seed}")).await.expect("a space");
        // Half of the boards keep their note in a text.
        if seed % 2 == 1 {
            Model::new(&boards[0]).convert().await.expect("converted");
            boards[0].keep_undo(100).await.expect("kept");
            net.settle(&boards).await.expect("equal");
        }
        let mut draw = Draw(seed);
        // Letters of three and of two bytes.
        let mut writers = [Writer::new(&boards[0], '\u{4e00}'), Writer::new(&boards[1], '\u{400}')];
        for step in 0..60 {
            writers[draw.below(2)].write(&mut draw, Duration::from_millis(step * 40));
            match draw.below(6) {
                0 => writers[0].refresh(),
                1 => writers[1].refresh(),
                2 => drop(net.settle(&boards).await.expect("equal")),
                _ => {}
            }
        }
        writers.iter_mut().for_each(Writer::refresh);
        net.settle(&boards).await.expect("equal");
        writers.iter_mut().for_each(Writer::refresh);
        let [one, other] = &writers;
        assert_eq!(one.note.text(), other.note.text(), "seed {seed}");

        // Undo removes everything that the first user wrote, and nothing of the second.
        let is_first = |letter: &char| *letter >= '\u{4e00}';
        let others: String = one.note.text().chars().filter(|letter| !is_first(letter)).collect();
        (0..60).for_each(|_| _ = writers[0].note.undo().expect("written"));
        let left: String = writers[0].note.text().chars().filter(|letter| !is_first(letter)).collect();
        assert!(!writers[0].note.text().chars().any(|letter| is_first(&letter)), "seed {seed}");
        assert!(others.chars().all(|letter| left.contains(letter)), "seed {seed}: {others} {left}");
    }
    net.close().await.expect("closed");
}
