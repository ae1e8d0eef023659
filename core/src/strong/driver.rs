//! Drives Raft: passes messages in, persists its state, and sends its messages once the disk has what they depend on.

use super::seat::SeatRow;
use super::{Output, Strong};
use crate::id::{GroupId, NodeId, SeatId};
use crate::message::StrongMessage;
use crate::planted::PlantedBug;
use crate::storage::{Seq, Storage, StorageError};

/// The cause and the recovery steps for a follower whose committed entries the leader lacks.
pub(super) const TORN: &str = "the leader of the strong keys lacks entries that this node knows as committed, so other \
    nodes have lost data. This node's data is unchanged. To go on without those entries, move this node's data directory \
    aside and start it with an empty one. To keep them and lose the strong writes since then, stop the other voters, start \
    this node, and recover from it as if they were lost: `quorate layout force`, then `quorate strong force`";

impl<S: Storage> Strong<S> {
    pub(super) fn on_raft(
        &mut self,
        node: &NodeId,
        group: GroupId,
        (from, to): (SeatId, SeatId),
        message: crate::raft::Message,
    ) -> Result<(), StorageError> {
        if !self.has_seat(group, to) {
            if self.seat.is_none() && self.start.config.has_bug(PlantedBug::KeepSeatWithoutLog) {
                let row = SeatRow { group, seat: Some(to), was_open: true, ..SeatRow::default() };
                return self.sit(row);
            }
            self.send(node.clone(), StrongMessage::NoSeat { group, seat: to });
            return Ok(());
        }
        if self.dismisses(node, group, from) {
            return Ok(());
        }
        self.measure_space();
        let now = self.effects.now;
        // A store that speaks for a seat has it. What it said before it took the seat may have arrived late.
        self.seating.found(from);
        if let Some(seat) = &mut self.seat {
            seat.sender = Some((from, node.clone()));
            seat.raft.handle(now, from, message);
        }
        Ok(())
    }

    pub(super) fn on_durable(&mut self, upto: Seq) {
        self.durable = self.durable.max(upto);
        let now = self.effects.now;
        if let Some(seat) = &mut self.seat {
            while let Some((_, saved)) = seat.saves.pop_front_if(|(seq, _)| *seq <= upto) {
                seat.raft.on_durable(now, saved);
            }
        }
        while let Some((_, output)) = self.held.pop_front_if(|(seq, _)| *seq <= upto) {
            self.effects.push(output);
        }
    }

    pub(super) fn note_save(&mut self, seq: Seq) {
        self.saved = seq;
        self.effects.push(Output::Sync { upto: seq });
    }

    /// Writes vote and log. Messages that depend on them wait for the disk.
    pub(super) fn save(&mut self) -> Result<(), StorageError> {
        let Some(seat) = &mut self.seat else { return Ok(()) };
        if let Some(seq) = seat.save(&mut self.storage)? {
            self.note_save(seq);
        }
        let Some(seat) = &mut self.seat else { return Ok(()) };
        let (group, from, messages) = (seat.group, seat.raft.seat(), seat.raft.take_messages());
        for crate::raft::Outgoing { to, message, after_disk } in messages {
            let Some(node) = self.seat.as_ref().and_then(|seat| seat.node_of(to)) else { continue };
            let message = StrongMessage::Raft { group, from, to, message };
            if after_disk && self.saved > self.durable {
                let output = self.envelope(node, message);
                self.held.push_back((self.saved, output));
            } else {
                self.send(node, message);
            }
        }
        Ok(())
    }
}
