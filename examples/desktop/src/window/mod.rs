//! The main window: a board, its sync status, and the dialogs for sharing.

mod devices;
mod dialogs;
mod opening;
mod top;

use std::collections::BTreeMap;
use std::time::Duration;

use eframe::egui::{
    Align, Button, CentralPanel, Context, Frame, Key, Layout, Margin, Modifiers, Panel, RichText, Ui, vec2,
};
use rejoin::{Error, Node, Result, Space};
use tokio::runtime::Handle;

use crate::board::Board;
use crate::following::{Figures, Screen};
use crate::later::Later;
use crate::people::Person;
use crate::settings::Settings;
use crate::theme::{self, Colors, WIDE};
use devices::Devices;
use dialogs::Dialog;
pub use opening::Start;

/// In a narrower window there is no room for the other devices.
const ROOMY: f32 = 700.0;

/// The main window.
pub struct Window {
    runtime: Handle,
    start: Start,
    settings: Settings,
    /// The settings as they were last written.
    saved: Option<Settings>,
    state: State,
    dialog: Option<Dialog>,
    /// A board that is being created, joined or converted.
    arriving: Option<Later<Result<Space>>>,
}

enum State {
    /// Until the first frame.
    Begun,
    Opening(Later<Result<(Node, Space)>>),
    Failed(Error),
    Open(Box<Open>),
}

/// An open node, and the board that is shown.
struct Open {
    node: Node,
    board: Board,
    figures: Figures,
    /// The users seen so far, by peer id, so that an offline device keeps its name.
    people: BTreeMap<String, Person>,
    devices: Devices,
    is_paused: bool,
    /// Whether the board has known peers, for example from a ticket.
    is_invited: bool,
    news: Option<String>,
    runtime: Handle,
}

impl Open {
    fn new(node: Node, space: Space, settings: &Settings, runtime: &Handle, window: &Context) -> Self {
        let screen = Screen::default();
        screen.is(window);
        Self {
            figures: Figures::of(&space, &screen, runtime),
            news: opening::news(&space),
            is_invited: space.known_peers().is_ok_and(|peers| !peers.is_empty()),
            board: Board::new(space, Some(node.id().to_string()), settings.person(), runtime),
            people: BTreeMap::new(),
            devices: Devices::default(),
            is_paused: node.is_paused(),
            node,
            runtime: runtime.clone(),
        }
    }

    /// Pauses or resumes networking.
    fn pause(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
        let node = self.node.clone();
        self.runtime.spawn(async move {
            // An error means that the node is closed or has no network, so there is nothing to pause.
            let _ = if is_paused { node.pause().await } else { node.resume().await };
        });
    }
}

impl Window {
    /// Creates a window, which opens its node in the first frame. Background tasks run on `runtime`.
    pub fn new(start: Start, runtime: &Handle) -> Self {
        let mut settings = Settings::read(start.folder.as_deref());
        settings.name = start.name.clone().unwrap_or(settings.name);
        Self {
            runtime: runtime.clone(),
            start,
            settings,
            saved: None,
            state: State::Begun,
            dialog: None,
            arriving: None,
        }
    }

    /// The node, once it is open.
    pub fn node(&self) -> Option<&Node> {
        self.open().map(|open| &open.node)
    }

    /// The board, once it is open.
    pub fn board(&self) -> Option<&Board> {
        self.open().map(|open| &open.board)
    }

    fn open(&self) -> Option<&Open> {
        match &self.state {
            State::Open(open) => Some(open),
            _ => None,
        }
    }

    /// Draws everything.
    pub fn show(&mut self, ui: &mut Ui) {
        ui.ctx().set_theme(self.settings.look);
        match &mut self.state {
            State::Begun => {
                theme::apply(ui.ctx());
                self.begin(ui.ctx());
            }
            State::Opening(opened) => match opened.take() {
                Some(Ok((node, space))) => {
                    let open = Open::new(node, space, &self.settings, &self.runtime, ui.ctx());
                    self.state = State::Open(Box::new(open));
                }
                Some(Err(error)) => self.state = State::Failed(error),
                None => {}
            },
            State::Failed(_) | State::Open(_) => {}
        }
        match &self.state {
            State::Begun | State::Opening(_) => show_alone(ui, |ui| drop(ui.label("Opening the board."))),
            State::Failed(error) => {
                if show_failure(ui, error) {
                    self.begin(ui.ctx());
                }
            }
            State::Open(_) => self.show_open(ui),
        }
        self.save_settings();
    }

