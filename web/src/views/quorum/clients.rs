//! Draws each client's last request and its response, joined to the node that received it.

use quorate_core::view::OperationView;

use super::layout::Layout;
use super::scene::{Response, Scene};
use super::words;
use crate::model::Selection;
use crate::model::trace::MessageId;
use crate::render::area::{Area, spread};
use crate::render::draw_list::{Point, Style, Token};
use crate::render::labels::Line;
use crate::render::path::Path;
use crate::render::text_box::best_fit;
use crate::text::format;
use crate::views::cluster::{Cluster, Label, Message, Route, idle_clients};
use crate::views::common::sheet::Spot;

pub(super) fn draw(cluster: &mut Cluster<'_>, scene: &Scene<'_>, layout: &Layout<'_>) {
    let (model, font, width) = (cluster.model, layout.font, layout.right - layout.left);
    let above = |last: &OperationView| layout.x_of(&last.node).or_else(|| layout.x_of(last.coordinator.as_ref()?));
    let active = scene.operations.iter().map(|last| (above(last).unwrap_or(layout.right), &*last.client, Some(*last)));
    let mut clients: Vec<_> = active.collect();
    for (index, name) in idle_clients(model).iter().enumerate() {
        // A client that the viewer can use keeps its place.
        let x = layout.left + width * (0.2 + 0.3 * index as f64);
        match clients.iter_mut().find(|(_, other, _)| other == name) {
            Some(client) => client.0 = x,
            None => clients.push((x, name, None)),
        }
    }
    clients.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(b.1)));
    let pitch = (width / clients.len().max(1) as f64).min(13.5 * font);
    let wanted = clients.iter().map(|client| client.0).collect();
    let centres = spread(wanted, pitch, layout.left + pitch / 2.0, layout.right - pitch / 2.0);
    cluster.route = Route::Straight;
    for ((_, name, operation), x) in clients.into_iter().zip(centres) {
        let card = layout.clients.column(x, pitch - 0.4 * layout.unit);
        let Some(operation) = operation else {
            let area = Area::around(card.center(), card.width.min(6.0 * font), 2.4 * font);
            cluster.client(name, area, &[Line::new(format::sentence(name), font, 400, Token::Ink)]);
            continue;
        };
        let (request, response) = (words::request(operation), Response::of(model, operation));
        let ink = match response {
            Response::Stale(_) | Response::Failed(_) => Token::Lost,
            Response::Waiting => Token::Ink3,
            Response::Ok | Response::Value(_) => Token::Ink,
        };
        let via = layout.x_of(&operation.node).is_none().then(|| format!("{request} via {}", operation.node));
        let request: Vec<_> = via.into_iter().chain([request.clone(), request.replacen(" writes ", ": ", 1)]).collect();
        let inner = card.width - 0.7 * layout.unit;
        let line = |texts: &[String], weight, ink| Line::new(best_fit(texts, font, weight, inner), font, weight, ink);
        cluster.client(name, card, &[line(&request, 400, Token::Ink), line(&response.labels(), 700, ink)]);
        connect(cluster, scene, layout, operation, card);
        if model.is_real {
            // The clients of a real cluster all have one name, so a card stands for its request.
            let description = words::operation(model, operation);
            cluster.sheet.spots.push(Spot::area(card, description, Selection::Operation(operation.id)));
        }
    }
}

/// Joins a client's card to the node that received its request.
fn connect(cluster: &mut Cluster<'_>, scene: &Scene<'_>, layout: &Layout<'_>, operation: &OperationView, card: Area) {
    let Some(x) = layout.x_of(&operation.node) else { return };
    let is_recent = operation.ended_at.is_none_or(|ended| ended >= scene.since);
    let style = if is_recent { Style::stroke(Token::Ink2, 2.0) } else { Style::stroke(Token::Ink3, 1.0) };
    let end = Point::new(x, layout.disc_edge(0.0));
    let start = card.inset(layout.unit, 0.0).nearest(end);
    // The line turns close to the card, so that it passes above and between the labels of messages.
    let turn = start.y + 0.35 * layout.unit;
    let path = Path(vec![start, Point::new(start.x, turn), Point::new(x, turn), end]);
    cluster.sheet.list.push(path.shape(), style);
    for (number, path) in OperationView::messages(operation.id).into_iter().zip([path.clone(), path.reversed()]) {
        let Some(arrow) = cluster.model.trace.arrow(MessageId::Number(number)) else { continue };
        let message = Message::of(cluster.model, arrow, scene.now);
        cluster.messages.push(Message { path: Some(path), style, label: Label::None, ..message });
    }
}
