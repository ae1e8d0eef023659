//! The disc that carries a node's name. It is neutral, except while the ring on the stage shows what each node owns.

use quorate_core::id::NodeId;
use quorate_core::view::ProcessState;

use crate::model::focus::Layer;
use crate::model::{Model, Selection, StageView};
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::text::format;

/// The layer that shows, with several regions, each replica's value instead of the rings.
pub(crate) const VALUES: Layer = Layer { name: "values", label: None, is_default: false };

/// Returns a node's index in the palette. A cluster with more nodes than colours has colour only on the nodes that
/// are selected, in focus or rebalancing.
#[must_use]
pub(crate) fn palette_index(model: &Model, node: &NodeId) -> Option<u8> {
    if model.stage != StageView::Ring || model.focus.shows(&VALUES) {
        return None;
    }
    let nodes = &model.view.nodes;
    let index = nodes.binary_search_by(|other| other.node.cmp(node)).ok()?;
    let colours = usize::from(Token::MEMBER_COLOURS);
    let stands_out = || {
        matches!(&model.selection, Selection::Node(selected) if selected == node)
            || model.focus.nodes.contains(node)
            || model.view.handover.as_ref().is_some_and(|rebalancing| rebalancing.synced.contains_key(node))
    };
    // Nodes on different rings may share a colour.
    let rivals = model.region_of(node).filter(|_| !model.is_real).map_or(nodes.len(), |region| region.nodes.len());
    u8::try_from(index % colours).ok().filter(|_| rivals <= colours || stands_out())
}

/// Returns a node's colour.
#[must_use]
pub(crate) fn colour(model: &Model, node: &NodeId) -> Token {
    palette_index(model, node).map_or(Token::Node2, Token::Member)
}

/// Returns the colour of the name on a node's disc.
pub(crate) fn ink(model: &Model, node: &NodeId) -> Token {
    palette_index(model, node).map_or(Token::OnDisc, Token::OnMember)
}

/// Draws a node as a disc with its name. A node that is not running is a dashed outline.
pub(crate) fn draw(list: &mut DrawList, model: &Model, node: &NodeId, at: Point, radius: f64) {
    let is_down = model.node(node).is_some_and(|seen| seen.process != ProcessState::Running);
    let (style, letters) = if is_down {
        (Style::stroke(Token::Ink3, 1.5).dashed(&[4.0, 3.0]).filled(Token::Stage), Token::Ink3)
    } else {
        (Style::fill(colour(model, node)), ink(model, node))
    };
    list.push(Shape::Disc(at, radius), style);
    let name = format::badge(node.as_str());
    let size = (radius * if name.chars().count() > 2 { 0.75 } else { 1.05 }).round();
    list.label(at, name, size, 700, Align::Middle, letters);
}
