//! The operations on one key as intervals, in which the viewer places linearization points.

mod checker;
mod scene;

use std::f64::consts::PI;

use quorate_core::time::Time;
use quorate_core::view::Endpoint;

use self::scene::{OPERATIONS_MAX, Scene, value_text};
use crate::model::annotations::Handle;
use crate::model::focus::Layer;
use crate::model::{Model, Selection};
use crate::render::area::Area;
use crate::render::draw_list::{Point, Shape, Style, Token};
use crate::render::labels::{Line, directions};
use crate::text::format;
use crate::views::cluster::{Cluster, sign};
use crate::views::common::distinct::distinct_by;
use crate::views::common::drawing::{Drawing, Size};
use crate::views::common::sheet::{Sheet, Spot};
use crate::views::common::tint;
use crate::views::common::verdict;

const POINTS: Layer = Layer { name: "points", label: Some("Linearization points"), is_default: true };
const CHECKER: Layer = Layer { name: "checker", label: Some("The checker’s verdict"), is_default: true };

pub(super) const DRAWING: Drawing = Drawing {
    draw,
    is_animated: true,
    layers: &[POINTS, CHECKER],
    facts: |model| Scene::of(model, model.playback.now).facts(),
    controls: None,
};

fn draw(model: &Model, size: Size, now: Time) -> Sheet {
    let (scene, font) = (Scene::of(model, now), size.font());
    if scene.bars.iter().any(|bar| bar.operation.is_change || bar.operation.deadline.is_some()) {
        return Cluster::notice(model, size, now, "This key is not a register. Use one without a CRDT or a TTL.");
    }
    let (has_points, title) = (model.focus.shows(&POINTS), title(&scene, model.focus.shows(&CHECKER)));
    let mut cluster = Cluster::new(model, size, now, vec![title.clone()]);
    let whole = cluster.strip(size.area(), &[], |_| true).inset(if size.is_narrow() { 6.0 } else { 2.0 * font }, 0.0);
    cluster.labels.write_at(Point::new(whole.center().x, font), &[Line::title(title, font).within(whole.width)]);
    let texts = if has_points && !scene.calls.is_empty() { scene.verdict() } else { (Token::Ink, Default::default()) };
    let area = verdict::draw(&mut cluster.sheet, whole, font, texts);
    let active = scene.bars.iter().map(|bar| &*bar.operation.client);
    let clients = distinct_by(model.clients().iter().copied().chain(active), usize::MAX, |name| *name);
    let pitch = (area.height - 6.2 * font) / clients.len() as f64;
    let indent = font * if size.is_narrow() { 5.0 } else { 6.0 };
    let first = Area::new(area.left + indent, 3.9 * font, area.width - indent, (1.8 * font).min(pitch / 2.0));
    let row = |index: usize| Area { top: first.top + pitch * index as f64, ..first };
    let head = |row: Area| Area::around(row.at(area.left + 2.1 * font, 0.5), 4.2 * font, 2.0 * font);
    let register = row(clients.len());
    for (name, row) in clients.iter().zip((0..).map(row)) {
        cluster.client(name, head(row), &[Line::new(format::sentence(name), font, 550, Token::Ink)]);
        cluster.below.arrow(row.at(row.left, 0.5), row.at(row.right(), 0.5), Style::stroke(Token::Faint, 1.3));
        for index in (0..scene.bars.len()).filter(|index| scene.bars[*index].operation.client == *name) {
            draw_bar(&mut cluster, &scene, index, row, has_points.then_some(register.top));
        }
    }
    if has_points {
        Line::detail("register", font).draw(&mut cluster.sheet.list, head(register).center());
        draw_register(&mut cluster, &scene, register);
    }
    let key = model.key_on_display();
    cluster.traffic(|it| {
        key.is_some() && it.key == key && matches!((&it.from, &it.to), (Endpoint::Node(_), Endpoint::Node(_)))
    });
    cluster.finish()
}

