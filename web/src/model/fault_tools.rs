//! The fault injection tools: the actions that each applies to the marked nodes, and the message if the targets are
//! wrong. Pure: it builds actions and does not apply them.

use std::time::Duration;

use quorate_core::id::NodeId;
use quorate_sim::lesson::{LessonTool, forbidden};
use quorate_sim::{Action, CrashEffect, DiskFault, LayoutChange, node_name};

use crate::model::faults::link;

/// Loss rate of a lossy link, per million.
const LOSSY_PER_MILLION: u32 = 300_000;
/// Extra latency of a slow link.
const SLOW_LINK: Duration = Duration::from_millis(200);
/// Delay with which a slow process handles each input.
const SLOW_PROCESS: Duration = Duration::from_millis(50);
/// Size of a clock jump, in milliseconds.
const CLOCK_JUMP_MS: i64 = 300;

/// An action on the cluster that takes one key press or click.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// Kills a process.
    Crash,
    /// Shuts a process down gracefully.
    Stop,
    /// Restarts a process.
    Restart,
    /// Pauses a process.
    Pause,
    /// Resumes a paused process.
    Resume,
    /// Delays all inputs of a process.
    Slow,
    /// Sets a node's clock forward.
    ClockAhead,
    /// Sets a node's clock back.
    ClockBehind,
    /// Kills a process and wipes its disk.
    LoseDisk,
    /// Takes a copy of a node's disk.
    CopyDisk,
    /// Kills a process and restores the copy of its disk.
    OldDisk,
    /// Cuts the link between two nodes.
    Cut,
    /// Cuts the link in one direction.
    CutOneWay,
    /// Makes the link between two nodes drop messages.
    Lossy,
    /// Adds latency to the link between two nodes.
    SlowLink,
    /// Partitions nodes from all others.
    Split,
    /// Heals every link.
    Heal,
    /// Adds a node.
    Add,
    /// Makes a node leave the cluster permanently.
    Leave,
    /// Makes a node start a Raft election.
    Elect,
}

