//! The version graph: a card for each version, with arrows from those that it replaced. The versions that nothing has
//! replaced are in the last column. Lengths are in font sizes unless they are part of an `Area`.

use std::cmp::Reverse;

use super::cells::Row;
use super::comparison::Comparison;
use super::description;
use super::history::{Content, History, Version};
use super::layers::{CLUSTER, CONTEXTS, VECTORS, WALL_CLOCKS};
use crate::model::ttl::TtlState;
use crate::model::{Model, Selection};
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::labels::Line;
use crate::render::text_box::{best_fit, fit, text_width};
use crate::text::format;
use crate::views::cluster::Cluster;
use crate::views::common::sheet::{Sheet, Spot};
use crate::views::common::tint;

const CARD_WIDTH_MIN: f64 = 9.4;
const CARD_WIDTH_MAX: f64 = 18.0;
const CARD_HEIGHT: f64 = 4.6;
const PADDING: f64 = 0.4;
/// The height of a line of text above or below a card.
const LINE: f64 = 1.35;
/// The height of a card with one line above it and one below.
const ROW_HEIGHT: f64 = CARD_HEIGHT + 2.0 * LINE + 0.4;
const COLUMN_GAP_MIN: f64 = 1.0;
const COLUMN_GAP_MAX: f64 = 3.6;
const VALUE_SIZE: f64 = 1.15;

/// The positions of the cards.
struct Layout {
    font: f64,
    /// The card of each version; `None` if it does not fit.
    cards: Vec<Option<Area>>,
    column_gap: f64,
    /// The height at which an arrow runs above the columns that it skips.
    lane: f64,
}

pub(super) fn draw(cluster: &mut Cluster<'_>, history: &History<'_>, comparison: Option<&Comparison<'_>>, area: Area) {
    let (model, font, sheet) = (cluster.model, cluster.font, &mut cluster.sheet);
    let shows = |layer| model.focus.shows(layer);
    if history.versions.is_empty() {
        let text = fit(&format!("No replica is known to hold {}", history.key.key), font, 400, area.width);
        return sheet.list.label(area.center(), text, font, 400, Align::Middle, Token::Ink3);
    }
    let width_max = CARD_WIDTH_MAX.min(area.width / font) - 2.0 * PADDING;
    let rows: Vec<_> = history.versions.iter().map(|version| Row::of(history, version, width_max)).collect();
    let values = history.versions.iter().map(|version| text_width(&version.label(), VALUE_SIZE, 700).min(12.0));
    let content_width = values.chain(rows.iter().map(Row::width)).fold(0.0, f64::max).min(width_max);
    let card_width = (content_width + 2.0 * PADDING).max(CARD_WIDTH_MIN);
    let is_compared = |version: &Version| comparison.is_some_and(|comparison| comparison.includes(version));
    let columns = columns(history, is_compared);
    // On a low canvas, a sibling matters more than the line for contexts.
    let fits_contexts = area.height / font >= columns[0].len() as f64 * (ROW_HEIGHT + LINE) + 1.2;
    let has_contexts = shows(&CONTEXTS) && !shows(&CLUSTER) && fits_contexts;
    let row_height = if has_contexts { ROW_HEIGHT + LINE } else { ROW_HEIGHT };
    let layout = Layout::new(&columns, (card_width, row_height), area, font);
    if history.versions.iter().zip(&layout.cards).any(|(version, card)| version.is_live() && card.is_none()) {
        return draw_siblings(sheet, model, history, area, font);
    }
    for ((version, row), card) in history.versions.iter().zip(&rows).zip(&layout.cards) {
        let Some(card) = *card else { continue };
        for parent in version.parents.iter().filter_map(|parent| layout.cards[*parent]) {
            layout.draw_arrow(&mut sheet.list, parent, card);
        }
        if version.parents.iter().any(|parent| layout.cards[*parent].is_none()) {
            // A stub shows that a predecessor does not fit.
            let at = |before: f64| Point::new(card.left - before, card.center().y);
            sheet.list.arrow(at(0.5 * layout.column_gap), at(2.0), Style::stroke(Token::Faint, 0.1 * layout.font));
        }
        draw_card(&mut sheet.list, model, version, is_compared(version), card, layout.font);
        let ([above, status, contexts], x) = (captions(history, version, card.width, layout.font), card.center().x);
        above.draw(&mut sheet.list, Point::new(x, card.top - 0.8 * layout.font));
        status.draw(&mut sheet.list, Point::new(x, card.bottom() + 0.85 * layout.font));
        if has_contexts {
            contexts.draw(&mut sheet.list, Point::new(x, card.bottom() + (0.85 + LINE) * layout.font));
        }
        let center = Point::new(card.center().x, card.bottom() - 1.35 * layout.font);
        if shows(&VECTORS) {
            let cells = Area::around(center, card.width - 2.0 * PADDING * layout.font, 1.9 * layout.font);
            row.draw(&mut sheet.list, cells, layout.font);
        } else if let Some(ms) = version.wall_clock_ms(model).filter(|_| shows(&WALL_CLOCKS)) {
            let text = format!("at {}", description::wall_clock(ms));
            let is_wrong = version.write.as_ref().is_some_and(|write| model.wall_ms(write.at) != ms);
            let ink = if is_wrong { Token::Lost } else { Token::Ink2 };
            sheet.list.label(center, text, VALUE_SIZE * layout.font, 600, Align::Middle, ink);
        }
        let selects = Selection::Key(history.key.key.clone());
        sheet.spots.push(Spot::area(card, description::version(history, version), selects));
    }
    let hidden = layout.cards.iter().filter(|card| card.is_none()).count();
    if hidden > 0 {
        let (at, text) = (Point::new(area.left, area.bottom() - 0.6 * font), format::count(hidden, "more version"));
        sheet.list.label(at, text, font, 400, Align::Start, Token::Ink3);
    }
}

