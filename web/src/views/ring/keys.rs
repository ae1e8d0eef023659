//! The stored keys, as dots inside the band at their positions. Keys that are close together form rows.

use std::collections::BTreeMap;
use std::f64::consts::TAU;

use quorate_core::hash::Position;
use quorate_core::view::RingView;

use super::layers;
use super::layout::Layout;
use super::owner_style;
use super::ownership::{Change, angle, owner_at};
use crate::model::{Model, Selection};
use crate::render::draw_list::{Shape, Style, Token};
use crate::views::common::sheet::{Sheet, Spot};

/// The most dots that are drawn. Of more keys, an even sample is shown.
pub(super) const DOTS_MAX: usize = 600;

/// Returns the style of a key's dot. One that moved has an outline, so that colour is not the only signal.
pub(super) fn dot_style(colour: Token, has_moved: bool, radius: f64) -> Style {
    if has_moved { Style::stroke(Token::Ink, (radius * 0.3).max(1.2)).filled(colour) } else { Style::fill(colour) }
}

/// Draws the dots. `change` is the layout change to mark, with the progress of its animation.
pub(super) fn draw(
    sheet: &mut Sheet,
    model: &Model,
    ring: &RingView,
    layout: &Layout,
    change: Option<(&Change<'_>, f64)>,
) {
    let keys = &model.distribution.keys;
    let (first_row, last_row) = (layout.inner * 0.905, layout.track() + layout.inner * 0.06);
    let space = TAU * first_row * (first_row - last_row) / keys.len().clamp(1, DOTS_MAX) as f64;
    let radius = (layout.inner * 0.027).min(space.sqrt() * 0.3).max(1.2);
    let pitch = radius * 2.6;
    let rows = (0..).map(|row| first_row - f64::from(row) * pitch).take_while(|row| *row >= last_row);
    // The radius of each row, and the angle of its latest dot.
    let mut rows: Vec<(f64, f64)> = rows.map(|row| (row, f64::NEG_INFINITY)).collect();
    let is_coloured = layers::is_coloured(model);
    // The simulator reports only hashes, so names come from the recent requests.
    let requested = model.operations.values().rev().take(DOTS_MAX).map(|request| &request.key);
    let names: BTreeMap<_, _> = requested.map(|key| (Position::of(key).short(), key)).collect();
    for hash in keys.iter().copied().step_by(keys.len().div_ceil(DOTS_MAX).max(1)) {
        let angle = angle(hash);
        let free = rows.iter().position(|(row, latest)| (angle - latest) * row >= pitch);
        let emptiest = || (0..rows.len()).min_by(|one, other| rows[*one].1.total_cmp(&rows[*other].1));
        let Some(index) = free.or_else(emptiest) else { return };
        rows[index].1 = angle;
        let source = change.and_then(|(change, _)| change.source(hash));
        let has_moved = source.is_some() && change.is_some_and(|(_, progress)| progress > 0.5);
        let owner = source.filter(|_| !has_moved).or_else(|| owner_at(ring, hash));
        let colour = owner.filter(|_| is_coloured).map_or(Token::Node2, |owner| owner_style::colour(model, owner));
        let at = layout.center.around(rows[index].0, angle);
        sheet.list.push(Shape::Disc(at, radius), dot_style(colour, has_moved, radius));
        if let Some(&key) = names.get(&hash) {
            sheet.spots.push(Spot::disc(at, radius, format!("Key {key}"), Selection::Key(key.clone())));
        }
    }
}
