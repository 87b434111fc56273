//! Tests the conversion of a board, and boards that release 0.1.0 shares with this version.

use std::assert_matches;
use std::time::Duration;

use rejoin::core::crdt::ItemId;
use rejoin::{List, Map, Space};
use rejoin_desktop::model::{Column, Layout, Model};
use rejoin_desktop::note::Note;
use serde_json::{Value, json};

use crate::{add, board, columns, meet, put};

/// Reads and writes the objects that release 0.1.0 knows, in its way.
struct Released {
    cards: List<Value>,
    column: Map<String, String>,
}

impl Released {
    fn new(space: &Space) -> Self {
        Self { cards: space.list("cards"), column: space.map("column") }
    }

    fn titles(&self) -> Vec<String> {
        let cards = self.cards.values().expect("read");
        cards.iter().map(|card| card["title"].as_str().expect("a title").to_owned()).collect()
    }

    fn find(&self, start: &str) -> (ItemId, Value) {
        let at = self.titles().iter().position(|title| title.starts_with(start)).expect("a card");
        self.cards.items().expect("read").remove(at)
    }

    fn add(&self, title: &str) {
        self.cards.push(json!({ "title": title, "column": "todo" })).detach().expect("added");
    }

    fn rename(&self, start: &str, title: &str) {
        let (id, mut card) = self.find(start);
        card["title"] = title.into();
        self.cards.set(id, card).detach().expect("renamed");
    }

    fn finish(&self, start: &str) {
        self.column.put(self.find(start).0.to_string(), "done".into()).detach().expect("moved");
    }

    fn remove(&self, start: &str) {
        let (id, _) = self.find(start);
        self.cards.remove(id).detach().expect("removed");
        self.column.remove(&id.to_string()).detach().expect("removed");
    }
}

fn layout(model: &Model) -> Layout {
    model.read().expect("read").layout
}

#[tokio::test]
async fn an_existing_board_stays_readable_for_the_release() {
    let (net, spaces, [ada, _]) = board(Layout::List).await;
    let released = Released::new(&spaces[1]);
    released.add("milk");
    meet(&net, &spaces).await;
    let (milk, bread) = (released.find("milk").0.to_string(), add(&ada, "bread", Column::Todo));
    ada.rename(&milk, "oat milk").detach().expect("renamed");
    put(&ada, &bread, Column::Todo, Some(&milk));
    put(&ada, &milk, Column::Done, None);
    meet(&net, &spaces).await;
    assert_eq!(released.titles(), ["bread", "oat milk"]);
    assert_eq!(released.column.get(&milk).expect("read").as_deref(), Some("done"));
    assert!(spaces[1].table::<Value>("records").is_empty().expect("read"));
    net.close().await.expect("closed");
}

#[tokio::test]
async fn a_conversion_keeps_all_cards_in_their_places() {
    let (net, spaces, [ada, bo]) = board(Layout::List).await;
    // More than one transaction copies.
    let cards: Vec<String> = (0..210).map(|n| add(&ada, &n.to_string(), Column::ALL[n % 3])).collect();
    put(&ada, &cards[205], Column::Todo, Some(&cards[0]));
    let before = meet(&net, &spaces).await;
    assert!(bo.read().expect("read").is_convertible());
    ada.convert().await.expect("converted");
    assert_eq!(meet(&net, &spaces).await, before);
    assert_eq!(spaces[1].table::<Value>("records").len().expect("read"), 210);
    assert!(!bo.read().expect("read").is_convertible());
    let root = spaces[1].root().expect("a root");
    bo.convert().await.expect("converted");
    assert_eq!(spaces[1].root().expect("a root"), root, "a second conversion writes nothing");
    net.close().await.expect("closed");
}

#[tokio::test]
async fn a_device_without_data_writes_cards_that_suit_either_layout() {
    for expected in [Layout::List, Layout::Table] {
        let (net, spaces, [ada, bo]) = board(Layout::List).await;
        net.isolate(1);
        if expected == Layout::Table {
            ada.convert().await.expect("converted");
        }
        add(&ada, "milk", Column::Todo);
        assert!(!bo.read().expect("read").is_convertible());
        let early = add(&bo, "early", Column::Doing);
        assert_eq!(meet(&net, &spaces).await, ["milk", "early", ""]);
        assert_eq!(layout(&bo), expected);
        put(&bo, &early, Column::Todo, None);
        assert_eq!(meet(&net, &spaces).await, ["milk, early", "", ""]);
        net.close().await.expect("closed");
    }
}

