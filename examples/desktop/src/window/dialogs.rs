//! The dialogs: share, join, boards, conversion and user settings.

use eframe::egui::{
    Button, Color32, Context, Id, Key, Modal, Rect, Response, RichText, Sense, Stroke, StrokeKind, TextEdit,
    TextStyle, Ui, Vec2, WidgetInfo, WidgetType, pos2, vec2,
};
use fast_qr::{ECL, QRBuilder, QRCode};
use rejoin::{Grant, Result, Space, Ticket};
use tokio::runtime::Handle;

use super::{Open, State, Window};
use crate::later::Later;
use crate::model::Model;
use crate::people::COLORS;
use crate::settings::{Look, Settings};
use crate::theme::{Colors, FIELD, GAP};
use crate::widgets::name;

const WIDTH: f32 = 400.0;
/// The quiet zone around a QR code, in modules. Phones cannot find the code without it.
const QUIET: usize = 4;

pub(super) enum Dialog {
    Share { asked: Later<Result<Ticket>>, ticket: Option<Result<Invitation, String>>, is_copied: bool },
    Join { text: String, error: Option<String> },
    Boards { new: String, error: Option<String> },
    Convert { error: Option<String> },
    You,
}

/// A ticket as text and as a QR code.
pub(super) struct Invitation {
    text: String,
    /// Some 30 kB.
    code: Option<Box<QRCode>>,
}

impl Invitation {
    fn new(ticket: &Ticket) -> Self {
        let text = ticket.to_string();
        // QR codes have a more compact mode for upper case.
        let code = QRBuilder::new(text.to_ascii_uppercase()).ecl(ECL::L).build().ok().map(Box::new);
        Self { text, code }
    }
}

/// What happens after a dialog's frame.
enum Next {
    Stay,
    Close,
    /// Shows another board.
    Show(Space),
    /// Shows a board once it is created, joined or converted.
    Await(Later<Result<Space>>),
}

impl Dialog {
    pub(super) fn share(open: &Open, runtime: &Handle, window: &Context) -> Self {
        let space = open.board.space().clone();
        let asked = Later::new(runtime, window, async move { space.ticket(Grant::Write).await });
        Self::Share { asked, ticket: None, is_copied: false }
    }

    pub(super) const fn join() -> Self {
        Self::Join { text: String::new(), error: None }
    }

    pub(super) const fn boards() -> Self {
        Self::Boards { new: String::new(), error: None }
    }

    /// Shows an error in the dialog.
    fn fail(&mut self, why: String) {
        if let Self::Join { error, .. } | Self::Boards { error, .. } | Self::Convert { error } = self {
            *error = Some(why);
        }
    }
}

impl Window {
    pub(super) fn show_dialog(&mut self, ui: &Ui) {
        match self.arriving.as_mut().and_then(Later::take) {
            Some(Ok(space)) => {
                (self.arriving, self.dialog) = (None, None);
                self.switch(ui.ctx(), space);
            }
            Some(Err(error)) => {
                self.arriving = None;
                self.dialog.iter_mut().for_each(|dialog| dialog.fail(error.to_string()));
            }
            None => {}
        }
        let (Some(mut dialog), State::Open(open)) = (self.dialog.take(), &mut self.state) else { return };
        let before = self.settings.clone();
        let shown = Modal::new(Id::new("dialog")).show(ui.ctx(), |ui| {
            ui.set_width(WIDTH.min(ui.ctx().content_rect().width() - 72.0));
            ui.spacing_mut().item_spacing.y = 10.0;
            match &mut dialog {
                Dialog::Share { asked, ticket, is_copied } => {
                    let arrived = asked.take().map(|ticket| ticket.map(|ticket| Invitation::new(&ticket)));
                    *ticket = arrived.map(|it| it.map_err(|error| error.to_string())).or(ticket.take());
                    show_share(ui, ticket.as_ref(), is_copied)
                }
                Dialog::Join { text, error } => show_join(ui, open, text, error),
                Dialog::Boards { new, error } => show_boards(ui, open, new, error),
                Dialog::Convert { error } => show_convert(ui, open, error.as_ref()),
                Dialog::You => show_you(ui, &mut self.settings),
            }
        });
        if self.settings != before {
            open.board.call(self.settings.person());
        }
        match shown.inner {
            Next::Stay if !shown.should_close() => self.dialog = Some(dialog),
            Next::Stay | Next::Close => {}
            Next::Show(space) => self.switch(ui.ctx(), space),
            Next::Await(space) => (self.arriving, self.dialog) = (Some(space), Some(dialog)),
        }
    }
}

