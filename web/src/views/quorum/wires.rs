//! Draws the requests between nodes. Those of one sender and purpose share a lane, from which a branch leads down to
//! each receiver.

use quorate_core::event::LossReason;
use quorate_core::time::Time;
use quorate_core::view::LinkView;

use super::layout::Layout;
use super::messages::{Delivery, Purpose, Request};
use super::scene::Scene;
use crate::render::draw_list::{Align, Point, Style, Token};
use crate::render::path::Path;
use crate::render::text_box::best_fit;
use crate::views::cluster::{Cluster, Label, Message};
use crate::views::common::tint;

/// For each lane, the distance of its branches from the centre of a disc, in radii. The client's line has the centre.
const PORTS: [f64; 3] = [0.5, -0.5, 0.9];

/// Draws requests, given newest first. `links` are the faulty links.
pub(super) fn draw(
    cluster: &mut Cluster<'_>,
    scene: &Scene<'_>,
    requests: &[&Request<'_>],
    layout: &Layout<'_>,
    links: &[LinkView],
) {
    let (model, now) = (cluster.model, cluster.now);
    let (lanes, spacing) = lanes(requests, layout);
    let widest_port = PORTS[..lanes.len()].iter().fold(0.0, |widest, port| port.abs().max(widest));
    let label_width = layout.pitch - 2.0 * widest_port * layout.radius - 4.0;
    let mut wires = Vec::new();
    for (index, requests) in lanes.iter().enumerate() {
        let lift = (layout.lanes.height - spacing * lanes.len() as f64) / 2.0 + spacing - label_height(layout);
        let y = layout.lanes.bottom() - lift - spacing * index as f64;
        for request in requests {
            let Some((from, to)) = layout.x_of(request.from).zip(layout.x_of(request.to)) else { continue };
            let port = PORTS[index] * layout.radius;
            let corners = [(from, layout.disc_edge(port)), (from, y), (to, y), (to, layout.disc_edge(port))];
            wires.push((request, Path::rounded(&corners.map(|(x, y)| Point::new(x + port, y)), 0.6 * layout.unit)));
            // The label is in the gap between the receiver's column and the one before it.
            let x = to - (to - from).signum() * layout.pitch / 2.0;
            let at = Point::new(x, y - label_height(layout) + 0.5 * layout.font);
            let (wordings, ink) = label(request, links, now);
            let text = best_fit(&wordings, layout.font, 400, label_width);
            cluster.sheet.list.label(at, text, layout.font, 400, Align::Middle, ink);
        }
    }
    // The part of a lane that wires share belongs to the shortest, whose label is above it.
    wires.sort_by(|one, other| other.1.length().total_cmp(&one.1.length()));
    let written = scene.write.as_ref().and_then(|set| tint::of_write(model, set.operation));
    for (request, path) in wires {
        let is_write = matches!(request.purpose, Purpose::Write | Purpose::Hint);
        let style = Style::stroke(written.filter(|_| is_write).unwrap_or(Token::Ink2), (0.12 * layout.unit).max(1.6));
        let along =
            |arrow, path| Message { path: Some(path), ..Message::of(model, arrow, now).arrow(style, Label::None) };
        let response = request.response.map(|arrow| Message { stays: false, ..along(arrow, path.reversed()) });
        cluster.messages.extend(response.into_iter().chain([along(request.arrow, path)]));
    }
}

/// Groups the newest requests into as many lanes as fit, oldest lane first, and returns the distance between lanes.
fn lanes<'a>(requests: &[&'a Request<'a>], layout: &Layout<'_>) -> (Vec<Vec<&'a Request<'a>>>, f64) {
    // The top of the row is left to the bends of the clients' lines.
    let height = layout.lanes.height - 0.5 * layout.unit;
    let capacity = PORTS.len().min((height / (label_height(layout) + 0.4 * layout.unit)) as usize);
    let mut lanes: Vec<Vec<&Request<'_>>> = Vec::new();
    let has_columns = |request: &Request<'_>| layout.x_of(request.from).is_some() && layout.x_of(request.to).is_some();
    for &request in requests.iter().filter(|request| has_columns(request)) {
        let shares_lane =
            |other: &Request<'_>| other.from == request.from && lane_of(other.purpose) == lane_of(request.purpose);
        match lanes.iter().position(|lane| shares_lane(lane[0])) {
            Some(lane) if lanes[lane].iter().any(|other| other.to == request.to) => {}
            Some(lane) => lanes[lane].push(request),
            None if lanes.len() < capacity => lanes.push(vec![request]),
            None => {}
        }
    }
    lanes.reverse();
    let spacing = (height / lanes.len().max(1) as f64).min(2.6 * layout.unit);
    (lanes, spacing)
}

/// Returns the wordings of a request's label, and their colour.
fn label(request: &Request<'_>, links: &[LinkView], now: Time) -> ([String; 4], Token) {
    let Request { from, to, response, .. } = *request;
    let is_slow = |link: &LinkView| (&link.from, &link.to) == (from, to) && !link.cut && link.loss_per_million == 0;
    let (purpose, delivery) = (request.purpose, request.delivery(now));
    let [name, short_name] = purpose.names();
    let (state, short, ink) = match (delivery, purpose) {
        (Delivery::InFlight, _) if links.iter().any(is_slow) => (", slow link", "slow", Token::Ink2),
        (Delivery::InFlight, _) => (", in flight", "in flight", Token::Ink2),
        (Delivery::Lost(LossReason::Down), _) => (": node is down", "lost", Token::Lost),
        (Delivery::Lost(LossReason::Cut), _) => (": link is cut", "lost", Token::Lost),
        (Delivery::Lost(_), _) => (", lost", "lost", Token::Lost),
        _ if request.is_declined() => (", declined", "declined", Token::Ink2),
        (Delivery::Responded, Purpose::Write) => (", acknowledged", short_name, Token::Ink),
        (Delivery::Responded, Purpose::Read) => (", answered", short_name, Token::Ink),
        (Delivery::Delivered, Purpose::Read) if response.is_some() => (", response in flight", short_name, Token::Ink2),
        (Delivery::Responded | Delivery::Delivered, _) => ("", short_name, Token::Ink),
    };
    ([format!("{name}{state}"), format!("{short_name}{state}"), short.into(), short_name.into()], ink)
}

/// Returns the height that a label takes above its lane. Messages pass below it.
fn label_height(layout: &Layout<'_>) -> f64 {
    0.4 * layout.unit + 1.1 * layout.font
}

/// Returns the purpose with whose requests those of this one share a lane.
const fn lane_of(purpose: Purpose) -> Purpose {
    match purpose {
        Purpose::Hint => Purpose::Write,
        Purpose::ReadRepair => Purpose::Repair,
        other => other,
    }
}
