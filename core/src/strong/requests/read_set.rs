//! Reads the keys of the programs that are evaluated together.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::limits;
use crate::storage::{Storage, StorageError};
use crate::strong::state_machine::Map;
use crate::transaction::{Item, KeyVersion, Program, Stored, StrongKey};

/// The reason why a program's keys could not be read.
pub(super) enum Unread {
    /// With those of the earlier programs, they exceed the limits of one log entry.
    TooLarge,
    Failed(StrongKey, StorageError),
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
        (map, storage): (&Map, &S),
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
            has_changed = version != watched.version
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
