//! The goals and the feedback of the built-in lessons, stated again in terms of what the playground shows. Nothing here
//! uses the lessons' conditions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_core::event::OperationKind;
use quorate_core::id::NodeId;
use quorate_core::membership::State;
use quorate_core::time::Time;
use quorate_core::view::{OperationView, OutcomeView, ProcessState, VersionView};
use quorate_protocol::node;
use quorate_sim::player::Frame;

/// What a goal needs to know about the earlier frames of a run.
#[derive(Default)]
pub(super) struct Observer {
    has_missed_write: bool,
    has_suspected: bool,
    first_seen: BTreeMap<NodeId, Time>,
    longest_join: Duration,
}

impl Observer {
    /// Takes the next frame of a run, and returns true if it meets the lesson's goal.
    pub(super) fn meets_goal(&mut self, id: &str, frame: &Frame) -> bool {
        let view = &frame.view;
        match id {
            "old-news" | "the-leader-who-was-not-told" => has_stale_read(frame),
            "lose-a-write" => acknowledged(frame).any(|write| is_lost(frame, write)),
            "merge-the-carts" | "the-item-that-came-back" => all_hold_only(frame, &["milk", "eggs", "beer"]),
            "one-in-five-hundred" => all_hold_only(frame, &["eggs"]) && view.links.len() == 4,
            "the-clock-decides" => has_stale_read(frame) && has_latest_write_lost(frame),
            "two-hold-one-lock" => {
                let has_both = |values: &[String]| HOLDERS.iter().all(|name| values.iter().any(|value| value == name));
                both_read_nothing(frame) && both_wrote(frame) && reads(frame).any(|(_, values)| has_both(values))
            }
            "who-may-lead" => {
                view.strong.as_ref().and_then(|group| group.leader()).is_some_and(|leader| leader.node == node("E"))
            }
            "a-note-at-the-neighbours" => {
                self.has_missed_write |= !is_running(frame, "D") && acknowledged(frame).count() > 1;
                self.has_missed_write && holds_latest(frame, &node("D"))
            }
            "framed" => {
                let is_calm = !is_believed(frame, State::Suspect) && !is_believed(frame, State::Dead);
                self.has_suspected |= !is_calm;
                self.has_suspected && is_calm
            }
            "nothing-is-decided" => {
                let joining: Vec<_> = view.nodes.iter().filter(|host| !view.ring.owners.contains(&host.node)).collect();
                for host in &joining {
                    let since = *self.first_seen.entry(host.node.clone()).or_insert(view.now);
                    self.longest_join = self.longest_join.max(view.now.since(since));
                }
                joining.is_empty() && self.longest_join >= Duration::from_secs(10)
            }
            _ => panic!("{id} has no goal here"),
        }
    }
}