fn title(ui: &mut Ui, title: &str, words: &str) {
    ui.heading(title);
    ui.label(RichText::new(words).color(Colors::of(ui).soft));
}

fn trouble(ui: &mut Ui, error: Option<&String>) {
    if let Some(error) = error {
        ui.label(RichText::new(error).color(Colors::of(ui).note));
    }
}

fn close(ui: &mut Ui) -> Next {
    if ui.button("Close").clicked() { Next::Close } else { Next::Stay }
}

fn show_share(ui: &mut Ui, ticket: Option<&Result<Invitation, String>>, is_copied: &mut bool) -> Next {
    title(
        ui,
        "Share this board",
        "Any device with this ticket can read and write the board. Send it as you would a password.",
    );
    match ticket {
        None => drop(ui.label("Looking where this device can be reached.")),
        Some(Err(error)) => trouble(ui, Some(error)),
        Some(Ok(invitation)) => {
            if let Some(code) = &invitation.code {
                show_code(ui, code);
            }
            // A read-only field, so that the user can select the ticket.
            let mut text = invitation.text.as_str();
            let field = TextEdit::multiline(&mut text).font(TextStyle::Monospace).desired_rows(3);
            name(&ui.add(field.desired_width(f32::INFINITY).margin(FIELD)), "Ticket");
            let words = if *is_copied { "✔ Copied" } else { "Copy the ticket" };
            if ui.add(Button::new(words)).clicked() {
                ui.ctx().copy_text(invitation.text.clone());
                *is_copied = true;
            }
        }
    }
    close(ui)
}

/// Draws the QR code, dark on light in both themes.
fn show_code(ui: &mut Ui, code: &QRCode) {
    let modules = code.size + 2 * QUIET;
    let module = (ui.available_width().min(300.0) / modules as f32).floor().max(2.0);
    let size = Vec2::splat(module * modules as f32);
    ui.vertical_centered(|ui| {
        let (rect, response) = ui.allocate_exact_size(size, Sense::hover());
        response
            .widget_info(|| WidgetInfo::labeled(WidgetType::Image, true, "The ticket as a code for a phone"));
        ui.painter().rect_filled(rect, 8.0, Color32::WHITE);
        for (row, column) in (0..code.size).flat_map(|row| (0..code.size).map(move |column| (row, column))) {
            if code[row][column].value() {
                let at = vec2((column + QUIET) as f32, (row + QUIET) as f32) * module;
                ui.painter().rect_filled(
                    Rect::from_min_size(rect.min + at, Vec2::splat(module)),
                    0.0,
                    Color32::BLACK,
                );
            }
        }
    });
}

fn show_join(ui: &mut Ui, open: &Open, text: &mut String, error: &mut Option<String>) -> Next {
    let words = "Paste the ticket that you received. This works offline too: the cards arrive when a device connects.";
    title(ui, "Join a board", words);
    let field = TextEdit::multiline(text).font(TextStyle::Monospace).hint_text("rejoin:").desired_rows(4);
    let response = ui.add(field.desired_width(f32::INFINITY).margin(FIELD));
    name(&response, "Ticket to join with");
    if ui.memory(|memory| memory.focused().is_none()) {
        response.request_focus();
    }
    if response.changed() {
        *error = None;
    }
    trouble(ui, error.as_ref());
    if ui.add_enabled(!text.trim().is_empty(), Button::new("Join this board")).clicked() {
        match text.parse::<Ticket>() {
            Ok(ticket) => {
                let node = open.node.clone();
                return Next::Await(Later::new(
                    &open.runtime,
                    ui.ctx(),
                    async move { node.join(&ticket).await },
                ));
            }
            Err(why) => *error = Some(why.to_string()),
        }
    }
    close(ui)
}

