//! Tests the headless window as users use it. Each window has its own node, on loopback.

mod common;

use std::path::Path;

use common::Seat;
use eframe::egui::{Key, Modifiers};
use rejoin::{Grant, Node};
use rejoin_desktop::Start;
use rejoin_desktop::model::{Layout, Model};

fn seat(name: &str) -> Seat {
    let listen = ["/ip4/127.0.0.1/tcp/0".parse().expect("an address")];
    let node = Node::memory_builder().listen(listen);
    Seat::take(Start { node, folder: None, ticket: None, space: None, name: Some(name.into()) })
}

/// A window that keeps its data in a folder.
fn seat_in(folder: &Path) -> Seat {
    let listen = ["/ip4/127.0.0.1/tcp/0".parse().expect("an address")];
    let node = Node::builder(folder).mdns(false).listen(listen);
    Seat::take(Start {
        node,
        folder: Some(folder.into()),
        ticket: None,
        space: None,
        name: Some("Ada".into()),
    })
}

fn add(seat: &mut Seat, column: &str, title: &str) {
    seat.write(&format!("New card in {column}"), title).expect("a field");
    seat.press(Modifiers::NONE, Key::Enter);
    seat.with(title, |_| {}).expect("a card");
}

/// The titles of a column, as they are in the space.
fn column(seat: &mut Seat, column: &str) -> Vec<String> {
    let space = seat.window().board().expect("open").space().clone();
    let content = Model::new(&space).read().expect("read");
    let cards = content.cards.iter().filter(|card| card.column.title() == column);
    cards.map(|card| card.title.clone()).collect()
}

/// Two users at one board. The second joined with a ticket.
fn two() -> (Seat, Seat) {
    let (mut ada, mut bo) = (seat("Ada"), seat("Bo"));
    let space = ada.wait("board", |it| Some(it.state().board()?.space().clone())).expect("open");
    let ticket = ada.run(async move { space.ticket(Grant::Write).await }).expect("a ticket");
    bo.click("Join").expect("a button");
    bo.write("Ticket to join with", &ticket.to_string()).expect("a field");
    bo.click("Join this board").expect("a button");
    bo.gone("Join this board").expect("joined");
    ada.read("Everything on 2 devices").expect("in sync");
    bo.read("Everything on 2 devices").expect("in sync");
    (ada, bo)
}

#[test]
fn the_keyboard_moves_cards_and_undo_restores_them() {
    let mut ada = seat("Ada");
    for title in ["Milk", "Bread", "Salt"] {
        add(&mut ada, "To do", title);
    }
    ada.focus("Bread").expect("a card");
    ada.press(Modifiers::ALT, Key::ArrowUp);
    assert_eq!(column(&mut ada, "To do"), ["Bread", "Milk", "Salt"]);
    ada.press(Modifiers::ALT, Key::ArrowRight);
    ada.press(Modifiers::ALT, Key::ArrowRight);
    // The last column: there is nothing to the right of it.
    ada.press(Modifiers::ALT, Key::ArrowRight);
    assert_eq!(column(&mut ada, "Done"), ["Bread"]);

    ada.press(Modifiers::NONE, Key::F2);
    ada.write("Title of Bread", " and butter").expect("a field");
    ada.press(Modifiers::NONE, Key::Enter);
    assert_eq!(column(&mut ada, "Done"), ["Bread and butter"]);
    ada.press(Modifiers::NONE, Key::Delete);
    assert!(column(&mut ada, "Done").is_empty());

    // Undo back to the first move, then redo.
    for expected in ["Bread and butter", "Bread"] {
        ada.press(Modifiers::COMMAND, Key::Z);
        assert_eq!(column(&mut ada, "Done"), [expected]);
    }
    for _ in 0..3 {
        ada.press(Modifiers::COMMAND, Key::Z);
    }
    assert_eq!(column(&mut ada, "To do"), ["Milk", "Bread", "Salt"]);
    for _ in 0..3 {
        ada.press(Modifiers::COMMAND.plus(Modifiers::SHIFT), Key::Z);
    }
    assert_eq!(column(&mut ada, "Done"), ["Bread"]);
    ada.window().close().expect("closed");
}

