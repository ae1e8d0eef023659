//! The spots of a drawing as parts of the page: their identity, keyboard order and appearance.

use web_sys::Element;
use yew::prelude::*;

use crate::model::annotations::{Edit, Handle};
use crate::model::faults::HostFault;
use crate::model::{Model, NodeStatus, Selection};
use crate::render::draw_list::Point;
use crate::views::common::sheet::{Outline, Sheet, Spot};

/// The maximum number of spots that get an element without being under the cursor.
const LISTED_MAX: usize = 256;

/// Identifies a spot across frames: its selection, and the number of earlier spots with the same one.
pub(super) type SpotId = (Selection, usize);

pub(super) fn id(sheet: &Sheet, index: usize) -> SpotId {
    let selection = &sheet.spots[index].selects;
    (selection.clone(), sheet.spots[..index].iter().filter(|spot| spot.selects == *selection).count())
}

pub(super) fn find(sheet: &Sheet, (selection, earlier): &SpotId) -> Option<usize> {
    (0..sheet.spots.len()).filter(|index| sheet.spots[*index].selects == *selection).nth(*earlier)
}

/// Returns the first spot of each handle, node, client, message and link, in that order. Moving messages are left out.
pub(super) fn listed(sheet: &Sheet, model: &Model) -> Vec<usize> {
    let rank = |index: &usize| match sheet.spots[*index].selects {
        Selection::Handle(_) => Some(-1),
        Selection::Node(_) => Some(0),
        Selection::Client(_) => Some(1),
        Selection::Message(_) if !model.playback.playing => Some(2),
        Selection::Link(..) | Selection::RegionLink(_) => Some(3),
        _ => None,
    };
    let mut all: Vec<_> = (0..sheet.spots.len()).filter(|index| rank(index).is_some()).collect();
    all.sort_by_key(rank);
    let is_first = |index: &usize| sheet.spots[..*index].iter().all(|spot| spot.selects != sheet.spots[*index].selects);
    all.into_iter().filter(is_first).take(LISTED_MAX).collect()
}

/// Returns the spot that a key moves to. Left and right cycle through the listed spots, so that none is out of reach.
pub(super) fn after_key(from: &Element, is_listed: bool, key: &str) -> Option<Element> {
    let all = from.parent_element()?;
    match key {
        "ArrowRight" if is_listed => from.next_element_sibling().or_else(|| all.first_element_child()),
        "ArrowLeft" if is_listed => from.previous_element_sibling().or_else(|| all.last_element_child()),
        // A slider needs left and right for itself.
        "ArrowDown" if from.has_attribute("aria-valuenow") => after_key(from, true, "ArrowRight"),
        "ArrowUp" if from.has_attribute("aria-valuenow") => after_key(from, true, "ArrowLeft"),
        "Home" => all.first_element_child(),
        _ => None,
    }
}

/// Returns the index of the point that slides along a spot.
pub(super) const fn slider(spot: &Spot) -> Option<usize> {
    if let Selection::Handle(Handle::Point(index)) = spot.selects { Some(index) } else { None }
}

/// Returns the edit that a key makes on a slider.
pub(super) fn slide(index: usize, key: &str) -> Option<Edit> {
    match key {
        "ArrowLeft" => Some(Edit::Nudge(index, -5)),
        "ArrowRight" => Some(Edit::Nudge(index, 5)),
        "Home" => Some(Edit::Place(index, 0)),
        "End" => Some(Edit::Place(index, 100)),
        _ => None,
    }
}

/// Returns the rectangle that stands for a spot. That of a line is around its middle.
pub(super) fn handle(spot: &Spot) -> Spot {
    match spot.outline {
        Outline::Path(..) => Spot::disc(spot.middle(), 12.0, spot.says.clone(), spot.selects.clone()),
        Outline::Rect | Outline::Disc => spot.clone(),
    }
}

/// Returns the style that lays an element over a spot.
pub(super) fn position(spot: &Spot) -> String {
    let Spot { from, to, outline, .. } = handle(spot);
    let (width, height, radius) = (to.x - from.x, to.y - from.y, if outline == Outline::Disc { "50%" } else { "8px" });
    format!("translate:{:.1}px {:.1}px;width:{width:.1}px;height:{height:.1}px;border-radius:{radius}", from.x, from.y)
}

pub(super) fn highlight(spot: &Spot) -> Html {
    let Outline::Path(points, _) = &spot.outline else {
        return html! { <div class="spot-halo" style={position(spot)} /> };
    };
    line("spot-line", points)
}

pub(super) fn line(class: &'static str, points: &[Point]) -> Html {
    let points: Vec<_> = points.iter().map(|point| format!("{:.1},{:.1}", point.x, point.y)).collect();
    html! { <svg {class} aria-hidden="true"><polyline points={points.join(" ")} /></svg> }
}

/// Returns the classes that give the state of a node.
pub(super) fn node_classes(model: &Model, selection: &Selection) -> Option<Classes> {
    let Selection::Node(node) = selection else { return None };
    let status = match model.standing(model.node(node)?).0 {
        NodeStatus::Alive if model.host_faults(node).any(|fault| fault == HostFault::Paused) => "paused",
        NodeStatus::Alive => "alive",
        NodeStatus::NotReady => "starting",
        NodeStatus::Suspected => "suspected",
        NodeStatus::Dead => "given-up",
        NodeStatus::Leaving => "leaving",
        NodeStatus::Crashed => "crashed",
        NodeStatus::Stopped => "stopped",
    };
    let replica = model.watched_key_at(node).filter(|key| key.primaries.contains(node)).map(|_| "replica");
    let selected = (model.selection == *selection).then_some("selected");
    Some(classes!("node", status, replica, selected, model.marked.contains(node).then_some("marked")))
}
