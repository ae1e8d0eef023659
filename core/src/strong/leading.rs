//! The jobs that the leader does beside its clients' requests, and the search for the leader.

use core::time::Duration;

use super::maintenance::Maintenance;
use super::seat::Seat;
use super::{Leader, Strong};
use crate::id::{GroupId, NodeId};
use crate::message::StrongMessage;
use crate::node::FromShard;
use crate::planted::PlantedBug;
use crate::raft::Term;
use crate::storage::{Storage, StorageError};
use crate::transaction::Revision;

/// The interval at which a leader names itself to all owners.
const NAME_INTERVAL: Duration = Duration::from_secs(5);

impl<S: Storage> Strong<S> {
    /// True if this node leads, and knows what is committed.
    pub(super) fn leads(&self) -> bool {
        let guesses = self.start.config.has_bug(PlantedBug::ReadBeforeFirstEntry);
        let knows = |seat: &Seat| guesses || seat.map.state.applied.term == seat.raft.current_term();
        let is_leading = |seat: &Seat| seat.raft.is_leader() && knows(seat);
        self.seat.as_ref().is_some_and(is_leading)
    }

    /// True if this node leads, though it may not know yet what is committed.
    pub(super) fn is_elected(&self) -> bool {
        self.seat.as_ref().is_some_and(|seat| seat.raft.is_leader())
    }

    /// Notes which node leads. Requests that were sent to another one begin anew.
    pub(super) fn note_leader(&mut self, group: GroupId, term: Term, node: NodeId) {
        if group == self.leader.group && term <= self.leader.term {
            return;
        }
        self.leader = Leader { group, term, node: Some(node) };
        let now = self.effects.now;
        self.requests.ask_anew(|_| true);
        self.requests.go_on();
        self.reads.give_up(now, self.leads(), true);
    }

    /// Answers a node that takes this one for the leader.
    pub(super) fn refuse_to_lead(&mut self, asker: NodeId) {
        let term = self.seat.as_ref().map_or(self.leader.term, |seat| seat.raft.last_lost_term());
        self.send(asker, StrongMessage::LeadsNot { term });
    }

    /// The node that was asked as the leader is none, and will never lead this term. The next leader has a greater one. A refusal
    /// may arrive after the news that the node has won its election since.
    pub(super) fn on_refusal(&mut self, from: &NodeId, term: Term) {
        if self.leader.node.as_ref() == Some(from) && term >= self.leader.term {
            self.forget_leader();
        }
    }

    pub(super) fn forget_leader(&mut self) {
        self.leader.node = None;
        self.requests.ask_anew(|_| true);
        self.reads.give_up(self.effects.now, self.leads(), true);
    }

    pub(super) fn tell_leader(&mut self, to: NodeId) {
        if let Leader { group, term, node: Some(leader) } = self.leader.clone() {
            self.send(to, StrongMessage::Leads { group, term, leader });
        }
    }

    /// Notes the leader that the own seat knows. One that begins to lead tells the control plane, which opens the group.
    pub(super) fn note_own_leadership(&mut self) {
        let now = self.effects.now;
        let leads = self.leads();
        if self.follow_clock() {
            self.seating.begin_term();
            self.maintenance = Maintenance::default();
        }
        let Some(seat) = &mut self.seat else { return };
        let (group, term) = (seat.group, seat.raft.current_term());
        let leader = seat.raft.leader().and_then(|leader| seat.node_of(leader));
        if let Some(leader) = leader
            && (leads || leader != self.start.node)
        {
            self.note_leader(group, term, leader);
        }
        let was_open = self.row.was_open;
        if leads && self.told_leading != Some((group, was_open)) && self.may_open(group) {
            self.told_leading = Some((group, was_open));
            self.tell(FromShard::GroupLeads { group, was_open });
        }
        if !leads {
            if !self.is_elected() {
                if self.leader.node.as_ref() == Some(&self.start.node) {
                    self.forget_leader();
                }
                self.seat.iter_mut().for_each(|seat| seat.sending.clear());
            }
            self.reads.give_up(now, false, false);
        }
    }

    /// Does the jobs that nobody waits for.
    pub(super) fn look_after(&mut self) -> Result<(), StorageError> {
        let now = self.effects.now;
        let has_waited = self.requests.ask_again(now);
        self.repair()?;
        if self.retired_copy().is_none() {
            self.drop_retired()?;
        }
        self.clean()?;
        if self.start.config.has_bug(PlantedBug::CompactAlone)
            && let Some(Seat { map, .. }) = &mut self.seat
        {
            map.state.floor = map.state.floor.max(Revision(map.state.revision.0.saturating_sub(20)));
        }
        self.note_the_dead();
        self.go_on_founding();
        if self.is_elected() {
            // The first entry of the term may be committed only once others have a snapshot.
            self.send_snapshots()?;
        }
        if self.leads() {
            self.maintain().or_else(|error| self.note_corruption(error, None))?;
            self.give_seats();
            if self.seating.is_due(now, NAME_INTERVAL) {
                self.tell_owners();
            }
        } else if self.is_elected() && self.is_corrupt() {
            // It may never apply its first entry. An intact learner can still take its place.
            self.give_seats();
        } else if self.closed().is_some() {
            // There is no leader who serves clients.
        } else if has_waited || self.leader.node.is_none() && !self.requests.waiting.is_empty() {
            self.ask_who_leads();
        } else {
            self.look_for_leader();
        }
        Ok(())
    }

    fn tell_owners(&mut self) {
        let Some(picture) = self.picture.clone() else { return };
        let owners = picture.rings.layout().owners();
        for node in owners.filter(|node| **node != picture.me && !picture.down.contains(*node)) {
            self.tell_leader(node.clone());
        }
    }

    pub(super) fn ask_who_leads(&mut self) {
        let Some(picture) = self.picture.clone() else { return };
        let others = picture.rings.layout().owners().filter(|node| **node != self.start.node);
        let others: alloc::vec::Vec<NodeId> = others.filter(|node| !picture.down.contains(*node)).cloned().collect();
        if let Some(node) = self.rng.pick(&others).cloned() {
            self.send(node, StrongMessage::WhoLeads);
        }
    }
}
