//! Draws the columns with their cards, and handles drops.

use eframe::egui::{DragAndDrop, Id, Key, Rect, RichText, TextEdit, Ui};

use super::Board;
use crate::model::{Column, Place};
use crate::theme::{Colors, FIELD, GAP, WIDE, tray};
use crate::widgets::name;

/// Below this width, the columns are stacked.
const BESIDE: f32 = 480.0;

/// A user's action on a card. Actions run after all cards are drawn.
pub(super) enum Act {
    Edit(String),
    Remove(String),
    Place(String, Place),
}

/// A dragged card. It can be dropped only on its own board.
pub(super) struct Lifted {
    pub(super) board: Id,
    pub(super) card: String,
}

impl Board {
    pub(super) fn show_columns(&mut self, ui: &mut Ui) {
        let mut acts = Vec::new();
        if ui.available_width() < BESIDE {
            for (index, column) in Column::ALL.into_iter().enumerate() {
                self.show_column(ui, index, column, &mut acts);
            }
        } else {
            ui.spacing_mut().item_spacing.x = WIDE;
            ui.columns(Column::ALL.len(), |uis| {
                for (index, (ui, column)) in uis.iter_mut().zip(Column::ALL).enumerate() {
                    ui.spacing_mut().item_spacing.x = GAP;
                    self.show_column(ui, index, column, &mut acts);
                }
            });
        }
        for act in acts {
            self.act(act);
        }
    }

    fn show_column(&mut self, ui: &mut Ui, index: usize, column: Column, acts: &mut Vec<Act>) {
        let (colors, content) = (Colors::of(ui), self.content.clone());
        let mut places = Vec::new();
        let tray = tray(colors).show(ui, |ui| {
            ui.set_width(ui.available_width());
            ui.horizontal(|ui| {
                ui.add_space(4.0);
                ui.label(RichText::new(column.title()).size(15.5).color(colors.ink));
                ui.label(RichText::new(content.of(column).count().to_string()).color(colors.soft));
            });
            for card in content.of(column) {
                let rect = self.show_card(ui, card, acts);
                places.push((&card.id, rect));
            }
            self.show_new_card(ui, index, column);
        });
        let Some(lifted) = tray.response.dnd_hover_payload::<Lifted>().filter(|it| it.board == self.id)
        else {
            return;
        };
        places.retain(|(id, _)| **id != lifted.card);
        let pointer = ui.input(|input| input.pointer.hover_pos()).unwrap_or_default();
        let next = places.iter().position(|(_, rect)| pointer.y < rect.center().y);
        let top = tray.response.rect.top() + 44.0;
        show_gap(ui, tray.response.rect, gap(&places, next, top), colors);
        if ui.input(|input| input.pointer.any_released()) {
            DragAndDrop::clear_payload(ui.ctx());
            let before = next.map(|next| places[next].0.clone());
            acts.push(Act::Place(lifted.card.clone(), Place { column, before }));
        }
    }

    fn show_new_card(&mut self, ui: &mut Ui, index: usize, column: Column) {
        let id = self.id.with(("new card", index));
        let title = &mut self.new_cards[index];
        let field = TextEdit::singleline(title)
            .id(id)
            .hint_text("Add a card")
            .desired_width(f32::INFINITY)
            .margin(FIELD);
        let response = ui.add(field);
        name(&response, &format!("New card in {}", column.title()));
        let title = title.trim();
        if response.lost_focus() && ui.input(|input| input.key_pressed(Key::Enter)) && !title.is_empty() {
            let commit = self.model.add(title, column);
            if commit.is_made() {
                self.new_cards[index].clear();
            }
            self.keep(commit);
            // Keep the focus, because users often add several cards.
            response.request_focus();
        }
    }

    fn act(&mut self, act: Act) {
        match act {
            Act::Edit(id) => self.begin_draft(&id),
            Act::Remove(id) => {
                self.pass_focus(&id);
                let commit = self.model.remove(&id);
                self.keep(commit);
            }
            Act::Place(id, place) => {
                let commit = self.model.place(&id, &place);
                self.keep(commit);
            }
        }
    }

    /// Moves the focus from a removed card to the next card of its column, or to the previous one.
    fn pass_focus(&mut self, id: &str) {
        let Some(card) = self.content.cards.iter().find(|card| card.id == id) else { return };
        let ids: Vec<&str> = self.content.of(card.column).map(|card| card.id.as_str()).collect();
        let at = ids.iter().position(|other| *other == id).unwrap_or_default();
        let next = ids.get(at + 1).or_else(|| ids.get(at.checked_sub(1)?));
        self.wanted = next.map(|next| self.card_id(next));
    }
}

/// Returns the height of the gap in which a dragged card would land.
fn gap(places: &[(&String, Rect)], next: Option<usize>, top: f32) -> f32 {
    match next {
        Some(next) => places[next].1.top() - GAP / 2.0,
        None => places.last().map_or(top, |(_, rect)| rect.bottom() + GAP / 2.0),
    }
}

fn show_gap(ui: &Ui, column: Rect, y: f32, colors: &Colors) {
    let line = column.shrink(12.0).x_range();
    ui.painter().hline(line, y, (3.0, colors.focus));
}
