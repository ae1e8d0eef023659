//! Hatched bands, drawn below everything else, that mark a lane as unreachable from a link's cut until it heals.

use std::collections::BTreeSet;

use quorate_core::time::Time;
use quorate_core::view::LinkView;

use super::Lanes;
use super::scene::Scene;
use crate::model::Model;
use crate::model::faults::{self, Fault};
use crate::render::draw_list::{Align, DrawList, Shape, Style, Token};

/// Hatches the lanes that were unreachable within the visible range.
pub(super) fn draw(list: &mut DrawList, scene: &Scene<'_>) {
    for (fault, since, until) in cuts(scene.model, scene.lanes) {
        band(list, scene, &fault, since, until);
    }
}

/// Returns the visible cuts and partitions, each with its start and end. Links that were cut one by one may add up to a
/// partition.
fn cuts(model: &Model, lanes: &Lanes) -> Vec<(Fault, Time, Option<Time>)> {
    let seen: Vec<_> = (model.trace.outages())
        .filter(|it| it.cut && it.since <= lanes.now.min(lanes.end) && it.until.is_none_or(|until| until > lanes.start))
        .collect();
    let changes: BTreeSet<_> = seen.iter().flat_map(|link| [Some(link.since), link.until]).flatten().collect();
    let mut cuts: Vec<(Fault, Time, Option<Time>)> = Vec::new();
    for at in changes.into_iter().take_while(|at| *at <= lanes.end) {
        let active = seen.iter().filter(|link| link.since <= at && link.until.is_none_or(|until| at < until));
        let links = active.map(|it| LinkView {
            from: it.from.clone(),
            to: it.to.clone(),
            cut: true,
            loss_per_million: 0,
            since: Time::ZERO,
        });
        let mut new = faults::of_links(&model.view.nodes, &links.collect::<Vec<_>>());
        for (fault, _, until) in cuts.iter_mut().filter(|(.., until)| until.is_none()) {
            *until = (!new.contains(fault)).then_some(at);
            new.retain(|other| other != fault);
        }
        cuts.extend(new.into_iter().map(|fault| (fault, at, None)));
    }
    cuts.retain(|(.., until)| until.is_none_or(|until| until > lanes.start));
    cuts
}

fn band(list: &mut DrawList, scene: &Scene<'_>, fault: &Fault, since: Time, until: Option<Time>) {
    let Scene { lanes, cast, .. } = scene;
    let (unreachable, sender) = match fault {
        Fault::Link { from, to, both_ways, .. } => (vec![to], cast.node(from).filter(|_| !both_ways)),
        Fault::Partition { groups, .. } => {
            let largest = groups.iter().rev().max_by_key(|group| group.len());
            (groups.iter().filter(|group| Some(*group) != largest).flatten().collect(), None)
        }
        Fault::Down { .. } | Fault::Machine { .. } => return,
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
            scene.note(at, fault.title(), 550, Align::Start, Token::Lost);
        }
    }
}
