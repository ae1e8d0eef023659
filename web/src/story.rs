//! The story of a run, in the reader's words and with a time: the text twin of the picture, and what is read aloud. It
//! tells each thing once: five nodes that notice one crash are one sentence. Single requests are kept apart from what
//! matters. Never shows an id or an enum name.

mod streak;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::collections::btree_map::{BTreeMap, Entry};

use quorate_core::event::{Event, EventId, EventKind, OperationKind};
use quorate_core::id::{Key, NodeId};
use quorate_core::membership::{Change, ChangeKind, Why};
use quorate_core::sim::{Action, DiskFate, DiskFault, LayoutChange, MessageFate};
use quorate_core::time::Time;

use crate::words;
pub use streak::PAUSE;
use streak::{Rank, Streaks};

/// Most sentences that are kept, of either kind.
const LINES_MAX: usize = 200;

/// How a sentence is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// Somebody did something to the cluster.
    Deed,
    /// Something went wrong.
    Bad,
    /// Something went well.
    Good,
    /// Something changed.
    Plain,
}

/// One sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Counts the sentences of a run, from one.
    pub number: u64,
    /// When it happened.
    pub at: Time,
    /// What happened.
    pub text: String,
    /// How it is meant.
    pub tone: Tone,
    /// The event that it tells of; `None` for a deed.
    pub event: Option<EventId>,
}

/// What has been told so far.
#[derive(Clone, Debug, Default)]
pub struct Story {
    lines: VecDeque<Line>,
    /// The steps of single requests, of which there may be hundreds a second.
    requests: VecDeque<Line>,
    streaks: Streaks,
    /// What has been told of members, and when: who, at which incarnation, and what.
    members: BTreeMap<(NodeId, u64, &'static str), Time>,
    /// The layouts that were newer than any before, when they were heard of, and how many owners each has.
    layouts: Vec<(Time, u64, u32)>,
}

impl Story {
    /// The sentences that matter, newest first.
    pub fn newest_first(&self) -> impl Iterator<Item = &Line> {
        self.lines.iter().rev()
    }

    /// All sentences with those about single requests, newest first.
    #[must_use]
    pub fn with_requests(&self) -> Vec<&Line> {
        let mut all: Vec<_> = self.lines.iter().chain(&self.requests).collect();
        all.sort_unstable_by_key(|line| std::cmp::Reverse(line.number));
        all
    }

    /// Tells what an event says, if it says anything new.
    pub fn tell(&mut self, event: &Event) {
        let Some((text, tone)) = self.sentence(event) else { return };
        let matters = match Rank::of(&event.kind) {
            Rank::Matters => true,
            Rank::Request => false,
            Rank::Streak(topic) => self.streaks.begins(topic, event.at),
        };
        self.push(matters, Line { number: 0, at: event.at, text, tone, event: Some(event.id) });
    }

    /// Forgets what was told of a moment and all after it: it is about to happen again.
    pub fn forget_from(&mut self, at: Time) {
        self.lines.retain(|line| line.at < at);
        self.requests.retain(|line| line.at < at);
        self.streaks.forget_from(at);
        self.members.retain(|_, told_at| *told_at < at);
        self.layouts.retain(|(heard_at, ..)| *heard_at < at);
    }

    /// Tells what somebody did.
    pub fn tell_deed(&mut self, at: Time, text: String) {
        self.push(true, Line { number: 0, at, text, tone: Tone::Deed, event: None });
    }

    fn push(&mut self, matters: bool, line: Line) {
        let newest = [&self.lines, &self.requests].into_iter().filter_map(|lines| lines.back()).map(|line| line.number);
        let number = newest.max().unwrap_or(0) + 1;
        let lines = if matters { &mut self.lines } else { &mut self.requests };
        if lines.len() == LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(Line { number, ..line });
    }

