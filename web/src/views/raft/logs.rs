//! Draws a row for each member: its log, with a column for each of the latest entries, or its election timer.

use std::ops::RangeInclusive;

use quorate_core::limits::STRONG_SHOWN_MAX;
use quorate_core::time::Time;
use quorate_core::view::{ContentView, EntryView, RaftRole};

use super::group::{Group, Member, entry_label};
use super::layout::{LINE, Layout};
use super::{layers, members};
use crate::model::{Selection, raft_log};
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Style, Token};
use crate::render::labels::Line;
use crate::render::text_box::{best_fit, fit, text_width};
use crate::views::common::sheet::{Sheet, Spot};
use crate::views::common::{node_badge, tint};

/// The width that is kept free for a remark at the end of a row, in font sizes.
const REMARK: f64 = 7.4;

/// The horizontal geometry that all rows share.
struct Columns {
    indices: RangeInclusive<u64>,
    /// The left edge of the stub that stands for the earlier entries.
    stub: f64,
    left: f64,
    /// The distance between two columns.
    pitch: f64,
}

impl Columns {
    fn new(group: &Group<'_>, layout: &Layout, stub: f64) -> Self {
        let (font, right) = (layout.font, layout.logs.right());
        let left = stub + font * 1.5;
        let wanted = unfolded(group);
        let entries = group.members.iter().flat_map(|member| wanted.clone().filter_map(|index| member.entry(index)));
        let widths = entries.flat_map(|entry| lines(entry, font)).map(|line| text_width(&line.text, font, line.weight));
        let space = (right - left - font * REMARK).max(0.0);
        let least = (space / 4.0).clamp(font * 4.4, font * 7.0);
        let pitch = (widths.fold(0.0, f64::max) + font).clamp(least, (space / 2.0).clamp(least, font * 9.0));
        let count = (1..=10_u32).rfind(|count| f64::from(*count) * pitch <= space + 0.5).unwrap_or(1);
        let first = (*wanted.start()).max((wanted.end() + 1).saturating_sub(count.into()));
        // The subject of a step stays in sight, even if later entries are folded instead.
        let is_subject = |entry: &&EntryView| group.model.focus.subject.contains(&entry_label(&entry.content));
        let logs = group.members.iter().filter_map(|member| member.state).flat_map(|state| &state.log);
        let first = logs.filter(is_subject).map(|entry| entry.index).fold(first, u64::min);
        Self { indices: first..=(*wanted.end()).min(first + u64::from(count) - 1), stub, left, pitch }
    }

    fn left_of(&self, index: u64) -> f64 {
        self.left + index.saturating_sub(*self.indices.start()) as f64 * self.pitch
    }
}

/// Returns the indices from the first write or election on. The entries before it only set up the group.
pub(super) fn unfolded(group: &Group<'_>) -> RangeInclusive<u64> {
    let states = || group.members.iter().filter_map(|member| member.state);
    let last = states().map(|state| state.last).max().unwrap_or_default();
    let is_of_interest = |entry: &&EntryView| match entry.content {
        ContentView::Transaction { .. } => true,
        ContentView::Empty => entry.term > 1,
        ContentView::Configuration { .. } | ContentView::Time => false,
    };
    // A member that has been down for long has entries that the others no longer report.
    let oldest = group.view.members.iter().filter_map(|state| state.log.first()).map(|entry| entry.index).min();
    let indices = states().flat_map(|state| &state.log).filter(is_of_interest).map(|entry| entry.index);
    indices.filter(|index| Some(*index) >= oldest).min().unwrap_or(last + 1)..=last
}

