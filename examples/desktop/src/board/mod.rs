//! Draws one space: cards in columns, tags, likes, the note, and the users who are present.
//!
//! A board belongs to one replica and does not depend on its window, so a window can show several. Each frame draws from
//! memory, and the space wakes the window after a change. User actions are written at once, and a background task waits for
//! the disk.

mod card;
mod columns;
mod draft;
mod note;
mod strip;

use std::sync::{Arc, Mutex, PoisonError};

use eframe::egui::{Align, Id, Key, KeyboardShortcut, Layout, Modifiers, ScrollArea, Ui, UiBuilder, vec2};
use rejoin::{Commit, Result, Space};
use tokio::runtime::Handle;

use crate::following::{Following, Screen};
use crate::model::{Content, Model};
use crate::note::Note;
use crate::people::{Other, People, Person, Spot};
use crate::theme::{GAP, WIDE};
use crate::widgets::message;
use draft::Draft;

/// Maximum number of undo steps.
const UNDO: u32 = 100;
/// Below this width, the note goes under the columns.
const BESIDE: f32 = 860.0;
const UNDO_KEY: KeyboardShortcut = KeyboardShortcut::new(Modifiers::COMMAND, Key::Z);
const REDO_KEYS: [KeyboardShortcut; 2] = [
    KeyboardShortcut::new(Modifiers::COMMAND.plus(Modifiers::SHIFT), Key::Z),
    KeyboardShortcut::new(Modifiers::COMMAND, Key::Y),
];

/// The widget of one board. Dropping it ends its background tasks; the space stays open.
pub struct Board {
    space: Space,
    model: Model,
    note: Note,
    people: People,
    person: Person,
    screen: Screen,
    runtime: Handle,
    following: Following,
    /// Tells the widgets of several boards in one window apart.
    id: Id,
    content: Arc<Content>,
    /// The number of undo steps and of redo steps.
    depth: (usize, usize),
    others: Vec<Other>,
    spot: Spot,
    draft: Option<Draft>,
    /// The widget to focus once it is drawn. Focusing a missing widget would crash the accessibility layer.
    wanted: Option<Id>,
    new_cards: [String; 3],
    new_tag: String,
    /// A message for the user. Background tasks put commit errors here.
    message: Arc<Mutex<Option<String>>>,
}

impl Board {
    /// Creates the board of a space for the local user. `node` is the node's peer id, if any. Background tasks run on
    /// `runtime`.
    pub fn new(space: Space, node: Option<String>, person: Person, runtime: &Handle) -> Self {
        let (screen, message) = (Screen::default(), Arc::default());
        let board = Self {
            model: Model::new(&space),
            note: Note::new(&space),
            people: People::new(&space, node),
            following: Following::new(&space, &screen, runtime),
            // The address is unique among the live boards.
            id: Id::new(Arc::as_ptr(&message)),
            space,
            person,
            screen,
            runtime: runtime.clone(),
            content: Arc::default(),
            depth: (0, 0),
            others: Vec::new(),
            spot: Spot::default(),
            draft: None,
            wanted: None,
            new_cards: Default::default(),
            new_tag: String::new(),
            message,
        };
        board.keep_undo();
        board
    }

    /// The space that it shows.
    pub fn space(&self) -> &Space {
        &self.space
    }

    /// The cards, tags and likes that it shows.
    pub fn content(&self) -> &Content {
        &self.content
    }

    /// The other users who are present.
    pub fn others(&self) -> &[Other] {
        &self.others
    }

    /// Changes the local user's name and colour.
    pub fn call(&mut self, person: Person) {
        self.person = person;
    }

    /// Writes pending input. Call it when the board is no longer shown.
    pub fn finish(&mut self) {
        self.end_draft();
        let outcome = self.note.refresh(true, &mut []);
        self.tell(outcome);
    }

    /// Draws the board, and handles input.
    pub fn show(&mut self, ui: &mut Ui) {
        self.screen.is(ui.ctx());
        let outcome = self.refresh(ui);
        self.tell(outcome);
        self.end_draft_of_removed_card();
        // Handle the undo keys before the note's field sees them.
        self.turn_by_keyboard(ui);
        self.spot = Spot::Board;
        ui.scope_builder(UiBuilder::new().id_salt(self.id), |ui| {
            ScrollArea::vertical().auto_shrink(false).show(ui, |ui| self.lay_out(ui));
        });
        let outcome = self.people.say(&self.person, &self.spot);
        self.tell(outcome);
    }

