//! Draws the Raft messages between the members: moving while they are in flight, and as labelled arrows afterwards.

use std::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{CampaignView, RaftMessageContent, RaftMessageView, RaftRole, VoteDecision, WaitView};

use super::group::{Group, entry_label};
use super::layers;
use super::layout::Circle;
use super::members::{partition_line, position};
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::{fit, text_width};
use crate::views::common::node_badge;

/// The time for which replicated entries stay on display, outside demos.
const ENTRIES_SHOWN_FOR: Duration = Duration::from_secs(1);
/// The shares of an arrow at which its label may be, in order of preference.
const LABEL_PLACES: [f64; 3] = [0.5, 0.3, 0.75];

/// The way from one member's ring to another's.
#[derive(Clone, Copy)]
struct Path {
    from: Point,
    to: Point,
}

impl Path {
    fn at(self, share: f64) -> Point {
        self.from.towards(self.to, share)
    }

    /// Returns the share of the way at which a vote comes to rest: clear of a vote in the opposite direction, and of the
    /// point where two diagonals cross.
    fn vote_rests_at(self, font: f64) -> f64 {
        if self.from.distance(self.to) > font * 8.0 { 0.6 } else { 0.72 }
    }

    /// Returns the share of the way at which it crosses a line.
    fn crossing(self, (one, other): (Point, Point)) -> Option<f64> {
        let side = |at: Point| (other.x - one.x) * (at.y - one.y) - (other.y - one.y) * (at.x - one.x);
        let (before, after) = (side(self.from), side(self.to));
        (before * after < 0.0).then(|| before / (before - after))
    }
}

/// Collects the lines, and the marks that cover them.
struct Painter<'a> {
    group: &'a Group<'a>,
    circle: &'a Circle,
    font: f64,
    partition: Option<(Point, Point)>,
    lines: DrawList,
    marks: DrawList,
    /// The pairs of members that have a line.
    linked: Vec<(&'a NodeId, &'a NodeId)>,
    /// The centre and the width of each label so far.
    labels: Vec<(Point, f64)>,
}

/// Draws the messages, with their labels clear of those in `list`. `election` is the one whose votes are on display.
pub(super) fn draw(
    list: &mut DrawList,
    group: &Group<'_>,
    circle: &Circle,
    election: &[&CampaignView],
    font: f64,
    now: Time,
) {
    let partition = partition_line(group, circle);
    let (lines, marks, linked) = Default::default();
    let labels = list.marks.iter().filter_map(|mark| extent(&mark.shape)).collect();
    let mut painter = Painter { group, circle, font, partition, lines, marks, linked, labels };
    election.iter().for_each(|campaign| painter.votes(campaign));
    // Entries come before heartbeats, because the first line between two members hides later ones.
    for heartbeats in [false, true] {
        let appends = group.activity.appends.iter();
        let appends = appends.filter(|message| heartbeats == (message.content == RaftMessageContent::Heartbeat));
        appends.for_each(|message| painter.append(message, now));
    }
    if group.is_slow() {
        group.activity.in_flight.iter().for_each(|message| painter.in_flight(message, now));
    }
    if election.is_empty() {
        painter.followers();
    }
    list.marks.extend(painter.lines.marks.into_iter().chain(painter.marks.marks));
}

/// Returns the centre and the width of a label.
fn extent(shape: &Shape) -> Option<(Point, f64)> {
    let Shape::Text { at, text, size, weight, align } = shape else { return None };
    let width = text_width(text, *size, *weight);
    let offset = match align {
        Align::Start => width / 2.0,
        Align::Middle => 0.0,
        Align::End => -width / 2.0,
    };
    Some((Point::new(at.x + offset, at.y - size * 0.35), width))
}

/// Draws a vote: a tick if it is granted, and a cross if not.
pub(super) fn draw_vote(list: &mut DrawList, at: Point, radius: f64, is_granted: bool) {
    list.push(Shape::Disc(at, radius), Style::fill(if is_granted { Token::Quorum } else { Token::Lost }));
    let style = Style::stroke(Token::Stage, radius * 0.2);
    let point = |x: f64, y: f64| Point::new(at.x + x * radius, at.y + y * radius);
    if is_granted {
        list.line(point(-0.45, 0.02), point(-0.1, 0.38), style);
        list.line(point(-0.16, 0.38), point(0.45, -0.34), style);
    } else {
        list.push(Shape::Cross(at, radius * 0.8), style);
    }
}

