//! The commands that a connection has queued since `MULTI`, and the keys that it watches.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::limits::PROGRAM_KEYS_MAX;
use quorate_core::transaction::{StrongKey, Watched};
use quorate_redis::Error;
use quorate_redis::key::database_number;

use crate::redis::commands::command::Scope;
use crate::redis::commands::table::Known;
use crate::redis::protocol::parser::memory_of;

/// The commands since `MULTI`.
pub(crate) struct Queue {
    pub(crate) commands: Vec<(Known, Vec<Bytes>)>,
    /// The database that the next command will run in.
    pub(crate) database: u8,
    /// True if a command was rejected, so that `EXEC` fails.
    pub(crate) is_aborted: bool,
    pub(crate) bytes: usize,
}

impl Queue {
    pub(crate) const fn new(database: u8) -> Self {
        Self { commands: Vec::new(), database, is_aborted: false, bytes: 0 }
    }

    pub(crate) fn push(&mut self, known: Known, args: Vec<Bytes>, bytes_max: usize) -> Result<(), Error> {
        if matches!(known, Known::Server(command) if command.scope != Scope::Connection) {
            let name = known.name();
            return Err(Error::new(format_args!(
                "Command not allowed inside a transaction: send '{name}' outside MULTI"
            )));
        }
        if self.is_aborted {
            return Ok(());
        }
        self.bytes += memory_of(&args);
        if self.bytes > bytes_max {
            return Err(Error::new(format_args!("the transaction exceeds the limit of {bytes_max} bytes: split it")));
        }
        if known.name() == "select" {
            self.database = database_number(&args[1]).unwrap_or(self.database);
        }
        self.commands.push((known, args));
        Ok(())
    }

    pub(crate) fn abort(&mut self) {
        *self = Self { is_aborted: true, ..Self::new(self.database) };
    }
}

/// The keys that guard the next `EXEC`.
#[derive(Default)]
pub(crate) struct Watches {
    keys: BTreeMap<StrongKey, Watched>,
    /// True if a `WATCH` has failed. A client that pipelines has sent `EXEC` already, which must not run unguarded.
    pub(crate) is_broken: bool,
    pub(crate) bytes: usize,
}

impl Watches {
    /// Returns the distinct keys that are not watched yet.
    pub(crate) fn new_among(&self, keys: &[StrongKey]) -> Result<Vec<StrongKey>, Error> {
        let mut new: Vec<_> = keys.iter().filter(|key| !self.keys.contains_key(key)).cloned().collect();
        new.sort_unstable();
        new.dedup();
        if self.keys.len() + new.len() > PROGRAM_KEYS_MAX {
            return Err(Error::new(format_args!("a connection may watch at most {PROGRAM_KEYS_MAX} keys")));
        }
        Ok(new)
    }

    pub(crate) fn add(&mut self, watched: Vec<Watched>) {
        for watched in watched {
            self.bytes += watched.key.as_bytes().len() + size_of::<(StrongKey, Watched)>();
            self.keys.insert(watched.key.clone(), watched);
        }
    }

    pub(crate) fn into_keys(self) -> Vec<Watched> {
        self.keys.into_values().collect()
    }
}
