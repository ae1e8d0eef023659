//! A space-time diagram of the messages about one key, in which the viewer picks events to see their causal order.
//! Events are evenly spaced, in the order of real time.

mod order;
mod scene;

use std::f64::consts::{FRAC_PI_2, PI};

use quorate_core::time::Time;

use self::scene::{LAMPORT, SHOWN_MAX, Scene, VECTORS};
use crate::model::annotations::Handle;
use crate::model::focus::Layer;
use crate::model::trace::endpoint_name;
use crate::model::{Model, Selection};
use crate::render::area::Area;
use crate::render::draw_list::{Point, Shape, Style, Token};
use crate::render::labels::{Line, directions};
use crate::render::path::Path;
use crate::views::cluster::{Cluster, Label, Message, Node, idle_clients};
use crate::views::common::drawing::{Drawing, Size};
use crate::views::common::sheet::{Sheet, Spot};
use crate::views::common::{node_badge, verdict};

const KINDS: Layer = Layer { name: "kinds", label: Some("Kinds of messages"), is_default: true };
const LANES_MAX: usize = 5;
const PATH: Style = Style::stroke(Token::Ink, 4.0);

pub(super) const DRAWING: Drawing = Drawing {
    draw,
    is_animated: false,
    layers: &[KINDS, LAMPORT, VECTORS],
    facts: |model| Scene::of(model, model.playback.now).facts(),
    controls: None,
};

struct Layout {
    area: Area,
    lanes: usize,
    /// The index of the first event on display.
    first: usize,
    radius: f64,
    /// On a phone, time runs downwards.
    is_vertical: bool,
}

impl Layout {
    /// Returns a point on a lane. Slot 0 is that of the first event.
    fn slot(&self, lane: usize, slot: f64) -> Point {
        let (along, across) = ((slot + 1.9) / (SHOWN_MAX as f64 + 2.0), (lane as f64 + 0.5) / self.lanes as f64);
        let (x, y) = if self.is_vertical { (across, along) } else { (along, across) };
        self.area.at(self.area.left + x * self.area.width, y)
    }

    fn at(&self, lane: usize, event: usize) -> Point {
        self.slot(lane, (event as f64 - self.first as f64).clamp(-0.8, SHOWN_MAX as f64 - 0.2))
    }
}

fn draw(model: &Model, size: Size, now: Time) -> Sheet {
    let (lanes, is_vertical) = (model.view.nodes.len(), size.is_narrow());
    let font = (size.font() * if is_vertical { 1.0 } else { 1.2 }).floor();
    if lanes > LANES_MAX {
        return Cluster::notice(model, size, now, &format!("Too many nodes: this drawing shows up to {LANES_MAX}."));
    }
    let scene = Scene::of(model, now);
    let descriptions = scene.shown.clone().map(|event| scene.description(event));
    let words = ["The events of each node, in the order of time.".into()].into_iter().chain(descriptions).collect();
    let mut cluster = Cluster::new(model, size, now, words);
    let area = cluster.strip(size.area(), idle_clients(model), |_| false);
    cluster.font = font;
    let area = verdict::draw(&mut cluster.sheet, area, font, scene.verdict()).inset(font, 0.0);
    let layout = Layout { area, lanes, first: scene.shown.start, radius: 1.1 * font, is_vertical };
    for (lane, view) in model.view.nodes.iter().enumerate() {
        let [start, end] = [-1.25, SHOWN_MAX as f64 - 0.05].map(|slot| layout.slot(lane, slot));
        cluster.below.arrow(start, end, Style::stroke(Token::Faint, 2.0));
        cluster.node(Node::new(&view.node, start, 1.25 * font));
        cluster.labels.reserve_path(&Path(vec![start, end]));
    }
    let (end, side) =
        (layout.slot(lanes.saturating_sub(1), SHOWN_MAX as f64 - 0.3), if is_vertical { FRAC_PI_2 } else { PI });
    cluster.labels.write_beside(end, 0.6 * font, &[side], &[Line::detail("time", font)]);
    scene.shown.clone().for_each(|event| draw_message(&mut cluster, &scene, &layout, event));
    scene.shown.clone().for_each(|event| draw_event(&mut cluster, &scene, &layout, event));
    for event in scene.shown.clone() {
        let (Some(clock), lane) = (scene.clock(event), scene.order.0[event].lane) else { continue };
        let sides = directions(if lane + 1 == lanes { side } else { side + PI });
        let sides = [&[sides[0], sides[7]], &sides[1..]].concat();
        let line = Line::title(clock, if model.focus.shows(&VECTORS) { font } else { (1.25 * font).round() });
        cluster.labels.write_beside(layout.at(lane, event), layout.radius + 4.0, &sides, &[line]);
    }
    cluster.finish()
}