impl Tool {
    /// Returns the label in a menu.
    #[must_use]
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Crash => "Crash",
            Self::Stop => "Stop",
            Self::Restart => "Restart",
            Self::Pause => "Pause",
            Self::Resume => "Resume",
            Self::Slow => "Slow",
            Self::ClockAhead => "Clock +",
            Self::ClockBehind => "Clock −",
            Self::LoseDisk => "Lose disk",
            Self::CopyDisk => "Copy disk",
            Self::OldDisk => "Old disk",
            Self::Cut => "Cut link",
            Self::CutOneWay => "One way",
            Self::Lossy => "Lossy",
            Self::SlowLink => "Slow link",
            Self::Split => "Partition",
            Self::Heal => "Heal all",
            Self::Add => "Add node",
            Self::Leave => "Leave",
            Self::Elect => "Elect",
        }
    }

    /// Returns the tooltip.
    #[must_use]
    pub(crate) const fn hint(self) -> &'static str {
        match self {
            Self::Crash => "Crash: kill the process; its disk is kept",
            Self::Stop => "Stop: shut the process down gracefully",
            Self::Restart => "Restart: start the process again",
            Self::Pause => "Pause: freeze the process; its messages queue up",
            Self::Resume => "Resume: continue a paused process",
            Self::Slow => "Slow: delay every input of the process by 50 ms",
            Self::ClockAhead => "Clock ahead: set the node’s clock 300 ms forward",
            Self::ClockBehind => "Clock behind: set the node’s clock 300 ms back",
            Self::LoseDisk => "Lose disk: kill the process and wipe its disk",
            Self::CopyDisk => "Copy disk: save a copy of the disk as it is now",
            Self::OldDisk => "Old disk: kill the process and restore the copy of its disk",
            Self::Cut => "Cut link: drop all messages between two nodes, both ways",
            Self::CutOneWay => "Cut one way: drop all messages from the first marked node to the second",
            Self::Lossy => "Lossy link: 30 % of the messages between two nodes are lost",
            Self::SlowLink => "Slow link: messages between two nodes take 200 ms longer",
            Self::Split => "Partition: cut the marked nodes off from all others",
            Self::Heal => "Heal all: clear every link fault",
            Self::Add => "Add node: let a new node join the cluster",
            Self::Leave => "Leave: hand over the node’s data and remove it from the cluster",
            Self::Elect => "Elect: make the node start a Raft election",
        }
    }

    /// Returns whether this tool is among those that a lesson allows.
    #[must_use]
    pub(crate) fn is_in(self, allowed: &[LessonTool]) -> bool {
        // These are variants of other tools, which a lesson leaves out to keep its menus small.
        let is_variant = matches!(self, Self::Stop | Self::CutOneWay | Self::Lossy);
        let sample = self.actions(&[node_name(0), node_name(1)], 3, |_| true);
        !is_variant && sample.is_ok_and(|actions| actions.iter().all(|action| forbidden(allowed, action).is_none()))
    }

    /// Returns the actions for these targets, in a cluster of `nodes` nodes.
    ///
    /// # Errors
    /// Returns a message that explains which targets the tool needs.
    pub(crate) fn actions(
        self,
        targets: &[NodeId],
        nodes: usize,
        has_disk_copy: impl Fn(&NodeId) -> bool,
    ) -> Result<Vec<Action>, &'static str> {
        const PICK_ONE: &str = "Pick a node first: click it in the drawing";
        const PICK_TWO: &str = "A link has two ends: pick a node, then mark another with Shift-click or Space";
        let each = |action: &dyn Fn(NodeId) -> Action| match targets {
            [] => Err(PICK_ONE),
            some => Ok(some.iter().cloned().map(action).collect()),
        };
        let crash = |disk| each(&move |node| Action::Crash { node, disk });
        let clock = |jump_ms| each(&move |node| Action::Clock { node, jump_ms, drift_ppm: 0 });
        let link_of = |make: &dyn Fn(&NodeId, &NodeId) -> Vec<Action>| match targets {
            [a, b] => Ok(make(a, b)),
            _ => Err(PICK_TWO),
        };
        let both = |cut, loss| link_of(&move |a, b| vec![link(a, b, cut, loss), link(b, a, cut, loss)]);
        match self {
            Self::Crash => crash(CrashEffect::Kept),
            Self::LoseDisk => crash(CrashEffect::Lost),
            Self::OldDisk if !targets.iter().all(has_disk_copy) => {
                Err("There is no copy of its disk yet: use Copy disk first")
            }
            Self::OldDisk => crash(CrashEffect::RolledBack),
            Self::Stop => each(&|node| Action::Stop { node }),
            Self::Restart => each(&|node| Action::Restart { node }),
            Self::Pause => each(&|node| Action::Pause { node }),
            Self::Resume => each(&|node| Action::Resume { node }),
            Self::Slow => each(&|node| Action::Slow { node, by: SLOW_PROCESS }),
            Self::ClockAhead => clock(CLOCK_JUMP_MS),
            Self::ClockBehind => clock(-CLOCK_JUMP_MS),
            Self::CopyDisk => each(&|node| Action::Disk { node, fault: DiskFault::Copied }),
            Self::Elect => each(&|node| Action::Elect { node }),
            Self::Leave => each(&|node| Action::Layout { node, change: LayoutChange::Leave }),
            Self::Cut => both(true, 0),
            Self::CutOneWay => link_of(&|a, b| vec![link(a, b, true, 0)]),
            Self::Lossy => both(false, LOSSY_PER_MILLION),
            Self::SlowLink => link_of(&|a, b| vec![slow_link(a, b), slow_link(b, a)]),
            Self::Split if targets.is_empty() => Err("Mark the nodes to cut off first: Shift-click each"),
            Self::Split if targets.len() == nodes => Err("A partition needs two sides: leave at least one node out"),
            Self::Split => Ok(vec![Action::Partition { groups: vec![targets.to_vec()] }]),
            Self::Heal => Ok(vec![Action::Heal]),
            Self::Add => Ok(vec![Action::Add]),
        }
    }
}

fn slow_link(from: &NodeId, to: &NodeId) -> Action {
    Action::Link { from: from.clone(), to: to.clone(), cut: false, loss_per_million: 0, latency: SLOW_LINK }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::node;

    #[test]
    fn each_tool_acts_on_its_targets_or_explains_what_it_needs() {
        let targets = |names: &[&str]| names.iter().map(|name| node(name)).collect::<Vec<_>>();
        for (tool, names, done) in [
            (Tool::Crash, &["B"][..], Some(1)),
            (Tool::Crash, &["B", "C"], Some(2)),
            (Tool::Crash, &[], None),
            (Tool::LoseDisk, &["B"], Some(1)),
            (Tool::Stop, &["B"], Some(1)),
            (Tool::Restart, &[], None),
            (Tool::Cut, &["A"], None),
            (Tool::Cut, &["A", "D"], Some(2)),
            (Tool::Lossy, &["A", "B", "C"], None),
            (Tool::CutOneWay, &["A", "D"], Some(1)),
            (Tool::SlowLink, &["A", "D"], Some(2)),
            (Tool::Pause, &["A", "D"], Some(2)),
            (Tool::ClockAhead, &["A"], Some(1)),
            (Tool::OldDisk, &[], None),
            (Tool::OldDisk, &["A"], None),
            (Tool::OldDisk, &["B"], Some(1)),
            (Tool::Leave, &["E"], Some(1)),
            (Tool::Heal, &[], Some(1)),
            (Tool::Split, &["A", "B"], Some(1)),
            (Tool::Split, &[], None),
            (Tool::Split, &["A", "B", "C", "D", "E"], None),
            (Tool::Add, &[], Some(1)),
        ] {
            let actions = tool.actions(&targets(names), 5, |copied| *copied == node("B"));
            assert_eq!(actions.ok().map(|actions| actions.len()), done, "{tool:?} on {names:?}");
        }
    }
}
