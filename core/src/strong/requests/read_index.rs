//! Linearizable reads by read index (Ongaro's thesis, 6.4). A read waits until a quorum has confirmed the leader, and
//! until this replica has applied everything committed before. Concurrent reads share one read index request. On a slow
//! link several requests are in flight, and a response also serves the reads of all earlier ones.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use super::request::RequestNumber;
use crate::id::{NodeId, RequestId};
use crate::limits;
use crate::planted::{Planted, planted};
use crate::raft::{Index, Raft};
use crate::time::Time;

/// The interval at which a request to the leader is retried.
const RETRY_AFTER: Duration = Duration::from_millis(300);
/// The time after which new reads stop waiting for the request in flight, and get their own.
const PIPELINE_AFTER: Duration = Duration::from_millis(50);

/// A batch of reads that share one read index.
#[derive(Clone, Debug, Default)]
struct ReadBatch {
    local: Vec<RequestNumber>,
    /// Read index requests that other replicas sent to this leader.
    remote: Vec<(NodeId, RequestId)>,
}

impl ReadBatch {
    const fn is_empty(&self) -> bool {
        self.local.is_empty() && self.remote.is_empty()
    }
}

/// A read index request in flight.
#[derive(Clone, Copy, Debug)]
enum ReadIndexRequest {
    /// A heartbeat round that confirms this leader, with the read index that it establishes.
    Round(u64, Index),
    /// A request to the leader for its read index.
    Leader(RequestId),
}

/// All pending reads.
#[derive(Clone, Debug)]
pub(super) struct Reads {
    queued: ReadBatch,
    /// The requests in flight, oldest first.
    in_flight: VecDeque<(ReadIndexRequest, Time, ReadBatch)>,
    /// The time of the last request or retry.
    requested_at: Time,
    /// Reads that wait only for their read index to be applied, with the time of their request.
    awaiting_apply: Vec<(Index, Time, Vec<RequestNumber>)>,
    /// Reads that wait only for their rows, and an index that is at least the read index of each.
    loading: (Index, Vec<RequestNumber>),
    /// The id of the last request to a leader.
    last_request_id: u64,
    bugs: Planted,
}

impl Reads {
    /// Numbers requests from `first` on. It is random, because responses to an earlier process of this node may arrive
    /// late.
    pub(super) fn new(first: u64, bugs: Planted) -> Self {
        let (queued, in_flight, requested_at, awaiting_apply, loading) = Default::default();
        Self { queued, in_flight, requested_at, awaiting_apply, loading, last_request_id: first, bugs }
    }

    pub(super) fn add(&mut self, number: RequestNumber) {
        self.queued.local.push(number);
    }

    pub(super) fn add_remote(&mut self, node: NodeId, request: RequestId) {
        self.queued.remote.push((node, request));
    }

    /// Returns whether reads are waiting and no request is in flight.
    pub(super) fn needs_request(&self) -> bool {
        self.in_flight.is_empty() && !self.queued.is_empty()
    }

    fn may_request(&self, now: Time) -> bool {
        self.in_flight.is_empty() || now.since(self.requested_at) >= PIPELINE_AFTER
    }

    /// Starts a heartbeat round for the new reads, if this member is the leader.
    pub(super) fn start_round(&mut self, now: Time, raft: &mut Raft) {
        if !self.queued.is_empty()
            && self.may_request(now)
            && let Some((round, index)) = raft.begin_read_round(now)
        {
            self.in_flight.push_back((ReadIndexRequest::Round(round, index), now, core::mem::take(&mut self.queued)));
            self.requested_at = now;
        }
    }

    /// Returns the id of a request to send to the leader, if one is due for new reads or as a retry.
    pub(super) fn next_leader_request(&mut self, now: Time) -> Option<RequestId> {
        let is_new = !self.queued.local.is_empty() && self.may_request(now);
        let is_retry = !self.in_flight.is_empty() && now.since(self.requested_at) >= RETRY_AFTER;
        if !is_new && !is_retry {
            return None;
        }
        (self.last_request_id, self.requested_at) = (self.last_request_id + 1, now);
        let request = RequestId(self.last_request_id);
        if is_new {
            let local = core::mem::take(&mut self.queued.local);
            self.in_flight.push_back((ReadIndexRequest::Leader(request), now, ReadBatch { local, remote: Vec::new() }));
        }
        Some(request)
    }

    /// Processes the rounds that a quorum has confirmed. Returns the read index, and the other nodes that were waiting
    /// for it.
    pub(super) fn confirm(&mut self, raft: &Raft) -> Option<(Index, Vec<(NodeId, RequestId)>)> {
        let mut confirmed = None;
        while let Some(&(ReadIndexRequest::Round(round, index), at, _)) = self.in_flight.front()
            && raft.is_leader()
            && raft.confirmed_read_round() >= round
        {
            let (.., ReadBatch { local, mut remote }) = self.in_flight.pop_front()?;
            self.awaiting_apply.push((index, at, local));
            remote.extend(confirmed.into_iter().flat_map(|(_, earlier)| earlier));
            confirmed = Some((index, remote));
        }
        confirmed
    }