/// Draws the message of a receive, or of a send that has none.
fn draw_message(cluster: &mut Cluster<'_>, scene: &Scene<'_>, layout: &Layout, event: usize) {
    let (model, events, arrow) = (cluster.model, &scene.order.0, scene.arrows[event]);
    let message = Message::of(model, arrow, cluster.now);
    let lane = model.view.nodes.iter().position(|view| view.node.as_str() == endpoint_name(&arrow.to));
    let is_received = events[event..].iter().any(|later| later.send == Some(event));
    let Some(lane) = lane.filter(|_| !is_received) else { return };
    let (send, receive) = match events[event].send {
        Some(send) => (send, event),
        None if arrow.end.at() > Some(cluster.now) => (event, events.len()),
        None => (event, event + 1),
    };
    let (from, to, gap) = (layout.at(events[send].lane, send), layout.at(lane, receive), layout.radius + 3.0);
    let path = Path(vec![from.step_towards(to, gap), to.step_towards(from, gap)]);
    let path = if message.is_dropped { path.part(0.0, 0.5) } else { path };
    let is_on_path = scene.path.windows(2).any(|pair| pair == [send, receive]);
    let style = if is_on_path { PATH } else { Style::stroke(Token::Ink3, 1.8) };
    let label = if model.focus.shows(&KINDS) { message.label.clone() } else { Label::None };
    cluster.labels.reserve_path(&path);
    cluster.messages.push(Message { path: Some(path), ..message.arrow(style, label) });
}

fn draw_event(cluster: &mut Cluster<'_>, scene: &Scene<'_>, layout: &Layout, event: usize) {
    let (lane, name) = (scene.order.0[event].lane, scene.name(event));
    let (at, radius) = (layout.at(lane, event), layout.radius);
    if let Some(pair) = scene.path.windows(2).find(|pair| pair[1] == event && scene.order.0[pair[0]].lane == lane) {
        cluster.below.line(layout.at(lane, pair[0]), at, PATH);
    }
    let own = node_badge::colour(cluster.model, &cluster.model.view.nodes[lane].node);
    let (style, ink) = match scene.picked[..] {
        _ if scene.picked.contains(&event) => (Style::fill(scene.verdict().0), Token::Stage),
        _ if scene.path.contains(&event) => (PATH.filled(Token::Stage), Token::Ink),
        [only] if scene.order.precedes(event, only) => (PATH.filled(Token::Stage), Token::Ink),
        [] => (Style::stroke(own, 2.5).filled(Token::Stage), Token::Ink),
        _ => (Style::stroke(Token::Ink3, 1.3).filled(Token::Stage), Token::Ink2),
    };
    cluster.sheet.list.push(Shape::Disc(at, radius), style);
    Line::title(&name, cluster.font).coloured(ink).draw(&mut cluster.sheet.list, at);
    cluster.labels.reserve_disc(at, radius);
    cluster.sheet.spots.push(Spot::disc(at, radius, scene.description(event), Selection::Handle(Handle::Event(name))));
}
