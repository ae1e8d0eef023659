//! The bar charts beside the ring: each node's share, and the keys that the last change moved against hash mod N.

use super::layers::{COMPARISON, MOVES, SHARES};
use super::owner_style::badge_radius;
use super::ownership::{Change, Shares, percent};
use crate::model::Model;
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Style, Token};
use crate::render::text_box::{fit, text_width};
use crate::views::cluster::{Cluster, badge};
use crate::views::common::node_badge;
use crate::views::common::sheet::Sheet;

// Heights, in multiples of the font size.
const TITLE: f64 = 2.0;
const ROW_MIN: f64 = 2.3;
const ROW_MAX: f64 = 3.0;
const FOOTNOTE: f64 = 1.6;
const COMPARED_ROW: f64 = 3.4;
const COMPARISON_HEIGHT: f64 = TITLE + 2.0 * COMPARED_ROW;
/// The most shares in the chart. Of more, the largest are shown.
const ROWS_MAX: usize = 8;

/// Returns the height that the first chart needs, in multiples of the font size; zero if there is none.
pub(super) fn least_height(model: &Model) -> f64 {
    let rows = model.view.ring.owners.len().min(ROWS_MAX);
    if model.focus.shows(&COMPARISON) {
        COMPARISON_HEIGHT + 0.5
    } else if model.focus.shows(&SHARES) && rows > 0 {
        TITLE + rows as f64 * ROW_MIN + FOOTNOTE + 0.1
    } else {
        0.0
    }
}

/// Draws the charts, centred in their area. If only one fits, it is the comparison.
pub(super) fn draw(cluster: &mut Cluster<'_>, area: Area, shares: &Shares<'_>, change: Option<&Change<'_>>) {
    let (model, font, sheet) = (cluster.model, cluster.font, &mut cluster.sheet);
    let compared = if model.focus.shows(&COMPARISON) { COMPARISON_HEIGHT } else { 0.0 };
    let wanted = if model.focus.shows(&SHARES) { shares.0.len().min(ROWS_MAX) } else { 0 };
    let needed = compared + TITLE + FOOTNOTE + wanted as f64 * ROW_MAX;
    let font = (area.height / needed).min(area.width / 21.0).clamp(font, font * 1.25).floor();
    let compared = compared * font;
    let free = area.height - compared - (TITLE + FOOTNOTE) * font;
    let least = ROW_MIN * badge_radius(&model.view.ring, font);
    let rows = (1..=wanted).rfind(|rows| *rows as f64 * least <= free).unwrap_or(0);
    let pitch = (free / rows.max(1) as f64).min(least * ROW_MAX / ROW_MIN);
    let height = if rows == 0 { 0.0 } else { (TITLE + FOOTNOTE) * font + rows as f64 * pitch };
    let gap = if rows > 0 && compared > 0.0 { (area.height - height - compared).min(font * 1.5) } else { 0.0 };
    let top = area.center().y - (height + gap + compared) / 2.0;
    if rows > 0 {
        let chart = Chart { area: Area::new(area.left, top, area.width, height), font };
        chart.shares(sheet, model, shares, rows, change);
    }
    if compared > 0.0 {
        let chart = Chart { area: Area::new(area.left, top + height + gap, area.width, compared), font };
        chart.comparison(&mut sheet.list, model, change);
    }
}

struct Chart {
    area: Area,
    font: f64,
}

impl Chart {
    /// Writes a line of text at the left edge, `down` font sizes below the top.
    fn write(&self, list: &mut DrawList, down: f64, text: &str, weight: u16) {
        let at = Point::new(self.area.left, self.area.top + down * self.font);
        let token = if weight > 500 { Token::Ink } else { Token::Ink2 };
        list.label(at, fit(text, self.font, weight, self.area.width), self.font, weight, Align::Start, token);
    }

