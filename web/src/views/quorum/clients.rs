//! Draws each client's last request and its response, above the node that received it.

use quorate_core::view::OperationView;

use super::layout::{Layout, best_fit};
use super::messages::progress;
use super::scene::{Response, Scene};
use super::wires::draw_message;
use super::words;
use crate::model::trace::MessageId;
use crate::model::{Model, Selection};
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::views::common::sheet::{Sheet, Spot};

pub(super) fn draw(sheet: &mut Sheet, model: &Model, scene: &Scene<'_>, layout: &Layout<'_>) {
    let target = |operation: &OperationView| layout.x_of(&operation.node);
    let beside = |operation: &OperationView| target(operation).or_else(|| layout.x_of(operation.coordinator.as_ref()?));
    let wanted = |operation: &OperationView| beside(operation).unwrap_or(layout.right);
    let mut operations = scene.operations.clone();
    operations.sort_by(|a, b| wanted(a).total_cmp(&wanted(b)).then(a.client.cmp(&b.client)));
    let pitch = ((layout.right - layout.left) / operations.len().max(1) as f64).min(13.5 * layout.font);
    let centres = spread(operations.iter().map(|operation| wanted(operation)).collect(), pitch, layout);
    for (operation, x) in operations.into_iter().zip(centres) {
        let width = pitch - 0.4 * layout.unit;
        if let Some(node_x) = target(operation) {
            draw_connection(&mut sheet.list, model, scene, layout, operation, (x, width), node_x);
        }
        let (from, to) = layout.clients.corners(x, width);
        let response = Response::of(model, operation);
        let (outline, ink) = match response {
            Response::Stale(_) | Response::Failed(_) => (Style::stroke(Token::Lost, 2.0), Token::Lost),
            Response::Waiting => (Style::stroke(Token::Ink3, 1.5), Token::Ink3),
            Response::Ok | Response::Value(_) => (Style::stroke(Token::Ink3, 1.5), Token::Quorum),
        };
        sheet.list.push(Shape::Rounded(from, to, layout.unit), outline.filled(Token::Stage));
        let (request, inner) = (words::request(operation), width - 0.7 * layout.unit);
        let via = target(operation).is_none().then(|| format!("{request} via {}", operation.node));
        let wordings: Vec<_> = via.into_iter().chain([request]).collect();
        let request = best_fit(&wordings, layout.font, 400, inner);
        sheet.list.label(layout.clients.at(x, 0.29), request, layout.font, 400, Align::Middle, Token::Ink);
        let response = best_fit(&response.labels(), layout.font, 700, inner);
        sheet.list.label(layout.clients.at(x, 0.71), response, layout.font, 700, Align::Middle, ink);
        let says = words::operation(model, operation);
        sheet.spots.push(Spot::rect(from, to, says, Selection::Operation(operation.id)));
    }
}

/// Moves sorted centres apart until they are `pitch` from each other and inside the canvas.
fn spread(mut centres: Vec<f64>, pitch: f64, layout: &Layout<'_>) -> Vec<f64> {
    let mut limit = layout.left + pitch / 2.0;
    for x in &mut centres {
        *x = x.max(limit);
        limit = *x + pitch;
    }
    limit = layout.right - pitch / 2.0;
    for x in centres.iter_mut().rev() {
        *x = x.min(limit);
        limit = *x - pitch;
    }
    centres
}

/// Draws the line from a client's card, given by its centre and width, to a node.
fn draw_connection(
    list: &mut DrawList,
    model: &Model,
    scene: &Scene<'_>,
    layout: &Layout<'_>,
    operation: &OperationView,
    (x, width): (f64, f64),
    node_x: f64,
) {
    let is_recent = operation.ended_at.is_none_or(|ended| ended >= scene.since);
    let style = if is_recent { Style::stroke(Token::Ink2, 2.0) } else { Style::stroke(Token::Ink3, 1.0) };
    let reach = (width / 2.0 - layout.unit).max(0.0);
    let start = Point::new(node_x.clamp(x - reach, x + reach), layout.clients.bottom);
    // The line turns close to the card, so that it passes above and between the labels of messages.
    let turn = start.y + 0.35 * layout.unit;
    let path = [start, Point::new(start.x, turn), Point::new(node_x, turn), Point::new(node_x, layout.disc_edge(0.0))];
    path.windows(2).for_each(|leg| list.line(leg[0], leg[1], style));
    for (number, is_response) in OperationView::messages(operation.id).into_iter().zip([false, true]) {
        if let Some(share) = model.trace.arrow(MessageId::Number(number)).and_then(|arrow| progress(arrow, scene.now)) {
            draw_message(list, layout, &path, share, is_response, Token::Ink2);
        }
    }
}
