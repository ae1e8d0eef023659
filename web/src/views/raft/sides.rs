//! The `sides` layer: one key of each kind, with what each node holds and the latest request to each side.

use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{ContentView, OperationView, OutcomeView};

use super::group::Group;
use super::request;
use crate::model::{Model, Selection, parts};
use crate::render::area::Area;
use crate::render::draw_list::{Align, Style, Token};
use crate::render::labels::Line;
use crate::text::format;
use crate::views::cluster::{Cluster, Node, Route, idle_clients};
use crate::views::common::drawing::{Facts, Size};
use crate::views::common::sheet::{Sheet, Spot};
use crate::views::common::tint;

/// The kinds of key: the name, and whether it is strong.
const KINDS: [(&str, bool); 2] = [("eventual", false), ("strong", true)];

/// Returns a node's value of the key. A strong key's is known only while its last write is in the log's tail.
fn held(group: &Group<'_>, node: &NodeId, is_strong: bool) -> Option<String> {
    if !is_strong {
        let row = group.model.key_on_disk.as_ref()?.rows.iter().find(|row| row.node == *node)?;
        let values = parts::siblings(&row.versions, 12).join(" | ");
        return Some(if row.hint_for.is_some() { format!("hint: {values}") } else { values });
    }
    let (state, wanted) = (group.member(node)?.state?, group.model.topic.as_ref()?.to_string());
    state.log.iter().rev().filter(|entry| entry.index <= state.applied).find_map(|entry| match &entry.content {
        ContentView::Transaction { key, value, .. } if *key == wanted => Some(value.clone()),
        _ => None,
    })?
}

/// Returns the latest request to the left and to the right half of the members.
fn requests<'a>(group: &Group<'a>, is_strong: bool) -> [Option<&'a OperationView>; 2] {
    let Model { view, topic, .. } = group.model;
    <[_; 2]>::from(group.members.split_at(group.members.len() / 2)).map(|side| {
        view.operations.iter().rfind(|request| {
            (request.is_strong, Some(&request.key)) == (is_strong, topic.as_ref())
                && side.iter().any(|member| *member.node == request.node)
        })
    })
}

fn latency_ms(request: &OperationView) -> u128 {
    request.ended_at.map_or(0, |end| end.since(request.started_at).as_millis())
}

pub(super) fn facts(facts: &mut Facts, group: &Group<'_>) {
    for (kind, is_strong) in KINDS {
        for node in group.members.iter().map(|member| member.node) {
            facts.set(format!("{kind}.{node}"), held(group, node, is_strong).as_deref().unwrap_or("none"));
        }
        for request in requests(group, is_strong).into_iter().flatten() {
            facts.set(format!("{kind}.{}", request.client), request::response(group.model, request).0);
            facts.set(format!("{kind}.{}.ms", request.client), latency_ms(request));
        }
    }
}

/// Draws the clients, the members in a row, and a band for each kind of key.
pub(super) fn draw(group: &Group<'_>, size: Size, now: Time) -> Sheet {
    let (model, font) = (group.model, size.font());
    let all = Area::around(size.center(), size.width.min(58.0 * font) - 8.0, size.height.min(34.0 * font) - 8.0);
    let ((top, bands), pitch) = (all.split_rows(0.36, 0.0), all.width / group.members.len() as f64);
    let column = |index: usize| all.left + (index as f64 + 0.5) * pitch;
    let mut cluster = Cluster::new(model, size, now, Vec::new());
    let clients = model.clients().iter().zip([0, group.members.len() - 1, group.members.len() / 2]);
    for (name, index) in clients.take(idle_clients(model).len().clamp(2, 3).min(group.members.len())) {
        cluster.client(name, Area::around(top.at(column(index), 0.17), 4.6 * font, 1.9 * font), &[]);
    }
    cluster.route = Route::Row(top.at(0.0, 0.8).y, top.height * 0.25);
    for (index, member) in group.members.iter().enumerate() {
        let (at, cell) = (top.at(column(index), 0.8), Some(all.column(column(index), pitch)));
        cluster.node(Node { cell, ..Node::new(member.node, at, 1.4 * font) });
    }
    cluster.link_all();
    cluster.traffic(|arrow| arrow.key.is_some() && arrow.key == model.topic);
    for (kind, band) in KINDS.into_iter().zip(<[_; 2]>::from(bands.inset(0.0, 6.0).split_rows(0.5, 8.0))) {
        cluster.below.push(band.inset(5.0, 0.0).rounded(0.6 * font), Style::fill(Token::Fainter).opacity(0.3));
        draw_band(&mut cluster.sheet, group, kind, band, font);
    }
    cluster.finish()
}

fn draw_band(sheet: &mut Sheet, group: &Group<'_>, (kind, is_strong): (&str, bool), band: Area, font: f64) {
    let (count, title) = (group.members.len(), format!("{kind} key"));
    let (pitch, large) = (band.width / count as f64, (band.width / 48.0).max(font));
    sheet.list.label(band.at(band.left + font, 0.12), &title, font, 700, Align::Start, Token::Ink2);
    for (index, node) in group.members.iter().map(|member| member.node).enumerate() {
        let Some(value) = held(group, node, is_strong) else { continue };
        let at = band.at(band.left + (index as f64 + 0.5) * pitch, 0.39);
        let cell = Area::around(at, (pitch - 16.0).min(6.5 * font), band.height * 0.28);
        sheet.words.push(format!("The {title} at {node}: {value}."));
        sheet.list.push(cell.rounded(0.4 * font), Style::stroke(Token::Ink2, 1.5).filled(Token::Stage));
        let values: Vec<_> = value.trim_start_matches("hint: ").split(" | ").collect();
        tint::fill(&mut sheet.list, group.model, &values, cell, 0.4 * font);
        Line::title(value, large).coloured(Token::OnSegment).within(cell.width - 2.0).draw(&mut sheet.list, at);
    }
    let sides = band.split_rows(0.58, 0.0).1.split_columns((count / 2) as f64 / count as f64, 0.0);
    for (request, area) in requests(group, is_strong).into_iter().zip(<[_; 2]>::from(sides)) {
        let Some(request) = request else { continue };
        let (response, colour) = request::response(group.model, request);
        let is_earlier = Some(request.started_at) < group.model.focus.step_start;
        let response = match request.outcome {
            Some(OutcomeView::Found(_)) if !is_earlier => format!("{response} ({} ms)", latency_ms(request)),
            Some(OutcomeView::Failed { .. }) => "failed".into(),
            _ => response,
        };
        let sent = format!("{}: {}", format::short(&request.client, 12), request::action(request));
        let description = format!("The {title} at {}, {sent}: {response}.", request.node);
        sheet.words.push(description.clone());
        sheet.spots.push(Spot::area(area, description, Selection::Operation(request.id)));
        let result = if is_earlier {
            Line::detail(format!("{response}, earlier"), font)
        } else {
            Line::title(response, large).coloured(colour)
        };
        for (line, share) in [(Line::detail(sent, font), 0.23), (result, 0.7)] {
            line.within(area.width - 4.0).draw(&mut sheet.list, area.at(area.center().x, share));
        }
    }
}
