//! How an owner is shown on the ring and in its charts: its colour, and the size of its disc.

use quorate_core::id::NodeId;
use quorate_core::view::RingView;

use crate::model::Model;
use crate::render::draw_list::Token;
use crate::views::cluster::named_radius;
use crate::views::common::node_badge;

/// Returns the colour of an owner's ranges and keys. Owners without a colour get one of three greys.
pub(super) fn colour(model: &Model, owner: &NodeId) -> Token {
    let grey =
        || [Token::Node2, Token::Faint, Token::Ink2][model.view.ring.owners.binary_search(owner).unwrap_or(0) % 3];
    node_badge::palette_index(model, owner).map_or_else(grey, Token::Member)
}

/// Returns the radius of a disc on or inside the ring, at which the names of all owners are legible.
pub(super) fn badge_radius(ring: &RingView, font: f64) -> f64 {
    ring.owners.iter().map(|node| named_radius(node, font)).fold(font, f64::max)
}
