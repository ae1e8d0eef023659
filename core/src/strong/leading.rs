//! The jobs that the leader does beside its clients' requests, and the search for the leader.

use core::time::Duration;

use super::map::{Action, Command, NAMES_MS, rows};
use super::repair::{Health, OWN_REPLICA};
use super::rows::Table;
use super::seat::{Seat, clean};
use super::snapshot::{Receiving, Sending};
use super::{Generation, Leader, Strong};
use crate::id::{GroupId, NodeId, SeatId};
use crate::level::Level;
use crate::limits;
use crate::message::{SnapshotPage, StrongMessage};
use crate::node::FromShard;
use crate::planted::PlantedBug;
use crate::raft::{Index, Payload, Term};
use crate::storage::{Space, Storage, StorageError};
use crate::transaction::Revision;

/// The time for which the history of the strong keys is kept, in milliseconds of the group's clock.
const HISTORY_MS: u64 = 600_000;
/// The interval at which a leader names itself to all owners.
const NAME_INTERVAL: Duration = Duration::from_secs(5);
/// The interval at which a page of a snapshot without an answer is sent again.
const PAGE_AGAIN_AFTER: Duration = Duration::from_secs(2);
/// The changes after which it is worth an entry of the log to drop old ones, or the time in milliseconds.
const PASS_AFTER: (u64, u64) = (1_000, 60_000);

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
        let Some(seat) = &mut self.seat else { return };
        let (group, term) = (seat.group, seat.raft.current_term());
        let leader = seat.raft.leader().and_then(|leader| seat.node_of(leader));
        if leads && seat.clock.is_none_or(|(since, ..)| since != term) {
            seat.clock = Some((term, seat.map.state.clock_ms, now));
            self.seating.begin(now);
        }
        if let Some(leader) = leader
            && (leads || leader != self.start.node)
        {
            self.note_leader(group, term, leader);
        }
        let was_open = self.row.was_open;
        if leads && self.told_leading != Some((group, was_open)) {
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
        if self.is_unclean && self.unreadable.is_none() {
            let seat = self.seat.as_ref();
            let own = seat.map(|seat| seat.raft.seat());
            let copies: alloc::vec::Vec<Generation> = match seat {
                Some(seat) => {
                    seat.receiving.iter().map(|receiving| receiving.copy).chain([seat.map.generation]).collect()
                }
                None => alloc::vec::Vec::new(),
            };
            self.is_unclean = match clean(&mut self.storage, own, &copies, limits::STRONG_DROPPED_MAX) {
                // No request reads these rows. The next start tries again.
                Err(StorageError::Corrupt(_)) => false,
                cleaned => cleaned?,
            };
        }
        if self.start.config.has_bug(PlantedBug::CompactAlone)
            && let Some(Seat { map, .. }) = &mut self.seat
        {
            map.state.floor = map.state.floor.max(Revision(map.state.revision.0.saturating_sub(20)));
        }
        self.go_on_founding();
        if self.is_elected() {
            // The first entry of the term may be committed only once others have a snapshot.
            self.send_snapshots()?;
        }
        if self.leads() {
            self.let_time_pass().or_else(|error| self.note_corruption(error, None))?;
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

    /// Proposes an entry that ends keys whose deadline has come, and drops old history.
    fn let_time_pass(&mut self) -> Result<(), StorageError> {
        let (now, clock_ms, level) = (self.effects.now, self.clock_ms(), self.level());
        let Some(Seat { map, raft, .. }) = &mut self.seat else { return Ok(()) };
        if raft.commit_index() > map.state.applied.index {
            // The last such entry may not be applied yet.
            return Ok(());
        }
        let state = &map.state;
        let (from, to) = (map.generation.row(Table::Ends, &[]), map.generation.ends_after(clock_ms));
        let is_due = !self.storage.scan(Space::Strong, &from, Some(&to), rows(1))?.rows.is_empty();
        let (changes_min, time_min) = PASS_AFTER;
        let waited = clock_ms.saturating_sub(state.clock_ms) >= time_min;
        let oldest = Revision(state.revision.0.saturating_sub(limits::STRONG_HISTORY_MAX));
        let floor = if clock_ms > HISTORY_MS && state.floor < state.revision {
            map.revision_before(&self.storage, clock_ms - HISTORY_MS)?.max(oldest)
        } else {
            state.floor.max(oldest)
        };
        let is_old = floor.0 >= state.floor.0 + changes_min || waited && floor > state.floor;
        let names = self.storage.scan(
            Space::Strong,
            &map.generation.name(0),
            Some(&map.generation.end(Table::Names)),
            rows(1),
        )?;
        let has_names = clock_ms.saturating_sub(state.clock_ms) > NAMES_MS && !names.rows.is_empty();
        if is_due || is_old || has_names {
            let command = Command { level, clock_ms, action: Action::Pass { floor } };
            raft.propose(now, Payload::Command(crate::wire::encode(&command).into()));
        }
        Ok(())
    }

    /// Begins a snapshot that is needed, or sends a page again that has no answer.
    fn send_snapshots(&mut self) -> Result<(), StorageError> {
        let now = self.effects.now;
        let Some(seat) = &mut self.seat else { return Ok(()) };
        let waiting = seat.raft.waiting_for_snapshot().chain(seat.health.corrupt_peers());
        let can_send = |id: &SeatId| !seat.health.is_corrupt() || seat.may_send_corrupt_rows(*id, &self.seating);
        let waiting: alloc::vec::Vec<SeatId> = waiting.filter(can_send).collect();
        seat.sending.retain(|id, _| waiting.contains(id));
        let is_due =
            |id: &SeatId| seat.sending.get(id).is_none_or(|sending| now.since(sending.sent_at) >= PAGE_AGAIN_AFTER);
        // One at a time, since each reads many rows.
        let Some(id) = waiting.into_iter().find(is_due) else { return Ok(()) };
        let number = self.rng.u64().max(OWN_REPLICA + 1);
        seat.sending.entry(id).or_insert_with(|| Sending::new(number, now));
        self.send_page(id)
    }

    /// Sends the current page of a snapshot. A corrupt row stops the snapshot: its receiver may have the row intact.
    fn send_page(&mut self, id: SeatId) -> Result<(), StorageError> {
        let knows_corrupt_rows = self.level() >= Level::RECOVERY;
        let Some(seat) = &mut self.seat else { return Ok(()) };
        let may_be_corrupt = knows_corrupt_rows && seat.may_send_corrupt_rows(id, &self.seating);
        let Some(sending) = seat.sending.get_mut(&id) else { return Ok(()) };
        sending.sent_at = self.effects.now;
        let is_corrupt = |row: &_, content: &_| !may_be_corrupt && seat.map.is_corrupt(row, content);
        match sending.page(&self.storage, seat.map.generation, (seat.group, id), is_corrupt) {
            Ok(page) => self.send_to_seat(id, StrongMessage::Snapshot(page)),
            Err(error) => self.note_corruption(error, None)?,
        }
        Ok(())
    }

    pub(super) fn send_to_seat(&mut self, id: SeatId, message: StrongMessage) {
        if let Some(node) = self.seat.as_ref().and_then(|seat| seat.node_of(id)) {
            self.send(node, message);
        }
    }

    /// A page of a snapshot arrives. The answer waits for the disk.
    pub(super) fn on_snapshot(&mut self, from: &NodeId, page: SnapshotPage) -> Result<(), StorageError> {
        let SnapshotPage { group, seat: id, snapshot, number, is_last, .. } = page;
        if !self.has_seat(group, id) {
            return Ok(());
        }
        let Some(seat) = &mut self.seat else { return Ok(()) };
        if number == 0 && seat.receiving.as_ref().is_none_or(|receiving| receiving.id != snapshot) {
            seat.receiving = Some(Receiving { id: snapshot, copy: Generation::random(&mut self.rng), next: 0 });
            self.is_unclean = true;
        }
        let Some(receiving) = seat.receiving.as_mut().filter(|receiving| receiving.id == snapshot) else {
            self.send(from.clone(), StrongMessage::SnapshotLost { group, seat: id, snapshot });
            return Ok(());
        };
        if number > receiving.next {
            return Ok(());
        }
        if number == receiving.next {
            receiving.store(&mut self.storage, page)?;
        }
        let copy = receiving.copy;
        let complete = if is_last { Some(self.install(copy)?) } else { None };
        // A batch that must be durable, so that everything before it is, too.
        let seq = super::seat::save_mark(&mut self.storage)?;
        self.note_save(seq);
        let answer = StrongMessage::SnapshotStored { group, seat: id, snapshot, number, complete };
        let output = self.envelope(from.clone(), answer);
        self.held.push_back((seq, output));
        Ok(())
    }

    /// Goes on with the copy that has arrived.
    fn install(&mut self, copy: Generation) -> Result<Index, StorageError> {
        let bugs = self.start.config.planted_bug();
        let Some(seat) = &mut self.seat else { return Ok(Index(0)) };
        if seat.map.generation != copy {
            let map = super::map::Map::read(&self.storage, copy, seat.map.state.seats.clone(), bugs)?;
            let last = map.state.applied;
            // A corrupt replica goes back to an older snapshot if it can apply the entries since then again.
            let repairs = seat.health.is_corrupt() && seat.raft.log().term(last.index) == Some(last.term);
            if last.index > seat.map.state.applied.index || repairs {
                let seq = seat.adopt(&mut self.storage, copy, last)?;
                seat.saves.clear();
                seat.raft.restore(last, map.state.seats.clone());
                seat.saves.push_back((seq, seat.raft.state()));
                seat.was_named &= last.index >= seat.map.state.applied.index;
                seat.was_named |= map.state.seats.node(seat.raft.seat()).is_some();
                (seat.map, seat.health) = (map, Health::default());
                self.requests.skipped(last.index);
                self.note_save(seq);
            }
            self.is_unclean = true;
        }
        Ok(self.seat.as_ref().map_or(Index(0), |seat| seat.map.state.applied.index))
    }

    pub(super) fn on_snapshot_lost(&mut self, group: GroupId, id: SeatId, snapshot: u64) {
        if let Some(seat) = self.seat.as_mut().filter(|seat| seat.group == group) {
            seat.sending.retain(|to, sending| *to != id || !sending.is(snapshot));
        }
    }

    /// Another seat has a page of its snapshot. The next one follows at once.
    pub(super) fn on_snapshot_stored(
        &mut self,
        group: GroupId,
        id: SeatId,
        (snapshot, number): (u64, u32),
        complete: Option<Index>,
    ) -> Result<(), StorageError> {
        let Some(seat) = self.seat.as_mut().filter(|seat| seat.group == group) else { return Ok(()) };
        if !seat.sending.get_mut(&id).is_some_and(|sending| sending.stored(snapshot, number)) {
            return Ok(());
        }
        let Some(index) = complete else { return self.send_page(id) };
        seat.sending.remove(&id);
        seat.health.note_repaired(id);
        seat.raft.on_snapshot_installed(id, index);
        Ok(())
    }
}