/// Draws only the live versions, in a grid of cards that lose their vectors and then shrink until all fit.
fn draw_siblings(sheet: &mut Sheet, model: &Model, history: &History<'_>, area: Area, font: f64) {
    let live: Vec<_> = history.versions.iter().filter(|version| version.is_live()).collect();
    let size = |columns: usize| (area.width / columns as f64, area.height / live.len().div_ceil(columns) as f64);
    let scale = |columns: &usize| (size(*columns).0 / 2.4).min(size(*columns).1);
    let columns = (1..=live.len()).max_by(|a, b| scale(a).total_cmp(&scale(b))).unwrap_or(1);
    let ((width, height), font) = (size(columns), font.min(scale(&columns) / 1.5));
    for (index, version) in live.iter().enumerate() {
        let (x, y) = ((index % columns) as f64 + 0.5, (index / columns) as f64 + 0.5);
        let center = Point::new(area.left + x * width, area.top + y * height);
        let card =
            Area::around(center, (0.94 * width).min(CARD_WIDTH_MAX * font), (0.9 * height).min(CARD_HEIGHT * font));
        draw_card(&mut sheet.list, model, version, false, card, font);
        if card.height > 4.2 * font {
            let cells = Area { top: card.bottom() - 2.2 * font, height: 1.9 * font, ..card.inset(PADDING * font, 0.0) };
            Row::of(history, version, cells.width / font).draw(&mut sheet.list, cells, font);
        }
        let selects = Selection::Key(history.key.key.clone());
        sheet.spots.push(Spot::area(card, description::version(history, version), selects));
    }
}

/// Groups the versions by their distance from the newest, and sorts each group by which must be shown first.
fn columns(history: &History<'_>, is_compared: impl Fn(&Version) -> bool) -> Vec<Vec<usize>> {
    let mut distances = vec![0; history.versions.len()];
    let mut columns: Vec<Vec<usize>> = Vec::new();
    for (index, version) in history.versions.iter().enumerate().rev() {
        let distance = distances[index];
        version.parents.iter().for_each(|parent| distances[*parent] = distances[*parent].max(distance + 1));
        columns.resize(columns.len().max(distance + 1), Vec::new());
        columns[distance].push(index);
    }
    let priority = |version: &Version| Reverse((is_compared(version), !version.holders.is_empty()));
    columns.iter_mut().for_each(|column| column.sort_by_key(|index| priority(&history.versions[*index])));
    columns
}

impl Layout {
    fn new(columns: &[Vec<usize>], (card_width, row_height): (f64, f64), mut area: Area, font_min: f64) -> Self {
        let tallest = |columns: &[Vec<usize>]| columns.iter().map(Vec::len).max().unwrap_or(1);
        let mut cards = vec![None; columns.iter().map(Vec::len).sum()];
        let fitting = ((area.width / font_min + COLUMN_GAP_MIN) / (card_width + COLUMN_GAP_MIN)).max(1.0) as usize;
        if fitting < columns.len() || tallest(columns) as f64 * row_height * font_min > area.height {
            // The last line counts the versions that do not fit.
            area.height -= 1.2 * font_min;
        }
        let columns = &columns[..fitting.min(columns.len())];
        let rows = tallest(columns).min((area.height / font_min / row_height).max(1.0) as usize);
        let count = columns.len() as f64;
        let font = (area.width / (count * (card_width + 2.4) - 2.4)).min(area.height / (rows as f64 * row_height));
        let zoom_max = (area.width / font_min / 36.0).clamp(1.5, 2.0);
        let font = font.clamp(font_min, zoom_max * font_min).floor();
        let spare = (area.width - count * card_width * font) / (count - 1.0).max(1.0);
        let column_gap = spare.clamp(COLUMN_GAP_MIN * font, COLUMN_GAP_MAX * font);
        let row_pitch = (area.height / rows as f64).min((row_height + 1.5) * font);
        // There is more text below a card than above it.
        let middle = area.center().y - (row_height - ROW_HEIGHT) / 2.0 * font;
        for (distance, column) in columns.iter().enumerate() {
            let x = area.center().x + ((count - 1.0) / 2.0 - distance as f64) * (card_width * font + column_gap);
            let mut shown = column[..rows.min(column.len())].to_vec();
            shown.sort_unstable();
            for (row, index) in shown.iter().enumerate() {
                let y = middle + (row as f64 - (shown.len() - 1) as f64 / 2.0) * row_pitch;
                cards[*index] = Some(Area::around(Point::new(x, y), card_width * font, CARD_HEIGHT * font));
            }
        }
        let lane = middle - (rows - 1) as f64 / 2.0 * row_pitch - (CARD_HEIGHT / 2.0 + LINE + 0.15) * font;
        Self { font, cards, column_gap, lane }
    }

