//! The replica of a group that a recovery has replaced. The new group starts with a single replica, so the other nodes
//! keep their old ones, without a vote, until they have the new one. If that single replica is lost meanwhile, another
//! recovery can use them.

use core::time::Duration;

use super::salvaged::{RETIRED, Salvaged, SalvagedRow};
use crate::id::GroupId;
use crate::planted::Planted;
use crate::raft::RaftConfiguration;
use crate::storage::{Space, Storage, StorageError};
use crate::strong::state_machine::{decode, if_readable};
use crate::time::Time;

/// The time for which a non-member of the new group keeps its old replica, once that group has a leader.
const RETENTION: Duration = Duration::from_secs(600);

/// A replica of a replaced group.
#[derive(Clone, Debug)]
pub(super) struct Retired {
    pub(super) replica: Salvaged,
    /// The time of the first message from the leader of a later group.
    superseded_at: Option<Time>,
}

impl Retired {
    pub(super) fn read<S: Storage>(storage: &S, bugs: Planted) -> Result<Option<Self>, StorageError> {
        let row = storage.get(Space::Meta, RETIRED).and_then(|row| row.map(|row| decode(&row)).transpose());
        let Some(row): Option<SalvagedRow> = if_readable(row)?.flatten() else { return Ok(None) };
        Ok(Salvaged::of(storage, row, &RaftConfiguration::default(), bugs)?
            .map(|replica| Self { replica, superseded_at: None }))
    }

    /// Records that the leader of a group has announced itself. Returns true if the retention has ended.
    pub(super) fn note_leader(&mut self, now: Time, group: GroupId) -> bool {
        self.replica.report.group != group && now.since(*self.superseded_at.get_or_insert(now)) >= RETENTION
    }
}
