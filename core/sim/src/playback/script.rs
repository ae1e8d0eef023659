//! Scripts of guided demos: steps that wait for events instead of naming times, so that they still make their point
//! when a parameter or the protocol's timing changes. Running a script yields an ordinary schedule.

use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::event::{Event, EventKind, MessageKind};
use quorate_core::id::{Key, NodeId};
use quorate_core::membership::ChangeKind;
use quorate_core::time::Time;
use serde::{Deserialize, Serialize};

use super::timeline::Timeline;
use crate::{Action, Setting};

/// The longest simulated time that one instruction waits.
pub const WAIT_MAX: Duration = Duration::from_secs(120);
/// The simulated time after which a script stops, so that a faulty file cannot keep the simulator busy.
pub const RUN_MAX: Duration = Duration::from_secs(300);
/// The interval at which a waiting script checks whether the cluster has settled.
const SETTLED_STRIDE: Duration = Duration::from_millis(50);
/// The gap between two steps, so that the end of one shows none of the next one's actions.
const STEP_GAP: Duration = Duration::from_micros(1);

/// A cluster and the instructions of each step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// The initial setting. The first step begins once the cluster has settled.
    pub setting: Setting,
    /// The steps.
    pub steps: Vec<Vec<Instruction>>,
}

/// One instruction of a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Instruction {
    /// Applies an action now.
    Do(Action),
    /// Lets time pass.
    Wait(Duration),
    /// Runs until matching events have occurred.
    Until(EventPattern),
    /// Runs until all nodes are ready, see each other as alive, and have finished rebalancing.
    Settle,
}

/// A pattern for events. An omitted field matches every event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventPattern {
    /// The kind of event.
    pub event: Trigger,
    /// The node at which it occurs.
    pub node: Option<NodeId>,
    /// The other node that it concerns.
    pub peer: Option<NodeId>,
    /// The kind of message.
    pub message: Option<MessageKind>,
    /// The key.
    pub key: Option<Key>,
    /// The number of matching events to wait for; one by default.
    pub count: Option<u16>,
}

/// The kinds of event that a script can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trigger {
    /// A message is sent to the peer.
    Sent,
    /// A message from the peer arrives.
    Delivered,
    /// A message to the peer is lost.
    Lost,
    /// A node responds to a client.
    Responded,
    /// A coordinator counts the peer's response towards a quorum.
    Acknowledged,
    /// A replica stores a write.
    Stored,
    /// Concurrent versions become siblings.
    Conflict,
    /// A hint for the peer is stored.
    HintStored,
    /// A hint is delivered to the peer.
    HintDelivered,
    /// The peer's stale replica is repaired.
    Repaired,
    /// An anti-entropy exchange with the peer ends.
    Compared,
    /// The peer joins.
    Joined,
    /// The peer is suspected.
    Suspected,
    /// The peer refutes a suspicion, or returns after it was declared dead.
    Refuted,
    /// The peer is declared dead.
    DeclaredDead,
    /// A node adopts a new layout.
    LayoutChanged,
    /// A node becomes the Raft leader.
    Elected,
    /// The Raft leader steps down.
    SteppedDown,
}

impl EventPattern {
    fn matches(&self, event: &Event) -> bool {
        let Some((trigger, peer)) = trigger_of(&event.kind) else { return false };
        trigger == self.event
            && self.node.as_ref().is_none_or(|node| *node == event.node)
            && (self.peer.is_none() || self.peer.as_ref() == peer)
            && (self.message.is_none() || self.message == event.kind.message())
            && (self.key.is_none() || self.key.as_ref() == event.kind.key())
    }
}

