//! The optional parts of the ring's drawing.

use quorate_core::event::MessageKind;

use crate::model::Model;
use crate::model::focus::Layer;
use crate::model::regions::{is_crossing, is_relay};
use crate::model::trace::Arrow;
use crate::views::common::node_badge::VALUES;

/// The nodes round the ring, with their status. It implies [`RANGES`].
pub(super) const NODES: Layer = Layer { name: "nodes", label: None, is_default: true };
/// Each range in the colour of its owner.
pub(super) const RANGES: Layer = Layer { name: "ranges", label: None, is_default: false };
/// The tokens, at their positions.
pub(super) const TOKENS: Layer = Layer { name: "tokens", label: Some("Tokens"), is_default: false };
/// The stored keys, at their positions.
pub(super) const KEYS: Layer = Layer { name: "keys", label: Some("Keys"), is_default: true };
/// The clockwise walk from the selected key to its replicas.
pub(super) const WALK: Layer = Layer { name: "walk", label: None, is_default: true };
/// Each node's share of the ring.
pub(super) const SHARES: Layer = Layer { name: "shares", label: Some("Shares"), is_default: false };
/// The ranges and keys that changed their owner at the last layout change.
pub(super) const MOVES: Layer = Layer { name: "moves", label: Some("Moved ranges"), is_default: true };
/// A chart of the keys that moved, beside those that hash mod N would move.
pub(super) const COMPARISON: Layer =
    Layer { name: "comparison", label: Some("Compare with hash mod N"), is_default: false };
/// The keys as hash mod N would place them, instead of the ring.
pub(super) const MODULO: Layer = Layer { name: "modulo", label: None, is_default: false };
/// The clients, their requests, and the messages that serve them.
pub(super) const REQUESTS: Layer = Layer { name: "requests", label: Some("Requests"), is_default: true };
/// All other messages.
pub(super) const BACKGROUND: Layer =
    Layer { name: "background", label: Some("Gossip, Raft and repair"), is_default: true };
/// The healthy links. Faulty ones are always drawn with the nodes.
pub(super) const LINKS: Layer = Layer { name: "links", label: Some("Links"), is_default: true };

/// All layers.
pub(super) const ALL: [Layer; 13] =
    [NODES, RANGES, TOKENS, KEYS, WALK, SHARES, MOVES, COMPARISON, MODULO, REQUESTS, BACKGROUND, LINKS, VALUES];

/// Returns true if ranges and keys have the colours of their owners.
pub(super) fn is_coloured(model: &Model) -> bool {
    model.focus.shows(&NODES) || model.focus.shows(&RANGES)
}

/// Returns true if a message of this kind serves a client's request.
pub(super) const fn is_request(kind: MessageKind) -> bool {
    use MessageKind::{Client, ClientResponse, Forward, ForwardResponse, Read, ReadResponse, Write, WriteResponse};
    matches!(kind, Client | ClientResponse | Forward | ForwardResponse | Read | ReadResponse | Write | WriteResponse)
        || matches!(kind, MessageKind::Hint | MessageKind::StrongRequest | MessageKind::StrongResponse)
}

/// Returns true if a message is drawn. A write's way to another region counts as part of its request.
pub(super) fn shows_message(model: &Model, arrow: &Arrow) -> bool {
    let (requests, background) = (model.focus.shows(&REQUESTS), model.focus.shows(&BACKGROUND));
    let serves_request = || is_request(arrow.kind) || is_crossing(model, arrow) || is_relay(model, arrow);
    (if requests == background || serves_request() { requests } else { background })
        && model.focus.shows_message(arrow.kind)
}
