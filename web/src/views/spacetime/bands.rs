//! Hatched bands, drawn below everything else, that mark a lane as unreachable from a link's cut until it heals.

use std::collections::BTreeMap;

use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::LinkView;

use super::Lanes;
use super::positions::LaneMap;
use crate::model::Model;
use crate::model::faults::{self, Fault};
use crate::render::draw_list::{Align, DrawList, Shape, Style, Token};

/// Hatches the lanes that were unreachable within the visible range.
pub(super) fn draw(list: &mut DrawList, model: &Model, lanes: &Lanes, cast: &LaneMap<'_>) {
    for ((since, until), links) in cuts(model, lanes) {
        for fault in faults::of_links(&model.view.nodes, &links) {
            band(list, lanes, cast, &fault, since, until);
        }
    }
}

/// Returns the visible cut links, grouped by the times at which they were cut and healed.
fn cuts(model: &Model, lanes: &Lanes) -> BTreeMap<(Time, Option<Time>), Vec<LinkView>> {
    let mut cuts: BTreeMap<_, Vec<LinkView>> = BTreeMap::new();
    let seen = model.trace.outages().filter(|link| {
        link.cut && link.since <= lanes.now.min(lanes.end) && link.until.is_none_or(|until| until > lanes.start)
    });
    for link in seen {
        let (from, to, since) = (link.from.clone(), link.to.clone(), link.since);
        let cut = LinkView { from, to, cut: true, loss_per_million: link.loss_per_million, since };
        cuts.entry((since, link.until)).or_default().push(cut);
    }
    cuts
}

fn band(list: &mut DrawList, lanes: &Lanes, cast: &LaneMap<'_>, fault: &Fault, since: Time, until: Option<Time>) {
    let unreachable: Vec<NodeId> = match fault {
        Fault::Link { to, .. } => vec![to.clone()],
        Fault::Partition { groups, .. } => {
            let largest = groups.iter().rev().max_by_key(|group| group.len());
            groups.iter().filter(|group| Some(*group) != largest).flatten().cloned().collect()
        }
        Fault::Down { .. } | Fault::Machine { .. } => return,
    };
    let sender = match fault {
        Fault::Link { from, both_ways: false, .. } => cast.node(from),
        _ => None,
    };
    for (index, lane) in unreachable.iter().filter_map(|node| cast.own(node)).enumerate() {
        let half = (lanes.pitch() * 0.29).min(10.0);
        let from = lanes.along(since.max(lanes.start));
        let to = until.map_or(f64::INFINITY, |until| lanes.along(until)).min(lanes.far_edge());
        let middle = lanes.across(lane);
        let corners = (lanes.turned(from, middle - half), lanes.turned(to, middle + half));
        list.push(Shape::Hatched(corners.0, corners.1), Style::stroke(Token::Hatch, 1.6));
        if since < lanes.start || !lanes.is_lettered() {
            continue;
        }
        let begin = (lanes.turned(from, middle - half), lanes.turned(from, middle + half));
        list.line(begin.0, begin.1, Style::stroke(Token::Lost, 2.0));
        if let Some(sender) = sender {
            let tie = Style::stroke(Token::Lost, 1.2).dashed(&[1.5, 3.5]);
            list.line(lanes.place(since, sender), lanes.place(since, lane), tie);
        }
        if index == 0 && !lanes.downward {
            let at = lanes.turned(from + 7.0, middle - half - 3.0);
            list.text(at, fault.title(), 11.5, 550, Align::Start, Token::Lost);
        }
    }
}