fn open_title(seat: &mut Seat, title: &str) {
    seat.focus(title).expect("a card");
    seat.press(Modifiers::NONE, Key::F2);
    seat.write(&format!("Title of {title}"), "").expect("a field");
}

/// Escape saved the title, because egui takes the focus away before the field sees that key.
#[test]
fn escape_discards_an_edit_of_a_title() {
    let mut ada = seat("Ada");
    add(&mut ada, "To do", "Bread");
    open_title(&mut ada, "Bread");
    ada.write("Title of Bread", "ddd").expect("a field");
    ada.press(Modifiers::NONE, Key::Escape);
    ada.gone("Title of Bread").expect("closed");
    assert_eq!(column(&mut ada, "To do"), ["Bread"]);
    ada.with("Bread", |card| assert!(card.is_focused())).expect("a card");
    ada.window().close().expect("closed");
}

/// An open field wrote its old title back, although its user had typed nothing.
#[test]
fn an_untouched_title_field_keeps_the_rename_of_another_user() {
    let (mut ada, mut bo) = two();
    add(&mut ada, "To do", "Bread");
    open_title(&mut ada, "Bread");
    open_title(&mut bo, "Bread");
    bo.write("Title of Bread", " and butter").expect("a field");
    bo.press(Modifiers::NONE, Key::Enter);
    ada.read("Title of Bread and butter").expect("it arrives");
    ada.press(Modifiers::NONE, Key::Enter);
    assert_eq!(column(&mut ada, "To do"), ["Bread and butter"]);
    for mut seat in [ada, bo] {
        seat.window().close().expect("closed");
    }
}

/// The typed text vanished with the card.
#[test]
fn a_title_becomes_a_new_card_if_another_user_removes_its_card() {
    let (mut ada, mut bo) = two();
    add(&mut ada, "Doing", "Bread");
    open_title(&mut ada, "Bread");
    ada.write("Title of Bread", " and butter").expect("a field");
    bo.focus("Bread").expect("a card");
    bo.press(Modifiers::NONE, Key::Delete);
    ada.read("Your text is now a new card").expect("told");
    bo.read("Bread and butter").expect("it arrives");
    assert_eq!(column(&mut bo, "Doing"), ["Bread and butter"]);
    for mut seat in [ada, bo] {
        seat.window().close().expect("closed");
    }
}

/// Each start showed the first board, and closing the window dropped the title that was being typed.
#[test]
fn a_restart_shows_the_last_board_with_the_last_input() {
    let folder = std::env::temp_dir().join(format!("rejoin-restart-{}", std::process::id()));
    let mut ada = seat_in(&folder);
    ada.click("Boards of this device").expect("a button");
    ada.write("Name of a new board", "garden").expect("a field");
    ada.click("Begin a new board").expect("a button");
    ada.gone("Begin a new board").expect("begun");
    add(&mut ada, "To do", "Seeds");
    open_title(&mut ada, "Seeds");
    ada.write("Title of Seeds", " and soil").expect("a field");
    assert!(folder.join("board.json").exists(), "Ctrl-C in a terminal would lose no setting");
    ada.window().close().expect("closed");
    let mut ada = seat_in(&folder);
    let name = ada.wait("board", |it| Some(it.state().board()?.space().name().to_owned())).expect("open");
    assert_eq!(name, "garden");
    assert_eq!(column(&mut ada, "To do"), ["Seeds and soil"]);
    ada.window().close().expect("closed");
    std::fs::remove_dir_all(&folder).expect("removed");
}

