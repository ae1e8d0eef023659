//! The keys that were read in this step, side by side: how each resolves conflicts, each client's last write, and what
//! the read returned. Lengths are in font sizes unless they are part of an `Area`.

use quorate_core::causality::CrdtType;
use quorate_core::config::Strategy;
use quorate_core::event::OperationKind;
use quorate_core::view::{OperationView, OutcomeView};

use crate::model::Model;
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Style, Token};
use crate::render::labels::Line;
use crate::render::text_box::fit;
use crate::views::common::distinct::distinct_by;
use crate::views::common::sheet::Sheet;

const KEYS_MAX: usize = 3;
const WRITERS_MAX: usize = 2;
const VALUES_MAX: usize = 2;
/// The size of a panel whose values are stacked.
const PANEL: (f64, f64) = (19.0, 16.0);
const LINE: f64 = 1.6;
const VALUE_HEIGHT: f64 = 2.4;

/// The last read of a key, and the writes before it.
pub(super) struct Outcome<'a> {
    pub(super) read: &'a OperationView,
    writes: Vec<&'a OperationView>,
    resolution: &'static str,
}

impl<'a> Outcome<'a> {
    /// Returns the outcomes of the keys that were read last in this step, in the order of the reads.
    pub(super) fn all(model: &'a Model) -> Vec<Self> {
        let since = model.focus.step_start.unwrap_or_default();
        let is_recent = |read: &&OperationView| !read.is_strong && read.started_at >= since;
        let reads = model.operations.values().rev().filter(is_recent).filter(|one| one.operation == OperationKind::Get);
        distinct_by(reads, KEYS_MAX, |&read| &read.key).into_iter().rev().map(|read| Self::of(model, read)).collect()
    }

    fn of(model: &'a Model, read: &'a OperationView) -> Self {
        let earlier = model.operations.range(..read.id).rev().map(|(_, operation)| operation);
        let written = earlier.filter(|other| other.is_of(&read.key) && other.outcome == Some(OutcomeView::Written));
        let mut writes = distinct_by(written, WRITERS_MAX, |&write| &write.client);
        writes.reverse();
        let is_last_writer_wins = model.setting.strategies.of(&read.key) == Strategy::Lww;
        let resolution = match read.crdt_type {
            None if writes.iter().any(|write| write.is_change) => "CRDT",
            kind => resolution(kind, is_last_writer_wins),
        };
        Self { read, writes, resolution }
    }

    /// Returns the siblings that the read returned, oldest first. A set is the list of its members.
    pub(super) fn values(&self) -> Vec<String> {
        let members = |json: &String| serde_json::from_str::<Vec<String>>(json).ok().map(|all| all.join(", "));
        let text = |value: &String| {
            members(value).filter(|_| self.read.crdt_type == Some(CrdtType::Set)).unwrap_or_else(|| value.clone())
        };
        match &self.read.outcome {
            Some(OutcomeView::Found(values)) if values.is_empty() => vec!["nothing".into()],
            Some(OutcomeView::Found(values)) => values.iter().rev().map(text).collect(),
            Some(OutcomeView::Failed { .. }) => vec!["an error".into()],
            Some(OutcomeView::Written) | None => Vec::new(),
        }
    }

    fn lines(&self) -> impl Iterator<Item = String> {
        self.writes.iter().map(|write| match &write.value {
            Some(change) if write.is_change => format!("{}: {change}", write.client),
            Some(value) => format!("{}: put “{value}”", write.client),
            None => format!("{}: delete", write.client),
        })
    }

    fn words(&self) -> String {
        let (writes, values) = (self.lines().collect::<Vec<_>>().join("; "), self.values().join(" | "));
        format!("{}. {writes}. {} reads {values}.", self.resolution, self.read.client)
    }

    fn draw(&self, list: &mut DrawList, panel: Area, font: f64) {
        list.push(panel.rounded(0.6 * font), Style::stroke(Token::Faint, 1.5));
        let is_tall = panel.height >= PANEL.1 * font;
        let (x, width, gap) = (panel.center().x, panel.width - font, if is_tall { 0.9 } else { 0.1 } * font);
        let mut y = panel.top + 1.3 * font + gap / 2.0;
        Line::new(self.resolution, 1.15 * font, 700, Token::Ink).within(width).draw(list, Point::new(x, y));
        y += gap;
        for line in self.lines() {
            y += LINE * font;
            list.label(Point::new(x, y), fit(&line, font, 400, width), font, 400, Align::Middle, Token::Ink2);
        }
        y += LINE * font + gap;
        let values = self.values();
        let (siblings, ink) = match values.len() {
            ..2 => (String::new(), Token::Ink3),
            count => (format!(" {count} siblings"), Token::Lost),
        };
        let text = fit(&format!("{} reads{siblings}", self.read.client), font, 400, width);
        list.label(Point::new(x, y), text, font, 400, Align::Middle, ink);
        let columns = if is_tall { 1.0 } else { values.len().clamp(1, VALUES_MAX) as f64 };
        for (index, value) in values.iter().take(VALUES_MAX).enumerate() {
            let (column, row) = if is_tall { (0.0, index as f64) } else { (index as f64, 0.0) };
            let x = x + (column - (columns - 1.0) / 2.0) * width / columns;
            let center = Point::new(x, y + (2.2 + row * (VALUE_HEIGHT + 0.4)) * font);
            let chip = Area::around(center, width / columns - 0.5 * font, VALUE_HEIGHT * font);
            list.push(chip.rounded(0.4 * font), Style::fill(Token::Fainter));
            Line::new(value, 1.15 * font, 700, Token::OnSegment).within(chip.width - 0.4 * font).draw(list, center);
        }
    }
}

/// Names the way in which a key resolves concurrent writes.
pub(super) const fn resolution(kind: Option<CrdtType>, is_last_writer_wins: bool) -> &'static str {
    match kind {
        Some(CrdtType::Counter) => "CRDT counter",
        Some(CrdtType::Set) => "CRDT set",
        Some(CrdtType::Map) => "CRDT map",
        None if is_last_writer_wins => "Last-writer-wins",
        None => "Keep siblings",
    }
}

pub(super) fn draw(sheet: &mut Sheet, model: &Model, area: Area, is_stacked: bool, font_min: f64) {
    let outcomes = Outcome::all(model);
    sheet.words.extend(outcomes.iter().map(Outcome::words));
    let (columns, rows) = if is_stacked { (1.0, KEYS_MAX as f64) } else { (KEYS_MAX as f64, 1.0) };
    let (width, height) = (area.width / columns, area.height / rows);
    let font = (width / (PANEL.0 + 1.0)).min(height / (PANEL.1 + 1.0)).floor().max(font_min);
    for (index, outcome) in outcomes.iter().enumerate() {
        let (column, row) = if is_stacked { (0.0, index as f64) } else { (index as f64, 0.0) };
        let center = Point::new(area.left + (column + 0.5) * width, area.top + (row + 0.5) * height);
        let panel = Area::around(center, width - 0.8 * font, (height - 0.8 * font).min(PANEL.1 * font));
        outcome.draw(&mut sheet.list, panel, font);
    }
}
