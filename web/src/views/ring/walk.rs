//! The selected key: a pin at its position, with its TTL, and the clockwise walk from there to its replicas.

use std::f64::consts::{PI, TAU};

use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{KeyView, RingView};

use super::layers::{NODES, WALK};
use super::layout::Layout;
use super::owner_style::badge_radius;
use super::ownership::{angle, node_of, tokens_from};
use crate::model::ttl::TtlState;
use crate::model::{Model, Selection};
use crate::render::draw_list::{DrawList, Point, Shape, Style, Token};
use crate::render::labels::{Labels, Line, directions};
use crate::views::cluster::badge;
use crate::views::common::sheet::{Sheet, Spot};

/// The most skipped tokens that a walk shows.
const SKIPPED_MAX: usize = 2;

/// A token on a walk.
pub(super) struct Stop<'a> {
    node: &'a NodeId,
    /// Its angle from the key.
    distance: f64,
    /// True if its node is a replica already.
    is_skipped: bool,
}

/// The tokens that a walk passes, from a key's position to its last replica.
pub(super) struct Walk<'a>(Vec<Stop<'a>>);

impl<'a> Walk<'a> {
    /// Returns `None` unless the key's replicas are the next nodes clockwise. With zones or partitions they need not be.
    pub(super) fn of(ring: &'a RingView, key: &KeyView) -> Option<Self> {
        let (mut stops, mut found) = (Vec::new(), 0);
        for token in tokens_from(ring, key.hash) {
            let node = node_of(ring, token)?;
            let rank = key.primaries.iter().position(|replica| replica == node).filter(|rank| *rank <= found)?;
            stops.push(Stop { node, distance: angle(token.hash.wrapping_sub(key.hash)), is_skipped: rank < found });
            found = found.max(rank + 1);
            if found == key.primaries.len() {
                return Some(Self(stops));
            }
        }
        None
    }

    /// Returns the number of tokens whose node was a replica already.
    pub(super) fn skipped(&self) -> usize {
        self.0.iter().filter(|stop| stop.is_skipped).count()
    }
}

/// Draws the pin of a key, and its walk along the ring if that is given.
pub(super) fn draw(
    sheet: &mut Sheet,
    labels: &mut Labels,
    model: &Model,
    ring: Option<&RingView>,
    layout: &Layout,
    key: &KeyView,
    now: Time,
) {
    let (pin, font) = (angle(key.hash), layout.font);
    let head = layout.center.around(layout.track(), pin);
    let walk = ring.and_then(|ring| Walk::of(ring, key)).filter(|_| model.focus.shows(&WALK));
    if let Some(walk) = &walk {
        draw_walk(sheet, labels, model, layout, pin, walk);
    }
    sheet.list.line(head, layout.center.around(layout.outer, pin), Style::stroke(Token::Ink, font / 8.0));
    let ttl = TtlState::of_key(key, model.wall_ms(now));
    if let Some(ttl) = ttl {
        draw_ttl(&mut sheet.list, head, font * 0.8, ttl);
    }
    sheet.list.push(Shape::Disc(head, font * 0.42), Style::fill(Token::Ink));
    labels.reserve_disc(head, font * 0.8);
    sheet.spots.push(Spot::disc(head, font * 0.8, format!("Key {}", key.key), Selection::Key(key.key.clone())));
    let name = Line::title(key.key.as_str(), font * 1.15).within(layout.track() * 1.2);
    let name = if ttl.is_some_and(TtlState::has_expired) { name.coloured(Token::Ink3) } else { name };
    let lines: Vec<_> = [name].into_iter().chain(ttl.map(|ttl| Line::detail(ttl.said(), font))).collect();
    // The walk leaves clockwise, so the name prefers the other side.
    let sides = directions(pin + PI * 1.25);
    let _ = labels.write_beside(head, font * 1.05, &sides, &lines)
        || labels.write_beside(head, font * 1.05, &sides, &lines[..1]);
}

/// Draws an arrow from the pin through a disc for each replica. A line ties each disc to its token.
fn draw_walk(sheet: &mut Sheet, labels: &mut Labels, model: &Model, layout: &Layout, pin: f64, walk: &Walk<'_>) {
    let (track, font) = (layout.track(), layout.font);
    let at = |radius, distance| layout.center.around(radius, pin + distance);
    let radius = badge_radius(&model.view.ring, font);
    let (clearance, spacing) = ((radius + 3.0) / track, (2.0 * radius + font * 1.5) / track);
    let style = Style::stroke(Token::Ink, font / 8.0);
    let mut last = 0.0;
    // Among nodes and messages there is no space for the skipped tokens.
    let shows_skipped = walk.skipped() <= SKIPPED_MAX && !model.focus.shows(&NODES);
    let mut skipped = Vec::new();
    for Stop { node, distance, is_skipped } in walk.0.iter().filter(|stop| shows_skipped || !stop.is_skipped) {
        let place = distance.max(last + spacing);
        if place + clearance * 1.5 > TAU {
            break;
        }
        let tip = place - clearance;
        let tie = Style::stroke(Token::Ink3, 1.3).dashed(&[3.0, 3.0]);
        sheet.list.line(at(track, place), at(layout.inner, *distance), tie);
        let start = if last == 0.0 { 0.0 } else { last + clearance };
        sheet.list.push(Shape::Arc { center: layout.center, radius: track, start: pin + start, end: pin + tip }, style);
        sheet.list.arrow(at(track, tip - 8.0 / track), at(track, tip), style);
        badge(sheet, model, node, at(track, place), radius);
        if *is_skipped {
            sheet.list.push(Shape::Disc(at(track, place), radius + 1.0), Style::fill(Token::Stage).opacity(0.65));
            skipped.push(place);
        }
        labels.reserve_disc(at(track, place), radius);
        last = place;
    }
    for place in skipped {
        let lines = [Line::detail("skipped", font)];
        labels.write_beside(at(track, place), radius + font * 0.2, &directions(pin + place + PI)[..3], &lines);
    }
}

/// Draws the remaining TTL as a dial round the head of the pin. After expiry only a dotted track remains.
fn draw_ttl(list: &mut DrawList, center: Point, radius: f64, ttl: TtlState) {
    let arc = |start| Shape::Arc { center, radius, start, end: TAU };
    list.push(Shape::Disc(center, radius + 2.0), Style::fill(Token::Stage));
    match ttl {
        TtlState::Runs { share, .. } => {
            list.push(arc(0.0), Style::stroke(Token::Faint, 3.0));
            list.push(arc(TAU * (1.0 - share)), Style::stroke(Token::Ink, 3.0));
        }
        TtlState::Ended(_) => list.push(arc(0.0), Style::stroke(Token::Ink3, 1.4).dashed(&[2.5, 3.0])),
    }
}