fn show_boards(ui: &mut Ui, open: &Open, new: &mut String, error: &mut Option<String>) -> Next {
    title(ui, "Boards", "Those of this device.");
    for space in open.node.spaces() {
        let is_shown = space.id() == open.board.space().id();
        let button = Button::new(space.name()).selected(is_shown).min_size(vec2(ui.available_width(), 32.0));
        if ui.add(button).clicked() {
            return Next::Show(space);
        }
    }
    let response =
        ui.add(TextEdit::singleline(new).hint_text("board-2").desired_width(f32::INFINITY).margin(FIELD));
    name(&response, "Name of a new board");
    trouble(ui, error.as_ref());
    let is_entered = response.lost_focus() && ui.input(|input| input.key_pressed(Key::Enter));
    let is_pressed = ui.add_enabled(!new.trim().is_empty(), Button::new("Begin a new board")).clicked();
    if is_pressed || is_entered {
        let (node, name) = (open.node.clone(), new.trim().to_owned());
        return Next::Await(Later::new(
            &open.runtime,
            ui.ctx(),
            async move { Model::create(&node, &name).await },
        ));
    }
    close(ui)
}

/// Draws the line that offers the conversion. Returns the dialog if the user asked for it.
pub(super) fn offer_conversion(ui: &mut Ui) -> Option<Dialog> {
    let line = ui.horizontal_wrapped(|ui| {
        let is_asked = ui.button("Convert this board…").clicked();
        ui.label(RichText::new("This board has the layout of older versions.").color(Colors::of(ui).soft));
        is_asked
    });
    line.inner.then_some(Dialog::Convert { error: None })
}

fn show_convert(ui: &mut Ui, open: &Open, error: Option<&String>) -> Next {
    let words = "The cards move to a table and the note to a faster text, on all devices. Two people can then edit different fields of a card, and \
                 both changes stay.";
    title(ui, "Convert this board?", words);
    let warning = "Older versions of this app will no longer see changes of cards and the note. Update all devices first.";
    ui.label(RichText::new(warning).color(Colors::of(ui).note));
    ui.label("You cannot undo the conversion, or your edits before it.");
    trouble(ui, error);
    if ui.button("Convert for all devices").clicked() {
        let space = open.board.space().clone();
        let converted = async move { Model::new(&space).convert().await.map(|()| space) };
        return Next::Await(Later::new(&open.runtime, ui.ctx(), converted));
    }
    if ui.button("Keep it as it is").clicked() { Next::Close } else { Next::Stay }
}

fn show_you(ui: &mut Ui, settings: &mut Settings) -> Next {
    title(ui, "You", "What the others see of you.");
    let field = ui.add(
        TextEdit::singleline(&mut settings.name).desired_width(f32::INFINITY).margin(FIELD).char_limit(40),
    );
    name(&field, "Your name");
    ui.horizontal(|ui| {
        for color in 0..COLORS {
            if show_swatch(ui, color, settings.color == color).clicked() {
                settings.color = color;
            }
        }
    });
    ui.add_space(GAP);
    ui.horizontal(|ui| {
        for (look, words) in [(Look::System, "As the system"), (Look::Light, "Light"), (Look::Dark, "Dark")] {
            ui.selectable_value(&mut settings.look, look, words);
        }
    });
    ui.add_space(GAP);
    let keys = "Tab and arrows: go around · Enter: rename a card · Alt and arrows: move it · Delete: remove it · \
                Ctrl+Z, Ctrl+Shift+Z: undo, redo · Ctrl+I: share · Ctrl+J: join";
    ui.label(RichText::new(keys).small().color(Colors::of(ui).soft));
    close(ui)
}

fn show_swatch(ui: &mut Ui, color: u8, is_chosen: bool) -> Response {
    let (rect, response) = ui.allocate_exact_size(Vec2::splat(34.0), Sense::click());
    let words = format!("Colour {}", color + 1);
    response.widget_info(|| WidgetInfo::selected(WidgetType::RadioButton, true, is_chosen, &words));
    let colors = Colors::of(ui);
    ui.painter().circle_filled(rect.center(), 13.0, colors.person(color));
    if is_chosen {
        let tick = [vec2(-5.0, 0.0), vec2(-1.5, 4.0), vec2(5.5, -4.5)].map(|at| rect.center() + at);
        ui.painter().line(tick.map(|at| pos2(at.x, at.y)).to_vec(), Stroke::new(2.5, colors.on));
    }
    if response.has_focus() {
        ui.painter().rect_stroke(rect, 17.0, Stroke::new(2.0, colors.focus), StrokeKind::Inside);
    }
    response
}
