//! Chooses and labels the Raft messages to show: those in flight, the votes of an election, and the latest appends.

use quorate_core::id::NodeId;
use std::time::Duration;

use quorate_core::event::MessageKind;
use quorate_core::time::Time;
use quorate_core::view::{
    CampaignView, Endpoint, RaftMessageContent, RaftMessageView, RaftRole, VoteDecision, WaitView,
};

use super::group::{Group, entry_label};
use super::{layers, logs};
use crate::model::Model;
use crate::model::trace::Arrow;
use crate::render::draw_list::{Style, Token};
use crate::views::cluster::{Cluster, Label, Message, State, in_flight};
use crate::views::common::tint;

/// The time for which replicated entries stay on display, outside demos.
const ENTRIES_SHOWN_FOR: Duration = Duration::from_secs(1);

/// Adds the messages, and joins each follower to its leader. `election` is the one whose votes are on display.
pub(super) fn add(cluster: &mut Cluster<'_>, group: &Group<'_>, election: &[&CampaignView]) {
    let now = cluster.now;
    for campaign in election {
        for ballot in campaign.ballots.iter().filter(|ballot| ballot.is_received) {
            let is_granted = ballot.decision == Some(VoteDecision::Granted);
            let style = if is_granted { Style::stroke(Token::Ink, 2.5) } else { Style::stroke(Token::Faint, 1.5) };
            let vote = Message::delivered(&ballot.voter, &campaign.candidate, style, Label::Vote(is_granted));
            cluster.messages.push(vote);
        }
    }
    let heartbeats = group.activity.in_flight.iter().filter_map(|message| moving_heartbeat(cluster, message));
    let heartbeats = Vec::from_iter(heartbeats);
    cluster.messages.extend(heartbeats);
    // Entries come before heartbeats, because the first arrow between two members hides later ones.
    let mut appends = Vec::from_iter(&group.activity.appends);
    appends.sort_by_key(|message| message.content == RaftMessageContent::Heartbeat);
    for message in appends.into_iter().filter_map(|message| append(group, message, now)) {
        if !cluster.messages.iter().any(|other| other.joins(&message.from, &message.to)) {
            cluster.messages.push(message);
        }
    }
    if group.is_slow() {
        cluster.messages.extend(in_flight(group.model, now).filter_map(|arrow| moving(group, arrow, now)));
    }
    if !cluster.is_scripted() || group.model.focus.shows(&layers::CLIENT) {
        use MessageKind::{Client, ClientResponse, StrongRequest, StrongResponse};
        let is_strong = |arrow: &Arrow| arrow.key.as_ref() == group.request().map(|request| &request.key);
        cluster.traffic(|arrow| {
            matches!(arrow.kind, Client | ClientResponse | StrongRequest | StrongResponse) && is_strong(arrow)
        });
    }
    if !cluster.is_scripted() {
        cluster.link_all();
    }
    for follower in group.view.members.iter().filter(|_| election.is_empty()) {
        let leader = follower.leader.as_ref().and_then(|node| group.view.member(node));
        if let Some(leader) = leader.filter(|leader| leader.role == RaftRole::Leader) {
            cluster.link(&leader.node, &follower.node, Style::stroke(Token::Faint, 1.5));
        }
    }
}

/// Returns the style of a member's message, in the colour of its term.
fn style_of(model: &Model, from: &NodeId) -> Style {
    let sender = model.view.strong.as_ref().and_then(|group| group.member(from));
    Style::stroke(sender.map_or(Token::Ink2, |sender| tint::of_term(sender.term)), 2.0)
}