    /// Draws an arrow with right angles, so that it stays in the gaps between the cards and their captions.
    fn draw_arrow(&self, list: &mut DrawList, parent: Area, child: Area) {
        let style = Style::stroke(Token::Ink3, 0.1 * self.font);
        let (from, to) =
            (Point::new(parent.right(), parent.center().y), Point::new(child.left - 2.0, child.center().y));
        let (first, last) = (from.x + 0.3 * self.column_gap, child.left - 0.7 * self.column_gap);
        let y = if last - first > self.column_gap { self.lane } else { from.y };
        let corners = [(from.x, from.y), (first, from.y), (first, y), (last, y), (last, to.y)];
        list.push(Shape::Path(corners.map(|(x, y)| Point::new(x, y)).into()), style);
        list.arrow(Point::new(last, to.y), to, style);
    }
}

fn draw_card(list: &mut DrawList, model: &Model, version: &Version, is_compared: bool, card: Area, font: f64) {
    let style = match (is_compared, version.is_live()) {
        (true, true) => Style::stroke(Token::Ink, 0.17 * font),
        (true, false) => Style::stroke(Token::Ink3, 0.17 * font),
        (false, true) => Style::stroke(Token::Ink, 0.1 * font),
        (false, false) => Style::stroke(Token::Faint, 0.1 * font).dashed(&[6.0, 4.0]),
    };
    list.push(card.rounded(0.6 * font), style.filled(Token::Stage));
    let has_value = matches!(version.content, Content::Value(_)) && !version.ttl.is_some_and(TtlState::has_expired);
    if has_value {
        tint::fill(list, model, &[version.label()], card, 0.6 * font);
    }
    let (size, weight) = (VALUE_SIZE * font, if has_value { 700 } else { 400 });
    let ink = if has_value { Token::OnSegment } else { Token::Ink3 };
    let at = Point::new(card.center().x, card.top + (1.2 * font).min(card.height / 2.0));
    Line::new(version.label(), size, weight, ink).within(card.width - 2.0 * PADDING * font + 0.5).draw(list, at);
}

/// Names the writer of a version, and the replicas and the clients that have it.
fn captions(history: &History<'_>, version: &Version, width: f64, font: f64) -> [Line; 3] {
    let client = version.write.as_ref().and_then(|write| write.client.as_deref());
    let above = match (version.ttl, client, &version.issuer) {
        (Some(ttl), ..) => ttl.said(),
        (None, Some(client), Some(node)) => format!("{client} via {node}"),
        (None, None, Some(node)) => format!("via {node}"),
        (None, _, None) => String::new(),
    };
    let holders = version.holders.iter().map(|node| format::badge(node.as_str())).collect::<Vec<_>>().join(", ");
    let (status, ink) = match (version.is_replaced, holders.is_empty()) {
        (false, false) if history.is_sibling_everywhere(version) => {
            (format!("sibling on {holders}"), Token::WarningLine)
        }
        (false, false) => (format!("held by {holders}"), Token::Ink2),
        (true, false) => (format!("stale on {holders}"), Token::Lost),
        (true, true) => ("replaced".into(), Token::Ink3),
        (false, true) => ("no known holder".into(), Token::Ink3),
    };
    let clients = history.clients_at(version).join(", ");
    let wordings = [format!("context of {clients}"), format!("{clients} saw it"), clients.clone()];
    let contexts = if clients.is_empty() { clients } else { best_fit(&wordings, font, 400, width) };
    let line = |text, ink| Line::new(text, font, 400, ink).within(width);
    [line(above, Token::Ink3), line(status, ink), line(contexts, Token::Ink)]
}
