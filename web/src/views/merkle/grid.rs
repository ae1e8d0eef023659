//! Draws each key of a replica as a square, and marks those that the descent has not yet ruled out.

use super::descent::Descent;
use super::layout::Layout;
use super::trees;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::text::format;

/// Draws the keys in the space that the rows leave: below them, or above them if the roots are hidden.
pub(super) fn draw(list: &mut DrawList, descent: &Descent<'_>, layout: &Layout) {
    let (font, keys, shown) = (layout.font, descent.keys(), &descent.shown);
    let (top, bottom) = match (shown.start, shown.end) {
        (0, 0) => (layout.row_top(0) + 0.4 * font, layout.bottom),
        (0, end) => (layout.row_bottom(end - 1) + font, layout.bottom),
        (start, _) => (layout.row_top(0) + 0.4 * font, layout.row_top(start) - 0.5 * font),
    };
    let (width, height) = (layout.tree_width - font, bottom - top - 1.8 * font);
    if keys.is_empty() || height < font {
        return;
    }
    let pitch_of = |columns: usize| (width / columns as f64).min(height / keys.len().div_ceil(columns) as f64);
    let columns = [16, 32, 64].into_iter().max_by(|one, other| pitch_of(*one).total_cmp(&pitch_of(*other)));
    let columns = columns.expect("the list is not empty");
    let pitch = pitch_of(columns).min(2.4 * font);
    let grid_height = pitch * keys.len().div_ceil(columns) as f64;
    let top = top + (height - grid_height) / 2.0;
    // The row below the grid, if any, enlarges the key on the path.
    let enlarged = descent.followed_key().filter(|_| shown.start > 0).map(|entry| &entry.key);
    for (side, center) in layout.centers.into_iter().enumerate() {
        let left = center - pitch * columns.min(keys.len()) as f64 / 2.0;
        let mut enlarged_at = None;
        for (at, key) in keys.iter().enumerate() {
            let middle =
                Point::new(left + pitch * ((at % columns) as f64 + 0.5), top + pitch * ((at / columns) as f64 + 0.5));
            let is_enlarged = enlarged == Some(&key.key);
            let style = match descent.compares {
                _ if key.replicas[side].versions.is_empty() => Style::stroke(Token::Lost, 1.0).dashed(&[2.0, 2.0]),
                true if descent.is_candidate(key) => {
                    Style::fill(Token::Lost).opacity(if is_enlarged { 1.0 } else { 0.55 })
                }
                false if is_enlarged => Style::fill(Token::Ink),
                true | false => Style::fill(Token::Segment),
            };
            let [from, to] = [-0.4, 0.4].map(|by| Point::new(middle.x + by * pitch, middle.y + by * pitch));
            list.push(Shape::Rounded(from, to, 0.15 * pitch), style);
            enlarged_at = enlarged_at.or_else(|| is_enlarged.then_some((middle, style.fill)));
        }
        if let Some((from, token)) = enlarged_at {
            let offset = trees::followed_offset(&descent.rows[shown.start], layout);
            let to = Point::new(center + offset, layout.row_top(shown.start));
            list.line(from, to, Style::stroke(token.unwrap_or(Token::Lost), font / 8.0));
        }
    }
    if enlarged.is_none() {
        draw_captions(list, descent, layout, top + grid_height + font);
    }
}

fn draw_captions(list: &mut DrawList, descent: &Descent<'_>, layout: &Layout, y: f64) {
    let keys = descent.keys();
    if !descent.compares {
        for (side, center) in layout.centers.into_iter().enumerate() {
            let count = format::count(descent.root().map_or(0, |root| root.keys[side]), "key");
            list.label(Point::new(center, y), count, layout.font, 600, Align::Middle, Token::Ink2);
        }
        return;
    }
    let left = keys.iter().filter(|key| descent.is_candidate(key)).count();
    let (text, token) = match (left, keys.len() - left) {
        (0, equal) => (format!("{} known to be equal", format::count(equal, "key")), Token::Ink2),
        (left, 0) => (format!("{} left to check", format::count(left, "key")), Token::Lost),
        (left, equal) => (format!("{} left to check, {equal} skipped", format::count(left, "key")), Token::Lost),
    };
    list.label(Point::new(layout.size.center().x, y), text, layout.font, 600, Align::Middle, token);
}
