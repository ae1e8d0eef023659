//! Draws the members in a circle, each with its role, term, election timer and vote, and the cut links between them.

use std::f64::consts::TAU;
use std::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{CampaignView, RaftRole, VoteDecision};

use super::group::{Group, Member};
use super::layers;
use super::layout::{Circle, LINE, Place};
use crate::model::{Selection, raft_log};
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::{fit, text_width};
use crate::views::common::node_badge;
use crate::views::common::sheet::{Sheet, Spot};

/// The time that a full ring stands for. All rings share it, so the shortest one expires first.
const FULL_RING: Duration = Duration::from_secs(1);
/// The style of a partition and of a cut link.
const CUT: Style = Style::stroke(Token::Lost, 2.5).dashed(&[8.0, 6.0]);

/// The lines below a member's role, and their colour.
type Note = (Vec<String>, Token);

/// Returns the centre of a member's disc.
pub(super) fn position(group: &Group<'_>, circle: &Circle, node: &NodeId) -> Option<Point> {
    let index = group.members.iter().position(|member| member.node == node)?;
    Some(circle.places[index].at)
}

/// Returns the ends of a straight line that separates the two sides of a partition, if there is one.
pub(super) fn partition_line(group: &Group<'_>, circle: &Circle) -> Option<(Point, Point)> {
    let minority = group.minority()?;
    let count = group.members.len();
    let is_inside = |index: usize| minority.contains(&group.members[index % count].node);
    let gaps = (0..count).filter(|index| is_inside(*index) != is_inside(index + 1));
    let gaps: Vec<Point> =
        gaps.map(|index| circle.places[index].at.towards(circle.places[(index + 1) % count].at, 0.5)).collect();
    let &[one, other] = gaps.as_slice() else { return None };
    (one != other).then(|| (one.step_towards(other, -circle.radius), other.step_towards(one, -circle.radius)))
}

/// Draws the partition, or else each cut link.
pub(super) fn draw_cuts(list: &mut DrawList, group: &Group<'_>, circle: &Circle) {
    if let Some((from, to)) = partition_line(group, circle) {
        return list.line(from, to, CUT);
    }
    let placed = || group.members.iter().zip(&circle.places);
    for (index, (one, from)) in placed().enumerate() {
        for (_, to) in placed().take(index).filter(|(other, _)| group.is_cut(one.node, other.node)) {
            let gap = circle.timer_radius + 4.0;
            let style = Style { width: 1.5, ..CUT };
            list.line(from.at.step_towards(to.at, gap), to.at.step_towards(from.at, gap), style);
            list.push(Shape::Cross(from.at.towards(to.at, 0.5), circle.radius * 0.55), Style::stroke(Token::Lost, 3.0));
        }
    }
}

/// Draws the members. `election` is the one whose votes are on display.
pub(super) fn draw(
    sheet: &mut Sheet,
    group: &Group<'_>,
    circle: &Circle,
    election: &[&CampaignView],
    font: f64,
    now: Time,
) {
    for (member, place) in group.members.iter().zip(&circle.places) {
        let list = &mut sheet.list;
        node_badge::draw(list, group.model, member.node, place.at, circle.radius);
        let ring = Shape::Disc(place.at, circle.timer_radius);
        if member.has_role(RaftRole::Leader) {
            list.push(ring, Style::stroke(node_badge::colour(group.model, member.node), circle.radius * 0.2));
        } else if let Some(timer) = member.timer.filter(|_| group.model.focus.shows(&layers::TIMERS)) {
            let left = timer.due_at.since(now).div_duration_f64(timer.due_at.since(timer.reset_at).max(FULL_RING));
            let (width, end) = (circle.radius * 0.16, TAU * left.min(0.999));
            list.push(ring, Style::stroke(Token::Fainter, width));
            let arc = Shape::Arc { center: place.at, radius: circle.timer_radius, start: 0.0, end };
            list.push(arc, Style::stroke(Token::Ink2, width));
        }
        let note = fault_note(group, member).or_else(|| vote_note(member, election));
        let note = note.or_else(|| timer_note(group, member, now)).unwrap_or((Vec::new(), Token::Ink2));
        draw_label(list, group, member, place, note, font);
        sheet.spots.push(spot(member, place.at, circle.timer_radius));
    }
}

/// Returns the spot that selects a member.
pub(super) fn spot(member: &Member<'_>, at: Point, radius: f64) -> Spot {
    let (from, to) = (Point::new(at.x - radius, at.y - radius), Point::new(at.x + radius, at.y + radius));
    Spot::rect(from, to, describe(member), Selection::Node(member.node.clone()))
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

fn draw_label(
    list: &mut DrawList,
    group: &Group<'_>,
    member: &Member<'_>,
    place: &Place,
    (mut notes, colour): Note,
    font: f64,
) {
    let is_active = member.has_role(RaftRole::Leader) || member.has_role(RaftRole::Candidate);
    let title = if is_active { (member.title(), 700, Token::Ink) } else { (member.title(), 400, Token::Ink2) };
    if member.node.as_str().len() > 2 && group.model.is_real {
        notes.insert(0, member.node.to_string());
    }
    let mut lines = match title.0.split_once(", ") {
        Some((role, term)) if text_width(&title.0, font, title.1) > place.label_width => {
            vec![(role.into(), title.1, title.2), (term.into(), title.1, title.2)]
        }
        _ => vec![title.clone()],
    };
    match place.lines {
        _ if notes.is_empty() => {}
        // Of two lines that do not fit into one, the first says the most.
        3 if lines.len() > 1 && text_width(&notes.join(" "), font, 500) > place.label_width => {
            lines.push((notes[0].trim_end_matches([',', ':']).to_owned(), 500, colour));
        }
        3 if lines.len() > 1 => lines.push((notes.join(" "), 500, colour)),
        3 => lines.extend(notes.into_iter().map(|note| (note, 500, colour))),
        2 => lines.push((notes.join(" "), 500, colour)),
        _ => lines[0].0 = format!("{}; {}", lines[0].0, notes.join(" ")),
    }
    lines.truncate(place.lines);
    let above = (lines.len() - 1) as f64 * if place.align == Align::Middle { 1.0 } else { 0.5 };
    for (index, (text, weight, colour)) in lines.into_iter().enumerate() {
        let at = Point::new(place.label_at.x, place.label_at.y + (index as f64 - above) * font * LINE);
        list.label(at, fit(&text, font, weight, place.label_width), font, weight, place.align, colour);
    }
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

/// States a member's part in an election. A refusal says more than a vote, so it comes first.
fn vote_note(member: &Member<'_>, election: &[&CampaignView]) -> Option<Note> {
    member.live()?;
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
        VoteDecision::Granted if campaign.is_pre_vote => (vec![format!("would vote for {candidate}")], Token::Quorum),
        VoteDecision::Granted => (vec![format!("voted for {candidate}")], Token::Quorum),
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
    let timer = member.timer.filter(|_| group.model.focus.shows(&layers::TIMERS) && group.is_slow())?;
    Some((vec![format!("timer: {} ms", timer.due_at.since(now).as_millis())], Token::Ink3))
}
