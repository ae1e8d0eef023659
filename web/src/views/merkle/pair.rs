//! Chooses the slice and the two nodes whose trees are shown, and renders the selectors with which the user does.

use quorate_core::hash::{Position, SLICES};
use quorate_core::id::NodeId;
use quorate_core::view::{KeyView, TreePair};
use yew::prelude::*;

use super::descent::{differs_at, dots};
use crate::model::{Model, Selection, StageView};
use crate::platform::browser::value_of;
use crate::views::common::distinct::distinct_by;
use crate::views::common::msg::{Dispatch, ViewMsg, filter_map};

/// Returns the trees to watch: the user's choice, or else two that differ. Returns `None` while another view is shown.
#[must_use]
pub(crate) fn wanted(model: &Model) -> Option<TreePair> {
    if model.stage != StageView::Merkle {
        return None;
    }
    if let Some(chosen) = &model.trees_chosen {
        return Some(chosen.clone());
    }
    let selected = model.key_to_watch();
    let found = if selected.is_none() { interesting_pair(model) } else { None };
    let key = selected.or_else(|| model.operations.values().rfind(|last| !last.is_strong).map(|last| last.key.clone()));
    let slice = key.map_or(0, |key| Position::of(&key).slice().number());
    let slice = found.as_ref().map_or(slice, |pair| pair.slice);
    let nodes = match (&model.selection, model.focus.nodes.as_slice()) {
        (Selection::Link(one, other), _) | (_, [one, other, ..]) => [one.clone(), other.clone()],
        (_, focused) => match (found, model.watched_key()) {
            (Some(pair), _) if focused.iter().all(|node| pair.nodes.contains(node)) => pair.nodes,
            (_, Some(key)) if key.primaries.len() > 1 => best_pair(model, slice, &key.primaries, Some(key))?,
            _ => best_pair(model, slice, &owners(model, slice), None)?,
        },
    };
    Some(TreePair { slice, nodes })
}

/// Returns the trees on display if they differ, or else others that do. After a repair the trees stay on display.
fn interesting_pair(model: &Model) -> Option<TreePair> {
    let shown = model.trees.as_ref()?;
    let comparison = shown.comparison.as_ref()?;
    let stays = differs_at(shown, 0, 0) || comparison.exchange.is_some();
    comparison.differing_pair.clone().or_else(|| stays.then(|| shown.pair.clone()))
}

/// Picks two of the replicas. In order of importance: one is in focus, both run, they hold different versions of the
/// key, and they are on display already.
fn best_pair(model: &Model, slice: u8, replicas: &[NodeId], key: Option<&KeyView>) -> Option<[NodeId; 2]> {
    let held = |node: &NodeId| {
        key?.replicas.iter().find(|replica| replica.node == *node).map(|replica| dots(&replica.versions))
    };
    let shown = model.trees.as_ref().map(|shown| &shown.pair).filter(|pair| pair.slice == slice);
    let pairs =
        replicas.iter().enumerate().flat_map(|(at, one)| replicas[at + 1..].iter().map(move |other| [one, other]));
    let best = pairs.min_by_key(|pair| {
        (
            !pair.iter().any(|node| model.focus.nodes.contains(node)),
            !pair.iter().all(|node| model.reports(node)),
            held(pair[0]) == held(pair[1]),
            shown.is_none_or(|shown| !pair.iter().all(|node| shown.nodes.contains(node))),
        )
    });
    best.map(|[one, other]| [one.min(other).clone(), one.max(other).clone()])
}

/// Returns the first N owners clockwise from the start of a slice, or else any two nodes, and the node in focus.
fn owners(model: &Model, slice: u8) -> Vec<NodeId> {
    let ring = &model.view.ring;
    let first = u32::from(slice) << (u32::BITS - SLICES.ilog2());
    let at = ring.tokens.partition_point(|token| token.hash < first);
    let walk = ring.tokens.iter().cycle().skip(at).take(ring.tokens.len());
    let clockwise = walk.filter_map(|token| ring.owners.get(usize::from(token.owner)));
    let candidates = model.focus.nodes.iter().chain(clockwise).chain(model.view.nodes.iter().map(|node| &node.node));
    distinct_by(candidates.cloned(), usize::from(ring.n).max(2), NodeId::clone)
}

/// Renders the selectors for the Merkle trees: two nodes and a slice.
pub(super) fn selectors(model: &Model, dispatch: &Dispatch) -> Html {
    let Some(pair) = wanted(model) else { return html! {} };
    let nodes = |side: usize| {
        let pair = pair.clone();
        let shown = pair.nodes.get(side).cloned();
        let choose = filter_map(dispatch, move |event: Event| {
            let mut pair = pair.clone();
            *pair.nodes.get_mut(side)? = NodeId::new(&value_of(&event)).ok()?;
            Some(ViewMsg::Trees(pair))
        });
        let option = |node: &NodeId| {
            let name = node.to_string();
            html! { <option value={name.clone()} selected={shown.as_ref() == Some(node)}>{name}</option> }
        };
        html! {
            <label>{if side == 0 { "Tree of" } else { "and of" }}
                <select onchange={choose}>{for model.view.nodes.iter().map(|node| option(&node.node))}</select>
            </label>
        }
    };
    let of_slice = pair.clone();
    let choose = filter_map(dispatch, move |event: Event| {
        Some(ViewMsg::Trees(TreePair { slice: value_of(&event).parse().ok()?, ..of_slice.clone() }))
    });
    let option =
        |slice: u8| html! { <option value={slice.to_string()} selected={slice == pair.slice}>{slice}</option> };
    html! {
        <div class="sheet-choice">
            {nodes(0)}
            {nodes(1)}
            <label>{"slice"}<select onchange={choose}>{for (0..SLICES).map(option)}</select></label>
        </div>
    }
}
