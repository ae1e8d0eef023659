//! What each replica stores: a row of versions with their dots. It takes the place of the graph for a CRDT, whose
//! parts merge instead of succeeding each other. Lengths are in font sizes unless they are part of an `Area`.

use quorate_core::id::NodeId;
use quorate_core::view::PartKind;

use super::description;
use super::history::{Content, History, Version};
use crate::model::ttl::TtlState;
use crate::model::{Model, Selection, parts};
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Style, Token};
use crate::render::text_box::{fit, text_width};
use crate::views::cluster::badge;
use crate::views::common::sheet::{Sheet, Spot};
use crate::views::common::tint;

/// The width that the rows are scaled for.
const WIDTH: f64 = 27.0;
const HEADING: f64 = 2.2;
const CARD_HEIGHT: f64 = 3.6;
const CARD_WIDTH_MIN: f64 = 4.6;
const CARD_WIDTH_MAX: f64 = 13.0;
const GAP: f64 = 0.5;
/// The width of a node's disc with its margin, and of the count of omitted cards.
const MARGIN: f64 = 3.2;

/// A version on a replica.
struct Card {
    title: String,
    caption: String,
    /// True if a reader of this replica sees it.
    is_visible: bool,
    /// True if a write on another replica has replaced it, or it lost under last-writer-wins.
    is_outdated: bool,
}

/// Draws the rows that fit, below a heading.
pub(super) fn draw(sheet: &mut Sheet, model: &Model, history: &History<'_>, (area, font_min): (Area, f64)) {
    let holders = history.key.replicas.iter().map(|replica| &replica.node);
    let mut nodes: Vec<&NodeId> = history.key.primaries.iter().chain(holders).collect();
    nodes.sort();
    nodes.dedup();
    nodes.truncate(((area.height / font_min - HEADING) / (CARD_HEIGHT + GAP)).max(1.0) as usize);
    let height = HEADING + nodes.len() as f64 * (CARD_HEIGHT + 1.6);
    let font = (area.width / WIDTH).min(area.height / height).clamp(font_min, 1.5 * font_min).floor();
    let pitch = ((area.height - HEADING * font) / nodes.len() as f64).min(2.0 * CARD_HEIGHT * font);
    let top = area.center().y - (nodes.len() as f64 * pitch - HEADING * font) / 2.0;
    let heading = fit(&description::heading(history), font, 700, area.width);
    sheet.list.label(Point::new(area.left, top - 1.1 * font), heading, font, 700, Align::Start, Token::Ink);
    for (index, node) in nodes.iter().enumerate() {
        let row = Area { top: top + index as f64 * pitch, height: pitch, ..area };
        let style = Style::stroke(Token::Fainter, 1.0);
        sheet.list.line(Point::new(row.left, row.top), Point::new(row.right(), row.top), style);
        badge(sheet, model, node, Point::new(row.left + 1.3 * font, row.center().y), 1.2 * font);
        draw_row(sheet, model, history, node, (row, font));
    }
}

fn draw_row(sheet: &mut Sheet, model: &Model, history: &History<'_>, node: &NodeId, (row, font): (Area, f64)) {
    let held = history.held_by(node);
    let at = |left: f64| Point::new(left, row.center().y);
    let mut left = row.left + MARGIN * font;
    if held.is_empty() {
        let text = if model.reports(node) { "holds nothing".into() } else { format!("is {}", model.absence(node)) };
        sheet.list.label(at(left), text, font, 400, Align::Start, Token::Ink3);
    }
    for (index, version) in held.iter().enumerate() {
        let card = Card::of(history, version, node);
        let reserve = if index + 1 < held.len() { MARGIN * font } else { 0.0 };
        if left + card.width() * font + reserve > row.right() {
            let text = format!("+{}", held.len() - index);
            return sheet.list.label(at(left), text, font, 400, Align::Start, Token::Ink3);
        }
        let area = Area::around(at(left + card.width() * font / 2.0), card.width() * font, CARD_HEIGHT * font);
        card.draw(&mut sheet.list, model, area, font);
        let ((from, to), selects) = (area.corners(), Selection::Key(history.key.key.clone()));
        sheet.spots.push(Spot::rect(from, to, description::version(history, version), selects));
        left += area.width + GAP * font;
    }
}

impl Card {
    fn of(history: &History<'_>, version: &Version, node: &NodeId) -> Self {
        let is_lost = history.winner_on(node).is_some_and(|winner| winner.dot != version.dot);
        let replaced: Vec<_> = version.parents.iter().map(|parent| history.versions[*parent].name()).collect();
        let (title, caption) = match (&version.content, version.part) {
            (Content::Value(text), Some(PartKind::Member)) => (parts::member_name(text).into(), version.name()),
            (Content::Value(text), Some(PartKind::Expiry)) => {
                (version.ttl.map_or_else(|| text.clone(), |ttl| format!("TTL: {}", ttl.said())), version.name())
            }
            (Content::Tombstone, _) if !replaced.is_empty() => {
                (version.label(), format!("removes {}", replaced.join(", ")))
            }
            (_, None) if history.is_last_writer_wins => {
                let ms = version.stamp_ms;
                (version.label(), format!("{}.{:03}", description::wall_clock(ms), ms % 1_000))
            }
            _ => (version.label(), version.name()),
        };
        let has_expired = version.ttl.is_some_and(TtlState::has_expired);
        let has_value = matches!(version.content, Content::Value(_))
            && (version.part.is_none() || parts::crdt_type(version.part).is_some());
        let note = [(is_lost, " loses"), (version.is_replaced, " stale"), (has_expired, " expired")];
        let caption = caption + note.iter().find(|(applies, _)| *applies).map_or("", |(_, note)| note);
        let is_visible = has_value && !is_lost && !has_expired;
        Self { title, caption, is_visible, is_outdated: is_lost || version.is_replaced }
    }

    fn width(&self) -> f64 {
        let text = text_width(&self.title, 1.0, 700).max(text_width(&self.caption, 1.0, 400));
        (text + 1.0).clamp(CARD_WIDTH_MIN, CARD_WIDTH_MAX)
    }

    fn draw(&self, list: &mut DrawList, model: &Model, area: Area, font: f64) {
        let (style, weight, ink) = if self.is_visible {
            (Style::stroke(Token::Ink, 0.1 * font), 700, Token::OnSegment)
        } else {
            (Style::stroke(Token::Faint, 0.1 * font).dashed(&[6.0, 4.0]), 400, Token::Ink3)
        };
        list.push(area.rounded(0.6 * font), style.filled(Token::Stage));
        if self.is_visible {
            tint::fill(list, model, &[&self.title], area.inset(1.0, 1.0).split_rows(0.52, 0.0).0, 0.55 * font);
        }
        let caption_ink = if self.is_outdated { Token::Lost } else { Token::Ink2 };
        for (text, y, weight, ink) in [(&self.title, 1.1, weight, ink), (&self.caption, 2.55, 400, caption_ink)] {
            let at = Point::new(area.center().x, area.top + y * font);
            list.label(at, fit(text, font, weight, area.width - 0.5 * font), font, weight, Align::Middle, ink);
        }
    }
}
