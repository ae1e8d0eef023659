//! Transactions at the leader: from the proposal to the reply.

use super::Strong;
use super::map::{Action, Applied, Command};
use super::repair::hide_added_deletes;
use super::requests::{Number, Open};
use crate::raft::Payload;
use crate::storage::{Storage, StorageError};
use crate::transaction::{Found, StrongAnswer, StrongError, StrongQuery};

impl<S: Storage> Strong<S> {
    pub(super) fn propose(&mut self, number: Number) -> Result<(), StorageError> {
        let (now, clock_ms, level) = (self.effects.now, self.clock_ms(), self.level());
        let Some(seat) = &mut self.seat else { return Ok(()) };
        seat.raft.set_room(self.storage.has_room());
        if !seat.raft.has_room() {
            self.finish(number, Err(StrongError::Full));
            return Ok(());
        }
        let Some(Open { query: StrongQuery::Transact { name, transaction }, .. }) = self.requests.open.get(&number)
        else {
            return Ok(());
        };
        let (name, mut transaction, is_stalled) = (*name, transaction.clone(), seat.health.stalled_until.is_some());
        if is_stalled {
            self.requests.waiting.push(number);
        } else if self.admit(number, &mut transaction)? {
            let command = Command { level, clock_ms, action: Action::Transact { name, transaction } };
            let command = Payload::Command(crate::wire::encode(&command).into());
            match self.seat.as_mut().and_then(|seat| seat.raft.propose(now, command)) {
                Some(entry) => self.requests.propose(number, entry),
                // Leadership is being handed over.
                None => self.requests.waiting.push(number),
            }
        }
        Ok(())
    }

    pub(super) fn answer_applied(&mut self, number: Number, result: Applied, clock_ms: u64) {
        let reply = match result {
            Applied::Nothing => return,
            Applied::Superseded => Err(StrongError::Superseded),
            Applied::Outcome(Err(error)) => Err(StrongError::Transaction(error)),
            Applied::Corrupt => Err(StrongError::Corrupt { key: None }),
            Applied::Outcome(Ok(mut outcome)) => {
                if let Some(Open { query: StrongQuery::Transact { transaction, .. }, .. }) =
                    self.requests.open.get(&number)
                {
                    hide_added_deletes(&mut outcome, transaction);
                }
                Ok(StrongAnswer { revision: outcome.revision, clock_ms, found: Found::Outcome(outcome) })
            }
        };
        self.finish(number, reply);
    }
}
