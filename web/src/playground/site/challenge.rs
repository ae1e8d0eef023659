//! The story of the start page: a client counts upwards in one key, while the visitor tries to lose an acknowledged write.
//! It proceeds in turns: one write, and the time for its consequences. Pure.

use std::time::Duration;

use quorate_core::id::{Key, NodeId};
use quorate_core::time::Time;
use quorate_core::view::{OperationView, OutcomeView, ProcessState};
use quorate_sim::player::{Command, Frame};
use quorate_sim::{Action, ClientOperation, CrashEffect, RequestOptions, Setting, node_name};

pub(super) const NODES: u8 = 5;
/// The simulated time of a turn. It suffices for a write to fail, and for a hint to be delivered.
const TURN: Duration = Duration::from_secs(3);
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// The writes by their outcome. A lost one also counts as acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Score {
    pub(super) acknowledged: u32,
    pub(super) failed: u32,
    pub(super) lost: u32,
}

/// A node, and what its disk holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Node {
    pub(super) is_down: bool,
    pub(super) value: Option<u32>,
    /// The owner for which it keeps that value as a hint.
    pub(super) hint_for: Option<NodeId>,
    is_ready: bool,
}

/// A write that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Write {
    pub(super) value: u32,
    pub(super) is_acknowledged: bool,
    /// The positions of the node that the client asked, and of those that stored the value.
    pub(super) via: usize,
    pub(super) stored_by: Vec<usize>,
}

#[derive(Debug, Default)]
pub(super) struct Challenge {
    pub(super) score: Score,
    pub(super) nodes: [Node; NODES as usize],
    pub(super) last_write: Option<Write>,
    /// The value that was lost most recently.
    pub(super) lost: Option<u32>,
    /// The latest acknowledged value, while it or a newer one is on some disk.
    promised: Option<u32>,
    sent: u32,
    /// The end of the turn in progress.
    turn_end: Option<Time>,
    now: Time,
    /// The number of the run that it replaces, until a frame of its own has arrived.
    replaced_run: Option<u32>,
    run: u32,
}

fn key() -> Key {
    Key::new("count").expect("a short key")
}

fn position(node: &NodeId) -> Option<usize> {
    (0..NODES).position(|index| node_name(index) == *node)
}

impl Challenge {
    /// Starts over on a new cluster.
    pub(super) fn start(&mut self) -> Vec<Command> {
        // A simulator begins with a run of its own.
        *self = Self { replaced_run: Some(self.run.max(1)), run: self.run.max(1) + 1, ..Self::default() };
        let setting = Setting { nodes: NODES, unlimited_faults: true, ..Setting::playground() };
        vec![Command::Pause, Command::New(setting.with_optimistic_writes()), Command::Watch(Some(key()))]
    }

    /// Returns true while the simulator has not caught up.
    pub(super) const fn is_busy(&self) -> bool {
        self.replaced_run.is_some() || self.turn_end.is_some()
    }

    /// Plays a turn. Like a real client, the writer prefers an owner, and skips the nodes that refuse it.
    pub(super) fn turn(&mut self) -> Vec<Command> {
        let mut commands = Vec::new();
        if self.sent == self.score.acknowledged + self.score.failed {
            self.sent += 1;
            let ready = (0..NODES).zip(&self.nodes).filter(|(_, node)| node.is_ready);
            let best = ready.min_by_key(|(_, node)| node.value.is_none() || node.hint_for.is_some());
            let node = node_name(best.map_or(0, |(index, _)| index));
            let operation = ClientOperation::Put { key: key(), value: self.sent.to_string(), informed: false };
            let options = RequestOptions { timeout: Some(WRITE_TIMEOUT), ..RequestOptions::default() };
            commands.push(Command::Act(Action::Client { client: "client".into(), node, operation, options }));
        }
        self.turn_end = Some(self.now + TURN);
        commands.push(Command::Seek(self.now + TURN));
        commands
    }

    /// Crashes a node, or restarts it.
    pub(super) fn toggle(&self, index: u8) -> Command {
        let node = node_name(index);
        Command::Act(match self.nodes[usize::from(index)].is_down {
            true => Action::Restart { node },
            false => Action::Crash { node, disk: CrashEffect::Kept },
        })
    }

    /// Empties the disk of a node that is down. Only a running node can crash, so it restarts for an instant.
    pub(super) fn wipe(index: u8) -> Vec<Command> {
        let actions = [
            Action::Restart { node: node_name(index) },
            Action::Crash { node: node_name(index), disk: CrashEffect::Lost },
        ];
        actions.map(Command::Act).into()
    }

