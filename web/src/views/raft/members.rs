//! The members in a circle, each with its role, term, election timer and vote.

use quorate_core::id::NodeId;
use std::f64::consts::TAU;
use std::time::Duration;

use quorate_core::time::Time;
use quorate_core::view::{CampaignView, RaftRole, VoteDecision};

use super::group::{Group, Member};
use super::layers;
use super::layout::Circle;
use crate::model::{NodeStatus, raft_log};
use crate::render::area::Area;
use crate::render::draw_list::{Shape, Style, Token};
use crate::render::labels::Line;
use crate::views::cluster::{Cluster, Node, Route};
use crate::views::common::tint;

/// The time that a full ring stands for. All rings share it, so the shortest one expires first.
const FULL_RING: Duration = Duration::from_secs(1);

/// The lines below a member's role, and their colour.
type Note = (Vec<String>, Token);

/// Places the members. `election` is the one whose votes are on display.
pub(super) fn draw(cluster: &mut Cluster<'_>, group: &Group<'_>, area: Area, election: &[&CampaignView]) {
    let (font, now, circle) = (cluster.font, cluster.now, Circle::new(area, group.members.len(), cluster.font));
    (cluster.route, cluster.labels.bounds) = (Route::Circle(area.center(), 0.0), area.inset(-4.0, -4.0));
    for (member, &(at, _)) in group.members.iter().zip(&circle.places) {
        let list = &mut cluster.sheet.list;
        let ring = Shape::Disc(at, circle.timer_radius);
        let term = member.live().map_or(Token::Stage, |state| tint::of_term(state.term));
        list.push(ring.clone(), Style::fill(term).opacity(0.55));
        if member.has_role(RaftRole::Leader) {
            list.push(ring, Style::stroke(term, circle.radius * 0.24));
        } else if let Some(timer) = member.timer.filter(|_| group.model.focus.shows(&layers::TIMERS)) {
            let left = timer.due_at.since(now).div_duration_f64(timer.due_at.since(timer.reset_at).max(FULL_RING));
            let (width, end) = (circle.radius * 0.16, TAU * left.min(0.999));
            list.push(ring, Style::stroke(Token::Fainter, width));
            let arc = Shape::Arc { center: at, radius: circle.timer_radius, start: 0.0, end };
            list.push(arc, Style::stroke(Token::Ink2, width));
        }
        let description = Some(describe(member));
        cluster.node(Node { rim: circle.timer_radius, description, ..Node::new(member.node, at, circle.radius) });
    }
    for (member, &(at, side)) in group.members.iter().zip(&circle.places) {
        let note = fault_note(group, member).or_else(|| vote_note(member, election));
        let mut note = note.or_else(|| timer_note(group, member, now)).unwrap_or((Vec::new(), Token::Ink2));
        note.0.splice(..0, voted_for(group, member));
        note.0.extend(suspicion(group, member).filter(|_| !cluster.is_scripted()));
        let gap = circle.timer_radius + font * if side == 0.0 { 0.3 } else { 0.5 };
        _ = captions(group, member, note, font)
            .iter()
            .any(|lines| cluster.labels.write_beside(at, gap, &[side], lines));
    }
}

/// Describes a member in full.
pub(super) fn describe(member: &Member<'_>) -> String {
    match member.live() {
        Some(state) => format!("{}: {}, {}", member.node, member.title(), raft_log::progress(state)),
        None if member.state.is_some() => format!("{} is down: its log is on its disk", member.node),
        None if member.role == "crashed" => format!("{} is down: its log is not known", member.node),
        None => format!("{} is {}: its log is not known", member.node, member.role),
    }
}

/// Returns the ways to write a member's caption, from the most complete to the smallest.
fn captions(group: &Group<'_>, member: &Member<'_>, (mut notes, colour): Note, font: f64) -> [Vec<Line>; 7] {
    let is_active = member.has_role(RaftRole::Leader) || member.has_role(RaftRole::Candidate);
    let head = |text: &str| if is_active { Line::title(text, font) } else { Line::detail(text, font) };
    if member.node.as_str().len() > 2 && group.model.is_real {
        notes.insert(0, member.node.to_string());
    }
    let (title, all, note) = (member.title(), notes.join(" "), |text: &str| Line::new(text, font, 500, colour));
    let first = notes.first().map(|text| note(text.trim_end_matches([',', ':'])).within(9.0 * font));
    [
        [head(&title)].into_iter().chain(notes.iter().map(|text| note(text))).collect(),
        vec![head(&title), note(&all)],
        title.split(", ").map(head).chain(notes.iter().take(2).map(|text| note(text))).collect(),
        title.split(", ").map(head).chain(first).collect(),
        vec![head(&format!("{title}; {all}"))],
        vec![head(&title)],
        vec![head(member.role)],
    ]
}

