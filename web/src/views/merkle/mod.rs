//! The Merkle trees of one slice at two replicas, side by side, descended along one path to a key that differs.
//!
//! `pair` chooses the trees, and `descent` compares them. `trees`, `grid` and `exchange` draw the parts that `layout`
//! places, and `report` states the same as text and facts.

mod descent;
mod exchange;
mod grid;
mod layers;
mod layout;
mod pair;
mod report;
#[cfg(test)]
mod tests;
mod trees;

use quorate_core::time::Time;

use self::descent::Descent;
use self::layout::Layout;
pub use self::pair::wanted;
use super::common::drawing::{Drawing, Size};
use super::common::sheet::Sheet;
use crate::model::Model;
use crate::render::draw_list::{Align, Point, Token};
use crate::render::text_box::fit;

/// The drawing of Merkle trees.
pub const DRAWING: Drawing =
    Drawing { draw, is_animated: false, layers: &layers::ALL, facts: report::facts, controls: Some(pair::selectors) };

fn draw(model: &Model, size: Size, now: Time) -> Sheet {
    let Some(view) = &model.trees else {
        let message =
            if model.view.nodes.len() == 1 { "Add a node to compare two trees." } else { "Loading the trees …" };
        let mut sheet = Sheet::only_words(message);
        sheet.list.label(size.center(), message, size.font(), 400, Align::Middle, Token::Ink2);
        return sheet;
    };
    let descent = Descent::of(model, view);
    let shows = |layer| model.focus.shows(layer);
    let cost = descent.cost().filter(|_| shows(&layers::BYTES));
    let note = report::note(model, &descent);
    let layout = Layout::new(size, descent.rows.len(), cost.is_some(), note.is_some());
    let mut sheet = Sheet { words: report::words(model, &descent), ..Sheet::default() };
    trees::draw_names(&mut sheet, model, &descent, &layout);
    if shows(&layers::EXCHANGE) && descent.rows.len() > 1 {
        exchange::draw_messages(&mut sheet.list, &descent, &layout, now);
    } else if shows(&layers::GRID) {
        grid::draw(&mut sheet.list, &descent, &layout);
    }
    trees::draw(&mut sheet, &descent, &layout);
    if let Some(cost) = cost {
        exchange::draw_cost(&mut sheet.list, &cost, &layout);
    }
    if let Some(note) = note {
        let (font, at) = (layout.font, Point::new(size.center().x, layout.note_y));
        let at = if descent.rows.len() > 1 { at } else { size.center() };
        sheet.list.label(at, fit(&note, font, 400, size.width - font), font, 400, Align::Middle, Token::Ink2);
    }
    sheet
}
