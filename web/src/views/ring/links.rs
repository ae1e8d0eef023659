//! Draws the links between nodes: idle, selected and faulty ones, and those along which hints are waiting.

use std::f64::consts::FRAC_PI_2;

use quorate_core::id::NodeId;

use super::labels::{Labels, Line, directions};
use super::layers::LINKS;
use super::positions::{Path, Places};
use crate::model::faults::{self, Fault};
use crate::model::{Model, Selection};
use crate::render::draw_list::{DrawList, Point, Shape, Style, Token};

/// Maximum number of faulty links that get a label.
const NAMED_LINKS_MAX: usize = 3;
/// Maximum number of hint lines.
const HINT_LINES_MAX: usize = 24;

/// Yields the pairs of nodes that have an idle link on the canvas, unless it is faulty.
fn pairs<'a>(model: &'a Model, places: &Places<'_>) -> impl Iterator<Item = (&'a NodeId, &'a NodeId)> + use<'a> {
    let nodes = if model.focus.shows(&LINKS) && !places.is_crowded() { &model.view.nodes[..] } else { &[] };
    let pairs = move |index: usize| nodes[index + 1..].iter().map(move |other| (&nodes[index].node, &other.node));
    (0..nodes.len()).flat_map(pairs)
}

/// Draws the healthy links.
pub(super) fn draw_idle(list: &mut DrawList, model: &Model, places: &Places<'_>) {
    let is_faulty =
        |a: &NodeId, b: &NodeId| model.view.links.iter().any(|link| [(a, b), (b, a)].contains(&(&link.from, &link.to)));
    for path in
        pairs(model, places).filter(|(a, b)| !is_faulty(a, b)).filter_map(|(a, b)| places.link(a.as_str(), b.as_str()))
    {
        path.draw(list, 0.0, 1.0, Style::stroke(Token::Fainter, 1.0));
    }
}

/// Draws the selected link, the faulty ones, and a line from each node that stores hints to their owner.
pub(super) fn draw_faulty(list: &mut DrawList, labels: &mut Labels, model: &Model, places: &Places<'_>) {
    let font = places.layout.font;
    if let Selection::Link(a, b) = &model.selection
        && let Some(path) = places.link(a.as_str(), b.as_str())
    {
        path.draw(list, 0.0, 1.0, Style::stroke(Token::Ink3, 2.5));
    }
    let faults = faults::active(&model.view);
    let named = faults.iter().filter(|fault| matches!(fault, Fault::Link { .. })).count();
    for fault in &faults {
        match fault {
            Fault::Link { from, to, both_ways, cut, .. } => {
                let Some(path) = places.link(from.as_str(), to.as_str()) else { continue };
                faulty_link(list, path, *both_ways, *cut);
                if named <= NAMED_LINKS_MAX {
                    label(labels, path, font, &Line::title(fault.title(), font).coloured(Token::Lost));
                }
            }
            // A large cluster shows the partition as an arc instead.
            Fault::Partition { groups, .. } if places.layout.is_labelled() => partition(list, places, groups),
            Fault::Partition { .. } | Fault::Down { .. } | Fault::Machine { .. } => {}
        }
    }
    let hints =
        model.view.nodes.iter().flat_map(|node| node.hints.iter().map(|(owner, count)| (&node.node, owner, *count)));
    for (holder, owner, count) in hints.filter(|(.., count)| *count > 0).take(HINT_LINES_MAX) {
        let Some(path) = places.link(holder.as_str(), owner.as_str()) else { continue };
        path.draw(list, 0.0, 1.0, Style::stroke(Token::Ink2, 1.4).dashed(&[6.0, 4.0]));
        label(
            labels,
            path,
            font,
            &Line::detail(format!("{} for {owner}", crate::text::format::count(count, "hint")), font),
        );
    }
}

/// Writes a label beside the middle of a link, or further along if there is no space.
fn label(labels: &mut Labels, path: Path, font: f64, line: &Line) {
    let lines = [line.clone().within(font * 14.0)];
    let _ = [0.5, 0.66, 0.34]
        .into_iter()
        .any(|share| labels.write_beside(path.at(share), font, &directions(FRAC_PI_2), &lines));
}

fn faulty_link(list: &mut DrawList, path: Path, both_ways: bool, cut: bool) {
    let style = Style::stroke(Token::Lost, 1.6);
    if !cut {
        return path.draw(list, 0.0, 1.0, style.dashed(&[5.0, 4.0]));
    }
    let gap = (13.0 / path.length()).min(0.3);
    path.draw(list, 0.0, 0.5 - gap, style);
    path.draw(list, 0.5 + gap, 1.0, if both_ways { style } else { style.dashed(&[1.5, 4.0]).opacity(0.6) });
    list.push(Shape::Cross(path.at(0.5), 11.0), Style::stroke(Token::Lost, 2.2));
}

/// Crosses out every link between the groups or, if there are too many, rings each node on a smaller side.
fn partition(list: &mut DrawList, places: &Places<'_>, groups: &[Vec<NodeId>]) {
    if places.is_crowded() {
        let largest = groups.iter().map(Vec::len).max();
        let smaller = groups.iter().filter(|group| Some(group.len()) != largest).flatten();
        for (place, radius) in smaller.filter_map(|node| places.rim(node.as_str())) {
            list.push(Shape::Disc(place, radius + 3.0), Style::stroke(Token::Lost, 1.6).dashed(&[3.0, 3.0]));
        }
        return;
    }
    for (index, group) in groups.iter().enumerate() {
        for other in groups.iter().skip(index + 1).flatten() {
            for path in group.iter().filter_map(|node| places.link(node.as_str(), other.as_str())) {
                path.draw(list, 0.0, 1.0, Style::stroke(Token::Lost, 1.2).dashed(&[1.5, 4.0]).opacity(0.7));
                list.push(Shape::Cross(path.at(0.5), 8.0), Style::stroke(Token::Lost, 1.8));
            }
        }
    }
}

/// Returns the ends of the drawn link nearest to a point, within `reach` pixels.
pub(super) fn link_at<'a>(
    model: &'a Model,
    places: &Places<'_>,
    at: Point,
    reach: f64,
) -> Option<(&'a NodeId, &'a NodeId)> {
    let faulty = model.view.links.iter().map(|link| ((&link.from).min(&link.to), (&link.from).max(&link.to)));
    let distance = |(a, b): (&'a NodeId, &'a NodeId)| Some((places.link(a.as_str(), b.as_str())?.distance(at), (a, b)));
    let near = pairs(model, places).chain(faulty).filter_map(distance).filter(|(distance, _)| *distance <= reach);
    near.min_by(|one, other| one.0.total_cmp(&other.0)).map(|(_, ends)| ends)
}