    /// Handles the leader's response. It serves every read that had arrived when its request was sent.
    pub(super) fn on_response(&mut self, request: RequestId, index: Index) {
        let covers = |id: RequestId| (id.0..=self.last_request_id).contains(&request.0);
        let is_served = |(kind, ..): &mut (_, _, _)| matches!(*kind, ReadIndexRequest::Leader(id) if covers(id));
        while let Some((_, at, batch)) = self.in_flight.pop_front_if(is_served) {
            self.awaiting_apply.push((index, at, batch.local));
        }
    }

    /// Drops requests that a change of leader has voided, and reads that have timed out.
    pub(super) fn cancel_stale(&mut self, now: Time, leads: bool, leader_changed: bool) {
        self.in_flight.retain_mut(|(kind, at, batch)| {
            let is_void = match kind {
                ReadIndexRequest::Round(..) => !leads,
                ReadIndexRequest::Leader(_) => leader_changed,
            };
            planted!(
                self.bugs,
                ForgetSlowReadIndex,
                is_void = is_void || matches!(kind, ReadIndexRequest::Leader(_)) && now.since(*at) >= RETRY_AFTER
            );
            if is_void {
                // Other nodes retry with the next leader themselves.
                self.queued.local.append(&mut batch.local);
            }
            !is_void && now.since(*at) < limits::TIMEOUT_MAX
        });
        self.awaiting_apply.retain(|(_, at, _)| now.since(*at) < limits::TIMEOUT_MAX);
        if !leads {
            self.queued.remote.clear();
        }
    }

    /// Returns the reads whose read index is at most `applied`.
    pub(super) fn take_ready(&mut self, applied: Index) -> Vec<RequestNumber> {
        self.awaiting_apply.extract_if(.., |(index, ..)| *index <= applied).flat_map(|(.., numbers)| numbers).collect()
    }

    /// Puts back ready reads that exceed the budget of a step. They go first in the next one.
    pub(super) fn defer(&mut self, now: Time, applied: Index, numbers: Vec<RequestNumber>) {
        if !numbers.is_empty() {
            self.awaiting_apply.insert(0, (applied, now, numbers));
        }
    }

    /// Sets a ready read aside until [`Self::resume_loading`].
    pub(super) fn wait_for_rows(&mut self, applied: Index, number: RequestNumber) {
        let (index, numbers) = &mut self.loading;
        *index = applied.max(*index);
        numbers.push(number);
    }

    /// Makes the reads that wait for rows ready again. They go first.
    pub(super) fn resume_loading(&mut self, now: Time) {
        let (index, numbers) = core::mem::take(&mut self.loading);
        self.defer(now, index, numbers);
    }

    /// Returns whether [`Self::take_ready`] has anything to take.
    pub(super) fn has_ready(&self, applied: Index) -> bool {
        self.awaiting_apply.iter().any(|(index, ..)| *index <= applied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Time {
        Time::ZERO + Duration::from_millis(ms)
    }

    /// Reads 1 and 2 get the requests 101 and 103; 102 is a retry.
    #[test]
    fn a_late_response_serves_the_reads_that_arrived_before_its_request_and_no_others() {
        for (response, served) in [(100, &[][..]), (101, &[1]), (102, &[1]), (103, &[1, 2]), (104, &[])] {
            let mut reads = Reads::new(100, Planted::default());
            for (ms, read, request) in [
                (0, Some(1), Some(101)),
                (299, None, None),
                (300, None, Some(102)),
                (310, Some(2), None),
                (350, None, Some(103)),
            ] {
                read.into_iter().for_each(|number| reads.add(number));
                reads.cancel_stale(at(ms), false, false);
                assert_eq!(reads.next_leader_request(at(ms)), request.map(RequestId), "at {ms} ms");
            }
            reads.cancel_stale(at(5_000), false, false);
            reads.on_response(RequestId(response), Index(7));
            assert!(reads.take_ready(Index(6)).is_empty());
            assert_eq!(reads.take_ready(Index(7)), served, "response {response}");
        }
    }

    #[test]
    fn retries_end_once_no_read_can_wait_any_more() {
        let mut reads = Reads::new(0, Planted::default());
        reads.add(1);
        assert!(reads.next_leader_request(Time::ZERO).is_some());
        let late = Time::ZERO + limits::TIMEOUT_MAX;
        reads.cancel_stale(late, false, false);
        assert_eq!(reads.next_leader_request(late), None);
    }
}