/// Returns the trigger that an event fires, and the peer that it concerns.
const fn trigger_of(kind: &EventKind) -> Option<(Trigger, Option<&NodeId>)> {
    Some(match kind {
        EventKind::Sent { to, .. } => (Trigger::Sent, Some(to)),
        EventKind::Delivered { from, .. } => (Trigger::Delivered, Some(from)),
        EventKind::Lost { to, .. } => (Trigger::Lost, Some(to)),
        EventKind::Replied { .. } => (Trigger::Responded, None),
        EventKind::VoteCounted { from, .. } => (Trigger::Acknowledged, Some(from)),
        EventKind::Stored { .. } => (Trigger::Stored, None),
        EventKind::Conflict { .. } => (Trigger::Conflict, None),
        EventKind::HintStored { target, .. } => (Trigger::HintStored, Some(target)),
        EventKind::HintDelivered { to, .. } => (Trigger::HintDelivered, Some(to)),
        EventKind::Repaired { replica, .. } => (Trigger::Repaired, Some(replica)),
        EventKind::Compared { peer, .. } => (Trigger::Compared, Some(peer)),
        EventKind::MemberChanged { change } => match change.kind {
            ChangeKind::Joined => (Trigger::Joined, Some(&change.node)),
            ChangeKind::Suspected => (Trigger::Suspected, Some(&change.node)),
            ChangeKind::Refuted | ChangeKind::Revived => (Trigger::Refuted, Some(&change.node)),
            ChangeKind::Died => (Trigger::DeclaredDead, Some(&change.node)),
            ChangeKind::Left | ChangeKind::Updated => return None,
        },
        EventKind::LayoutChanged { .. } => (Trigger::LayoutChanged, None),
        EventKind::Led { .. } => (Trigger::Elected, None),
        EventKind::LedNoMore { .. } => (Trigger::SteppedDown, None),
        _ => return None,
    })
}

/// The steps of a script that have run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptProgress {
    /// The start and end time of each step.
    pub steps: Vec<(Time, Time)>,
    /// The index of the first step that gave up waiting, or ran beyond [`RUN_MAX`]. No later instruction is executed.
    pub timed_out: Option<usize>,
    /// The number of the latest [`Command::Cue`](super::player::Command::Cue).
    pub cue: u32,
}

/// A script that runs on a timeline, as far as it has been asked to.
#[derive(Clone, Debug)]
pub(super) struct ScriptRun {
    script: Script,
    pub(super) progress: ScriptProgress,
}

impl ScriptRun {
    pub(super) fn new(script: Script) -> Self {
        Self { script, progress: ScriptProgress::default() }
    }

    /// Runs the steps up to and including `step`, unless they have run. Returns the end of that step.
    pub(super) fn run_through(&mut self, step: usize, timeline: &mut Timeline) -> Option<Time> {
        let done = self.progress.steps.len();
        for (index, instructions) in self.script.steps.iter().enumerate().take(step.saturating_add(1)).skip(done) {
            let mut is_on_time = self.progress.timed_out.is_none() && (index > 0 || settle(timeline));
            advance_to(timeline, timeline.end() + STEP_GAP);
            let start = timeline.now();
            for instruction in instructions {
                is_on_time = is_on_time && execute(instruction, timeline) && timeline.now() <= Time::ZERO + RUN_MAX;
            }
            advance_to(timeline, timeline.now());
            self.progress.steps.push((start, timeline.now()));
            self.progress.timed_out = self.progress.timed_out.or_else(|| (!is_on_time).then_some(index));
        }
        self.progress.steps.get(step).map(|(_, end)| *end)
    }
}

/// Executes an instruction. Returns false if it gave up waiting.
fn execute(instruction: &Instruction, timeline: &mut Timeline) -> bool {
    match instruction {
        Instruction::Do(action) => timeline.act(action.clone()),
        Instruction::Wait(duration) => advance_to(timeline, timeline.now() + (*duration).min(WAIT_MAX)),
        Instruction::Until(pattern) => return wait_for(pattern, timeline),
        Instruction::Settle => return settle(timeline),
    }
    true
}

