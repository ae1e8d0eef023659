//! The band of the ring: each range in the colour of its owner, the ranges that moved, and the tokens.

use std::f64::consts::TAU;

use quorate_core::id::NodeId;
use quorate_core::view::RingView;

use super::layers::{self, TOKENS};
use super::layout::Layout;
use super::owner_style::{badge_radius, colour};
use super::ownership::{Change, angle, node_of, owner_at};
use crate::model::{Model, Selection};
use crate::render::draw_list::{Align, DrawList, Shape, Style, Token};
use crate::render::labels::Labels;
use crate::render::labels::Line;
use crate::render::text_box::text_width;
use crate::text::format;
use crate::views::cluster::{Cluster, badge};
use crate::views::common::node_badge;
use crate::views::common::sheet::Sheet;

/// The mean length of a range below which the band is sampled at this interval, in pixels.
const RANGE_MIN: f64 = 2.0;
/// The mean length of a range from which ranges have gaps between them and tokens have ticks, in pixels.
const SEPARATE_MIN: f64 = 7.0;
/// The width of a range that moved, relative to the band.
const MOVED_WIDTH: f64 = 1.6;

/// A part of the ring with one owner.
struct Range<'a> {
    start: f64,
    end: f64,
    owner: &'a NodeId,
    /// Its previous owner, if it moved.
    source: Option<&'a NodeId>,
}

/// Draws the band. `change` is the layout change to mark, with the progress of its animation.
pub(super) fn draw(cluster: &mut Cluster<'_>, ring: &RingView, layout: &Layout, change: Option<(&Change<'_>, f64)>) {
    let Cluster { model, sheet, labels, .. } = cluster;
    let width = layout.outer - layout.inner;
    let arc = |start, end| Shape::Arc { center: layout.center, radius: layout.radius(), start, end };
    let has_discs = model.focus.shows(&TOKENS) && do_discs_fit(ring, layout);
    if ring.tokens.is_empty() || !layers::is_coloured(model) {
        sheet.list.push(Shape::Disc(layout.center, layout.radius()), Style::stroke(Token::Segment, width));
    } else {
        let mean = TAU * layout.radius() / ring.tokens.len() as f64;
        let gap = if mean >= SEPARATE_MIN { 0.9 / layout.radius() } else { 0.0 };
        let progress = change.map_or(1.0, |(_, progress)| progress);
        let ranges = ranges(ring, change.map(|(change, _)| change), layout);
        for Range { start, end, owner, source } in &ranges {
            let gap = gap.min((end - start) / 4.0);
            let (start, end) = (start + gap, end - gap);
            let is_dimmed = matches!(&model.selection, Selection::Node(selected) if selected != *owner);
            let style =
                |node, width| Style::stroke(colour(model, node), width).opacity(if is_dimmed { 0.35 } else { 1.0 });
            let Some(source) = source else {
                sheet.list.push(arc(start, end), style(owner, width));
                continue;
            };
            // A new owner's range grows backwards from its token.
            let front = end - (end - start) * progress;
            if progress < 1.0 {
                sheet.list.push(arc(start, front), style(source, width));
            }
            sheet.list.push(arc(front, end), style(owner, width * MOVED_WIDTH));
        }
        if !has_discs {
            ranges.iter().for_each(|range| name(&mut sheet.list, model, layout, range));
        }
    }
    if model.focus.shows(&TOKENS) {
        tokens(sheet, labels, model, ring, layout, has_discs);
    } else if !layers::is_coloured(model) {
        let top = layout.center.around(layout.radius(), 0.0);
        sheet.list.label(top, "0", layout.font, 650, Align::Middle, Token::OnSegment);
    }
}

/// Splits the ring at every current and previous token, or samples it if they are too dense to tell apart.
fn ranges<'a>(ring: &'a RingView, change: Option<&Change<'a>>, layout: &Layout) -> Vec<Range<'a>> {
    let samples = TAU * layout.radius() / RANGE_MIN;
    let mut ends: Vec<u32> = if ring.tokens.len() as f64 <= samples {
        let previous = change.into_iter().flat_map(|change| &change.before.tokens);
        ring.tokens.iter().chain(previous).map(|token| token.hash).collect()
    } else {
        let count = (1..4_096_u32).take_while(|count| f64::from(*count) <= samples).last().unwrap_or(1);
        (0..count).map(|index| u32::MAX / count * index).collect()
    };
    ends.sort_unstable();
    ends.dedup();
    let mut before = ends.last().map_or(0.0, |hash| angle(*hash) - TAU);
    let range = |hash: u32| {
        let (start, end) = (std::mem::replace(&mut before, angle(hash)), angle(hash));
        Some(Range { start, end, owner: owner_at(ring, hash)?, source: change.and_then(|change| change.source(hash)) })
    };
    ends.into_iter().filter_map(range).collect()
}

/// Writes the owner's name on a range, if it fits.
fn name(list: &mut DrawList, model: &Model, layout: &Layout, range: &Range<'_>) {
    let (text, font) = (&format::badge(range.owner.as_str()), layout.font);
    let extent = text_width(text, font, 700).max(font);
    let fits = (range.end - range.start) * layout.inner >= extent * 1.6 && layout.outer - layout.inner >= extent * 1.1;
    let is_dimmed = matches!(&model.selection, Selection::Node(selected) if selected != range.owner);
    if let Some(index) = node_badge::palette_index(model, range.owner).filter(|_| fits) {
        let at = layout.center.around(layout.radius(), range.start.midpoint(range.end));
        Line::new(text, font, 700, if is_dimmed { Token::OnSegment } else { Token::OnMember(index) }).draw(list, at);
    }
}

fn token_radius(ring: &RingView, layout: &Layout) -> f64 {
    badge_radius(ring, layout.font).max((layout.outer - layout.inner) * 0.8)
}

/// Returns true if every token can be a disc without covering its neighbour.
fn do_discs_fit(ring: &RingView, layout: &Layout) -> bool {
    let least = 2.0 * token_radius(ring, layout) / layout.radius();
    let mut neighbours = ring.tokens.iter().zip(ring.tokens.iter().cycle().skip(1));
    ring.tokens.len() == 1 || neighbours.all(|(token, next)| angle(next.hash.wrapping_sub(token.hash)) >= least)
}

/// Draws each token as its node's disc, or else as a tick. Tokens that are too dense even for that are left out.
fn tokens(sheet: &mut Sheet, labels: &mut Labels, model: &Model, ring: &RingView, layout: &Layout, as_discs: bool) {
    if TAU * layout.radius() < SEPARATE_MIN * ring.tokens.len() as f64 {
        return;
    }
    let radius = token_radius(ring, layout);
    for (token, node) in ring.tokens.iter().filter_map(|token| Some((token, node_of(ring, token)?))) {
        let at = |radius| layout.center.around(radius, angle(token.hash));
        if as_discs {
            sheet.list.push(Shape::Disc(at(layout.radius()), radius + 3.0), Style::fill(Token::Stage));
            badge(sheet, model, node, at(layout.radius()), radius);
            labels.reserve_disc(at(layout.radius()), radius);
        } else {
            // The tick ends the range, so it lies just before the gap.
            let before = |radius| layout.center.around(radius, angle(token.hash) - 2.2 / layout.radius());
            let style = Style::stroke(colour(model, node), 2.6);
            sheet.list.line(before(layout.inner + 1.5), before(layout.outer + layout.font * 0.55), style);
        }
    }
}
