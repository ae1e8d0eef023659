//! Measures the replicas of each round, and decides by their latencies whom to contact and whom to wait for.

use core::time::Duration;

use super::coordination::Stage;
use super::coordinator::Coordinator;
use super::quorum::{Reach, Round};
use crate::event::OperationKind;
use crate::id::NodeId;
use crate::storage::Storage;

/// The difference in latency that is not worth an uneven load.
const READ_MARGIN: Duration = Duration::from_millis(1);
/// The same for writes. Their fsyncs vary more, and forwarded writes that meet at one owner leave no siblings.
const WRITE_MARGIN: Duration = Duration::from_millis(10);

impl<S: Storage> Coordinator<'_, S> {
    /// Records the latency of a response to a read, or of the acceptance of a proposal. Neither waits for an fsync.
    pub(super) fn note_read_latency(&mut self, from: &NodeId) {
        let now = self.context.effects.now;
        // The latencies are compared among the other nodes of this region.
        if *from == self.routing.me || self.operation.reach != Reach::Local {
            return;
        }
        let Some(round) = self.operation.round() else { return };
        let Some(took) = round.waited_for(from, now) else { return };
        self.shared.read_latencies.note(from, took, now);
        // One slow node would otherwise set the delay after which it is hedged against.
        if !round.replied {
            self.shared.replica_latency.note(took);
        }
    }

    /// Records the latency of an acknowledgement, which may be this node's own.
    pub(super) fn note_write_latency(&mut self, from: &NodeId) {
        let now = self.context.effects.now;
        if let Some(took) = self.operation.round().and_then(|round| round.waited_for(from, now)) {
            self.shared.write_latencies.note(from, took, now);
        }
    }

    /// Records the nodes that have not responded, because their responses may never be seen.
    pub(super) fn note_silent_nodes(&mut self) {
        let now = self.context.effects.now;
        let (Stage::Reading(round) | Stage::Writing { round, .. }) = &self.operation.stage else { return };
        for node in round.waiting(self.view) {
            let Some(waited) = round.waited_for(node, now) else { continue };
            if round.is_write() {
                self.shared.write_latencies.note_silence(node, waited, now);
            } else if *node != self.routing.me {
                self.shared.read_latencies.note_silence(node, waited, now);
            }
        }
    }

    /// Makes a read contact only as many owners as it needs, and no slow one if others can take its place.
    pub(super) fn keep_reserve(&self, round: &mut Round) {
        let owners = self.view.owners.iter().filter(|owner| !self.routing.down.contains(*owner));
        let now = self.context.effects.now;
        round.keep_reserve(self.view, self.shared.read_latencies.handicaps(owners, READ_MARGIN, now));
    }

    /// Returns a key by which to sort the owners that the request could be forwarded to, best first.
    pub(super) fn forwarding_handicaps<'a>(
        &self,
        owners: impl Iterator<Item = &'a NodeId>,
    ) -> impl Fn(&NodeId) -> Duration {
        let (latencies, margin) = match self.operation.request.kind() {
            OperationKind::Get => (&self.shared.read_latencies, READ_MARGIN),
            OperationKind::Put | OperationKind::Delete => (&self.shared.write_latencies, WRITE_MARGIN),
        };
        latencies.handicaps(owners, margin, self.context.effects.now)
    }

    /// Returns how long a write that has met its quorum waits for the other replicas, so that its reply can list them.
    /// It waits only if one of them usually responds within that time.
    pub(super) fn linger_time(&self) -> Duration {
        let now = self.context.effects.now;
        let linger = self.context.start.config.linger;
        let Stage::Writing { round, .. } = &self.operation.stage else { return Duration::ZERO };
        let is_expected = |node: &NodeId| match self.shared.write_latencies.usual(node, now) {
            Some(usual) => usual <= round.waited_for(node, now).unwrap_or_default() + linger,
            None => true,
        };
        if !self.is_busy && round.waiting(self.view).any(is_expected) { linger } else { Duration::ZERO }
    }
}