    fn sentence(&mut self, event: &Event) -> Option<(String, Tone)> {
        let node = &event.node;
        Some(match &event.kind {
            EventKind::Started { boot: 1 } | EventKind::LayoutRefused { .. } => return None,
            EventKind::Started { .. } => (format!("{node} started again"), Tone::Good),
            EventKind::Crashed => (format!("{node} crashed"), Tone::Bad),
            EventKind::Stopped => (format!("{node} stopped, and said goodbye"), Tone::Plain),
            EventKind::Founded { .. } => (format!("{node} founded the cluster"), Tone::Plain),
            EventKind::JoinedCluster { through, .. } => (format!("{node} joined through {through}"), Tone::Good),
            EventKind::JoinRefused { other, reason } => (format!("{node} and {other}: {reason}"), Tone::Bad),
            EventKind::MemberChanged { change } => return self.member(node, event.at, change),
            EventKind::LayoutChanged { .. }
            | EventKind::TwoLayouts { .. }
            | EventKind::Leaving
            | EventKind::Left
            | EventKind::SlicePassed { .. }
            | EventKind::LeftoverDropped { .. } => return self.ownership(node, event.at, &event.kind),
            EventKind::Replied { operation, key, error: None } => done(node, *operation, key),
            EventKind::Replied { operation, key, error: Some(code) } if code == "not_found" => {
                (format!("{node} answered the {} of {key}: there is none", words::verb(*operation)), Tone::Plain)
            }
            EventKind::Replied { operation, key, error: Some(code) } => {
                (format!("{node} could not {} {key}: {}", words::verb(*operation), code.replace('_', " ")), Tone::Bad)
            }
            EventKind::QuorumMissed { operation, key, by, needed } => {
                let answers = words::count(u64::from(*needed), "answer");
                let had = words::list(by);
                (format!("{node} needed {answers} to {} {key}; only {had} answered", words::verb(*operation)), Tone::Bad)
            }
            EventKind::Conflict { key, siblings } => (format!("{key} has {siblings} values side by side"), Tone::Bad),
            EventKind::Repaired { key, replica } if replica == node => {
                (format!("{node} got what it had missed of {key}"), Tone::Good)
            }
            EventKind::Repaired { key, replica } => (format!("{node} sent {replica} what it missed of {key}"), Tone::Good),
            EventKind::DotRefused { key } => (format!("{node} refused a version of {key} it had seen replaced"), Tone::Plain),
            EventKind::Synced { objects } if *objects > 0 => {
                (format!("{node} pulled {}", words::count(*objects, "object")), Tone::Good)
            }
            EventKind::StorageFailed { reason } => (format!("{node}: the disk said no: {reason}"), Tone::Bad),
            EventKind::StandInAsked { key, fallback, target } => {
                (format!("{node} asks {fallback} to stand in for {target} with {key}"), Tone::Plain)
            }
            EventKind::Hedged { key, to } => (format!("{node} asks {to} for {key} too: an answer is late"), Tone::Plain),
            EventKind::HintStored { key, target } => (format!("{node} keeps {key} for {target}"), Tone::Plain),
            EventKind::HintRefused { target, .. } => (format!("{node} keeps as much for {target} as it may"), Tone::Bad),
            EventKind::HintDelivered { key, to } => (format!("{node} handed {to} the {key} it kept"), Tone::Good),
            EventKind::Damaged { key } => (format!("{node} found its copy of {key} damaged"), Tone::Bad),
            EventKind::Healed { key } => (format!("{node} has {key} back from its other owners"), Tone::Good),
            EventKind::TreeRebuilt { .. } => (format!("{node} built a hash tree anew"), Tone::Plain),
            EventKind::TombstoneCollected { key } => (format!("{node} forgot {key}, of which nothing was left"), Tone::Plain),
            EventKind::ActorMinted { reason, .. } => (format!("{node} signs with a new name: {reason}"), Tone::Plain),
            EventKind::Paused { paused: true } => (format!("{node} stands still"), Tone::Bad),
            EventKind::Paused { paused: false } => (format!("{node} goes on"), Tone::Good),
            EventKind::ClockSet { offset_ms } => (format!("{node}’s clock is off by {offset_ms} ms"), Tone::Bad),
            EventKind::DiskFault { what } => (format!("{node}’s disk: {what}"), Tone::Bad),
            EventKind::Led { .. } | EventKind::LedNoMore { .. } | EventKind::Seated { .. } => return group(node, &event.kind),
            EventKind::ChangeSpared { reason } => (format!("{node} keeps what it owns: {reason}"), Tone::Bad),
            EventKind::Minted { .. }
            | EventKind::Compared { .. }
            | EventKind::FloorRaised { .. }
            | EventKind::Synced { .. }
            | EventKind::Sent { .. }
            | EventKind::Delivered { .. }
            | EventKind::Lost { .. }
            | EventKind::Requested { .. }
            | EventKind::VoteCounted { .. }
            | EventKind::QuorumMet { .. }
            | EventKind::Stored { .. }
            // Nodes that do not know each other yet refuse each other's first words: the joining tells the story.
            | EventKind::Rejected { .. } => return None,
        })
    }