/// Draws the rows.
pub(super) fn draw(sheet: &mut Sheet, group: &Group<'_>, layout: &Layout, now: Time) {
    let (font, area, shows_timers) = (layout.font, layout.logs, group.model.focus.shows(&layers::COUNTDOWN));
    let radius = font * 0.98;
    let half = (layout.row - (layout.row - font * 2.25).min(font * 0.45)) / 2.0;
    let roles = if layout.circle.is_some() { 0.0 } else { (area.width * 0.22).clamp(font * 6.0, font * 12.0) };
    let columns = Columns::new(group, layout, area.left + 2.0 * radius + font * 0.5 + roles);
    let heading = area.top + font * LINE / 2.0;
    let title = match *columns.indices.end() {
        _ if shows_timers => "Election timers",
        _ if !columns.indices.is_empty() => "Logs",
        ..=STRONG_SHOWN_MAX => "Logs: no writes yet",
        _ => "Logs: no recent writes",
    };
    sheet.list.label(Point::new(area.left, heading), title, font, 600, Align::Start, Token::Ink2);
    for index in columns.indices.clone().filter(|_| !shows_timers) {
        let at = Point::new(columns.left_of(index) + (columns.pitch - font * 0.3) / 2.0, heading);
        sheet.list.label(at, fit(&index.to_string(), font, 400, columns.pitch), font, 400, Align::Middle, Token::Ink3);
    }
    let middles = (0_u32..).map(|row| area.top + font * LINE + (f64::from(row) + 0.5) * layout.row);
    for (middle, member) in middles.take_while(|y| y + layout.row / 2.0 <= area.bottom() + 1.0).zip(&group.members) {
        let at = Point::new(area.left + radius, middle);
        node_badge::draw(&mut sheet.list, group.model, member.node, at, radius);
        sheet.spots.push(Spot::disc(at, radius, members::describe(member), Selection::Node(member.node.clone())));
        if roles > 0.0 {
            let (upper, lower) = match member.live() {
                _ if member.node.as_str().len() > 2 => (member.node.to_string(), member.title()),
                Some(state) => (member.role.into(), format!("term {}", state.term)),
                None => (member.role.into(), String::new()),
            };
            let weight = if member.has_role(RaftRole::Leader) { 700 } else { 400 };
            for (text, offset) in [(upper, -0.55), (lower, 0.55)] {
                let at = Point::new(at.x + radius + font * 0.4, middle + offset * font);
                sheet.list.label(at, fit(&text, font, weight, roles), font, weight, Align::Start, Token::Ink2);
            }
        }
        let row = Area::new(columns.stub, middle - half, area.right() - columns.stub, 2.0 * half);
        if shows_timers {
            draw_timer(&mut sheet.list, group, member, row, font, now);
        } else {
            draw_row(sheet, group, member, &columns, row, font);
        }
    }
}

/// All bars share one scale, so that the shortest expires first.
fn draw_timer(list: &mut DrawList, group: &Group<'_>, member: &Member<'_>, row: Area, font: f64, now: Time) {
    let lengths = group.activity.timers.iter().map(|timer| timer.due_at.since(timer.reset_at).as_secs_f64());
    let left = member.timer.map(|timer| timer.due_at.since(now));
    let width = (row.width - 5.5 * font) * left.unwrap_or_default().as_secs_f64() / lengths.fold(1.0, f64::max).ceil();
    let bar = Area::new(row.left, row.center().y - 0.5 * font, width, font);
    list.push(bar.rounded(width.min(font) / 4.0), Style::fill(Token::Node2));
    let text = left.map_or_else(|| member.role.into(), |left| format!("{} ms", left.as_millis()));
    list.label(bar.at(bar.right() + 0.4 * font, 0.5), text, font, 400, Align::Start, Token::Ink2);
}

fn draw_row(sheet: &mut Sheet, group: &Group<'_>, member: &Member<'_>, columns: &Columns, row: Area, font: f64) {
    let cell = |left: f64, width: f64| Area { left, width, ..row };
    let remark = |list: &mut DrawList, left: f64, text: &str, colour: Token| {
        let text = fit(text, font, 400, row.right() - left);
        list.label(Point::new(left, row.center().y), text, font, 400, Align::Start, colour);
    };
    let Some(state) = member.state else { return remark(&mut sheet.list, columns.stub, "log not known", Token::Ink3) };
    let shows_own_commit = group.model.focus.shows(&layers::COMMIT_INDEX);
    let selects = || Selection::Node(member.node.clone());
    let stub = cell(row.left, font * 1.2);
    sheet.list.push(row.rounded(font * 0.4), Style::stroke(Token::Fainter, 1.0));
    sheet.list.push(stub.rounded(font * 0.3), Style::fill(Token::Fainter));
    sheet.list.label(stub.center(), "…", font, 400, Align::Middle, Token::OnSegment);
    let says = format!("{}: the entries before {} are not shown", member.node, columns.indices.start());
    sheet.spots.push(Spot::area(stub, says, selects()));
    for index in columns.indices.clone().filter(|index| *index <= state.last) {
        let area = cell(columns.left_of(index), columns.pitch - font * 0.3);
        let says = if let Some(entry) = member.entry(index) {
            let is_solid = if shows_own_commit { index <= state.committed } else { is_committed(group, entry) };
            draw_entry(&mut sheet.list, entry, is_solid, area, font);
            raft_log::describe_entry(state, entry)
        } else {
            sheet.list.push(area.rounded(font * 0.4), Style::fill(Token::Fainter));
            format!("{}: entry {index} is part of a snapshot", member.node)
        };
        sheet.spots.push(Spot::area(area, says, selects()));
    }
    let (left, last) = (columns.left_of(state.last + 1), member.entry(state.last));
    if let Some(folded @ 1..) = state.last.checked_sub(*columns.indices.end()) {
        let left = columns.left_of(columns.indices.end() + 1);
        remark(&mut sheet.list, left + font * 0.3, &format!("{folded} more"), Token::Ink2);
    } else if group.model.focus.shows(&layers::DISKS) && state.saved < state.last {
        let wordings = [format!("{} only in memory", state.saved + 1), "in memory".into()];
        let text = best_fit(&wordings, font, 400, row.right() - left - font * 0.3);
        remark(&mut sheet.list, left + font * 0.3, &text, Token::WarningLine);
    } else if let Some(entry) = overwritten(group, member).filter(|entry| columns.indices.contains(&entry.index)) {
        draw_overwritten(&mut sheet.list, entry, cell(left, (row.right() - left).min(font * REMARK)), font);
    } else if shows_own_commit {
        remark(&mut sheet.list, left + font * 0.3, &format!("commit index {}", state.committed), Token::Ink2);
    } else if last.is_some_and(|last| columns.indices.contains(&last.index) && !is_committed(group, last)) {
        remark(&mut sheet.list, left + font * 0.3, "uncommitted", Token::Ink2);
    } else if state.last < group.view.committed() {
        remark(&mut sheet.list, left + font * 0.3, "behind", Token::Lost);
    }
}

