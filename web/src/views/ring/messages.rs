//! Draws individual messages in flight. The shape and the label give the kind, and the trail has the colour of the
//! sender. `traffic` decides whether messages are drawn individually.

use std::cmp::Reverse;
use std::f64::consts::FRAC_PI_2;

use quorate_core::event::{LossReason, MessageKind};
use quorate_core::time::Time;
use quorate_core::view::Endpoint;

use super::labels::{Area, Labels, Line};
use super::positions::{Path, Places};
use crate::model::Model;
use crate::model::trace::{Arrow, End};
use crate::render::draw_list::{DrawList, Shape, Style, Token};
use crate::views::common::message_style::Look;
use crate::views::common::node_badge;

/// Length of the trail behind a message, in multiples of the font size.
const TRAIL: f64 = 5.5;
/// The number of pieces in which a trail tapers.
const TRAIL_PIECES: u8 = 6;
/// Maximum number of messages in flight that a viewer can follow.
pub(super) const FOLLOWED_MAX: usize = 300;
/// Maximum number of messages in flight for them to have labels.
const LABELLED_MAX: usize = 12;
/// The width of a gossip message where trails would cover everything, in pixels.
const SPECK: f64 = 3.6;

/// Returns the fraction of its path that a message has travelled.
pub(super) fn share(arrow: &Arrow, now: Time) -> f64 {
    // A lost message moves at the pace of one that arrives, and vanishes before the end of the path.
    let end = match arrow.end {
        End::Unknown => return 0.0,
        End::Arrives(at) => at,
        End::Lost(at, _) => at + at.since(arrow.sent_at).mul_f64(lost_share_rest(arrow)),
    };
    let whole = end.since(arrow.sent_at).as_secs_f64();
    if whole == 0.0 { 1.0 } else { (now.since(arrow.sent_at).as_secs_f64() / whole).min(1.0) }
}

/// Returns how much longer a lost message would have travelled, relative to its lifetime. One whose receiver is down
/// covers the whole path; any other is shown as lost half-way.
fn lost_share_rest(arrow: &Arrow) -> f64 {
    match arrow.end {
        End::Lost(_, LossReason::Down) => 0.0,
        _ => 1.0,
    }
}

/// Returns true for gossip, probes and heartbeats, which never stop.
pub(super) fn is_gossip(kind: MessageKind) -> bool {
    Look::of(kind).fill == Token::Gossip
}

/// Returns the label of a kind of message.
const fn name(kind: MessageKind) -> &'static str {
    match kind {
        MessageKind::Client => "request",
        MessageKind::Forward | MessageKind::StrongRequest => "forward",
        MessageKind::ClientAnswer | MessageKind::ForwardAnswer | MessageKind::StrongAnswer => "response",
        MessageKind::Write => "write",
        MessageKind::Read => "read",
        MessageKind::ReadAnswer => "value",
        MessageKind::WriteAnswer | MessageKind::Appended | MessageKind::ProbeAnswer => "ack",
        MessageKind::Hint => "hint",
        MessageKind::HandOff => "handoff",
        MessageKind::Repair => "repair",
        MessageKind::Exchange | MessageKind::ExchangeAnswer => "anti-entropy",
        MessageKind::Transfer | MessageKind::TransferAnswer => "transfer",
        MessageKind::Collection => "GC",
        MessageKind::Gossip | MessageKind::Life | MessageKind::Talk => "gossip",
        MessageKind::Probe => "probe",
        MessageKind::Join => "join",
        MessageKind::Layout => "layout",
        MessageKind::RequestVote => "vote request",
        MessageKind::Vote => "vote",
        MessageKind::AppendEntries => "append",
        MessageKind::Seat => "Raft",
        MessageKind::Snapshot => "snapshot",
    }
}

/// Draws the path that a message has ahead, and its trail.
fn trail(list: &mut DrawList, path: Path, share: f64, font: f64, token: Token) {
    path.draw(list, share, 1.0, Style::stroke(Token::Faint, 1.0));
    let length = (TRAIL * font / path.length()).min(share);
    for piece in 0..TRAIL_PIECES {
        let [from, to] = [piece, piece + 1].map(|piece| f64::from(piece) / f64::from(TRAIL_PIECES));
        let at = |along: f64| path.at(share - length * (1.0 - along));
        list.line(at(from), at(to), Style::stroke(token, font * 0.42 * to));
    }
}

/// Draws trails into the first list and messages into the second, with gossip below data.
pub(super) fn draw(
    (lines, top): (&mut DrawList, &mut DrawList),
    labels: &mut Labels,
    model: &Model,
    places: &Places<'_>,
    mut in_flight: Vec<&Arrow>,
    now: Time,
) {
    in_flight.sort_by_key(|arrow| Reverse(arrow.kind));
    let (font, is_flood) = (places.layout.font, in_flight.len() > FOLLOWED_MAX);
    let mut followed = Vec::new();
    for arrow in in_flight {
        let Some(path) = places.path(&arrow.from, &arrow.to) else { continue };
        let (share, look) = (share(arrow, now), Look::of(arrow.kind));
        let at = path.at(share);
        if is_gossip(arrow.kind) && (is_flood || places.is_crowded()) {
            // At this size a square looks like a dot, and paints ten times as fast.
            let speck = Area::around(at, SPECK, SPECK);
            top.push(Shape::Rect(speck.from, speck.to), Style::fill(Token::Gossip));
            continue;
        }
        followed.push((arrow.kind, at));
        if is_gossip(arrow.kind) {
            path.draw(lines, (share - 2.0 * font / path.length()).max(0.0), share, Style::stroke(Token::Faint, 1.5));
            look.draw(top, at, font * 1.1, 1.0);
            continue;
        }
        if !is_flood {
            let sender = match &arrow.from {
                Endpoint::Node(node) => node_badge::colour(model, node),
                Endpoint::Client(_) => Token::Ink3,
            };
            trail(lines, path, share, font, sender);
        }
        Look { fill: Token::Ink, line: Token::Ink, ..look }.draw(top, at, font * 1.15, 1.0);
    }
    if followed.len() <= LABELLED_MAX {
        for (kind, at) in followed.into_iter().rev() {
            let line = Line::detail(name(kind), font).coloured(if is_gossip(kind) { Token::Ink3 } else { Token::Ink });
            labels.write_beside(at, font * 0.85, &[FRAC_PI_2, -FRAC_PI_2], &[line]);
        }
    }
}