#[test]
fn an_older_board_is_converted_only_after_a_warning() {
    let mut ada = seat("Ada");
    let layout = |seat: &mut Seat| seat.window().board().expect("open").content().layout;
    add(&mut ada, "To do", "Milk");
    assert_eq!(layout(&mut ada), Layout::Table, "a new board");
    ada.gone("Convert this board").expect("not offered");

    let node = ada.window().node().expect("open").clone();
    ada.run(node.create("older")).expect("a space");
    ada.click("Boards of this device").expect("a button");
    ada.click("older").expect("a button");
    ada.gone("Milk").expect("switched");
    add(&mut ada, "Doing", "Bread");
    for (answer, expected) in [("Keep it as it is", Layout::List), ("Convert for all devices", Layout::Table)]
    {
        ada.click("Convert this board…").expect("a button");
        ada.read("Older versions of this app will no longer see").expect("warned");
        assert_eq!(ada.nameless(), Vec::<String>::new());
        ada.click(answer).expect("a button");
        ada.gone(answer).expect("closed");
        ada.with("Bread", |_| {}).expect("a card");
        assert_eq!(layout(&mut ada), expected);
    }
    ada.gone("Convert this board").expect("not offered again");
    add(&mut ada, "Doing", "Salt");
    for _ in 0..2 {
        ada.focus("Bread").expect("a card");
        ada.press(Modifiers::COMMAND, Key::Z);
        assert_eq!(column(&mut ada, "Doing"), ["Bread"]);
    }
    ada.window().close().expect("closed");
}

#[test]
fn two_people_write_one_note_and_each_keeps_the_caret() {
    let (mut ada, mut bo) = two();
    ada.write("Note", "Grüße 👩‍👩‍👧 e\u{301}. ").expect("a field");
    bo.read("e\u{301}.").expect("it arrives");
    // Both type at the same time, at opposite ends of the text.
    bo.focus("Note").expect("a field");
    bo.press(Modifiers::COMMAND, Key::Home);
    for (one, other) in ["f", "r", "o", "m", " ", "A"].iter().zip(["B", "o", ":", " ", "🧈", " "]) {
        ada.write("Note", one).expect("a field");
        bo.write("Note", other).expect("a field");
    }
    let both = "Note: Bo: 🧈 Grüße 👩‍👩‍👧 e\u{301}. from A";
    ada.read(both).expect("with what Bo wrote");
    bo.read(both).expect("with what Ada wrote");
    // Each user sees the other's caret, and continues at their own.
    bo.read("Ada writing here").expect("seen");
    ada.write("Note", "da").expect("a field");
    bo.write("Note", "and ").expect("a field");
    let both = "Note: Bo: 🧈 and Grüße 👩‍👩‍👧 e\u{301}. from Ada";
    ada.read(both).expect("with what Bo wrote");
    bo.read(both).expect("with what Ada wrote");

    // Undo removes only the user's own text.
    for _ in 0..20 {
        ada.press(Modifiers::COMMAND, Key::Z);
    }
    bo.gone("Grüße").expect("taken back");
    bo.read("Note: Bo: 🧈 and ").expect("left alone");
    for mut seat in [ada, bo] {
        seat.window().close().expect("closed");
    }
}

#[test]
fn offline_changes_sync_after_reconnecting() {
    let (mut ada, mut bo) = two();
    ada.click("Offline").expect("a switch");
    bo.read("No other device is connected").expect("parted");
    add(&mut ada, "To do", "Written in a tunnel");
    // Bo has no disk, so the three changes that created the board count too.
    ada.read("Offline: 4 changes wait").expect("told");
    add(&mut bo, "To do", "Written at home");
    assert_eq!(column(&mut bo, "To do"), ["Written at home"]);
    ada.click("Offline").expect("a switch");
    for seat in [&mut ada, &mut bo] {
        seat.with("Written in a tunnel", |_| {}).expect("arrived");
        seat.with("Written at home", |_| {}).expect("arrived");
        seat.read("Everything on 2 devices, proven").expect("in sync");
    }
    for mut seat in [ada, bo] {
        seat.window().close().expect("closed");
    }
}