impl<'a> Painter<'a> {
    fn path(&self, from: &NodeId, to: &NodeId) -> Option<Path> {
        let (from, to) = (position(self.group, self.circle, from)?, position(self.group, self.circle, to)?);
        let gap = self.circle.timer_radius + self.font * 0.4;
        Some(Path { from: from.step_towards(to, gap), to: to.step_towards(from, gap) })
    }

    /// Reserves the line between two members. Returns false if it is taken.
    fn link(&mut self, one: &'a NodeId, other: &'a NodeId) -> bool {
        let pair = (one.min(other), one.max(other));
        let is_free = !self.linked.contains(&pair);
        self.linked.push(pair);
        is_free
    }

    /// Returns the share of the way at which a lost message ends.
    fn lost_at(&self, path: Path) -> f64 {
        self.partition.and_then(|line| path.crossing(line)).unwrap_or(0.5)
    }

    /// Draws a label in a pill, unless it would cover another one. Returns true if it is drawn.
    fn label(&mut self, at: Point, text: &str, colour: Token) -> bool {
        let font = self.font;
        let text = fit(text, font, 500, font * 5.5);
        let (width, height) = (text_width(&text, font, 500) + font * 0.7, font * 1.45);
        let covers = |(other, wide): &(Point, f64)| {
            (other.x - at.x).abs() < f64::midpoint(width, *wide) && (other.y - at.y).abs() < height
        };
        let touches = |member: Point| {
            let nearest = member.x.clamp(at.x - width / 2.0, at.x + width / 2.0);
            Point::new(nearest, at.y).distance(member) < self.circle.radius + height / 2.0
        };
        if self.labels.iter().any(covers) || self.circle.places.iter().any(|place| touches(place.at)) {
            return false;
        }
        self.labels.push((at, width));
        let corner = |side: f64| Point::new(at.x + side * width / 2.0, at.y + side * height / 2.0);
        let style = Style::stroke(colour, 1.5).filled(Token::Stage);
        self.marks.push(Shape::Rounded(corner(-1.0), corner(1.0), height / 2.0), style);
        self.marks.label(at, text, font, 500, Align::Middle, Token::OnSegment);
        true
    }

    /// Draws the responses that a candidate has received.
    fn votes(&mut self, campaign: &'a CampaignView) {
        for ballot in campaign.ballots.iter().filter(|ballot| ballot.is_received) {
            let Some(path) = self.path(&ballot.voter, &campaign.candidate) else { continue };
            let is_granted = ballot.decision == Some(VoteDecision::Granted);
            self.link(&ballot.voter, &campaign.candidate);
            let style = if is_granted { Style::stroke(Token::Quorum, 2.5) } else { Style::stroke(Token::Faint, 1.5) };
            self.lines.arrow(path.from, path.to, style);
            draw_vote(&mut self.marks, path.at(path.vote_rests_at(self.font)), self.font * 0.7, is_granted);
        }
    }

    /// Draws an `AppendEntries` that has arrived or was lost. Once the leader has the ack, that is drawn instead.
    fn append(&mut self, message: &'a RaftMessageView, now: Time) {
        let focus = &self.group.model.focus;
        let Some(leader) = self.group.member(&message.from).filter(|member| member.has_role(RaftRole::Leader)) else {
            return;
        };
        let (label, is_acked) = match message.content {
            RaftMessageContent::Entries { last } if focus.shows(&layers::REPLICATION) => {
                let is_latest = leader.state.is_some_and(|state| state.last == last);
                let is_recent = focus.step_start.is_some() || now.since(message.due_at) < ENTRIES_SHOWN_FOR;
                let Some(entry) = leader.entry(last).filter(|_| is_latest && is_recent) else { return };
                let is_awaited = matches!(&entry.wait, Some(WaitView::Votes { of, .. }) if of.contains(&message.to));
                let has_it = self.group.view.member(&message.to).is_some_and(|state| state.saved >= last);
                (entry_label(&entry.content), has_it && !is_awaited)
            }
            RaftMessageContent::Heartbeat
                if focus.shows(&layers::HEARTBEATS) && focus.step_start.is_some_and(|at| at <= message.sent_at) =>
            {
                ("heartbeat".into(), false)
            }
            _ => return,
        };
        let Some(path) = self.path(&message.from, &message.to) else { return };
        if !self.link(&message.from, &message.to) {
            return;
        }
        let colour = node_badge::colour(self.group.model, &message.from);
        if message.lost_at.is_some() {
            let end = path.at(self.lost_at(path));
            self.lines.line(path.from, end, Style::stroke(colour, 2.0));
            self.marks.push(Shape::Cross(end, self.circle.radius * 0.55), Style::stroke(Token::Lost, 3.0));
        } else if is_acked {
            self.lines.arrow(path.to, path.from, Style::stroke(Token::Quorum, 2.0));
            _ = LABEL_PLACES.iter().any(|share| self.label(path.at(*share), "ack", Token::Quorum));
        } else {
            self.lines.arrow(path.from, path.to, Style::stroke(colour, 2.0));
            _ = LABEL_PLACES.iter().any(|share| self.label(path.at(*share), &label, colour));
        }
    }

