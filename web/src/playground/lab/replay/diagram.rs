//! The space-time diagram of a lab's run. Time runs downwards, one listed event to a row.

use quorate_sim::lab::{EventKind, Replay};

use crate::render::draw_list::{DrawList, Glyph, Point, Shape, Style, Token};

/// The height of a row and the width of a lane, as in `lab.css`.
pub(super) const ROW_PX: f64 = 22.0;
const LANE_PX: f64 = 28.0;

/// Returns the drawing and its size.
pub(super) fn draw(replay: &Replay, rows: &[usize]) -> (DrawList, (f64, f64)) {
    let place = |node: usize, row: f64| Point::new((node as f64 + 0.5) * LANE_PX, (row + 0.5) * ROW_PX);
    let (width, height) = (replay.nodes.len() as f64 * LANE_PX, rows.len() as f64 * ROW_PX);
    let (mut lanes, mut marks) = (DrawList::default(), DrawList::default());
    // The row from which each node has been running, or down.
    let mut since = vec![(-0.5, false); replay.nodes.len()];
    let mut end_span = |node: usize, (from, is_down): (f64, bool), to: f64| {
        let style = if is_down {
            Style::stroke(Token::Lost, 1.0).dashed(&[2.0, 4.0])
        } else {
            Style::stroke(Token::Faint, 2.0)
        };
        lanes.line(place(node, from), place(node, to), style);
    };
    for (number, event) in rows.iter().map(|index| &replay.events[*index]).enumerate() {
        let row = number as f64;
        let Some(node) = event.node else {
            let y = place(0, row).y;
            marks.line(Point::new(0.0, y), Point::new(width, y), Style::stroke(Token::Ink3, 1.0).dashed(&[4.0, 3.0]));
            continue;
        };
        let at = place(node, row);
        match event.kind {
            EventKind::Message { from, sent, fate } => {
                let start = place(from, departure(replay, rows, from, sent));
                if fate.arrives() {
                    marks.arrow(start, at, Style::stroke(Token::Gossip, 1.0));
                } else {
                    let end = at.step_towards(Point::new(start.x, at.y), LANE_PX / 3.0);
                    marks.line(start, end, Style::stroke(Token::Lost, 1.0).dashed(&[3.0, 2.0]));
                    marks.push(Shape::Cross(end, 7.0), Style::stroke(Token::Lost, 1.5));
                }
            }
            EventKind::Request => marks.push(Shape::Glyph(Glyph::Triangle, at, 12.0), Style::fill(Token::Ink)),
            EventKind::Response => {
                marks
                    .push(Shape::Glyph(Glyph::Triangle, at, 12.0), Style::stroke(Token::Ink, 1.5).filled(Token::Stage));
            }
            EventKind::Synced => marks.push(Shape::Glyph(Glyph::Square, at, 8.0), Style::fill(Token::Ink3)),
            EventKind::Crash | EventKind::Mistake => {
                marks.push(Shape::Cross(at, 11.0), Style::stroke(Token::Lost, 2.5));
            }
            _ => marks.push(Shape::Disc(at, 3.0), Style::fill(Token::Ink2)),
        }
        if matches!(event.kind, EventKind::Crash | EventKind::Restart) {
            end_span(node, since[node], row);
            since[node] = (row, event.kind == EventKind::Crash);
        }
    }
    for (node, span) in since.into_iter().enumerate() {
        end_span(node, span, rows.len() as f64 - 0.5);
    }
    lanes.marks.append(&mut marks.marks);
    (lanes, (width, height))
}

/// Returns the row at which a message leaves: that of the sender's event just before, or else the gap between two rows.
fn departure(replay: &Replay, rows: &[usize], from: usize, sent: usize) -> f64 {
    let earlier = rows.partition_point(|index| *index < sent);
    // A lost message is listed when it is sent, but nothing happens at its receiver.
    let is_lost =
        |index: &usize| matches!(replay.events[*index].kind, EventKind::Message { fate, .. } if !fate.arrives());
    let cause = rows[..earlier].iter().rposition(|index| !is_lost(index));
    cause.filter(|row| replay.events[rows[*row]].node == Some(from)).map_or(earlier as f64 - 0.5, |row| row as f64)
}
