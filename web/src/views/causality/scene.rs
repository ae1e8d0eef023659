//! The events on display, and what the drawing and its facts state about the picked ones.

use std::ops::Range;

use quorate_core::time::Time;

use super::order::Order;
use crate::model::Model;
use crate::model::focus::Layer;
use crate::model::trace::{Arrow, endpoint_name};
use crate::render::draw_list::Token;
use crate::text::format;
use crate::views::common::drawing::Facts;

pub(super) const LAMPORT: Layer = Layer { name: "lamport", label: Some("Lamport clocks"), is_default: false };
pub(super) const VECTORS: Layer = Layer { name: "vectors", label: Some("Vector clocks"), is_default: false };
/// The number of events that fit on the stage.
pub(super) const SHOWN_MAX: usize = 12;

pub(super) struct Scene<'a> {
    model: &'a Model,
    pub(super) order: Order,
    /// The message of each event.
    pub(super) arrows: Vec<&'a Arrow>,
    /// The latest events. No path between two of them leaves this range.
    pub(super) shown: Range<usize>,
    pub(super) picked: Vec<usize>,
    /// The path between a picked pair.
    pub(super) path: Vec<usize>,
}

impl<'a> Scene<'a> {
    pub(super) fn of(model: &'a Model, now: Time) -> Self {
        let (order, arrows) = Order::of(model, now);
        let shown = arrows.len().saturating_sub(SHOWN_MAX)..arrows.len();
        let mut scene = Self { model, order, arrows, shown, picked: Vec::new(), path: Vec::new() };
        let find = |name: &String| scene.shown.clone().find(|event| scene.name(*event) == *name);
        // Half a pair would show another verdict while a step is being animated.
        scene.picked =
            model.focus.annotations.events.iter().take(2).map(find).collect::<Option<_>>().unwrap_or_default();
        scene.picked.dedup();
        if let [one, other] = scene.picked[..] {
            scene.path = scene.order.path(one, other);
        }
        scene
    }

    /// Names an event as Lamport does: `b2` is the second event of node B.
    pub(super) fn name(&self, event: usize) -> String {
        let event = &self.order.0[event];
        format!("{}{}", self.model.view.nodes[event.lane].node.as_str().to_ascii_lowercase(), event.vector[event.lane])
    }

    /// Returns the clock that the layers show for an event.
    pub(super) fn clock(&self, event: usize) -> Option<String> {
        let lamport = || self.model.focus.shows(&LAMPORT).then(|| self.order.0[event].lamport.to_string());
        self.model.focus.shows(&VECTORS).then(|| self.vector(event)).or_else(lamport)
    }

    pub(super) fn description(&self, event: usize) -> String {
        let [from, to] = [&self.arrows[event].from, &self.arrows[event].to].map(endpoint_name);
        let (name, clock) = (self.name(event), self.clock(event).map(|it| format!(", clock {it}")).unwrap_or_default());
        match self.order.0[event].send {
            Some(send) => format!("Event {name}: {to} receives the message of {}{clock}", self.name(send)),
            None => format!("Event {name}: {from} sends a message to {to}{clock}"),
        }
    }

    pub(super) fn verdict(&self) -> (Token, [String; 2]) {
        let pair = |one, relation, other| format!("{} {relation} {}", self.name(one), self.name(other));
        match (&self.picked[..], &self.path[..]) {
            (_, &[from, .., to]) => (Token::Ink, [pair(from, "happened before", to), self.path_text()]),
            (&[x, y], _) => (Token::Lost, [pair(x, "and", y) + " are concurrent", "No path leads either way".into()]),
            (&[only], _) => {
                let past = format::count(self.order.0[only].vector.iter().sum::<u32>() - 1, "event");
                (Token::Ink, [format!("{past} happened before {}", self.name(only)), String::new()])
            }
            _ => (Token::Ink, Default::default()),
        }
    }

    pub(super) fn facts(&self) -> Facts {
        let mut facts = Facts::default();
        facts.set("events", self.arrows.len());
        facts.set("path", if self.path.is_empty() { "none".into() } else { self.path_text() });
        for event in self.shown.clone() {
            let name = self.name(event);
            facts.set(format!("position.{name}"), event + 1);
            facts.set(format!("lamport.{name}"), self.order.0[event].lamport);
            facts.set(format!("vector.{name}"), self.vector(event));
        }
        facts
    }

    fn vector(&self, event: usize) -> String {
        format!("{:?}", self.order.0[event].vector).replace(' ', "")
    }

    fn path_text(&self) -> String {
        Vec::from_iter(self.path.iter().map(|event| self.name(*event))).join(" → ")
    }
}
