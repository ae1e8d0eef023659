//! The cluster of a lab after one event: each node with its state, the cut links, and the event's message.

use quorate_sim::lab::{Event, EventKind, Replay};
use yew::prelude::*;

use crate::render::draw_list::{DrawList, Point, Shape, Style, Token};
use crate::render::svg;

const SIZE: (f64, f64) = (640.0, 48.0);
/// The segments of an arc.
const SEGMENTS: usize = 24;

pub(super) fn view(replay: &Replay, index: usize) -> Html {
    let past = &replay.events[..=index];
    let node = |(number, name): (usize, _)| {
        let own = || past.iter().filter(move |event| event.node == Some(number));
        let life = own().rfind(|event| matches!(event.kind, EventKind::Crash | EventKind::Restart));
        let is_down = life.is_some_and(|event| event.kind == EventKind::Crash);
        let shown = own().rfind(|event| matches!(event.kind, EventKind::State | EventKind::Crash));
        let state = shown.filter(|event| event.kind == EventKind::State).map_or("", |event| &event.text);
        let class = classes!(is_down.then_some("down"), (past[index].node == Some(number)).then_some("acts"));
        html! { <li {class}><b>{format!("{name}")}</b><code title={state.to_owned()}>{if is_down { "down" } else { state }}</code></li> }
    };
    html! {
        <div class="lab-stage">
            {Html::from_html_unchecked(svg::inline(&links(replay.nodes.len(), past), SIZE).into())}
            <ul aria-label="Nodes">{for replay.nodes.iter().enumerate().map(node)}</ul>
        </div>
    }
}

fn links(nodes: usize, past: &[Event]) -> DrawList {
    let arc = |from: usize, to: usize| -> Vec<Point> {
        let [start, end] = [from, to].map(|node| Point::new((node as f64 + 0.5) * SIZE.0 / nodes as f64, SIZE.1 - 1.0));
        let rise = (SIZE.1 - 8.0) * (from.abs_diff(to) as f64 / (nodes - 1) as f64).powf(0.8);
        let point = |share: f64| Point::new(start.towards(end, share).x, start.y - 4.0 * rise * share * (1.0 - share));
        (0..=SEGMENTS).map(|step| point(step as f64 / SEGMENTS as f64)).collect()
    };
    let cut =
        past.iter().rev().find_map(|event| if let EventKind::Network(cut) = &event.kind { Some(cut) } else { None });
    let is_cut = |one, other| cut.is_some_and(|cut| cut.contains(&(one, other)) || cut.contains(&(other, one)));
    let mut list = DrawList::default();
    for (from, to) in (0..nodes).flat_map(|from| (0..from).map(move |to| (from, to))) {
        let style = if is_cut(from, to) {
            Style::stroke(Token::Lost, 1.5).dashed(&[4.0, 4.0])
        } else {
            Style::stroke(Token::Faint, 1.0)
        };
        list.push(Shape::Path(arc(from, to)), style);
    }
    if let Some(&Event { node: Some(to), kind: EventKind::Message { from, fate, .. }, .. }) = past.last()
        && from != to
    {
        let mut path = arc(from, to);
        path.truncate(if fate.arrives() { SEGMENTS - 1 } else { SEGMENTS * 2 / 3 });
        let (before, end) = (path[path.len() - 2], path[path.len() - 1]);
        list.push(Shape::Path(path), Style::stroke(Token::Ink, 2.5));
        if fate.arrives() {
            list.arrow(before, end, Style::stroke(Token::Ink, 2.5));
        } else {
            list.push(Shape::Cross(end, 12.0), Style::stroke(Token::Lost, 3.0));
        }
    }
    list
}
