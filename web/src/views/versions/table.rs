//! Draws a comparison: the two vectors side by side with a row for each node, a sign between them, and the verdict.
//! Lengths are in font sizes unless they are part of an `Area`.

use super::cells::Cell;
use super::comparison::{Comparison, Sign, Verdict};
use super::history::{Actor, Content, Version};
use crate::model::Model;
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Style, Token};
use crate::render::text_box::{fit, text_width};
use crate::text::format;
use crate::views::cluster::badge;
use crate::views::common::sheet::Sheet;

const WIDTH: f64 = 21.0;
const HEAD: f64 = 2.0;
const ROW: f64 = 2.9;
/// The least height of a row, in which a node's disc still has readable text.
const ROW_MIN: f64 = 2.3;
const FOOT: f64 = 4.0;
/// The distance of each vector from the signs.
const OFFSET: f64 = 4.4;
const CELL_WIDTH: f64 = 5.2;
const ZOOM_MAX: f64 = 1.5;

pub(super) fn draw(sheet: &mut Sheet, model: &Model, comparison: &Comparison<'_>, area: Area, font_min: f64) {
    let capacity = ((area.height / font_min - HEAD - FOOT) / ROW_MIN).max(2.0) as usize;
    let rows = rows(comparison, capacity);
    let count = rows.len() as f64;
    let font = (area.width / WIDTH).min(area.height / (HEAD + count * ROW + FOOT + 1.0));
    let font = font.clamp(font_min, ZOOM_MAX * font_min).floor();
    let pitch = ((area.height - (HEAD + FOOT) * font) / count).min(ROW * font);
    let table = Area::around(area.center(), area.width, (HEAD + FOOT) * font + count * pitch);
    // The discs on the left take space that the right side does not need.
    let across = font.min(area.width / WIDTH);
    let middle = table.center().x + 0.9 * across;
    let columns = [(comparison.left, middle - OFFSET * across), (comparison.right, middle + OFFSET * across)];
    for (version, x) in columns {
        let text = fit(&version.label(), font, 700, (2.0 * OFFSET - 0.4) * across);
        sheet.list.label(Point::new(x, table.top + 0.9 * font), text, font, 700, Align::Middle, Token::Ink);
    }
    for (index, (actor, sign)) in rows.iter().enumerate() {
        let y = table.top + HEAD * font + (index as f64 + 0.5) * pitch;
        let disc = Point::new(middle - (OFFSET + CELL_WIDTH / 2.0 + 2.0) * across, y);
        match actor.node.as_ref().filter(|_| actor.badge().chars().count() <= 2) {
            Some(node) => badge(sheet, model, node, disc, 1.05 * font),
            None => sheet.list.label(disc, actor.badge(), font, 700, Align::Middle, Token::Ink),
        }
        for ((version, x), larger) in columns.into_iter().zip([Sign::Greater, Sign::Less]) {
            let text = comparison.history.entry_of(version, actor.id);
            let cell = Area::around(Point::new(x, y), CELL_WIDTH * across, pitch - 0.55 * font);
            let size = (0.9 * cell.width / text_width(&text, 1.0, 600)).clamp(font_min, 1.4 * font);
            let (is_own, is_zero) = (version.dot.actor == actor.id, text == "0" || text == "?");
            Cell { text, is_own, is_zero }.draw(&mut sheet.list, cell, size);
            if [larger, Sign::Incomparable].contains(sign) {
                sheet.list.push(cell.rounded(0.3 * size), Style::stroke(Token::Ink, 0.12 * font));
            }
        }
        let differs = !matches!(sign, Sign::Equal | Sign::Unknown);
        let (weight, ink) = if differs { (700, Token::Ink) } else { (400, Token::Ink3) };
        sheet.list.label(Point::new(middle, y), sign.symbol(), 1.8 * font, weight, Align::Middle, ink);
    }
    let omitted = comparison.history.actors.len() - rows.len();
    let foot = Area { top: table.bottom() - FOOT * font, height: FOOT * font, ..table };
    draw_verdict(&mut sheet.list, comparison, omitted, foot, (font, font_min));
}

/// Returns the entries that fit, by name. Those of the two writes, and then those that differ, are kept first.
fn rows<'a>(comparison: &Comparison<'a>, capacity: usize) -> Vec<(&'a Actor, Sign)> {
    let mut rows: Vec<_> = comparison.history.actors.iter().map(|actor| (actor, comparison.sign(actor.id))).collect();
    let writers = [comparison.left.dot.actor, comparison.right.dot.actor];
    rows.sort_by_key(|(actor, sign)| (!writers.contains(&actor.id), *sign == Sign::Equal));
    rows.truncate(capacity);
    rows.sort_by_key(|(actor, _)| (actor.node.clone(), actor.id));
    rows
}

fn draw_verdict(list: &mut DrawList, comparison: &Comparison<'_>, omitted: usize, area: Area, fonts: (f64, f64)) {
    let (font, font_min) = fonts;
    let name_width = (area.width - text_width("“” descends from “”", font_min, 700)) / 2.0;
    let (verdict, reason) = comparison.explanation(|version: &Version| match &version.content {
        Content::Value(value) => format!("“{}”", fit(value, font_min, 700, name_width)),
        _ => fit(&version.name(), font_min, 700, name_width),
    });
    let reason = if omitted > 0 { format!("{} not shown", format::count(omitted, "more node")) } else { reason };
    let ink = match comparison.verdict() {
        Verdict::Before | Verdict::After => Token::Ink,
        Verdict::Concurrent => Token::Lost,
        Verdict::Same | Verdict::Retry | Verdict::Unknown => Token::Ink2,
    };
    for (text, y, size_max, weight, ink) in
        [(verdict, 1.4, 1.3 * font, 700, ink), (reason, 3.1, (0.85 * font).max(font_min), 400, Token::Ink2)]
    {
        let size = (area.width / text_width(&text, 1.0, weight)).floor().clamp(font_min, size_max);
        let at = Point::new(area.center().x, area.top + y * font);
        list.label(at, fit(&text, size, weight, area.width), size, weight, Align::Middle, ink);
    }
}