#[test]
fn a_damaged_board_shows_a_short_notice_and_starts_empty() {
    let folder = std::env::temp_dir().join(format!("rejoin-damaged-{}", std::process::id()));
    let mut ada = seat_in(&folder);
    add(&mut ada, "To do", "Bread");
    ada.window().close().expect("closed");
    let files = std::fs::read_dir(folder.join("spaces")).expect("a folder");
    for file in files {
        std::fs::write(file.expect("a file").path(), [7; 9000]).expect("written");
    }
    let mut ada = seat_in(&folder);
    let told = ada.read("The file of this board was damaged").expect("told");
    assert!(told.contains("`rejoin salvage`"), "{told}");
    // The board below the notice is usable.
    ada.with("New card in To do", |field| assert!(field.rect().top() < 500.0, "{:?}", field.rect()))
        .expect("a field");
    add(&mut ada, "To do", "Salt");
    ada.window().close().expect("closed");
    std::fs::remove_dir_all(&folder).expect("removed");
}

#[test]
fn connected_devices_without_the_board_are_not_counted() {
    let (mut ada, mut bo) = two();
    // Each creates a separate board. The nodes stay connected.
    for (seat, name) in [(&mut ada, "mine"), (&mut bo, "yours")] {
        seat.click("Boards of this device").expect("a button");
        seat.write("Name of a new board", name).expect("a field");
        seat.click("Begin a new board").expect("a button");
        seat.gone("Begin a new board").expect("begun");
        seat.read("No other device is connected").expect("told");
        seat.read("No other device has this board yet").expect("told");
    }
    for mut seat in [ada, bo] {
        seat.window().close().expect("closed");
    }
}

#[test]
fn the_graph_and_the_plot_show_other_devices() {
    let (mut ada, mut bo) = two();
    ada.with("Ada: equal", |_| {}).expect("a picture");
    ada.with("Ada to Bo: up", |_| {}).expect("a link");
    bo.click("Offline").expect("a switch");
    ada.with("Ada to Bo: cut", |_| {}).expect("a link");
    add(&mut ada, "To do", "Bread");
    ada.with("Bo: lacks 1", |_| {}).expect("counted");
    ada.with("Ada: here", |_| {}).expect("not known to be equal");
    ada.with("Changes missing in the last minute: 1 at most", |_| {}).expect("a plot");
    bo.click("Offline").expect("a switch");
    ada.with("Bo: equal", |_| {}).expect("together again");
    ada.with("Changes missing in the last minute: 1 at most", |_| {}).expect("it was so");
    for mut seat in [ada, bo] {
        seat.window().close().expect("closed");
    }
}

#[test]
fn an_invalid_ticket_shows_its_error() {
    let mut ada = seat("Ada");
    ada.click("Join").expect("a button");
    ada.write("Ticket to join with", "hello").expect("a field");
    ada.click("Join this board").expect("a button");
    ada.read("a ticket begins with `rejoin:`").expect("told");
    ada.focus("Ticket to join with").expect("a field");
    ada.press(Modifiers::COMMAND, Key::A);
    ada.write("Ticket to join with", "rejoin:aeqqaaaaaa").expect("a field");
    ada.click("Join this board").expect("a button");
    ada.read("the ticket is cut off").expect("told");
    ada.window().close().expect("closed");
}

#[test]
fn every_control_has_a_name() {
    let mut ada = seat("Ada");
    add(&mut ada, "Doing", "Bread");
    ada.write("New tag", "food").expect("a field");
    ada.press(Modifiers::NONE, Key::Enter);
    ada.with("Remove the tag food", |_| {}).expect("a tag");
    assert_eq!(ada.nameless(), Vec::<String>::new());
    for (dialog, inside) in [
        ("Share", "Copy the ticket"),
        ("Join", "Join this board"),
        ("You", "Your name"),
        ("Boards of this device", "Begin a new board"),
    ] {
        ada.click(dialog).expect("a button");
        ada.with(inside, |_| {}).expect("a dialog");
        assert_eq!(ada.nameless(), Vec::<String>::new(), "{dialog}");
        ada.click("Close").expect("a button");
        ada.gone(inside).expect("closed");
    }
    ada.window().close().expect("closed");
}
