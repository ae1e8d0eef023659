//! Assembles the Raft drawing and its text alternative.

use std::time::Duration;

use quorate_core::time::Time;
use quorate_core::view::CampaignView;

use super::group::{Group, entry_label};
use super::layout::{LINE, Layout};
use super::tally::Tally;
use super::{layers, logs, members, messages, request, sides, tally};
use crate::model::{Model, Selection, raft_log};
use crate::render::draw_list::{Align, Point, Token};
use crate::render::text_box::{fit, text_width};
use crate::text::format;
use crate::views::cluster::{Cluster, idle_clients};
use crate::views::common::drawing::Size;
use crate::views::common::sheet::{Sheet, Spot};

/// The time for which the votes of a decided election stay between the members, outside demos. Its tally remains.
const VOTES_SHOWN_FOR: Duration = Duration::from_secs(3);

/// Draws the Raft group.
pub(super) fn draw(model: &Model, size: Size, now: Time) -> Sheet {
    let Some(group) = Group::of(model) else { return Cluster::notice(model, size, now, &notice(model)) };
    if model.focus.shows(&layers::SIDES) {
        return sides::draw(&group, size, now);
    }
    let has_summary = model.focus.shows(&layers::SUMMARY);
    let (font, tallies, clients) = (size.font(), tally::tallies(&group), idle_clients(model));
    let mut cluster = Cluster::new(model, size, now, words(&group, &tallies));
    let header_lines = usize::from(has_summary) + usize::from(!model.is_real);
    let strip = if clients.is_empty() && model.view.nodes.len() <= group.members.len() { 0.0 } else { 3.0 * font };
    let mut layout = Layout::new(size, font, group.members.len(), header_lines, strip);
    if let Some(area) = layout.circle {
        let area = cluster.strip(area, clients, |node| group.member(node).is_none());
        let election = election_on_display(&group, now);
        members::draw(&mut cluster, &group, area, &election);
        messages::add(&mut cluster, &group, &election);
    } else {
        let size = Size::new(size.width, cluster.full_strip(size.area()).height);
        layout = Layout::new(size, font, group.members.len(), header_lines, strip);
    }
    draw_header(&mut cluster.sheet, &group, &layout, has_summary);
    logs::draw(&mut cluster.sheet, &group, &layout, now);
    tally::draw(&mut cluster.sheet, &group, &tallies, layout.tallies, font);
    cluster.finish()
}

/// Explains why there is no Raft group to show.
pub(super) fn notice(model: &Model) -> String {
    match &model.no_strong_keys {
        Some(reason) => format::sentence(reason),
        None if model.is_real && model.view.strong.is_none() => "Fetching the Raft logs …".into(),
        None if model.view.strong.is_none() => {
            "This run has no strong keys. Press n to start a run that has them.".into()
        }
        None if model.is_real => "No Raft member has reported its log.".into(),
        None if model.view.raft_activity.as_ref().is_some_and(|seen| !seen.down.is_empty()) => {
            "No Raft member is running.".into()
        }
        None => "The nodes are about to bootstrap the Raft group.".into(),
    }
}

fn election_on_display<'a>(group: &Group<'a>, now: Time) -> Vec<&'a CampaignView> {
    let focus = &group.model.focus;
    let election = group.election();
    let is_current =
        focus.step_start.is_some() || election.iter().any(|campaign| now.since(campaign.started_at) < VOTES_SHOWN_FOR);
    if is_current && focus.shows(&layers::VOTES) { election } else { Vec::new() }
}

fn draw_header(sheet: &mut Sheet, group: &Group<'_>, layout: &Layout, has_summary: bool) {
    let (font, area) = (layout.font, layout.header);
    let mut at = Point::new(area.left, area.top + font * LINE / 2.0);
    if has_summary {
        let summary = fit(&raft_log::headline(group.view), font, 600, area.width);
        sheet.list.label(at, summary, font, 600, Align::Start, Token::Ink);
        at.y += font * LINE;
    }
    let is_shown = group.model.focus.shows(&layers::CLIENT) && !group.model.is_real;
    let Some(operation) = group.request().filter(|_| is_shown) else { return };
    let (response, colour) = request::response(group.model, operation);
    let request = format!("Client {} asks {} to {}: ", operation.client, operation.node, request::action(operation));
    let says = format!("{request} {response}");
    let response = fit(&response, font, 700, area.width / 2.0);
    let request = fit(&request, font, 400, area.width - text_width(&response, font, 700) - font);
    let response_at = Point::new(at.x + text_width(&request, font, 400) + 2.0, at.y);
    sheet.list.label(at, request, font, 400, Align::Start, Token::Ink);
    sheet.list.label(response_at, response, font, 700, Align::Start, colour);
    let half = font * LINE / 2.0;
    let (from, to) = (Point::new(area.left, at.y - half), Point::new(area.right(), at.y + half));
    sheet.spots.push(Spot::rect(from, to, says, Selection::Operation(operation.id)));
}

fn words(group: &Group<'_>, tallies: &[Tally<'_>]) -> Vec<String> {
    let mut words = vec![raft_log::headline(group.view)];
    words.extend(raft_log::waits(group.view));
    words.extend(tallies.iter().map(|tally| format!("{}: {}.", tally.title, tally.detail)));
    let shown = logs::unfolded(group);
    for member in &group.members {
        words.push(members::describe(member));
        let vote = members::voted_for(group, member);
        words.extend((!vote.is_empty()).then(|| format!("{}’s {}", member.node, vote.join(" "))));
        let Some(state) = member.state else { continue };
        let entries = state.log.iter().filter(|entry| shown.contains(&entry.index));
        words.extend(entries.map(|entry| raft_log::describe_entry(state, entry)));
        words.extend(logs::overwritten(group, member).map(|entry| {
            format!("{}: entry {} ({}) was overwritten", member.node, entry.index, entry_label(&entry.content))
        }));
    }
    words
}
