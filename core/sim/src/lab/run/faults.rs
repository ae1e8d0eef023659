//! The faults of a lab's run: what they do to its nodes and links, and how the trace describes them.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::time::Time;

use super::{Input, Item, Run};
use crate::lab::availability::Standing;
use crate::lab::trace::{Event, EventKind};
use crate::schedule::describe;
use crate::world::Link;
use crate::{Action, Schedule};

impl Run {
    /// Applies and notes the faults that hold from the start.
    pub(super) fn apply_conditions(&mut self, schedule: &Schedule) {
        let rates = [
            ("loses", self.conditions.loss_per_million),
            ("duplicates", self.conditions.duplicate_per_million),
            ("delays", self.conditions.tail_per_million),
        ];
        for (fault, rate) in rates.into_iter().filter(|(_, rate)| *rate > 0) {
            self.note_network(format!("the network {fault} {} % of the messages", rate / 10_000));
        }
        for step in &schedule.steps {
            // A clock is ahead from the start, and never jumps.
            if let Action::Clock { node, jump_ms, .. } = &step.action
                && let Some(index) = self.index_of(node.as_str())
            {
                self.nodes[index].skew_ms = jump_ms.unsigned_abs();
                self.note_network(format!("{node}’s clock is {jump_ms} ms ahead"));
            }
        }
    }

    pub(super) fn inject(&mut self, fault: &Action) {
        let index_of = |node: &NodeId| self.index_of(node.as_str());
        match fault {
            Action::Crash { node, .. } if let Some(index) = index_of(node) => return self.crash(index),
            Action::Restart { node } if let Some(index) = index_of(node) => return self.start(index),
            Action::Heal => self.network.heal(),
            &Action::Link { ref from, ref to, cut, loss_per_million, latency }
                if let Some((from, to)) = index_of(from).zip(index_of(to)) =>
            {
                self.network.set_link(self.now, from, to, Link { cut, loss_per_million, latency });
            }
            Action::Partition { groups } => {
                let sides: Vec<_> =
                    self.nodes.iter().map(|node| groups.iter().position(|group| group.contains(&node.id))).collect();
                for (from, own) in sides.iter().enumerate() {
                    for (to, _) in sides.iter().enumerate().filter(|(_, other)| *other != own) {
                        self.network.set_link(self.now, from, to, Link { cut: true, ..Link::default() });
                    }
                }
                let names = |is_listed: bool| {
                    let nodes = self.nodes.iter().zip(&sides).filter(|(_, side)| side.is_some() == is_listed);
                    Vec::from_iter(nodes.map(|(node, _)| node.id.as_str())).join(", ")
                };
                return self.note_network(format!("a partition separates {} from {}", names(true), names(false)));
            }
            _ => return,
        }
        self.note_network(describe::of_action(fault).unwrap_or_default());
    }

    pub(super) fn end_faults(&mut self) {
        self.network.stop_message_faults();
        let is_fault = |event: &Event| matches!(event.kind, EventKind::Crash | EventKind::Network(_));
        if self.trace.as_ref().is_some_and(|trace| trace.events.iter().any(is_fault)) {
            self.note_network("all faults end".into());
        }
        (0..self.nodes.len()).for_each(|node| self.start(node));
        self.note_standings();
    }

    pub(super) fn start(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if node.process.is_none() {
            node.starts += 1;
            node.process = Some(node.starts);
            let process = node.starts;
            // Before anything else of this instant.
            self.queue.insert((self.now, index as u64), Item::Local(index, process, Input::Start));
            self.items = self.items.max(self.nodes.len() as u64);
            if process > 1 {
                self.note(index, EventKind::Restart, |id| format!("{id} restarts"));
            }
        }
    }

    fn crash(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if node.process.take().is_some() {
            let when = if node.synced_at > self.now { " before its sync has ended" } else { "" };
            node.synced_at = Time::ZERO;
            self.note(index, EventKind::Crash, |id| format!("{id} crashes{when}"));
        }
    }

    pub(super) fn note_standings(&mut self) {
        let (count, network) = (self.nodes.len(), &self.network);
        let runs = |node: &usize| self.nodes[*node].process.is_some();
        let touches = |one, other| !network.is_cut(one, other) || !network.is_cut(other, one);
        let side_of = |node| Vec::from_iter((0..count).filter(runs).filter(|other| touches(node, *other)));
        let standing = |node: usize| {
            let side = side_of(node);
            let is_flawless = |from: &usize| side.iter().all(|to| network.delivers_within(*from, *to, Duration::ZERO));
            let is_sound = side.iter().all(|member| is_flawless(member) && side_of(*member) == side);
            if !runs(&node) {
                Standing::Down
            } else if 2 * side.len() > count && is_sound && network.has_no_random_faults() {
                Standing::InMajority
            } else {
                Standing::Running
            }
        };
        let standings = (0..count).map(standing).collect();
        self.standings.0.push((self.now, standings));
    }

    fn note_network(&mut self, text: String) {
        let Some(trace) = &mut self.trace else { return };
        let links = (0..self.nodes.len()).flat_map(|from| (0..self.nodes.len()).map(move |to| (from, to)));
        let cut = links.filter(|(from, to)| self.network.is_cut(*from, *to)).collect();
        trace.push(Event { at: self.now, node: None, kind: EventKind::Network(cut), text });
    }
}
