//! Edits the title of a card in place.

use eframe::egui::{Frame, Id, Key, Margin, Modifiers, Rect, Stroke, TextEdit, Ui};

use super::Board;
use crate::model::Card;
use crate::theme::{Colors, sheet};
use crate::widgets::name;

/// An edit of a title that is not written yet.
pub(super) struct Draft {
    /// The card as it was when the edit began. A peer may have renamed or removed it since.
    pub(super) card: Card,
    title: String,
}

impl Board {
    fn draft_id(&self, card: &str) -> Id {
        self.id.with((card, "draft"))
    }

    fn card(&self, id: &str) -> Option<&Card> {
        self.content.cards.iter().find(|card| card.id == id)
    }

    pub(super) fn begin_draft(&mut self, id: &str) {
        self.end_draft();
        self.draft = self.card(id).map(|card| Draft { card: card.clone(), title: card.title.clone() });
        self.wanted = Some(self.draft_id(id));
    }

    /// Writes the title if the user has changed it. If a peer has removed the card, the title becomes a new card.
    pub(super) fn end_draft(&mut self) {
        let Some(Draft { card, title }) = self.draft.take() else { return };
        if title == card.title || title.trim().is_empty() {
            return;
        }
        if self.card(&card.id).is_some() {
            let commit = self.model.rename(&card.id, title.trim());
            return self.keep(commit);
        }
        self.say(
            "Another person removed the card while you were writing. Your text is now a new card.".into(),
        );
        let commit = self.model.add(title.trim(), card.column);
        self.keep(commit);
    }

    pub(super) fn end_draft_of_removed_card(&mut self) {
        if self.draft.as_ref().is_some_and(|draft| self.card(&draft.card.id).is_none()) {
            self.end_draft();
        }
    }

    /// Draws the field in place of its card, and returns its rectangle.
    pub(super) fn show_draft(&mut self, ui: &mut Ui, card: &Card) -> Rect {
        let id = self.draft_id(&card.id);
        // Consume Enter first: a multiline field would treat it as input.
        let is_done = ui.memory(|memory| memory.has_focus(id))
            && ui.input_mut(|input| input.consume_key(Modifiers::NONE, Key::Enter));
        let Some(Draft { title, .. }) = &mut self.draft else { return Rect::NOTHING };
        let colors = Colors::of(ui);
        let frame =
            sheet(colors).stroke(Stroke::new(2.0, colors.focus)).inner_margin(Margin::symmetric(12, 9));
        let shown = frame.show(ui, |ui| {
            let field = TextEdit::multiline(title).id(id).desired_rows(1).desired_width(f32::INFINITY);
            ui.add(field.frame(Frame::NONE).margin(Margin::ZERO))
        });
        name(&shown.inner, &format!("Title of {}", card.title));
        self.focus_if_wanted(&shown.inner);
        // On Escape, egui has taken the focus away before the frame begins.
        let is_dropped = shown.inner.lost_focus() && ui.input(|input| input.key_pressed(Key::Escape));
        if is_dropped {
            self.draft = None;
        }
        if is_done || is_dropped {
            self.wanted = Some(self.card_id(&card.id));
        }
        if is_done || shown.inner.lost_focus() {
            self.end_draft();
        }
        shown.response.rect
    }
}
