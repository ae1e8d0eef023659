//! The recently used keys, which are offered while none is selected.

use crate::model::{Model, Selection};
use crate::render::area::Area;
use crate::render::draw_list::{Align, Point, Style, Token};
use crate::render::labels::Line;
use crate::text::format;
use crate::views::common::distinct::distinct_by;
use crate::views::common::sheet::{Sheet, Spot};

const KEYS_MAX: usize = 8;
/// The height of a row, in font sizes.
const ROW: f64 = 3.4;

pub(super) fn draw(sheet: &mut Sheet, model: &Model, area: Area, font: f64) {
    sheet.words.push("Choose a key to see its versions, their vector clocks, and their replicas.".into());
    let recent = model.operations.values().rev().filter(|operation| !operation.is_strong);
    let keys = distinct_by(recent.map(|operation| &operation.key), KEYS_MAX, |key| *key);
    let columns = if keys.len() > KEYS_MAX / 2 { 2 } else { 1 };
    let top = area.center().y - keys.len().div_ceil(columns) as f64 * ROW * font / 2.0;
    let title = if keys.is_empty() { "Write or read a key first" } else { "Choose a key" };
    sheet.list.label(Point::new(area.center().x, top), title, 1.25 * font, 600, Align::Middle, Token::Ink);
    let width = (area.width / columns as f64).min(19.0 * font);
    for (index, key) in keys.into_iter().enumerate() {
        let x = area.center().x + ((index % columns) as f64 - (columns - 1) as f64 / 2.0) * width;
        let center = Point::new(x, top + (index / columns + 1) as f64 * ROW * font);
        let button = Area::around(center, width - 0.6 * font, (ROW - 0.6) * font);
        sheet.list.push(button.rounded(0.6 * font), Style::stroke(Token::Faint, 1.5));
        Line::new(key.as_str(), font, 600, Token::Ink).within(button.width - font).draw(&mut sheet.list, center);
        let says = format!("The key {}.", format::short(key.as_str(), 40));
        sheet.spots.push(Spot::area(button, says, Selection::Key(key.clone())));
    }
}
