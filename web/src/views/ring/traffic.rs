//! The traffic on the ring: waiting clients, stored hints and messages. If those are too fast or too many to follow,
//! the load of each link takes their place.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::f64::consts::PI;
use std::time::Duration;

use quorate_core::view::Endpoint;

use super::layers::shows_message;
use super::layout::Layout;
use crate::model::regions::{is_crossing, is_remote};
use crate::model::trace::{Arrow, End};
use crate::render::draw_list::{Point, Style, Token};
use crate::render::labels::{Line, directions};
use crate::text::format;
use crate::views::cluster::{Cluster, Label, Message, is_background};

/// The screen time over which the load of a link is measured.
const FLOW_WINDOW: Duration = Duration::from_secs(1);
/// The most busy links in a large cluster.
const BUSY_LINKS_MAX: usize = 40;
const HINT_LINES_MAX: usize = 24;

pub(super) fn draw(cluster: &mut Cluster<'_>, layout: &Layout) {
    let (model, now, font) = (cluster.model, cluster.now, cluster.font);
    let hints = model.view.nodes.iter().flat_map(|view| view.hints.iter().map(|hints| (&view.node, hints)));
    for (holder, (owner, count)) in hints.filter(|(_, (_, count))| **count > 0).take(HINT_LINES_MAX) {
        let label = Label::Beside(format!("{} for {owner}", format::count(*count, "hint")), Token::Ink2);
        let style = Style::stroke(Token::Ink2, 1.4).dashed(&[6.0, 4.0]);
        // With a path of its own, it also points across a cut.
        let hint = Message::delivered(holder, owner, style, label);
        cluster.messages.push(Message { path: cluster.path(&hint.from, &hint.to), ..hint });
    }
    // The link between two regions stands for their load, and for the routine messages that a cut drops.
    let is_noise = |arrow: &Arrow| {
        matches!(arrow.end, End::Lost(..)) && is_remote(model, arrow) && !is_crossing(model, arrow) && !model.is_real
    };
    if !cluster.traffic(|arrow| shows_message(model, arrow) && !is_noise(arrow)) {
        return draw_load(cluster, layout);
    }
    for (area, name) in layout.clients.iter().zip(model.clients()) {
        let mut own = model.operations.values().filter(|request| request.client == *name && request.started_at <= now);
        let Some(request) = own.rfind(|request| request.ended_at.is_none_or(|end| now < end)) else { continue };
        if let Some(path) = cluster.path(&Endpoint::Client((*name).into()), &Endpoint::Node(request.node.clone())) {
            cluster.below.push(path.shape(), Style::stroke(Token::Ink3, 1.0).dashed(&[1.5, 3.5]));
        }
        let line = Line::detail(format!("{} {}", format::operation_verb(request), request.key), font);
        cluster.labels.write_beside(area.center(), font + 2.0, &directions(PI), &[line.within(font * 8.0)]);
    }
}

/// Draws each link with a width that reflects its load. Links that carry only gossip are fainter.
fn draw_load(cluster: &mut Cluster<'_>, layout: &Layout) {
    let (model, now) = (cluster.model, cluster.now);
    let window = model.playback.speed.cluster_time(FLOW_WINDOW);
    let mut counts: BTreeMap<(&Endpoint, &Endpoint), (u32, bool)> = BTreeMap::new();
    let recent = model.trace.arrows().filter(|arrow| arrow.sent_at <= now && now.since(arrow.sent_at) <= window);
    for arrow in recent.filter(|arrow| shows_message(model, arrow) && (model.is_real || !is_remote(model, arrow))) {
        let ends = if arrow.from < arrow.to { (&arrow.from, &arrow.to) } else { (&arrow.to, &arrow.from) };
        let (count, has_data) = counts.entry(ends).or_default();
        *count += 1;
        *has_data |= !is_background(arrow.kind);
    }
    let mut links: Vec<_> = counts.into_iter().collect();
    if cluster.is_crowded() {
        // Every pair of nodes gossips, so only data is informative.
        links.retain(|(_, (_, has_data))| *has_data);
        links.sort_by_key(|(_, (count, _))| Reverse(*count));
        links.truncate(BUSY_LINKS_MAX);
    }
    let most = links.iter().map(|(_, (count, _))| *count).max().unwrap_or(1);
    for ((from, to), (count, has_data)) in links {
        let Some(path) = cluster.path(from, to) else { continue };
        let width = 1.0 + 2.5 * (f64::from(count) / f64::from(most)).sqrt();
        cluster.below.push(path.shape(), Style::stroke(Token::Ink3, width).opacity(if has_data { 0.45 } else { 0.15 }));
    }
    let lines =
        ["Links show traffic,", "not single messages."].map(|text| Line::new(text, layout.font, 400, Token::Ink3));
    cluster.labels.write_beside(Point::new(layout.area.right(), layout.area.top), 6.0, &[1.25 * PI], &lines);
    cluster.sheet.words.push("Links show traffic, not single messages.".into());
    cluster.sheet.flow = true;
}
