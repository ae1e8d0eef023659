//! Draws the requests between nodes. Those of one sender and purpose share a lane, from which a branch leads down to
//! each receiver.

use std::f64::consts::FRAC_PI_2;

use quorate_core::event::LossReason;
use quorate_core::time::Time;
use quorate_core::view::LinkView;

use super::layout::{Layout, best_fit};
use super::messages::{Delivery, Purpose, Request, progress};
use super::words;
use crate::model::Selection;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::views::common::sheet::{Sheet, Spot};

/// For each lane, the distance of its branches from the centre of a disc, in radii. The client's line has the centre.
const PORTS: [f64; 3] = [0.5, -0.5, 0.9];

/// The way of one request.
struct Wire<'a> {
    request: &'a Request<'a>,
    /// From the sender up to the lane, along it, and down to the receiver.
    path: [Point; 4],
    /// The centre of the gap between the receiver's column and the one before it.
    label_x: f64,
}

/// Draws requests, given newest first. `links` are the faulty links.
pub(super) fn draw(sheet: &mut Sheet, requests: &[&Request<'_>], layout: &Layout<'_>, links: &[LinkView], now: Time) {
    let (lanes, spacing) = lanes(requests, layout);
    let widest_port = PORTS[..lanes.len()].iter().fold(0.0, |widest, port| port.abs().max(widest));
    let label_width = layout.pitch - 2.0 * widest_port * layout.radius - 4.0;
    let mut wires = Vec::new();
    for (index, requests) in lanes.iter().enumerate() {
        let lift = (layout.lanes.height() - spacing * lanes.len() as f64) / 2.0 + spacing - label_height(layout);
        let y = layout.lanes.bottom - lift - spacing * index as f64;
        wires.extend(requests.iter().filter_map(|request| Wire::new(request, layout, y, PORTS[index] * layout.radius)));
    }
    // Solid lines cover the dashed ones on the part of a lane that they share.
    wires.sort_by_key(|wire| matches!(wire.request.delivery(now), Delivery::Delivered | Delivery::Responded));
    for wire in &wires {
        wire.draw_line(&mut sheet.list, layout, now);
    }
    for wire in &wires {
        wire.draw_label(sheet, layout, label_width, links, now);
        let request = wire.request;
        for (arrow, is_response) in [(Some(request.arrow), false), (request.response, true)] {
            if let Some(share) = arrow.and_then(|arrow| progress(arrow, now)) {
                draw_message(&mut sheet.list, layout, &wire.path, share, is_response, colour(request.purpose));
            }
        }
    }
}

/// Groups the newest requests into as many lanes as fit, oldest lane first, and returns the distance between lanes.
fn lanes<'a>(requests: &[&'a Request<'a>], layout: &Layout<'_>) -> (Vec<Vec<&'a Request<'a>>>, f64) {
    // The top of the row is left to the bends of the clients' lines.
    let height = layout.lanes.height() - 0.5 * layout.unit;
    let capacity = (1..=PORTS.len())
        .rfind(|count| *count as f64 * (label_height(layout) + 0.4 * layout.unit) <= height)
        .unwrap_or(0);
    let mut lanes: Vec<Vec<&Request<'_>>> = Vec::new();
    for request in requests
        .iter()
        .copied()
        .filter(|request| layout.x_of(request.from).is_some() && layout.x_of(request.to).is_some())
    {
        let shares_lane =
            |other: &Request<'_>| other.from == request.from && colour(other.purpose) == colour(request.purpose);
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

impl<'a> Wire<'a> {
    fn new(request: &'a Request<'a>, layout: &Layout<'_>, y: f64, port: f64) -> Option<Self> {
        let (from, to) = (layout.x_of(request.from)?, layout.x_of(request.to)?);
        let edge = layout.disc_edge(port);
        let path = [(from, edge), (from, y), (to, y), (to, edge)].map(|(x, y)| Point::new(x + port, y));
        Some(Self { request, path, label_x: to - (to - from).signum() * layout.pitch / 2.0 })
    }

    fn draw_line(&self, list: &mut DrawList, layout: &Layout<'_>, now: Time) {
        let [start, up, across, end] = self.path;
        let delivery = self.request.delivery(now);
        let solid = Style::stroke(colour(self.request.purpose), (0.12 * layout.unit).max(1.6));
        let style = match delivery {
            Delivery::Delivered | Delivery::Responded => solid,
            Delivery::InFlight | Delivery::Lost(_) => Style { width: 0.7 * solid.width, ..solid.dashed(&[4.0, 5.0]) },
        };
        let radius = (0.6 * layout.unit).min((start.y - up.y) / 2.0).max(0.0);
        list.line(start, up.step_towards(start, radius), style);
        list.line(up.step_towards(across, radius), across.step_towards(up, radius), style);
        for (corner, other) in [(up, across), (across, up)] {
            let center = Point::new(corner.step_towards(other, radius).x, corner.y + radius);
            let start = if corner.x < other.x { 3.0 * FRAC_PI_2 } else { 0.0 };
            list.push(Shape::Arc { center, radius, start, end: start + FRAC_PI_2 }, style);
        }
        let down = across.step_towards(end, radius);
        if let Delivery::Lost(_) = delivery {
            let cross = end.step_towards(down, 0.4 * layout.unit);
            list.line(down, cross, style);
            list.push(Shape::Cross(cross, 0.8 * layout.unit), Style::stroke(Token::Lost, solid.width));
        } else {
            list.arrow(down, end, style);
        }
    }

    fn draw_label(&self, sheet: &mut Sheet, layout: &Layout<'_>, width: f64, links: &[LinkView], now: Time) {
        let Request { from, to, response, .. } = *self.request;
        let is_slow = |link: &LinkView| (&link.from, &link.to) == (from, to) && !link.cut && link.loss_per_million == 0;
        let (purpose, delivery) = (self.request.purpose, self.request.delivery(now));
        let [name, short_name] = purpose.names();
        let (state, short, ink) = match (delivery, purpose) {
            (Delivery::InFlight, _) if links.iter().any(is_slow) => (", slow link", "slow", Token::Ink2),
            (Delivery::InFlight, _) => (", in flight", "in flight", Token::Ink2),
            (Delivery::Lost(LossReason::Down), _) => (": node is down", "lost", Token::Lost),
            (Delivery::Lost(LossReason::Cut), _) => (": link is cut", "lost", Token::Lost),
            (Delivery::Lost(_), _) => (", lost", "lost", Token::Lost),
            _ if self.request.is_declined() => (", declined", "declined", Token::Ink2),
            (Delivery::Responded, Purpose::Write) => (", acknowledged", short_name, Token::Ink),
            (Delivery::Responded, Purpose::Read) => (", answered", short_name, Token::Ink),
            (Delivery::Delivered, Purpose::Read) if response.is_some() => {
                (", response in flight", short_name, Token::Ink2)
            }
            (Delivery::Responded | Delivery::Delivered, _) => ("", short_name, Token::Ink),
        };
        let wordings = [format!("{name}{state}"), format!("{short_name}{state}"), short.into(), short_name.into()];
        let at = Point::new(self.label_x, self.path[1].y - label_height(layout) + 0.5 * layout.font);
        sheet.list.label(at, best_fit(&wordings, layout.font, 400, width), layout.font, 400, Align::Middle, ink);
        sheet.spots.push(Spot::rect(
            Point::new(at.x - width / 2.0, at.y - 0.6 * layout.font),
            Point::new(at.x + width / 2.0, at.y + 1.2 * layout.font),
            words::message(self.request, now),
            Selection::Message(self.request.arrow.id),
        ));
    }
}

/// Returns the height that a label takes above its lane. Messages pass below it.
fn label_height(layout: &Layout<'_>) -> f64 {
    0.4 * layout.unit + 1.1 * layout.font
}

/// Returns the colour of a purpose. Reads and writes have the colours of their sets.
const fn colour(purpose: Purpose) -> Token {
    match purpose {
        Purpose::Forward => Token::Ink2,
        Purpose::Read => Token::ClientLine,
        Purpose::Write | Purpose::Hint => Token::CopyLine,
        Purpose::Handoff => Token::HintLine,
        Purpose::ReadRepair | Purpose::Repair => Token::RepairLine,
    }
}

/// Draws a message that has covered `share` of a path. A response is hollow, and travels backwards.
pub(super) fn draw_message(
    list: &mut DrawList,
    layout: &Layout<'_>,
    path: &[Point],
    share: f64,
    is_response: bool,
    colour: Token,
) {
    let length: f64 = path.windows(2).map(|leg| leg[0].distance(leg[1])).sum();
    let mut left = length * if is_response { 1.0 - share } else { share };
    let mut at = path[0];
    for leg in path.windows(2) {
        at = leg[0].step_towards(leg[1], left);
        left -= leg[0].distance(leg[1]);
        if left <= 0.0 {
            break;
        }
    }
    let style = Style::stroke(colour, 2.0).filled(if is_response { Token::Stage } else { colour });
    list.push(Shape::Disc(at, 0.3 * layout.unit), style);
}