/// Returns true if any member knows that an entry is committed.
pub(super) fn is_committed(group: &Group<'_>, entry: &EntryView) -> bool {
    group.members.iter().any(|member| {
        member.state.is_some_and(|state| state.committed >= entry.index)
            && member.entry(entry.index).is_some_and(|own| own.term == entry.term)
    })
}

/// Returns the first entry that a member lost when its log was last truncated; in a demo, only during this step.
pub(super) fn overwritten<'a>(group: &Group<'a>, member: &Member<'_>) -> Option<&'a EntryView> {
    let own = || group.activity.overwritten.iter().filter(|old| old.node == *member.node);
    let at = own().next_back().map(|old| old.at).filter(|at| Some(*at) >= group.model.focus.step_start)?;
    own().find(|old| old.at == at).map(|old| &old.entry)
}

fn draw_entry(list: &mut DrawList, entry: &EntryView, is_committed: bool, area: Area, font: f64) {
    let tint = tint::of_term(entry.term);
    let shape = area.rounded(font * 0.4);
    list.push(shape.clone(), Style::fill(tint).opacity(if is_committed { tint::BEHIND_TEXT } else { 0.16 }));
    let outline = Style::stroke(Token::Ink, font / 10.0);
    list.push(shape, if is_committed { outline } else { Style::stroke(Token::Ink2, 1.3).dashed(&[5.0, 4.0]) });
    draw_lines(list, lines(entry, font), area);
}

/// Returns the content and the term of an entry.
fn lines(entry: &EntryView, font: f64) -> [Line; 2] {
    let line = |text, weight| Line::new(text, font, weight, Token::OnSegment);
    [line(entry_label(&entry.content), 700), line(format!("term {}", entry.term), 400)]
}

fn draw_lines(list: &mut DrawList, lines: [Line; 2], area: Area) {
    for (line, side) in lines.into_iter().zip([-0.54, 0.54]) {
        let (y, width) = (area.center().y + side * line.size, area.width - 0.3 * line.size);
        line.within(width).draw(list, Point::new(area.center().x, y));
    }
}

/// Draws an entry that has been removed, struck through, with the index that another has taken.
fn draw_overwritten(list: &mut DrawList, entry: &EntryView, area: Area, font: f64) {
    list.push(area.rounded(font * 0.4), Style::stroke(Token::Lost, 1.3).dashed(&[5.0, 4.0]));
    let label = Line::new(entry_label(&entry.content), font, 700, Token::Lost).within(area.width - font);
    let half = text_width(&label.text, font, 700) / 2.0 + 2.0;
    draw_lines(list, [label, Line::new(format!("was at {}", entry.index), font, 400, Token::Lost)], area);
    let end = |side: f64| Point::new(area.center().x + side * half, area.center().y - 0.54 * font - side * 2.0);
    list.line(end(-1.0), end(1.0), Style::stroke(Token::Lost, 1.3));
}