    fn bar(&self, list: &mut DrawList, from: Point, length: f64, token: Token) {
        let bar = Area::new(from.x, from.y - self.font * 0.65, length.max(2.0), self.font * 1.3);
        list.push(bar.rounded(self.font / 4.0), Style::fill(token));
    }

    fn shares(&self, sheet: &mut Sheet, model: &Model, shares: &Shares<'_>, rows: usize, change: Option<&Change<'_>>) {
        let (font, mut shown) = (self.font, shares.0.clone());
        let pitch = (self.area.height - (TITLE + FOOTNOTE) * font) / rows as f64;
        let is_partial = rows < shown.len();
        if is_partial {
            shown.sort_by(|one, other| other.1.total_cmp(&one.1));
            shown.truncate(rows);
        }
        self.write(&mut sheet.list, TITLE / 2.0, if is_partial { "Largest shares" } else { "Share of the ring" }, 650);
        let radius = badge_radius(&model.view.ring, font);
        let left = self.area.left + 2.0 * radius + font * 0.6;
        let length = self.area.right() - left - text_width("  100 %", font, 650);
        // The scale stays the same while no share exceeds twice an equal one, so that charts can be compared.
        let equal = 1.0 / shares.0.len() as f64;
        let scale = length / shares.largest().map_or(1.0, |(_, share)| share).max(2.0 * equal).min(1.0);
        let top = self.area.top + TITLE * font;
        for (row, (node, share)) in shown.into_iter().enumerate() {
            let y = top + (row as f64 + 0.5) * pitch;
            badge(sheet, model, node, Point::new(self.area.left + radius, y), radius);
            self.bar(&mut sheet.list, Point::new(left, y), share * scale, node_badge::colour(model, node));
            let is_new = model.focus.shows(&MOVES) && change.is_some_and(|change| change.added(node));
            let at = Point::new(left + share.max(equal) * scale + font * 0.5, y);
            sheet.list.label(at, percent(share), font, if is_new { 700 } else { 450 }, Align::Start, Token::Ink);
        }
        let (x, bottom) = (left + equal * scale, top + rows as f64 * pitch);
        sheet.list.line(Point::new(x, top), Point::new(x, bottom), Style::stroke(Token::Ink, 1.3).dashed(&[4.0, 4.0]));
        let text = format!("equal: {}", percent(equal));
        let half = text_width(&text, font, 450) / 2.0;
        let x = x.max(self.area.left + half).min(self.area.right() - half);
        sheet.list.label(Point::new(x, bottom + font * 0.8), text, font, 450, Align::Middle, Token::Ink2);
    }

    fn comparison(&self, list: &mut DrawList, model: &Model, change: Option<&Change<'_>>) {
        let (font, keys) = (self.font, model.distribution.keys.len());
        let title = if model.view.ring.n > 1 { "First replicas that move" } else { "Keys that move" };
        self.write(list, TITLE / 2.0, title, 650);
        let Some(change) = change.filter(|_| keys > 0) else {
            let hint = if model.is_real {
                ["Only the simulator", "knows every key."]
            } else {
                ["Write some keys, then", "add or remove a node."]
            };
            self.write(list, TITLE + 0.7, hint[0], 450);
            return self.write(list, TITLE + 2.1, hint[1], 450);
        };
        let length = self.area.width - text_width("  100 %", font, 650);
        let rows =
            [("consistent hashing", change.moved, Token::Ink), ("hash mod N", change.moved_by_modulo, Token::Node2)];
        for (row, (name, moved, token)) in rows.into_iter().enumerate() {
            let (down, share) = (TITLE + row as f64 * COMPARED_ROW, moved as f64 / keys as f64);
            self.write(list, down + 0.7, name, 450);
            let from = Point::new(self.area.left, self.area.top + (down + 2.15) * font);
            self.bar(list, from, length, Token::Fainter);
            self.bar(list, from, length * share, token);
            list.label(Point::new(self.area.right(), from.y), percent(share), font, 650, Align::End, Token::Ink);
        }
    }
}
