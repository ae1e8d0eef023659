//! The Raft view: the members with their timers and votes, their logs, and a comparison of strong and eventual keys.

pub(crate) mod comparison;
pub(crate) mod comparison_pane;
mod draw;
mod facts;
mod group;
mod layers;
mod layout;
mod logs;
mod members;
mod messages;
mod request;
mod sides;
mod tally;
#[cfg(test)]
mod tests;

pub(crate) use self::layers::SIDES;
use crate::views::common::drawing::Drawing;

/// The drawing of Raft.
pub(crate) const DRAWING: Drawing =
    Drawing { draw: draw::draw, is_animated: true, layers: &layers::ALL, facts: facts::facts, controls: None };
