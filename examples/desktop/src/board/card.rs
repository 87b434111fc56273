//! Draws a card: its title, the users at it, and its mouse, menu and keyboard actions.

use std::sync::Arc;

use eframe::egui::containers::menu::MenuButton;
use eframe::egui::{
    Align2, Button, FontSelection, Galley, Id, Key, KeyboardShortcut, LayerId, Modifiers, Order, Painter,
    Rect, Response, RichText, Sense, Stroke, StrokeKind, Ui, UiBuilder, Vec2, WidgetInfo, WidgetText,
    WidgetType, pos2, vec2,
};

use super::Board;
use super::columns::{Act, Lifted};
use crate::model::Card;
use crate::people::{Person, Spot};
use crate::theme::{CARD, Colors};
use crate::widgets::{flag, name, quiet};

/// The padding around the title. The menu is to its right.
const PADDING: Vec2 = vec2(12.0, 9.0);
const MENU: f32 = 30.0;
/// The keys that move a card, with the columns across and the cards down.
const STEPS: [(Key, isize, isize, &str); 4] = [
    (Key::ArrowLeft, -1, 0, "Move left"),
    (Key::ArrowRight, 1, 0, "Move right"),
    (Key::ArrowUp, 0, -1, "Move up"),
    (Key::ArrowDown, 0, 1, "Move down"),
];

impl Board {
    /// A card keeps its widget id when it moves, so it keeps the keyboard focus.
    pub(super) fn card_id(&self, card: &str) -> Id {
        self.id.with(card)
    }

    /// Draws a card, and returns its rectangle.
    pub(super) fn show_card(&mut self, ui: &mut Ui, card: &Card, acts: &mut Vec<Act>) -> Rect {
        if self.draft.as_ref().is_some_and(|draft| draft.card.id == card.id) {
            self.spot = Spot::Card(card.id.clone());
            return self.show_draft(ui, card);
        }
        let colors = Colors::of(ui);
        let width = ui.available_width();
        let text = WidgetText::from(card.title.as_str()).into_galley(
            ui,
            None,
            width - PADDING.x - MENU - 4.0,
            FontSelection::Default,
        );
        let size = vec2(width, (text.size().y + 2.0 * PADDING.y).max(38.0));
        let (rect, _) = ui.allocate_exact_size(size, Sense::hover());
        let response = ui.interact(rect, self.card_id(&card.id), Sense::click_and_drag());
        response.widget_info(|| WidgetInfo::labeled(WidgetType::Button, true, &card.title));
        self.focus_if_wanted(&response);
        response.dnd_set_drag_payload(Lifted { board: self.id, card: card.id.clone() });
        if response.dragged() {
            self.show_lifted(ui, &response, &text, colors);
        } else {
            paint(ui.painter(), rect, &text, colors, &response);
        }
        self.show_menu(ui, card, rect, acts);
        self.show_who(ui, card, &response);
        if response.has_focus() {
            self.spot = Spot::Card(card.id.clone());
            self.take_keys(ui, card, acts);
        }
        if response.clicked() {
            acts.push(Act::Edit(card.id.clone()));
        }
        rect
    }

    pub(super) fn focus_if_wanted(&mut self, response: &Response) {
        if self.wanted.take_if(|id| *id == response.id).is_some() {
            response.request_focus();
        }
    }

    /// Draws a dragged card under the pointer, and a placeholder where it was.
    fn show_lifted(&self, ui: &Ui, response: &Response, text: &Arc<Galley>, colors: &Colors) {
        ui.painter().rect_filled(response.rect, CARD, colors.line);
        let layer = LayerId::new(Order::Tooltip, response.id);
        let pointer = ui.input(|input| input.pointer.latest_pos()).unwrap_or(response.rect.center());
        let start = ui.input(|input| input.pointer.press_origin()).unwrap_or(pointer);
        let rect = response.rect.translate(pointer - start);
        paint(&ui.ctx().layer_painter(layer), rect, text, colors, response);
    }