    /// Who owns what. Data moves slice by slice, which nobody wants to read.
    fn ownership(&mut self, node: &NodeId, at: Time, kind: &EventKind) -> Option<(String, Tone)> {
        match kind {
            EventKind::LayoutChanged { version, owners } => {
                let (newest, owners_before) =
                    self.layouts.last().map_or((0, 0), |(_, newest, owners)| (*newest, *owners));
                if *version <= newest {
                    return None;
                }
                self.layouts.push((at, *version, *owners));
                if *owners == owners_before {
                    return None;
                }
                Some((format!("the ring has {}", words::count(u64::from(*owners), "owner")), Tone::Plain))
            }
            EventKind::TwoLayouts { other, version } => {
                Some((format!("{node} and {other} follow different layouts {version}: both were forced"), Tone::Bad))
            }
            EventKind::Leaving => Some((format!("{node} leaves, and hands over what it holds"), Tone::Plain)),
            EventKind::Left => Some((format!("{node} has left for good"), Tone::Plain)),
            _ => None,
        }
    }

    fn member(&mut self, observer: &NodeId, at: Time, change: &Change) -> Option<(String, Tone)> {
        let (member, by) = (&change.node, &change.by);
        let (kind, text, tone) = match change.kind {
            ChangeKind::Joined | ChangeKind::Updated => return None,
            ChangeKind::Suspected => ("suspected", format!("{by} suspects {member}{}", because(change)), Tone::Bad),
            ChangeKind::Died if change.why == Why::Stopped => return None,
            ChangeKind::Died => ("died", format!("{by} declares {member} dead{}", because(change)), Tone::Bad),
            ChangeKind::Refuted if observer == member => {
                ("refuted", format!("{member} says that it lives"), Tone::Good)
            }
            ChangeKind::Refuted => return None,
            ChangeKind::Revived => ("revived", format!("{observer} sees {member} back"), Tone::Good),
            ChangeKind::Left => ("left", format!("{member} left for good"), Tone::Plain),
        };
        let Entry::Vacant(untold) = self.members.entry((member.clone(), change.incarnation, kind)) else { return None };
        untold.insert(at);
        Some((text, tone))
    }
}

/// The group that keeps the strong keys: who leads it, and who has a seat.
fn group(node: &NodeId, kind: &EventKind) -> Option<(String, Tone)> {
    Some(match kind {
        EventKind::Led { term } => (format!("{node} leads the strong keys in term {term}"), Tone::Good),
        EventKind::LedNoMore { newer: Some(term), .. } => {
            (format!("{node} hears of term {term}, and leads the strong keys no longer"), Tone::Plain)
        }
        EventKind::LedNoMore { newer: None, .. } => {
            (format!("{node} hears no majority, and leads the strong keys no longer"), Tone::Bad)
        }
        EventKind::Seated { nodes } => (format!("{} keep the strong keys", words::list(nodes)), Tone::Plain),
        _ => return None,
    })
}

/// What an event says by itself, whatever was told before; nothing for the traffic.
#[must_use]
pub fn alone(event: &Event) -> Option<String> {
    Story::default().sentence(event).map(|(text, _)| text)
}

/// Why somebody thinks so, as the rest of a sentence; nothing where it is hearsay.
fn because(change: &Change) -> String {
    match &change.why {
        Why::ProbeTimeout { helpers: 0, .. } => ", who does not answer".into(),
        Why::ProbeTimeout { helpers, .. } => {
            format!(", who answers neither {} nor {}", change.by, words::count(u64::from(*helpers), "helper"))
        }
        Why::SuspicionTimeout { waited, .. } => format!(" after {} without a word", words::span(*waited)),
        _ => String::new(),
    }
}

fn done(node: &NodeId, operation: OperationKind, key: &Key) -> (String, Tone) {
    match operation {
        OperationKind::Put => (format!("{node} acknowledged {key}"), Tone::Good),
        OperationKind::Get => (format!("{node} answered what {key} is"), Tone::Good),
        OperationKind::Delete => (format!("{node} acknowledged that {key} is deleted"), Tone::Good),
    }
}

/// What somebody does to the cluster, as a sentence; nothing for what an event tells by itself.
#[must_use]
pub fn deed(action: &Action) -> Option<String> {
    match action {
        Action::Client { .. }
        | Action::Strong { .. }
        | Action::Stop { .. }
        | Action::Restart { .. }
        | Action::PowerFailure => None,
        Action::Crash { disk: DiskFate::Kept, .. } => None,
        Action::Crash { node, disk: DiskFate::Lost } => Some(format!("you took {node}’s disk away")),
        Action::Crash { node, disk: DiskFate::RolledBack } => {
            Some(format!("you put an old copy of {node}’s disk back"))
        }
        Action::AddApart => Some("you started a node without seeds".into()),
        Action::Add => Some("you added a node".into()),
        Action::Layout { node, change } => Some(match change {
            LayoutChange::Leave => format!("you told {node} to leave"),
            LayoutChange::Remove { node } => format!("you removed {node}"),
            LayoutChange::Replace { old, new } => format!("you put {new} in the place of {old}"),
            LayoutChange::Weigh { node, weight } => format!("you gave {node} the weight {weight}"),
            LayoutChange::Raise => "you took the cluster to the newest level".into(),
            LayoutChange::Strategy { prefix, strategy } => {
                format!("you gave keys that begin with “{prefix}” the strategy {}", strategy.as_str())
            }
            LayoutChange::Revert => "you took the change of the ring back".into(),
            LayoutChange::Force { lost } => format!("you gave {} up for lost", words::list(lost)),
        }),
        Action::Partition { groups } => {
            let sides: Vec<_> = groups.iter().map(|group| words::list(group)).collect();
            Some(match sides.as_slice() {
                [one] => format!("you cut {one} off"),
                _ => format!("you split the cluster: {}", sides.join(" | ")),
            })
        }
        Action::Link { from, to, cut: true, .. } => Some(format!("you cut {from} → {to}")),
        Action::Link { from, to, latency, .. } if !latency.is_zero() => {
            Some(format!("you made {from} → {to} {} ms slower", latency.as_millis()))
        }
        Action::Link { from, to, cut: false, loss_per_million: 0, .. } => Some(format!("you mended {from} → {to}")),
        Action::Link { from, to, loss_per_million, .. } => {
            Some(format!("you made {from} → {to} lose {} %", loss_per_million / 10_000))
        }
        Action::Message { fate, .. } => Some(
            match fate {
                MessageFate::Drop => "you dropped a message",
                MessageFate::Hold => "you held a message back",
                MessageFate::Release => "you let a message go on",
                MessageFate::Deliver => "you delivered a message at once",
                MessageFate::Duplicate => "you sent a message twice",
            }
            .into(),
        ),
        Action::Elect { node } => Some(format!("you made {node} ask for votes")),
        Action::Clients { workload: Some(workload) } => {
            Some(format!("clients send {} requests a second", workload.per_second))
        }
        Action::Clients { workload: None } => Some("clients stopped sending requests by themselves".into()),
        Action::Heal => Some("you healed every link".into()),
        Action::Leader { .. } => Some("you struck the leader of the strong keys".into()),
        Action::Install { node, older } => {
            Some(format!("you put the {} program on {node}", if *older { "older" } else { "newer" }))
        }
        Action::List { nodes, .. } => Some(format!("you listed all keys through {}", words::list(nodes))),
        Action::HealCore { core } => Some(format!("you mended {} for good", words::list(core))),
        Action::Slow { node, by } if by.is_zero() => Some(format!("{node} is as quick as it was")),
        Action::Slow { node, .. } => Some(format!("you made {node} slow")),
        Action::SlowControl { node, by } if by.is_zero() => Some(format!("{node} hears of others as soon as it did")),
        Action::SlowControl { node, .. } => Some(format!("you made {node} hear late of the others")),
        Action::Disk { node, fault } => disk_deed(node, *fault),
        // The events that follow tell it.
        Action::Pause { .. } | Action::Resume { .. } | Action::Clock { .. } => None,
    }
}

/// What somebody does to a disk; nothing for what an event tells by itself.
fn disk_deed(node: &NodeId, fault: DiskFault) -> Option<String> {
    match fault {
        DiskFault::Copied => Some(format!("you put a copy of {node}’s disk aside")),
        DiskFault::Healthy => Some(format!("you mended {node}’s disk")),
        DiskFault::Unreadable
        | DiskFault::Full
        | DiskFault::Slow { .. }
        | DiskFault::Rot
        | DiskFault::Fills { .. }
        | DiskFault::AlwaysSlow { .. }
        | DiskFault::OnlyReserve
        | DiskFault::CorruptBlock
        | DiskFault::CorruptStrong => None,
    }
}