    /// Writes each change at once, because Ctrl-C in a terminal ends the program without closing the window.
    fn save_settings(&mut self) {
        let (State::Open(open), Some(folder)) = (&self.state, &self.start.folder) else { return };
        self.settings.board = Some(open.board.space().id().to_string());
        if self.saved.as_ref() != Some(&self.settings) {
            // If this fails, only the settings are lost.
            let _ = self.settings.write(folder);
            self.saved = Some(self.settings.clone());
        }
    }

    fn begin(&mut self, window: &Context) {
        let opened = self.start.clone().open(self.settings.board.clone());
        self.state = State::Opening(Later::new(&self.runtime, window, opened));
    }

    fn show_open(&mut self, ui: &mut Ui) {
        let State::Open(open) = &mut self.state else { return };
        for other in open.board.others() {
            if let Some(peer) = &other.peer {
                open.people.insert(peer.clone(), other.person.clone());
            }
        }
        let colors = Colors::of(ui);
        let margin = Margin::symmetric(20, 10);
        let status = open.figures.latest();
        // Record also while the panel is hidden, because the plot shows the past.
        open.devices.note(status.as_ref(), Duration::from_secs_f64(ui.input(|input| input.time)));
        Panel::top("top")
            .show_separator_line(false)
            .frame(Frame::new().fill(colors.ground).inner_margin(margin))
            .show(ui, |ui| {
                let asked = top::show(ui, open, status.as_ref(), &mut self.settings);
                self.dialog = asked.or(self.dialog.take());
            });
        if self.settings.devices && ui.available_width() > ROOMY {
            let frame = Frame::new().fill(colors.ground).inner_margin(Margin {
                left: 0,
                right: 20,
                top: 12,
                bottom: 12,
            });
            Panel::right("devices")
                .show_separator_line(false)
                .frame(frame)
                .resizable(false)
                .exact_size(300.0)
                .show(ui, |ui| devices::show(ui, open, &self.settings.person(), status.as_ref()));
        }
        let frame = Frame::new().fill(colors.ground).inner_margin(Margin::symmetric(20, 12));
        CentralPanel::default().frame(frame).show(ui, |ui| {
            if let Some(news) = &open.news
                && crate::widgets::message(ui, news)
            {
                open.news = None;
            }
            if open.board.content().is_convertible() {
                self.dialog = dialogs::offer_conversion(ui).or(self.dialog.take());
            }
            open.board.show(ui);
        });
        self.show_dialog(ui);
        self.take_keys(ui);
    }

    /// Handles the global keyboard shortcuts.
    fn take_keys(&mut self, ui: &Ui) {
        let pressed = |key| ui.input_mut(|input| input.consume_key(Modifiers::COMMAND, key));
        if pressed(Key::I) {
            self.dialog = self.open().map(|open| Dialog::share(open, &self.runtime, ui.ctx()));
        } else if pressed(Key::J) {
            self.dialog = Some(Dialog::join());
        } else if pressed(Key::Comma) {
            self.dialog = Some(Dialog::You);
        }
    }

    /// Shows another board of this device.
    fn switch(&mut self, window: &Context, space: Space) {
        let State::Open(open) = &mut self.state else { return };
        open.board.finish();
        let node = open.node.clone();
        **open = Open::new(node, space, &self.settings, &self.runtime, window);
    }

    /// Writes pending changes and releases the data directory. This blocks on the disk, so call it after the window has
    /// closed.
    pub fn close(&mut self) -> Result<()> {
        let State::Open(mut open) = std::mem::replace(&mut self.state, State::Begun) else { return Ok(()) };
        open.board.finish();
        self.runtime.block_on(open.node.close())
    }
}

/// Draws something in the middle of an empty window.
fn show_alone(ui: &mut Ui, show: impl FnOnce(&mut Ui)) {
    let frame = Frame::new().fill(Colors::of(ui).ground).inner_margin(Margin::same(32));
    CentralPanel::default().frame(frame).show(ui, |ui| {
        ui.add_space(ui.available_height() * 0.2);
        let width = ui.available_width().min(560.0);
        let layout = Layout::top_down(Align::LEFT);
        ui.horizontal(|ui| {
            ui.add_space((ui.available_width() - width) / 2.0);
            ui.allocate_ui_with_layout(vec2(width, 0.0), layout, show);
        });
    });
}

/// Shows an error with advice. Returns whether the user wants to retry.
fn show_failure(ui: &mut Ui, error: &Error) -> bool {
    let mut again = false;
    show_alone(ui, |ui| {
        ui.spacing_mut().item_spacing.y = WIDE;
        ui.heading("The board cannot be opened");
        ui.label(error.to_string());
        ui.label(RichText::new(opening::advice(error)).color(Colors::of(ui).soft));
        again = ui.add(Button::new("Try again")).clicked();
    });
    again
}