/// A phrase of the feedback, and the test of what it claims.
type Claim = (&'static str, fn(&Frame) -> bool);

/// The claims about a run that the feedback makes.
pub(super) const CLAIMS: &[Claim] = &[
    ("without first reading", |frame| !both_read_nothing(frame)),
    ("Both writes are acknowledged", both_wrote),
    ("no link is cut", |frame| frame.view.links.is_empty()),
    ("Without a partition", |frame| frame.view.links.is_empty()),
    ("Now heal", |frame| !frame.view.links.is_empty()),
    ("Links are still cut", |frame| !frame.view.links.is_empty()),
    ("more than one link", |frame| frame.view.links.len() < 4),
    ("D is back", |frame| is_running(frame, "D") && acknowledged(frame).count() == 1),
    ("D was already running", |frame| is_running(frame, "D")),
    ("D itself is still down", |frame| !is_running(frame, "D")),
    ("is not stale", |frame| reads(frame).last().is_some_and(|(read, values)| !is_stale(frame, read, values))),
    ("read the siblings", |frame| reads(frame).last().is_some_and(|(_, values)| values.len() > 1)),
    ("is not a replica", |frame| frame.view.operations.last().is_some_and(|read| !owners(frame).contains(&read.node))),
    ("All three replicas now hold", |frame| owners(frame).iter().all(|owner| holds_latest(frame, owner))),
    ("what Alice wants", |frame| all_hold_only(frame, &["milk", "eggs"])),
    ("the same single value", |frame| HOLDERS.iter().any(|name| all_hold_only(frame, &[name]))),
    ("still has the write", |frame| !acknowledged(frame).any(|write| is_lost(frame, write))),
    ("but not lost", |frame| !acknowledged(frame).any(|write| is_lost(frame, write))),
    ("has been declared dead", |frame| is_believed(frame, State::Dead)),
    ("No node is suspected", |frame| !is_believed(frame, State::Suspect)),
    ("got its share", |frame| frame.view.ring.owners.len() > 5),
];

/// The clients that compete for the lock.
const HOLDERS: [&str; 2] = ["alice", "bob"];

fn both_read_nothing(frame: &Frame) -> bool {
    HOLDERS.iter().all(|name| reads(frame).any(|(read, values)| read.client == *name && values.is_empty()))
}

fn both_wrote(frame: &Frame) -> bool {
    let has_written =
        |name| acknowledged(frame).any(|write| write.client == name && write.value.as_deref() == Some(name));
    HOLDERS.into_iter().all(has_written)
}

fn writes(frame: &Frame) -> impl Iterator<Item = &OperationView> {
    frame.view.operations.iter().filter(|operation| operation.operation != OperationKind::Get)
}

fn acknowledged(frame: &Frame) -> impl Iterator<Item = &OperationView> {
    writes(frame).filter(|write| write.outcome == Some(OutcomeView::Written))
}

fn reads(frame: &Frame) -> impl Iterator<Item = (&OperationView, &[String])> {
    frame.view.operations.iter().filter_map(|read| match &read.outcome {
        Some(OutcomeView::Found(values)) => Some((read, values.as_slice())),
        _ => None,
    })
}

/// Returns true if a write was acknowledged before the read, and after every write of what the read returned.
fn is_stale(frame: &Frame, read: &OperationView, values: &[String]) -> bool {
    let sources = || {
        writes(frame).filter(|write| write.value.as_ref() == values.first() && Some(write.started_at) < read.ended_at)
    };
    let mut earlier = acknowledged(frame).filter(|write| write.ended_at <= Some(read.started_at));
    values.len() <= 1 && earlier.any(|newer| sources().all(|source| source.started_at < newer.started_at))
}

pub(super) fn has_stale_read(frame: &Frame) -> bool {
    reads(frame).any(|(read, values)| is_stale(frame, read, values))
}

/// Returns true if no disk has this write or a later one.
fn is_lost(frame: &Frame, write: &OperationView) -> bool {
    let stored = || frame.key_on_disk.iter().flat_map(|key| &key.rows).flat_map(|row| &row.versions);
    !writes(frame).any(|later| later.id >= write.id && stored().any(|version| version.value == later.value))
}

fn owners(frame: &Frame) -> &[NodeId] {
    frame.key.as_ref().map_or(&[], |key| &key.primaries)
}

fn versions<'a>(frame: &'a Frame, owner: &NodeId) -> &'a [VersionView] {
    let replica = frame.key.iter().flat_map(|key| &key.replicas).find(|replica| replica.node == *owner);
    replica.map_or(&[], |replica| &replica.versions)
}

fn all_hold_only(frame: &Frame, items: &[&str]) -> bool {
    owners(frame).iter().all(|owner| {
        let values: Vec<_> = versions(frame, owner).iter().filter_map(|version| version.value.as_ref()).collect();
        matches!(values[..], [value] if items.iter().all(|item| value.contains(item)))
    })
}

fn holds_latest(frame: &Frame, owner: &NodeId) -> bool {
    acknowledged(frame).last().is_some_and(|write| versions(frame, owner).iter().any(|held| held.value == write.value))
}

/// Returns true if the replicas are equal, and have a higher timestamp than that of the latest write.
fn has_latest_write_lost(frame: &Frame) -> bool {
    let held = |owner| versions(frame, owner).iter().map(|version| (version.wall_ms, &version.value)).collect();
    let replicas: BTreeSet<BTreeSet<_>> = owners(frame).iter().map(held).collect();
    let winner = replicas.first().filter(|siblings| replicas.len() == 1 && siblings.len() > 1).and_then(BTreeSet::last);
    winner.zip(acknowledged(frame).last()).is_some_and(|((_, value), latest)| **value != latest.value)
}

fn is_running(frame: &Frame, name: &str) -> bool {
    frame.view.nodes.iter().any(|host| host.node == node(name) && host.process == ProcessState::Running)
}

fn is_believed(frame: &Frame, state: State) -> bool {
    frame.view.nodes.iter().flat_map(|host| &host.members).any(|member| member.state == state)
}
