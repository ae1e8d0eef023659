//! The membership matrix: a row for each observer, and a column for each node that it knows.

use quorate_core::id::NodeId;

use super::subject::Subject;
use super::{heatmap, words};
use crate::model::membership::SeenState;
use crate::model::{Model, Selection};
use crate::render::area::Area;
use crate::render::draw_list::{Align, Point, Shape, Style, Token};
use crate::render::text_box::{fit, text_width};
use crate::text::format;
use crate::views::cluster::{badge, named_radius, sign};
use crate::views::common::node_badge;
use crate::views::common::sheet::{Sheet, Spot};

/// Minimum size of a cell with its own symbol, in pixels.
const CELL_MIN: f64 = 12.0;
/// Maximum size of a cell, in font sizes.
const CELL_MAX: f64 = 3.0;

/// Draws the matrix with its title, and highlights the subject's column.
pub(super) fn draw(sheet: &mut Sheet, subject: &Subject<'_>, area: Area, font: f64) {
    let (model, title_height) = (subject.model, font * 1.7);
    let nodes = &model.view.nodes;
    // The names take one more row and column.
    let lines = nodes.len() as f64 + 1.0;
    let cell = (area.width.min(area.height - title_height) / lines).min(font * CELL_MAX);
    let whole = Area::around(area.center(), cell * lines, cell * lines + title_height);
    let title = fit("Each row: one node’s view", font, 600, area.width);
    sheet.list.text(Point::new(area.center().x, whole.top + font), title, font, 600, Align::Middle, Token::Ink2);
    let top = whole.top + title_height;
    if cell < CELL_MIN {
        return heatmap::draw(sheet, model, Area { top, height: area.bottom() - top, ..area }, font);
    }
    let cell_at = |row: usize, column: usize| {
        Area::around(Point::new(whole.left + (column as f64 + 0.5) * cell, top + (row as f64 + 0.5) * cell), cell, cell)
    };
    let column = cell_at(0, subject.index + 1).union(cell_at(nodes.len(), subject.index + 1));
    for (observer, node) in nodes.iter().enumerate() {
        draw_name(sheet, model, &node.node, cell_at(0, observer + 1), font);
        draw_name(sheet, model, &node.node, cell_at(observer + 1, 0), font);
        for (index, seen) in nodes.iter().enumerate() {
            let (area, belief) = (cell_at(observer + 1, index + 1), model.membership().belief(observer, index));
            let (from, to) = area.corners();
            sheet.list.push(Shape::Rect(from, to), Style::stroke(Token::Fainter, 1.0));
            match belief {
                SeenState::Down => sheet.list.push(Shape::Hatched(from, to), Style::stroke(Token::Faint, 1.0)),
                SeenState::Own => sheet.list.push(Shape::Rect(from, to), Style::fill(Token::Fainter)),
                _ => sign::draw(&mut sheet.list, belief, area.center(), (cell * 0.3).max(CELL_MIN * 0.45)),
            }
            let selects = Selection::Node(seen.node.clone());
            sheet.spots.push(Spot::rect(from, to, words::belief(model, observer, index), selects));
        }
    }
    sheet.list.push(column.rounded(cell * 0.15), Style::stroke(Token::Ink, 1.7));
}

/// Draws the head of a row or column: the node's badge, or in a small cell its name on a tint of its colour.
fn draw_name(sheet: &mut Sheet, model: &Model, node: &NodeId, cell: Area, font: f64) {
    let (radius, name) = (cell.width * 0.42, &format::badge(node.as_str()));
    if radius >= named_radius(node, font) {
        return badge(sheet, model, node, cell.center(), radius);
    }
    let tint = cell.inset(1.0, 1.0);
    sheet.list.push(tint.rounded(radius * 0.5), Style::fill(node_badge::colour(model, node)).opacity(0.35));
    if text_width(name, font, 600).max(font) <= cell.width {
        sheet.list.label(cell.center(), name, font, 600, Align::Middle, Token::OnSegment);
    }
}