#[tokio::test]
async fn edits_of_an_offline_device_show_after_the_conversion() {
    let (net, spaces, [ada, _]) = board(Layout::List).await;
    let [milk, bread, _, tea] = ["milk", "bread", "salt", "tea"].map(|title| add(&ada, title, Column::Todo));
    meet(&net, &spaces).await;
    net.isolate(1);
    ada.convert().await.expect("converted");
    put(&ada, &milk, Column::Doing, None);
    ada.rename(&bread, "rye bread").detach().expect("renamed");
    put(&ada, &tea, Column::Doing, None);
    let released = Released::new(&spaces[1]);
    released.rename("milk", "oat milk");
    released.finish("bread");
    released.remove("salt");
    released.remove("tea");
    released.add("rice");
    assert_eq!(meet(&net, &spaces).await, ["rice", "oat milk, tea", "rye bread"]);

    // A field that was edited in the table no longer follows the list.
    released.rename("bread", "toast");
    released.finish("rice");
    ada.remove(&milk).detach().expect("removed");
    assert_eq!(meet(&net, &spaces).await, ["", "tea", "rice, rye bread"]);

    // An edit makes a card independent of its list item, also if the conversion has not copied it.
    ada.rename(&released.find("rice").0.to_string(), "wild rice").detach().expect("renamed");
    released.remove("rice");
    assert_eq!(meet(&net, &spaces).await, ["", "tea", "wild rice, rye bread"]);
    net.close().await.expect("closed");
}

#[tokio::test]
async fn a_second_conversion_neither_doubles_nor_reverts_nor_revives_cards() {
    let (net, spaces, [ada, bo]) = board(Layout::List).await;
    let [milk, bread, salt] = ["milk", "bread", "salt"].map(|title| add(&ada, title, Column::Todo));
    meet(&net, &spaces).await;
    net.isolate(1);
    ada.convert().await.expect("converted");
    ada.rename(&milk, "oat milk").detach().expect("renamed");
    put(&ada, &bread, Column::Done, None);
    ada.remove(&salt).detach().expect("removed");
    add(&bo, "tea", Column::Todo);
    bo.convert().await.expect("converted");
    bo.rename(&bread, "rye bread").detach().expect("renamed");
    assert_eq!(meet(&net, &spaces).await, ["oat milk, tea", "", "rye bread"]);
    net.close().await.expect("closed");
}

#[tokio::test]
async fn the_release_shows_a_notice_on_a_new_board_and_damages_nothing() {
    let (net, spaces, [ada, _]) = board(Layout::Table).await;
    add(&ada, "milk", Column::Doing);
    assert_eq!(meet(&net, &spaces).await, ["", "milk", ""]);
    let released = Released::new(&spaces[1]);
    assert_matches!(&released.titles()[..], [only] if only.starts_with("Update this app"));
    released.finish("Update");
    released.add("bread");
    assert_eq!(meet(&net, &spaces).await, ["bread", "milk", ""]);
    released.rename("Update", "salt");
    assert_eq!(meet(&net, &spaces).await, ["bread", "milk", "salt"]);
    released.remove("salt");
    released.remove("bread");
    assert_eq!(meet(&net, &spaces).await, ["", "milk", ""]);
    assert_eq!(layout(&ada), Layout::Table);
    net.close().await.expect("closed");
}

#[tokio::test]
async fn undo_stops_at_the_conversion_and_goes_on_for_other_devices() {
    let (net, spaces, [ada, bo]) = board(Layout::List).await;
    for space in &spaces {
        space.keep_undo(10).await.expect("kept");
    }
    let [milk, bread] = ["milk", "bread"].map(|title| add(&ada, title, Column::Todo));
    meet(&net, &spaces).await;
    add(&bo, "salt", Column::Todo);
    bo.rename(&milk, "oat milk").detach().expect("renamed");
    meet(&net, &spaces).await;
    ada.convert().await.expect("converted");
    put(&ada, &milk, Column::Done, None);
    ada.rename(&bread, "toast").detach().expect("renamed");
    ada.remove(&bread).detach().expect("removed");
    for expected in [["toast, salt", "", "oat milk"], ["bread, salt", "", "oat milk"]] {
        ada.undo().await.expect("undone");
        assert_eq!(columns(&ada), expected);
    }
    while ada.undo().await.expect("undone").is_some() {}
    assert_eq!(meet(&net, &spaces).await, ["oat milk, bread, salt", "", ""]);
    assert_eq!(layout(&ada), Layout::Table);

    while bo.undo().await.expect("undone").is_some() {}
    assert_eq!(meet(&net, &spaces).await, ["milk, bread", "", ""]);
    net.close().await.expect("closed");
}

#[tokio::test]
async fn a_note_stays_in_its_document_until_a_conversion_and_then_appears_once() {
    let (net, spaces, [ada, bo]) = board(Layout::List).await;
    let mut note = Note::new(&spaces[0]);
    let show = |note: &mut Note| note.refresh(true, &mut []).map(|_| note.text().to_owned()).expect("read");
    note.splice(0, 0, "Bring rope", Duration::ZERO);
    show(&mut note);
    meet(&net, &spaces).await;
    assert_eq!(spaces[1].document("note").text("text").expect("read").as_deref(), Some("Bring rope"));
    assert!(bo.read().expect("read").is_convertible());

    net.isolate(1);
    ada.convert().await.expect("converted");
    bo.convert().await.expect("converted");
    meet(&net, &spaces).await;
    assert_eq!(show(&mut note), "Bring rope");
    assert!(!bo.read().expect("read").is_convertible());

    note.splice(0, 10, "", Duration::ZERO);
    meet(&net, &spaces).await;
    assert_eq!(show(&mut Note::new(&spaces[1])), "", "an emptied note does not fall back to the document");
    net.close().await.expect("closed");
}
