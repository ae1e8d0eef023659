//! Linearizable reads (Ongaro's thesis, 6.4). A read waits until a majority has confirmed the leader, and until this copy has
//! applied everything that was committed before. Reads that arrive together share one request for a read index. On a slow
//! link several requests are in flight, and a response also serves the reads of all earlier ones.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use super::requests::Number;
use crate::id::{NodeId, RequestId};
use crate::limits;
use crate::planted::{Planted, PlantedBug};
use crate::raft::{Index, Raft};
use crate::time::Time;

/// The interval at which a request to the leader is retried.
const RETRY_AFTER: Duration = Duration::from_millis(300);
/// The time after which new reads stop waiting for the request in flight, and get their own.
const PIPELINE_AFTER: Duration = Duration::from_millis(50);

/// The reads that wait together.
#[derive(Clone, Debug, Default)]
struct Group {
    own: Vec<Number>,
    /// Reads of other copies, whose nodes asked this leader.
    others: Vec<(NodeId, RequestId)>,
}

impl Group {
    const fn is_empty(&self) -> bool {
        self.own.is_empty() && self.others.is_empty()
    }
}

/// A request for a read index that is in flight.
#[derive(Clone, Copy, Debug)]
enum Question {
    /// To the followers: does this seat still lead? Reads then wait for the entry.
    Round(u64, Index),
    /// To the leader: which entry must reads wait for?
    Leader(RequestId),
}

/// All reads that wait.
#[derive(Clone, Debug)]
pub(super) struct Reads {
    new: Group,
    /// The oldest first.
    asked: VecDeque<(Question, Time, Group)>,
    /// The time of the last request or retry.
    asked_at: Time,
    /// Reads that only wait for an entry to be applied, with the time of their request.
    ready: Vec<(Index, Time, Vec<Number>)>,
    /// The id of the last request to a leader.
    last: u64,
    bugs: Planted,
}

impl Reads {
    /// `first` numbers the requests to leaders. It is random: responses to an earlier process of this node may arrive late.
    pub(super) fn new(first: u64, bugs: Planted) -> Self {
        let (new, asked, asked_at, ready) = Default::default();
        Self { new, asked, asked_at, ready, last: first, bugs }
    }

    pub(super) fn add(&mut self, number: Number) {
        self.new.own.push(number);
    }

    pub(super) fn add_for(&mut self, node: NodeId, request: RequestId) {
        self.new.others.push((node, request));
    }

    /// True if reads wait, and no request is in flight.
    pub(super) fn wants_to_ask(&self) -> bool {
        self.asked.is_empty() && !self.new.is_empty()
    }

    fn may_ask(&self, now: Time) -> bool {
        self.asked.is_empty() || now.since(self.asked_at) >= PIPELINE_AFTER
    }

    /// Starts a round of heartbeats for the new reads, if this seat leads.
    pub(super) fn ask_followers(&mut self, now: Time, raft: &mut Raft) {
        if !self.new.is_empty()
            && self.may_ask(now)
            && let Some((round, index)) = raft.begin_round(now)
        {
            self.asked.push_back((Question::Round(round, index), now, core::mem::take(&mut self.new)));
            self.asked_at = now;
        }
    }

    /// Returns the id of a request that is due to the leader: for new reads, or as a retry.
    pub(super) fn ask_leader(&mut self, now: Time) -> Option<RequestId> {
        let is_new = !self.new.own.is_empty() && self.may_ask(now);
        let is_retry = !self.asked.is_empty() && now.since(self.asked_at) >= RETRY_AFTER;
        if !is_new && !is_retry {
            return None;
        }
        (self.last, self.asked_at) = (self.last + 1, now);
        let request = RequestId(self.last);
        if is_new {
            let own = core::mem::take(&mut self.new.own);
            self.asked.push_back((Question::Leader(request), now, Group { own, others: Vec::new() }));
        }
        Some(request)
    }

    /// Takes the confirmation of the followers. Returns the other nodes that waited for it, and the entry for their reads.
    pub(super) fn confirm(&mut self, raft: &Raft) -> Option<(Index, Vec<(NodeId, RequestId)>)> {
        let mut confirmed = None;
        while let Some(&(Question::Round(round, index), at, _)) = self.asked.front()
            && raft.is_leader()
            && raft.confirmed_round() >= round
        {
            let (.., Group { own, mut others }) = self.asked.pop_front()?;
            self.ready.push((index, at, own));
            others.extend(confirmed.into_iter().flat_map(|(_, earlier)| earlier));
            confirmed = Some((index, others));
        }
        confirmed
    }

    /// Takes the leader's response. It serves every read that had arrived when its request was sent.
    pub(super) fn answered(&mut self, request: RequestId, index: Index) {
        let is_served = |(question, ..): &mut (Question, Time, Group)| matches!(question, Question::Leader(id) if (id.0..=self.last).contains(&request.0));
        while let Some((_, at, group)) = self.asked.pop_front_if(is_served) {
            self.ready.push((index, at, group.own));
        }
    }

    /// Drops requests whose receiver does not lead any more, and reads that have timed out.
    pub(super) fn give_up(&mut self, now: Time, leads: bool, leader_changed: bool) {
        let is_impatient = self.bugs.has(PlantedBug::ForgetSlowReadIndex);
        self.asked.retain_mut(|(question, at, group)| {
            let is_void = match question {
                Question::Round(..) => !leads,
                Question::Leader(_) => leader_changed || is_impatient && now.since(*at) >= RETRY_AFTER,
            };
            if is_void {
                // Other nodes ask the next leader themselves.
                self.new.own.append(&mut group.own);
            }
            !is_void && now.since(*at) < limits::TIMEOUT_MAX
        });
        self.ready.retain(|(_, at, _)| now.since(*at) < limits::TIMEOUT_MAX);
        if !leads {
            self.new.others.clear();
        }
    }

    /// The reads that can be answered once an entry is applied.
    pub(super) fn take_ready(&mut self, applied: Index) -> Vec<Number> {
        self.ready.extract_if(.., |(index, ..)| *index <= applied).flat_map(|(.., numbers)| numbers).collect()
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
                reads.give_up(at(ms), false, false);
                assert_eq!(reads.ask_leader(at(ms)), request.map(RequestId), "at {ms} ms");
            }
            reads.give_up(at(5_000), false, false);
            reads.answered(RequestId(response), Index(7));
            assert!(reads.take_ready(Index(6)).is_empty());
            assert_eq!(reads.take_ready(Index(7)), served, "response {response}");
        }
    }

    #[test]
    fn retries_end_once_no_read_can_wait_any_more() {
        let mut reads = Reads::new(0, Planted::default());
        reads.add(1);
        assert!(reads.ask_leader(Time::ZERO).is_some());
        let late = Time::ZERO + limits::TIMEOUT_MAX;
        reads.give_up(late, false, false);
        assert_eq!(reads.ask_leader(late), None);
    }
}