fn title(scene: &Scene<'_>, has_verdict: bool) -> String {
    let Some(first) = scene.bars.first().map(|bar| bar.operation) else { return "No operations yet".into() };
    let (kind, key) = (if first.is_strong { "Strong key" } else { "Key" }, format::short(first.key.as_str(), 12));
    let limit = if scene.is_truncated { format!(", first {OPERATIONS_MAX} operations") } else { String::new() };
    let verdict = has_verdict
        .then(|| if checker::is_linearizable(&scene.calls) { ": linearizable" } else { ": not linearizable" });
    format!("{kind} “{key}”{limit}{}", verdict.unwrap_or_default())
}

/// Draws a part of a row in the colour of a call's value, and returns it.
fn draw_span(cluster: &mut Cluster<'_>, scene: &Scene<'_>, row: Area, span: [f64; 2], call: Option<usize>) -> Area {
    let area = Area { left: row.left + span[0] * row.width, width: ((span[1] - span[0]) * row.width).max(1.0), ..row };
    let value = call.and_then(|call| scene.calls[call].value.as_deref());
    let colour = value.map_or(Token::Faint, |value| tint::of_value(cluster.model, value));
    for style in [Style::fill(Token::Stage), Style::fill(colour).opacity(0.35), Style::stroke(colour, 1.5)] {
        cluster.below.push(area.rounded(5.0), style);
    }
    area
}

/// Draws an operation, and its point with a line down to the register.
fn draw_bar(cluster: &mut Cluster<'_>, scene: &Scene<'_>, index: usize, row: Area, register_y: Option<f64>) {
    let (bar, font) = (&scene.bars[index], cluster.font);
    let (area, label) = (draw_span(cluster, scene, row, bar.span, bar.call), bar.label.clone());
    let [from, to] = [Some(bar.operation.started_at), bar.operation.ended_at]
        .map(|at| at.map_or_else(|| "now".into(), format::moment));
    let description = format!("{}: {label}", format::sentence(&bar.operation.client));
    cluster.sheet.words.push(format!("{description}, from {from} to {to}."));
    let (line, sides) = ([Line::new(label, font, 550, Token::Ink)], [&[0.0, PI], &directions(0.0)[1..3]].concat());
    cluster.labels.write_beside(area.center(), area.height / 2.0 + 2.0, &sides, &line);
    let Some((call, y)) = bar.call.zip(register_y) else { return };
    let (at, list) = (row.at(row.left + scene.points[call] * row.width, 0.5), &mut cluster.sheet.list);
    let is_contradicted = checker::contradictions(&scene.calls, &scene.order).iter().any(|(read, _)| *read == call);
    let ink = if is_contradicted { Token::Lost } else { Token::Ink };
    list.line(at, Point::new(at.x, y), Style::stroke(ink, 1.3).dashed(&[3.0, 4.0]));
    list.push(Shape::Disc(at, 0.68 * font), Style::stroke(Token::Stage, 2.0).filled(ink));
    if !scene.calls[call].is_write {
        sign::vote(list, Point::new(at.x, y - 0.4 * font), 0.6 * font, !is_contradicted);
    }
    cluster.sheet.spots.push(Spot::area(area, description, Selection::Handle(Handle::Point(index))));
}

/// Draws the value that the register holds between the points of the writes.
fn draw_register(cluster: &mut Cluster<'_>, scene: &Scene<'_>, row: Area) {
    let writes = scene.order.iter().copied().filter(|call| scene.calls[*call].is_write).map(Some);
    for (write, next) in [None].into_iter().chain(writes.clone()).zip(writes.chain([None])) {
        let span = [write.map_or(0.0, |call| scene.points[call]), next.map_or(1.0, |call| scene.points[call])];
        let area = draw_span(cluster, scene, row, span, write);
        if let Some(write) = write.filter(|_| area.width > 2.0 * cluster.font) {
            let line = Line::title(value_text(scene.calls[write].value.as_deref()), cluster.font);
            line.within(area.width - 2.0).draw(&mut cluster.sheet.list, area.center());
        }
    }
}