fn advance_to(timeline: &mut Timeline, goal: Time) {
    while timeline.next_at().is_some_and(|at| at <= goal) {
        timeline.step();
    }
    timeline.pass_to(goal);
    drop(timeline.take_events());
}

/// Events of the preceding actions count, but none from before the last wait.
fn wait_for(pattern: &EventPattern, timeline: &mut Timeline) -> bool {
    let deadline = timeline.now() + WAIT_MAX;
    let mut missing = usize::from(pattern.count.unwrap_or(1));
    loop {
        let (events, _) = timeline.take_events();
        missing = missing.saturating_sub(events.iter().filter(|event| pattern.matches(event)).count());
        if missing == 0 || timeline.next_at().is_none_or(|at| at > deadline) {
            return missing == 0;
        }
        timeline.step();
    }
}

fn settle(timeline: &mut Timeline) -> bool {
    let deadline = timeline.now() + WAIT_MAX;
    while timeline.now() < deadline {
        advance_to(timeline, timeline.now() + SETTLED_STRIDE);
        if timeline.world().is_settled() && timeline.world().has_all_voters() {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::{CrashEffect, node_name};

    fn until(event: Trigger, peer: u8, count: u16) -> Instruction {
        let (peer, count) = (Some(node_name(peer)), Some(count));
        Instruction::Until(EventPattern { event, node: None, peer, message: None, key: None, count })
    }

    fn crash_and_wait(last: Instruction) -> (ScriptRun, Timeline) {
        let crash = Instruction::Do(Action::Crash { node: node_name(2), disk: CrashEffect::Kept });
        let steps = vec![vec![], vec![crash, until(Trigger::Suspected, 2, 1)], vec![last]];
        let setting = Setting { nodes: 3, ..Setting::sandbox() };
        (ScriptRun::new(Script { setting: setting.clone(), steps }), Timeline::of(&setting))
    }

    #[test]
    fn a_script_yields_a_schedule_that_replays_to_the_same_state() {
        let (mut run, mut timeline) = crash_and_wait(until(Trigger::DeclaredDead, 2, 2));
        let end = run.run_through(2, &mut timeline).expect("the step exists");
        assert_eq!(run.progress.timed_out, None);
        assert!(run.progress.steps.is_sorted_by(|earlier, later| earlier.1 < later.0));
        let mut replay = Timeline::new(timeline.schedule().clone(), end);
        advance_to(&mut replay, end);
        assert_eq!(replay.world().hash(), timeline.world().hash());
    }

    #[test]
    fn running_step_by_step_with_rewinds_gives_the_same_times() {
        let (mut at_once, mut timeline) = crash_and_wait(until(Trigger::DeclaredDead, 2, 2));
        let (mut stepwise, mut rewound) = (at_once.clone(), timeline.clone());
        at_once.run_through(2, &mut timeline);
        for step in 0..3 {
            stepwise.run_through(step, &mut rewound);
            rewound.restore_snapshot_before(Time::from_ms(100));
        }
        assert_eq!(stepwise.progress, at_once.progress);
    }

    #[test]
    fn a_step_whose_event_never_occurs_is_reported() {
        let (mut run, mut timeline) = crash_and_wait(until(Trigger::DeclaredDead, 1, 1));
        assert_eq!(run.run_through(9, &mut timeline), None);
        assert_eq!(run.progress.timed_out, Some(2));
    }

    #[test]
    fn a_script_stops_at_its_time_limit() {
        let setting = Setting { nodes: 1, ..Setting::sandbox() };
        let steps = vec![vec![Instruction::Wait(WAIT_MAX); 1_000]; 2];
        let mut run = ScriptRun::new(Script { setting: setting.clone(), steps });
        let end = run.run_through(1, &mut Timeline::of(&setting)).expect("the step exists");
        assert!(end < Time::ZERO + RUN_MAX + WAIT_MAX && run.progress.timed_out == Some(0));
    }
}