/// Returns the lines with a member's `votedFor` in memory and on disk.
pub(super) fn voted_for(group: &Group<'_>, member: &Member<'_>) -> Vec<String> {
    let disk = group.model.pacing.synced.iter().find(|disk| disk.node == *member.node);
    let Some(disk) = disk.filter(|_| group.model.focus.shows(&layers::VOTED_FOR)) else { return Vec::new() };
    let vote = member.state.and_then(|state| state.vote.as_ref());
    let name = |vote: Option<&NodeId>| vote.map_or_else(|| "none".into(), ToString::to_string);
    let in_memory = member.live().map(|_| format!("votedFor: {},", name(vote)));
    let label = if in_memory.is_some() { "on disk" } else { "votedFor on disk" };
    in_memory.into_iter().chain([format!("{label}: {}", name(vote.filter(|_| disk.has_vote)))]).collect()
}

fn fault_note(group: &Group<'_>, member: &Member<'_>) -> Option<Note> {
    member.live()?;
    let is_paused = group.model.view.machines.iter().any(|host| host.node == *member.node && host.paused);
    let note = match group.minority() {
        _ if is_paused => "paused".into(),
        Some(minority) => minority.contains(&member.node).then(|| "partitioned".into())?,
        None => {
            let leader = group.view.leader().filter(|leader| group.is_cut(&leader.node, member.node))?;
            format!("no link to {}", leader.node)
        }
    };
    Some((vec![note], Token::Lost))
}

/// Explains the question mark on a running member, which comes from gossip and plays no part in Raft.
fn suspicion(group: &Group<'_>, member: &Member<'_>) -> Option<String> {
    let (status, _) = group.model.standing(group.model.node(member.node).filter(|_| member.is_running)?);
    matches!(status, NodeStatus::Suspected | NodeStatus::Dead).then(|| "(? = suspected)".into())
}

/// States a member's part in an election. A refusal says more than a vote, so it comes first.
fn vote_note(member: &Member<'_>, election: &[&CampaignView]) -> Option<Note> {
    let state = member.live()?;
    let decisions = || {
        election.iter().filter_map(|campaign| {
            let ballot = campaign.ballots.iter().find(|ballot| ballot.voter == *member.node)?;
            Some((campaign, ballot.decision.as_ref()?))
        })
    };
    let Some((campaign, decision)) = decisions().max_by_key(|(_, decision)| **decision != VoteDecision::Granted) else {
        let is_own = |campaign: &&CampaignView| campaign.candidate == *member.node && !campaign.is_pre_vote;
        return election.iter().any(is_own).then(|| (vec!["voted for itself".into()], Token::Ink2));
    };
    let candidate = &campaign.candidate;
    let refused = |reason: &str| (vec![format!("refused {candidate}:"), reason.into()], Token::Lost);
    Some(match decision {
        VoteDecision::Granted if campaign.is_pre_vote => (vec![format!("would vote for {candidate}")], Token::Ink),
        VoteDecision::Granted if state.term == campaign.term && state.vote.is_none() => {
            (vec!["forgot its vote".into(), format!("for {candidate}")], Token::Lost)
        }
        VoteDecision::Granted => (vec![format!("voted for {candidate}")], Token::Ink),
        VoteDecision::AlreadyVoted(other) => {
            let other = if other == member.node { "itself" } else { other.as_str() };
            (vec![format!("voted for {other},"), format!("so refused {candidate}")], Token::Ink2)
        }
        VoteDecision::LogBehind => refused("my log is newer"),
        VoteDecision::StaleTerm => refused("its term is stale"),
        VoteDecision::HasLeader => (vec![format!("ignored {candidate}:"), "I have a leader".into()], Token::Lost),
    })
}

/// Gives the time that is left, unless it changes too fast to read.
fn timer_note(group: &Group<'_>, member: &Member<'_>, now: Time) -> Option<Note> {
    let focus = &group.model.focus;
    let timer =
        member.timer.filter(|_| focus.shows(&layers::TIMERS) && !focus.shows(&layers::COUNTDOWN) && group.is_slow())?;
    Some((vec![format!("timer: {} ms", timer.due_at.since(now).as_millis())], Token::Ink3))
}
