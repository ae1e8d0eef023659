//! The choices that an operator makes for a store: its engine and its durability.

use std::fmt;
use std::time::Duration;

/// The storage engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageKind {
    /// On disk, in a log-structured merge tree.
    Lsm,
    /// On disk, in one file of copy-on-write B-trees.
    Btree,
    /// In memory only: data is lost on restart.
    Memory,
}

impl StorageKind {
    /// Returns the name used on the command line.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Lsm => "lsm",
            Self::Btree => "btree",
            Self::Memory => "memory",
        }
    }
}

/// The point at which a write is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// After an fsync, which concurrent writes share.
    Sync,
    /// Once the operating system has the write, so it survives a process crash. An fsync at this interval, from 1 ms to
    /// 1 h, makes it survive a power failure.
    Interval(Duration),
    /// Once the operating system has the write. Data is fsynced only at shutdown.
    Os,
}

impl fmt::Display for Durability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sync => f.write_str("sync"),
            Self::Interval(duration) => write!(f, "interval:{}", humantime::format_duration(*duration)),
            Self::Os => f.write_str("os"),
        }
    }
}
