//! The messages of a probe or a rumour, as labelled arrows between the nodes of the circle.

use quorate_core::event::{LossReason, MessageKind};
use quorate_core::membership::{ChangeKind, State};
use quorate_core::time::Time;
use quorate_core::view::{Endpoint, LinkView, MessageView};

use super::area::{right_of, shifted};
use super::circle::Circle;
use super::labels::Labels;
use super::probe::{DeliveryOutcome, Kind, Probe};
use super::rumour::{Rumour, index_of};
use super::subject::Subject;
use crate::model::Model;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::text_width;

/// The part of its way that a message covers before a faulty link drops it.
const LOST_AT: f64 = 0.5;
/// The largest number of a rumour's arrows that are all bold and labelled.
const LABELLED_MAX: usize = 5;
/// The largest cluster in which single arrows of a rumour are distinguishable.
const NODES_MAX: usize = 128;

/// A message on the canvas.
struct Arrow {
    from: Point,
    to: Point,
    /// The distance by which its middle bulges to the right; negative to the left.
    bend: f64,
    /// The part of its way that it has covered.
    progress: f64,
    style: Style,
    is_lost: bool,
    label: Option<(String, Token)>,
}

impl Arrow {
    /// Creates the arrow of a delivered message, `offset` pixels to the right of the line between two nodes.
    fn between(circle: &Circle, from: usize, to: usize, offset: f64, style: Style) -> Self {
        let (from, to) = (circle.places[from], circle.places[to]);
        let (right, gap) = (right_of(from, to), circle.clearance().min(from.distance(to) * 0.42));
        let end = |near: Point, far: Point| {
            let (goal, gap) = if circle.is_crowded() { (circle.center(), circle.clearance()) } else { (far, gap) };
            shifted(near.step_towards(goal, gap), right, offset)
        };
        Self { from: end(from, to), to: end(to, from), bend: 0.0, progress: 1.0, style, is_lost: false, label: None }
    }

    /// Creates an arrow that curves towards the centre of a crowded circle, away from the nodes that it passes.
    fn curved(circle: &Circle, from: usize, to: usize, style: Style) -> Self {
        let arrow = Self::between(circle, from, to, 0.0, style);
        let (middle, right, center) =
            (arrow.from.towards(arrow.to, 0.5), right_of(arrow.from, arrow.to), circle.center());
        let inwards = (center.x - middle.x) * right.x + (center.y - middle.y) * right.y;
        let bend = (inwards.abs() * 0.3).min(arrow.from.distance(arrow.to) * 0.4).copysign(inwards);
        Self { bend: if circle.is_crowded() && bend.abs() > 2.0 { bend } else { 0.0 }, ..arrow }
    }

    fn tip(&self) -> Point {
        self.from.towards(self.to, self.progress)
    }

    fn draw_curve(&self, list: &mut DrawList) {
        let half = self.from.distance(self.to) / 2.0;
        // The radius has the sign of the bend.
        let signed = (half * half + self.bend * self.bend) / (2.0 * self.bend);
        let center = shifted(self.from.towards(self.to, 0.5), right_of(self.from, self.to), self.bend - signed);
        let first = (self.from.x - center.x).atan2(center.y - self.from.y);
        let (radius, last) = (signed.abs(), first - 2.0 * (half / signed).asin() * self.progress);
        list.push(Shape::Arc { center, radius, start: first.min(last), end: first.max(last) }, self.style);
        list.arrow(center.around(radius, last + 4.0 / signed), center.around(radius, last), self.style);
    }
}

/// Draws a probe. Requests are dark, and responses run beside them in the other direction.
pub(super) fn draw_probe(
    list: &mut DrawList,
    circle: &Circle,
    labels: &mut Labels,
    model: &Model,
    probe: &Probe<'_>,
    now: Time,
) {
    let width = (circle.font * 0.13).max(1.5);
    let arrows = probe.messages.iter().filter_map(|message| {
        let is_lost = matches!(message.outcome, DeliveryOutcome::Lost(_));
        let (token, dash): (Token, &'static [f64]) = match message.kind {
            _ if is_lost => (Token::Lost, &[6.0, 5.0]),
            Kind::Ping => (Token::Ink, &[]),
            Kind::PingReq => (Token::Quorum, &[]),
            Kind::Ack => (Token::RepairLine, &[]),
            Kind::Nack => (Token::Ink3, &[3.0, 4.0]),
        };
        let progress = match message.outcome {
            DeliveryOutcome::Delivered(_) => 1.0,
            DeliveryOutcome::Lost(LossReason::Down | LossReason::Full) => 0.92,
            DeliveryOutcome::Lost(LossReason::Cut | LossReason::Loss) => LOST_AT,
            DeliveryOutcome::Pending => {
                let flight = model.view.messages.iter().find(|flight| flight.cause == Some(message.id));
                flight.map_or(1.0, |flight| progress(model, flight, now))
            }
        };
        let (from, to) = (index_of(model, message.from)?, index_of(model, message.to)?);
        let arrow = Arrow::between(circle, from, to, circle.font * 0.3, Style::stroke(token, width).dashed(dash));
        Some(Arrow { progress, is_lost, label: Some((message.label(), token)), ..arrow })
    });
    draw(list, labels, &arrows.collect::<Vec<_>>(), circle.font);
}