    fn in_flight(&mut self, message: &'a RaftMessageView, now: Time) {
        let Some(path) = self.path(&message.from, &message.to) else { return };
        if !self.is_subject(message) || now < message.sent_at || now >= message.lost_at.unwrap_or(message.due_at) {
            return;
        }
        let end = message.lost_at.unwrap_or(message.due_at);
        let share = now.since(message.sent_at).div_duration_f64(end.since(message.sent_at));
        let at = path.at(match message.content {
            _ if message.lost_at.is_some() => share * self.lost_at(path),
            RaftMessageContent::Vote { .. } => share * path.vote_rests_at(self.font),
            _ => share,
        });
        let colour = node_badge::colour(self.group.model, &message.from);
        let sender = self.group.member(&message.from);
        self.lines.line(path.from, at, Style::stroke(colour, 2.0));
        if message.content == RaftMessageContent::RequestVote && message.lost_at.is_none() {
            self.lines.arrow(at, path.to, Style::stroke(colour, 1.5).dashed(&[3.0, 5.0]));
        }
        let label = match message.content {
            RaftMessageContent::Vote { granted } => return draw_vote(&mut self.marks, at, self.font * 0.7, granted),
            RaftMessageContent::RequestVote if self.is_pre_vote(message) => Some("pre-vote?".into()),
            RaftMessageContent::RequestVote => Some("vote?".into()),
            RaftMessageContent::Entries { last } => {
                sender.and_then(|leader| leader.entry(last)).map(|entry| entry_label(&entry.content))
            }
            RaftMessageContent::Heartbeat | RaftMessageContent::Appended => None,
        };
        if message.lost_at.is_some() || !label.is_some_and(|label| self.label(at, &label, colour)) {
            let is_response = message.content == RaftMessageContent::Appended;
            let style = Style::stroke(colour, 2.0).filled(if is_response { Token::Stage } else { colour });
            self.lines.push(Shape::Disc(at, self.font * 0.35), style);
        }
    }

    /// Returns true if a message belongs to a layer that is shown.
    fn is_subject(&self, message: &RaftMessageView) -> bool {
        let focus = &self.group.model.focus;
        let shows_votes_for =
            |candidate| focus.shows(&layers::VOTES) && (focus.nodes.is_empty() || focus.nodes.contains(candidate));
        match message.content {
            // In a demo, an isolated member's endless pre-votes would distract from the election.
            RaftMessageContent::RequestVote if message.lost_at.is_some() && focus.step_start.is_some() => false,
            RaftMessageContent::RequestVote => shows_votes_for(&message.from),
            RaftMessageContent::Vote { .. } => shows_votes_for(&message.to),
            RaftMessageContent::Entries { .. } => focus.shows(&layers::REPLICATION),
            RaftMessageContent::Heartbeat => focus.shows(&layers::HEARTBEATS),
            RaftMessageContent::Appended
                if self.group.view.member(&message.to).is_some_and(|to| to.committed < to.last) =>
            {
                focus.shows(&layers::REPLICATION)
            }
            RaftMessageContent::Appended => focus.shows(&layers::HEARTBEATS) && focus.step_start.is_none(),
        }
    }

    fn is_pre_vote(&self, request: &RaftMessageView) -> bool {
        self.group.activity.campaigns.iter().any(|campaign| {
            campaign.is_pre_vote && (&campaign.candidate, campaign.started_at) == (&request.from, request.sent_at)
        })
    }

    /// Joins each follower to its leader.
    fn followers(&mut self) {
        let view = self.group.view;
        for follower in &view.seats {
            let leader = follower.leader.as_ref().and_then(|node| view.member(node));
            if let Some(leader) =
                leader.filter(|leader| leader.role == RaftRole::Leader && leader.node != follower.node)
                && let Some(path) = self.path(&leader.node, &follower.node)
                && !self.group.is_cut(&leader.node, &follower.node)
                && self.link(&leader.node, &follower.node)
            {
                self.lines.line(path.from, path.to, Style::stroke(Token::Faint, 1.5));
            }
        }
    }
}
