//! Draws the write set and the read set as bands under their nodes, and marks where they overlap.

use super::layout::Layout;
use super::scene::Scene;
use super::sets::{Progress, QuorumSet};
use super::words;
use crate::model::{Model, Selection};
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::best_fit;
use crate::text::format;
use crate::views::common::sheet::{Sheet, Spot};
use crate::views::common::tint;

pub(super) fn draw_sets(sheet: &mut Sheet, model: &Model, scene: &Scene<'_>, layout: &Layout<'_>) {
    if let Some(write) = &scene.write {
        draw_set(sheet, layout, write, layout.write_set, tint::of_write(model, write.operation));
    }
    if let Some(read) = &scene.read {
        draw_set(sheet, layout, read, layout.read_set, None);
    }
}

fn draw_set(sheet: &mut Sheet, layout: &Layout<'_>, set: &QuorumSet<'_>, row: Area, tint: Option<Token>) {
    let (fill, line) = (tint.unwrap_or(Token::Faint), tint.unwrap_or(Token::Ink2));
    let runs = runs(layout, |column| set.members.contains(&&layout.columns[column].node));
    let outline = match set.progress {
        Progress::Met => Style::stroke(line, 2.0),
        Progress::Waiting => Style::stroke(line, 1.5).dashed(&[4.0, 4.0]),
        Progress::Failed => Style::stroke(Token::Lost, 2.0).dashed(&[6.0, 4.0]),
    };
    // A thin line joins the parts of a set whose members are not neighbours.
    for pair in runs.windows(2) {
        sheet.list.line(row.at(pair[0].1, 0.5), row.at(pair[1].0, 0.5), Style::stroke(line, 1.5));
    }
    for (left, right) in runs {
        let area = Area { left, width: right - left, ..row };
        let band = area.rounded(0.45 * layout.unit);
        sheet.list.push(band.clone(), Style::fill(Token::Stage));
        if set.progress != Progress::Failed {
            sheet.list.push(band.clone(), Style::fill(fill).opacity(0.28));
        }
        sheet.list.push(band, outline);
        let ink = if set.progress == Progress::Failed { Token::Lost } else { Token::OnSegment };
        let text = best_fit(&wordings(set), layout.font, 600, right - left - 4.0);
        sheet.list.label(area.center(), text, layout.font, 600, Align::Middle, ink);
        sheet.spots.push(Spot::area(area, words::set(set), Selection::Operation(set.operation.id)));
    }
}

fn wordings(set: &QuorumSet<'_>) -> [String; 3] {
    let ((name, letter), needed) = (set.names(), set.needed);
    let count = format!("{} of {needed}", set.members.len());
    match set.progress {
        Progress::Met => {
            [format!("{name} set, {letter} = {needed}"), format!("{name} set"), format!("{letter} = {needed}")]
        }
        Progress::Waiting => [format!("{name} set: {count} so far"), format!("{name}: {count}"), count],
        // The coordinator can fail after it has enough responses.
        Progress::Failed if set.members.len() >= needed => [format!("{name} unconfirmed"), "unconfirmed".into(), count],
        Progress::Failed => [format!("{name} failed: only {count}"), format!("No quorum: {count}"), count],
    }
}

/// Returns the left and right edge of each run of neighbouring columns that pass a test.
fn runs(layout: &Layout<'_>, is_member: impl Fn(usize) -> bool) -> Vec<(f64, f64)> {
    let columns: Vec<usize> = (0..layout.columns.len()).filter(|column| is_member(*column)).collect();
    let half = layout.card_width / 2.0;
    let edges = |run: &[usize]| (layout.x(run[0]) - half, layout.x(run[run.len() - 1]) + half);
    columns.chunk_by(|left, right| left + 1 == *right).map(edges).collect()
}

/// Shades the nodes that are in both sets, from their values down to the read set. Cards and bands cover it.
pub(super) fn draw_overlap(list: &mut DrawList, scene: &Scene<'_>, layout: &Layout<'_>) {
    let overlap = scene.overlap().unwrap_or_default();
    let padding = (0.5 * layout.unit).min((layout.pitch - layout.card_width) / 2.0);
    for (left, right) in runs(layout, |column| overlap.contains(&&layout.columns[column].node)) {
        let from = Point::new(left - padding, layout.cards.top - 0.25 * layout.unit);
        let to = Point::new(right + padding, layout.read_set.bottom() + 0.3 * layout.unit);
        let frame = Shape::Rounded(from, to, 0.7 * layout.unit);
        list.push(frame.clone(), Style::fill(Token::Faint).opacity(0.3));
        list.push(frame, Style::stroke(Token::Ink, 2.0));
    }
}

/// Draws a bracket under the replicas, where the sets would be.
pub(super) fn draw_bracket(list: &mut DrawList, scene: &Scene<'_>, layout: &Layout<'_>) {
    let replicas = runs(layout, |column| scene.holdings.is_replica(&layout.columns[column].node));
    let Some(&(left, right)) = replicas.first() else { return };
    let (row, style) = (layout.write_set, Style::stroke(Token::Ink3, 1.5));
    let corners = [row.at(left, 0.0), row.at(left, 0.3), row.at(right, 0.3), row.at(right, 0.0)];
    corners.windows(2).for_each(|leg| list.line(leg[0], leg[1], style));
    let count = scene.holdings.replicas.len();
    let wordings = [format!("N = {}", format::count(count, "replica")), format!("N = {count}")];
    let text = best_fit(&wordings, layout.font, 600, right - left);
    list.label(row.at(left.midpoint(right), 0.9), text, layout.font, 600, Align::Middle, Token::Ink2);
}