/// Draws the message by which each node learned a rumour, the latest round boldest, and the gossip in flight.
pub(super) fn draw_rumour(
    list: &mut DrawList,
    circle: &Circle,
    labels: &mut Labels,
    subject: &Subject<'_>,
    rumour: &Rumour<'_>,
    now: Time,
) {
    let model = subject.model;
    if circle.places.len() > NODES_MAX {
        return;
    }
    let (line, ink) = match rumour.state() {
        State::Alive => (Token::RepairLine, Token::RepairLine),
        State::Suspect => (Token::CopyLine, Token::Ink),
        State::Dead | State::Left => (Token::Lost, Token::Lost),
    };
    let (width, last_round) = ((circle.radius * 0.14).clamp(0.6, circle.font * 0.14), rumour.rounds());
    let is_refutation = matches!(rumour.first.kind, ChangeKind::Refuted | ChangeKind::Revived);
    let is_few = !circle.is_crowded() && rumour.receipts.len() <= LABELLED_MAX + 1;
    let mut arrows = Vec::new();
    for (to, receipt) in &rumour.receipts {
        let Some(from) = receipt.from else { continue };
        let is_bold = is_few || receipt.round == last_round;
        let style = if is_bold { Style::stroke(line, width) } else { Style::stroke(line, width * 0.7).opacity(0.4) };
        let text = if is_refutation && from == subject.index { "refutation" } else { "gossip" };
        let label = is_few.then(|| (text.to_owned(), ink));
        arrows.push(Arrow { label, ..Arrow::curved(circle, from, *to, style) });
    }
    let index = |end: &Endpoint| match end {
        Endpoint::Node(node) => index_of(model, node),
        Endpoint::Client(_) => None,
    };
    let is_spreading = rumour.informed() < rumour.population;
    for flight in model.view.messages.iter().filter(|flight| is_spreading && flight.kind == MessageKind::Gossip) {
        let Some((from, to)) = index(&flight.from).zip(index(&flight.to)) else { continue };
        let carries_it = subject.receipt(from).is_some_and(|receipt| receipt.at <= flight.sent_at);
        if carries_it && to != subject.index && from != to {
            let opacity = if subject.receipt(to).is_some() { 0.25 } else { 1.0 };
            let style = Style::stroke(line, width * 0.7).dashed(&[4.0, 4.0]).opacity(opacity);
            arrows.push(Arrow { progress: progress(model, flight, now), ..Arrow::curved(circle, from, to, style) });
        }
    }
    draw(list, labels, &arrows, circle.font);
}

/// Returns the part of its way that a message in flight has covered.
fn progress(model: &Model, flight: &MessageView, now: Time) -> f64 {
    let is_cut = |link: &LinkView| {
        let is = |end: &Endpoint, node| matches!(end, Endpoint::Node(name) if name == node);
        link.cut && is(&flight.from, &link.from) && is(&flight.to, &link.to)
    };
    let is_doomed = flight.lost.is_some() || model.view.links.iter().any(is_cut);
    let whole = flight.lost.map_or(flight.due_at, |(at, _)| at).since(flight.sent_at).as_secs_f64();
    let share = (now.since(flight.sent_at).as_secs_f64() / whole.max(f64::EPSILON)).min(1.0);
    if is_doomed { share * LOST_AT } else { share }
}

fn draw(list: &mut DrawList, labels: &mut Labels, arrows: &[Arrow], font: f64) {
    let visible = || arrows.iter().filter(|arrow| arrow.progress > 0.02);
    for arrow in visible() {
        let tip = arrow.tip();
        if arrow.bend != 0.0 {
            arrow.draw_curve(list);
        } else if arrow.is_lost {
            list.line(arrow.from, tip, arrow.style);
            list.push(Shape::Cross(tip, font * 0.8), Style::stroke(Token::Lost, arrow.style.width * 1.5));
            labels.avoid(tip, font * 0.5);
        } else {
            list.arrow(arrow.from, tip, arrow.style);
        }
        labels.lines.push((arrow.from, tip));
    }
    for arrow in visible() {
        let Some((text, token)) = &arrow.label else { continue };
        let size = (text_width(text, font, 600), font * 1.05);
        let mut place = labels.along(arrow.from, arrow.tip(), size);
        if place.is_none() && arrow.is_lost {
            let ahead = (arrow.to.x - arrow.from.x).atan2(arrow.from.y - arrow.to.y);
            place = labels.beside(arrow.tip(), font * 0.7, ahead, size);
        }
        if let Some(area) = place {
            list.label(area.center(), text, font, 600, Align::Middle, *token);
        }
    }
}