    fn take_keys(&self, ui: &Ui, card: &Card, acts: &mut Vec<Act>) {
        for (key, across, down, _) in STEPS {
            if ui.input_mut(|input| input.consume_shortcut(&KeyboardShortcut::new(Modifiers::ALT, key))) {
                let place = self.content.step(&card.id, across, down);
                acts.extend(place.map(|place| Act::Place(card.id.clone(), place)));
            }
        }
        let pressed = |key| ui.input_mut(|input| input.consume_key(Modifiers::NONE, key));
        if pressed(Key::Delete) || pressed(Key::Backspace) {
            acts.push(Act::Remove(card.id.clone()));
        } else if pressed(Key::F2) {
            acts.push(Act::Edit(card.id.clone()));
        }
    }

    /// Draws the menu, which offers the keyboard actions to mice and screen readers.
    fn show_menu(&self, ui: &mut Ui, card: &Card, rect: Rect, acts: &mut Vec<Act>) {
        let place = Rect::from_center_size(
            pos2(rect.right() - MENU / 2.0 - 2.0, rect.top() + 19.0),
            Vec2::splat(28.0),
        );
        let mut ui = ui.new_child(UiBuilder::new().id_salt((&card.id, "menu")).max_rect(place));
        // An ellipsis would sit on the baseline, not in the middle.
        let dots = RichText::new("•••").size(7.5).color(Colors::of(&ui).soft);
        let (button, _) =
            MenuButton::from_button(quiet(dots).min_size(Vec2::splat(28.0))).ui(&mut ui, |ui| {
                if ui.button("Rename").clicked() {
                    acts.push(Act::Edit(card.id.clone()));
                }
                for (_, across, down, words) in STEPS {
                    let place = self.content.step(&card.id, across, down);
                    if ui.add_enabled(place.is_some(), Button::new(words)).clicked() {
                        acts.extend(place.map(|place| Act::Place(card.id.clone(), place)));
                    }
                }
                if ui.button("Remove").clicked() {
                    acts.push(Act::Remove(card.id.clone()));
                }
            });
        name(&button, &format!("What to do with {}", card.title));
    }

    fn at(&self, card: &str) -> impl Iterator<Item = &Person> {
        let others =
            self.others.iter().filter(move |other| matches!(&other.spot, Spot::Card(at) if at == card));
        others.map(|other| &other.person)
    }

    /// Draws the names of the users at a card, on its upper edge.
    fn show_who(&self, ui: &Ui, card: &Card, response: &Response) {
        let colors = Colors::of(ui);
        let Some(first) = self.at(&card.id).next() else { return };
        let line = Stroke::new(2.0, colors.person(first.color));
        ui.painter().rect_stroke(response.rect, CARD, line, StrokeKind::Inside);
        let mut at = response.rect.right_top() + vec2(-10.0, 1.0);
        for person in self.at(&card.id) {
            at.x = flag(ui.painter(), colors, person, at, Align2::RIGHT_CENTER).left() - 3.0;
        }
        let names: Vec<&str> = self.at(&card.id).map(|person| person.name.as_str()).collect();
        let words = format!("Here: {}", names.join(", "));
        ui.ctx().accesskit_node_builder(response.id, |node| node.set_description(words));
    }
}

fn paint(painter: &Painter, rect: Rect, text: &Arc<Galley>, colors: &Colors, response: &Response) {
    let line = match (response.has_focus(), response.hovered() || response.dragged()) {
        (true, _) => Stroke::new(2.0, colors.focus),
        (false, true) => Stroke::new(1.0, colors.edge),
        (false, false) => Stroke::new(1.0, colors.line),
    };
    painter.rect(rect, CARD, colors.surface, line, StrokeKind::Inside);
    painter.galley(rect.min + PADDING, text.clone(), colors.ink);
}