    /// Updates the picture and the score. The states within a turn are skipped.
    pub(super) fn absorb(&mut self, frame: &Frame) {
        let playback = frame.playback;
        let is_early = self.turn_end.is_some_and(|end| playback.now < end);
        if playback.run < self.run || playback.settling || is_early {
            return;
        }
        self.replaced_run = None;
        self.turn_end = None;
        self.now = playback.now;
        self.absorb_nodes(frame);
        let value = self.sent.to_string();
        let write = frame.view.operations.iter().rfind(|operation| operation.value.as_ref() == Some(&value));
        if let Some(write) = write.filter(|_| self.sent > self.score.acknowledged + self.score.failed) {
            self.count(write);
        }
        let newest = self.nodes.iter().filter_map(|node| node.value).max();
        if let Some(value) = self.promised.take_if(|promised| newest < Some(*promised)) {
            self.score.lost += 1;
            self.lost = Some(value);
        }
    }

    fn absorb_nodes(&mut self, frame: &Frame) {
        for view in &frame.view.nodes {
            let Some(index) = position(&view.node) else { continue };
            let rows = frame.key_on_disk.iter().flat_map(|disks| &disks.rows).filter(|row| row.node == view.node);
            let values = rows.flat_map(|row| {
                let values = row.versions.iter().filter_map(|version| version.value.as_ref()?.parse::<u32>().ok());
                values.map(|value| (value, row.hint_for.clone()))
            });
            let (value, hint_for) = values.max().unzip();
            let is_down = view.process != ProcessState::Running;
            let is_ready = !is_down && view.not_ready.is_none();
            self.nodes[index] = Node { is_down, value, hint_for: hint_for.flatten(), is_ready };
        }
    }

    fn count(&mut self, write: &OperationView) {
        let Some(outcome) = &write.outcome else { return };
        let is_acknowledged = *outcome == OutcomeView::Written;
        if is_acknowledged {
            self.score.acknowledged += 1;
            self.promised = Some(self.sent);
        } else {
            self.score.failed += 1;
        }
        let stored_by = (0..self.nodes.len()).filter(|index| self.nodes[*index].value == Some(self.sent)).collect();
        let via = position(&write.node).unwrap_or_default();
        self.last_write = Some(Write { value: self.sent, is_acknowledged, via, stored_by });
    }
}

#[cfg(test)]
mod tests {
    use quorate_sim::player::{Player, Update};

    use super::*;

    struct Visitor(Challenge, Player);

    impl Visitor {
        fn new() -> Self {
            let mut visitor = Self(Challenge::default(), Player::new(&Setting::playground()));
            let commands = visitor.0.start();
            visitor.send(commands);
            visitor
        }

        fn send(&mut self, commands: Vec<Command>) {
            commands.into_iter().for_each(|command| self.1.command(command));
            loop {
                while let Some(update) = self.1.update() {
                    if let Update::Frame(frame) = update {
                        self.0.absorb(&frame);
                    }
                }
                if !self.1.is_fast_forwarding() {
                    return assert!(!self.0.is_busy());
                }
                self.1.turn(Duration::ZERO, || false);
            }
        }

        /// Plays turns, and returns the numbers of acknowledged, failed and lost writes so far.
        fn play(&mut self, turns: usize) -> [u32; 3] {
            for _ in 0..turns {
                let commands = self.0.turn();
                self.send(commands);
            }
            [self.0.score.acknowledged, self.0.score.failed, self.0.score.lost]
        }

        fn toggle(&mut self, nodes: impl IntoIterator<Item = u8>) {
            nodes.into_iter().for_each(|index| self.send(vec![self.0.toggle(index)]));
        }

        fn holders(&self) -> Vec<u8> {
            (0..NODES).filter(|index| self.0.nodes[usize::from(*index)].value.is_some()).collect()
        }
    }

    #[test]
    fn no_write_fails_after_any_one_crash_and_the_node_catches_up() {
        for index in 0..NODES {
            let mut visitor = Visitor::new();
            assert_eq!(visitor.play(2), [2, 0, 0]);
            let owners = visitor.holders();
            visitor.toggle([index]);
            assert_eq!(visitor.play(4), [6, 0, 0], "without {index}");
            visitor.toggle([index]);
            assert_eq!(visitor.play(4), [10, 0, 0], "with {index} again");
            assert_eq!((owners.len(), visitor.holders()), (3, owners.clone()));
            assert!(owners.iter().all(|owner| visitor.0.nodes[usize::from(*owner)].value == Some(10)));
        }
    }

    #[test]
    fn a_write_is_lost_only_with_the_last_disk_that_has_it() {
        let mut visitor = Visitor::new();
        visitor.play(2);
        visitor.toggle(0..NODES);
        assert!(matches!(visitor.play(5), [2, (1..), 0]), "{:?}", visitor.0.score);
        for (wiped, index) in (1..).zip(visitor.holders()) {
            visitor.send(Challenge::wipe(index));
            assert_eq!((visitor.0.score.lost, visitor.0.lost), if wiped < 3 { (0, None) } else { (1, Some(2)) });
        }
        assert_eq!(visitor.play(2)[2], 1, "it counts once");
        let commands = visitor.0.start();
        visitor.send(commands);
        assert_eq!(visitor.play(1), [1, 0, 0]);
    }
}
