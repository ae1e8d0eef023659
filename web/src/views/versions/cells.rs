//! Draws the entries of a vector as cells. A version's own write is the solid cell.

use quorate_core::id::ActorId;

use super::history::{Actor, History, Version};
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Style, Token};
use crate::render::text_box::{fit, text_width};

/// The space between two cells, in font sizes.
const GAP: f64 = 0.2;
const WEIGHT: u16 = 600;

/// One entry of a vector.
pub(super) struct Cell {
    pub(super) text: String,
    pub(super) is_own: bool,
    pub(super) is_zero: bool,
}

impl Cell {
    /// Returns its width with the gap, in font sizes.
    fn width(&self) -> f64 {
        text_width(&self.text, 1.0, WEIGHT) + 0.6 + GAP
    }

    pub(super) fn draw(&self, list: &mut DrawList, area: Area, font: f64) {
        let (opacity, ink) = match (self.is_own, self.is_zero) {
            (true, _) => (1.0, Token::OnDisc),
            (false, false) => (0.26, Token::OnSegment),
            (false, true) => (0.1, Token::OnSegment),
        };
        list.push(area.rounded(0.3 * font), Style::fill(Token::Node2).opacity(opacity));
        let weight = if self.is_zero { 400 } else { WEIGHT };
        list.label(area.center(), fit(&self.text, font, weight, area.width), font, weight, Align::Middle, ink);
    }
}

/// A vector as a row of cells.
pub(super) struct Row(Vec<Cell>);

impl Row {
    /// Builds the row from each actor's entry. If it is wider than `width_max` font sizes, entries are omitted: first
    /// the zeros, and never the version's `own`.
    pub(super) fn new(
        history: &History<'_>,
        entry: impl Fn(ActorId) -> String,
        own: Option<ActorId>,
        width_max: f64,
    ) -> Self {
        let cell = |actor: &Actor| {
            let entry = entry(actor.id);
            let (is_own, is_zero) = (own == Some(actor.id), entry == "0" || entry == "?");
            Cell { text: format!("{}:{entry}", actor.badge()), is_own, is_zero }
        };
        let mut row = Self(history.actors.iter().map(cell).collect());
        let mut omitted = None;
        while row.0.len() > 1 && row.width() + omitted.as_ref().map_or(0.0, Cell::width) > width_max {
            let least = row.0.iter().enumerate().max_by_key(|(_, cell)| (!cell.is_own, cell.is_zero));
            row.0.remove(least.map_or(0, |(index, _)| index));
            let text = format!("+{}", history.actors.len() - row.0.len());
            omitted = Some(Cell { text, is_own: false, is_zero: true });
        }
        row.0.extend(omitted);
        row
    }

    pub(super) fn of(history: &History<'_>, version: &Version, width_max: f64) -> Self {
        Self::new(history, |actor| history.entry_of(version, actor), Some(version.dot.actor), width_max)
    }

    /// Returns its least width, in font sizes.
    pub(super) fn width(&self) -> f64 {
        self.0.iter().map(Cell::width).sum::<f64>() - GAP
    }

    /// Draws it, stretched to fill an area.
    pub(super) fn draw(&self, list: &mut DrawList, area: Area, font: f64) {
        let stretch = (area.width + GAP * font) / (self.width() + GAP);
        let mut left = area.left;
        for cell in &self.0 {
            let width = cell.width() * stretch - GAP * font;
            cell.draw(list, Area { left, width, ..area }, font);
            left += width + GAP * font;
        }
    }
}