    fn lay_out(&mut self, ui: &mut Ui) {
        let words = self.message.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if words.is_some_and(|words| message(ui, &words)) {
            *self.message.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
        self.show_strip(ui);
        ui.add_space(GAP);
        let width = ui.available_width();
        if width < BESIDE {
            self.show_columns(ui);
            ui.add_space(WIDE);
            self.show_note(ui);
            return;
        }
        let note = (width * 0.28).clamp(260.0, 360.0);
        let down = Layout::top_down(Align::LEFT);
        ui.horizontal_top(|ui| {
            ui.spacing_mut().item_spacing.x = WIDE;
            ui.allocate_ui_with_layout(vec2(width - note - WIDE, 0.0), down, |ui| self.show_columns(ui));
            ui.allocate_ui_with_layout(vec2(note, 0.0), down, |ui| self.show_note(ui));
        });
    }

    /// Rereads what has changed since the last frame.
    fn refresh(&mut self, ui: &Ui) -> Result<()> {
        if self.following.people_changed() {
            self.others = self.people.others()?;
        }
        if self.following.rows_changed() {
            self.read()?;
            return self.refresh_note(ui, true);
        }
        self.refresh_note(ui, false)
    }

    fn read(&mut self) -> Result<()> {
        self.content = Arc::new(self.model.read()?);
        let (_, back, again) = self.space.undo_depth()?;
        self.depth = (back, again);
        Ok(())
    }

    /// Shows a local change, and waits for the disk in the background.
    fn keep<T: Send + 'static>(&mut self, commit: Commit<T>) {
        let read = self.read();
        self.tell(read);
        self.see_through(commit);
    }

    /// Waits for a commit in the background, and shows its error if it fails.
    fn see_through<T: Send + 'static>(&self, commit: Commit<T>) {
        let (message, screen) = (self.message.clone(), self.screen.clone());
        self.runtime.spawn(async move {
            if let Err(error) = commit.await {
                *message.lock().unwrap_or_else(PoisonError::into_inner) = Some(error.to_string());
                screen.wake();
            }
        });
    }

    fn tell<T>(&self, outcome: Result<T>) -> Option<T> {
        outcome.map_err(|error| self.say(error.to_string())).ok()
    }

    fn say(&self, words: String) {
        *self.message.lock().unwrap_or_else(PoisonError::into_inner) = Some(words);
    }

    /// Undoes the last change of the board, or redoes it if `again` is set.
    fn turn(&mut self, again: bool) {
        let commit = if again { self.model.redo() } else { self.model.undo() };
        if commit.value().and_then(Option::as_ref).is_some_and(|undone| undone.left > 0) {
            self.say("Not undone: another person has changed it since.".into());
        }
        self.keep(commit);
    }

    fn turn_by_keyboard(&mut self, ui: &Ui) {
        let is_in_note = ui.memory(|memory| memory.has_focus(self.note_id()));
        if !is_in_note && ui.ctx().text_edit_focused() {
            // A focused text field has its own undo.
            return;
        }
        // Check redo first: the undo shortcut also matches Shift+Z.
        let again = ui.input_mut(|input| REDO_KEYS.iter().any(|keys| input.consume_shortcut(keys)));
        let back = !again && ui.input_mut(|input| input.consume_shortcut(&UNDO_KEY));
        match (again || back, is_in_note) {
            (true, true) => self.turn_note(ui, again),
            (true, false) => self.turn(again),
            (false, _) => {}
        }
    }

    /// Enables undo.
    fn keep_undo(&self) {
        let (space, message) = (self.space.clone(), self.message.clone());
        let mut kept = Box::pin(async move {
            if let Err(error) = space.keep_undo(UNDO).await {
                *message.lock().unwrap_or_else(PoisonError::into_inner) = Some(error.to_string());
            }
        });
        // The first poll enables it. The rest only waits for the disk.
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        if kept.as_mut().poll(&mut context).is_pending() {
            self.runtime.spawn(kept);
        }
    }
}
