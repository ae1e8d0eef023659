//! Reads many keys at the last revision: for a client, or for the programs that are evaluated together.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::limits;
use crate::planted::planted;
use crate::storage::{Storage, StorageError};
use crate::strong::state_machine::StateMachine;
use crate::transaction::{Item, KeyVersion, Program, Stored, StrongKey};

/// The cost of a key, beyond its value, in the budgets of a step and of memory.
pub(super) const KEY_COST_BYTES: usize = 1_024;

/// The reason why a request's keys could not be read.
pub(super) enum Unread {
    /// They exceed the limits of one response or, with those of the earlier programs, of one log entry.
    TooLarge,
    Failed(StrongKey, StorageError),
}

/// Reads keys whose values total at most `bytes_max`, and at most the limit of a transaction. Also returns the cost.
pub(super) fn read_values<S: Storage>(
    map: &StateMachine,
    storage: &S,
    keys: &[StrongKey],
    bytes_max: u32,
) -> (Result<Vec<Option<Stored>>, Unread>, usize) {
    let (bytes_max, mut bytes) = (limits::TRANSACTION_READ_BYTES_MAX.min(bytes_max as usize), 0);
    let read = |key: &StrongKey| {
        let stored = map.get(storage, key, map.state.revision).map_err(|error| Unread::Failed(key.clone(), error))?;
        bytes += stored.as_ref().map_or(0, |stored| stored.value.bytes.len());
        if bytes > bytes_max { Err(Unread::TooLarge) } else { Ok(stored.filter(|stored| map.is_visible(stored))) }
    };
    let values = keys.iter().map(read).collect();
    (values, bytes + keys.len() * KEY_COST_BYTES)
}

/// The keys of one evaluation.
#[derive(Debug, Default)]
pub(super) struct ReadSet {
    /// The version of each key; `None` if it is absent or has expired.
    pub(super) versions: BTreeMap<StrongKey, Option<KeyVersion>>,
    pub(super) items: BTreeMap<StrongKey, Item>,
    /// The bytes read so far, also for a program that did not fit.
    pub(super) bytes: usize,
}

impl ReadSet {
    /// Adds all keys of a program, or none. Returns true if one of its watched keys has changed.
    pub(super) fn add<S: Storage>(
        &mut self,
        (map, storage): (&StateMachine, &S),
        clock_ms: u64,
        program: &Program,
        keys: &BTreeSet<StrongKey>,
    ) -> Result<bool, Unread> {
        let new: Vec<&StrongKey> = keys.iter().filter(|key| !self.versions.contains_key(key)).collect();
        if !self.versions.is_empty() && !new.is_empty() && self.versions.len() + new.len() > limits::PROGRAM_KEYS_MAX {
            return Err(Unread::TooLarge);
        }
        let mut read = BTreeMap::new();
        for key in new {
            let stored =
                map.get(storage, key, map.state.revision).map_err(|error| Unread::Failed(key.clone(), error))?;
            self.bytes += stored.as_ref().map_or(0, |stored| stored.value.bytes.len());
            self.check_bytes()?;
            read.insert(key, stored.filter(|stored| !map.is_expired(stored, clock_ms)));
        }
        let mut has_changed = false;
        for watched in &program.watched {
            let key = &watched.key;
            let version =
                read.get(key).map_or_else(|| self.versions[key], |stored| stored.as_ref().map(Stored::version));
            let differs = version != watched.version;
            planted!(
                map.bugs,
                WatchIgnoresDeadline,
                differs = version.map(|read| read.revision) != watched.version.map(|watched| watched.revision)
            );
            has_changed = differs
                || version.is_none()
                    && map
                        .has_existed_since(storage, watched, &mut self.bytes)
                        .map_err(|error| Unread::Failed(key.clone(), error))?;
            if has_changed {
                break;
            }
            self.check_bytes()?;
        }
        for (key, stored) in read {
            self.versions.insert(key.clone(), stored.as_ref().map(Stored::version));
            self.items.extend(stored.map(|stored| (key.clone(), stored.into())));
        }
        Ok(has_changed)
    }

    const fn check_bytes(&self) -> Result<(), Unread> {
        if self.bytes > limits::TRANSACTION_READ_BYTES_MAX { Err(Unread::TooLarge) } else { Ok(()) }
    }
}
