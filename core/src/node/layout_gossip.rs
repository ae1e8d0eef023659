//! Spreads the layout state: pushes updates to a few members, and periodically compares digests with a random one.

use alloc::collections::BTreeSet;
use core::time::Duration;

use super::context::Context;
use crate::id::NodeId;
use crate::layout::History;
use crate::membership::Membership;
use crate::message::NodeMessage;
use crate::storage::Storage;
use crate::time::Time;

/// The number of members that receive a layout update directly. They pass it on.
const FANOUT: usize = 3;
/// The most members that are behind and are updated in one round. Each update may cause one in return.
const RESPONSES_MAX: usize = 9;
/// The minimum interval between gossip rounds.
const GOSSIP_INTERVAL: Duration = Duration::from_millis(50);
/// The interval at which the layout is compared with one random member, even without updates.
const COMPARE_INTERVAL: Duration = Duration::from_secs(2);

/// The updates to send, and when.
#[derive(Clone, Debug)]
pub(super) struct LayoutGossipQueue {
    /// True if there is an update to gossip.
    has_update: bool,
    /// Nodes whose layout state is behind this node's. They are updated in the next gossip round: immediate responses
    /// would bounce back and forth for as long as both sides make progress.
    behind: BTreeSet<NodeId>,
    gossip_due: Time,
    compare_due: Time,
}

impl LayoutGossipQueue {
    pub(super) const fn new(now: Time) -> Self {
        Self { has_update: false, behind: BTreeSet::new(), gossip_due: now, compare_due: now }
    }

    pub(super) const fn note_update(&mut self) {
        self.has_update = true;
    }

    pub(super) fn note_behind(&mut self, node: NodeId) {
        if self.behind.len() < RESPONSES_MAX {
            self.behind.insert(node);
        }
    }

    pub(super) fn next_wake(&self) -> Time {
        if self.needs_gossip() { self.gossip_due.min(self.compare_due) } else { self.compare_due }
    }

    fn needs_gossip(&self) -> bool {
        self.has_update || !self.behind.is_empty()
    }

    /// Sends an update to a few random members, and the layout to all that are known to be behind.
    pub(super) fn send(&mut self, context: &mut Context<impl Storage>, membership: &Membership, history: &History) {
        self.gossip_due = context.now() + GOSSIP_INTERVAL + context.batch_window;
        let mut targets = core::mem::take(&mut self.behind);
        if core::mem::take(&mut self.has_update) {
            let mut others = membership.live_peers();
            context.rng.shuffle(&mut others);
            targets.extend(others.into_iter().take(FANOUT));
        }
        targets.into_iter().for_each(|target| context.send(target, NodeMessage::Layout(history.gossip())));
    }

    /// Runs a gossip round if one is due. Returns true if a comparison is due.
    pub(super) fn on_time(
        &mut self,
        context: &mut Context<impl Storage>,
        membership: &Membership,
        history: &History,
    ) -> bool {
        let now = context.now();
        if self.needs_gossip() && self.gossip_due <= now {
            self.send(context, membership, history);
        }
        let is_due = self.compare_due <= now;
        if is_due {
            self.compare_due = now + COMPARE_INTERVAL.max(context.batch_window);
        }
        is_due
    }
}