/// Returns an `AppendEntries` that has arrived or was lost, or its ack once the leader has that.
fn append(group: &Group<'_>, message: &RaftMessageView, now: Time) -> Option<Message> {
    let (focus, RaftMessageView { from, to, .. }) = (&group.model.focus, message);
    let leader = group.member(from).filter(|member| member.has_role(RaftRole::Leader))?;
    let is_of_step = focus.step_start.is_some_and(|at| at <= message.sent_at);
    let label = match message.content {
        RaftMessageContent::Entries { last } if focus.shows(&layers::REPLICATION) => {
            let is_latest =
                leader.state.is_some_and(|state| state.last == last) && logs::unfolded(group).contains(&last);
            let is_recent = focus.step_start.is_some() || now.since(message.due_at) < ENTRIES_SHOWN_FOR;
            let entry = leader.entry(last).filter(|_| is_latest && is_recent)?;
            if group.is_rejected(message) {
                let style = Style::stroke(Token::Lost, 2.0);
                return Some(Message::delivered(to, from, style, Label::Content("rejected".into())));
            }
            let is_awaited = matches!(&entry.wait, Some(WaitView::Votes { of, .. }) if of.contains(to));
            let is_saved = group.view.member(to).is_some_and(|state| state.saved >= last);
            if is_saved && !is_awaited && message.lost_at.is_none() {
                let style = Style::stroke(Token::Ink, 2.0);
                return Some(Message::delivered(to, from, style, Label::Content("ack".into())));
            }
            entry_label(&entry.content)
        }
        RaftMessageContent::Heartbeat if focus.shows(&layers::HEARTBEATS) && is_of_step => "heartbeat".into(),
        _ => return None,
    };
    let style = style_of(group.model, from);
    let state = message.lost_at.map_or(State::Delivered, |_| State::Lost);
    let is_dropped = state == State::Lost && group.model.runs(to);
    Some(Message { state, is_dropped, ..Message::delivered(from, to, style, Label::Content(label)) })
}

/// Returns a heartbeat in a demo's step as a growing arrow. The trace omits heartbeats, so [`moving`] cannot draw it.
fn moving_heartbeat(cluster: &Cluster<'_>, message: &RaftMessageView) -> Option<Message> {
    let RaftMessageView { from, to, content: RaftMessageContent::Heartbeat, sent_at, due_at, lost_at: None } = message
    else {
        return None;
    };
    let arrow = Message::delivered(from, to, style_of(cluster.model, from), Label::None);
    let share = cluster.now.since(*sent_at).div_duration_f64(due_at.since(*sent_at));
    let is_shown = cluster.is_scripted() && cluster.model.focus.shows(&layers::HEARTBEATS) && share > 0.05;
    let path = cluster.path(&arrow.from, &arrow.to).filter(|_| is_shown)?.part(0.0, share.min(1.0));
    Some(Message { path: Some(path), ..arrow })
}

/// Returns a Raft message in flight, if it belongs to a layer that is shown.
fn moving(group: &Group<'_>, arrow: &Arrow, now: Time) -> Option<Message> {
    let (Endpoint::Node(from), Endpoint::Node(to)) = (&arrow.from, &arrow.to) else { return None };
    // The send times differ if the message has waited for an fsync.
    let message = group.activity.in_flight.iter().find(|seen| {
        let end = seen.lost_at.unwrap_or(seen.due_at);
        (&seen.from, &seen.to, Some(end)) == (from, to, arrow.end.at())
    })?;
    let (focus, is_scripted) = (&group.model.focus, group.model.focus.step_start.is_some());
    let is_in_focus = |candidate| !is_scripted || focus.nodes.is_empty() || focus.nodes.contains(candidate);
    let (layer, label) = match message.content {
        // In a demo, an isolated member's endless pre-votes would distract from the election.
        RaftMessageContent::RequestVote if is_in_focus(from) && !(is_scripted && message.lost_at.is_some()) => {
            let mut campaigns = group.activity.campaigns.iter().filter(|campaign| campaign.is_pre_vote);
            let is_pre_vote = campaigns.any(|one| (&one.candidate, one.started_at) == (from, message.sent_at));
            (layers::VOTES, Label::Content(if is_pre_vote { "pre-vote?" } else { "vote?" }.into()))
        }
        RaftMessageContent::Vote { granted } if is_in_focus(to) => (layers::VOTES, Label::Vote(granted)),
        RaftMessageContent::Entries { last } => {
            let entry = group.member(from).and_then(|leader| leader.entry(last));
            (layers::REPLICATION, entry.map_or(Label::None, |entry| Label::Content(entry_label(&entry.content))))
        }
        RaftMessageContent::Appended if group.view.member(to).is_some_and(|to| to.committed < to.last) => {
            (layers::REPLICATION, Label::None)
        }
        RaftMessageContent::Appended if !is_scripted => (layers::HEARTBEATS, Label::None),
        RaftMessageContent::Heartbeat if !is_scripted => (layers::HEARTBEATS, Label::None),
        _ => return None,
    };
    let (style, stays) = (style_of(group.model, from), !matches!(label, Label::None));
    focus.shows(&layer).then(|| Message { style, stays, label, ..Message::of(group.model, arrow, now) })
}
