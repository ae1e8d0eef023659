//! One node's settings for Raft and for the history of the strong keys. Nodes may differ: no value affects safety.

use core::ops::RangeInclusive;
use core::time::Duration;

use crate::limits;

/// The timing of Raft, the size of its log, and the retention of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftSettings {
    /// The interval between the leader's heartbeats. Defaults to 100 ms.
    pub heartbeat_interval: Duration,
    /// The minimum election timeout; the maximum is twice as long. Defaults to 500 ms.
    pub election_timeout: Duration,
    /// The size of the log above which a lagging follower gets a snapshot instead. Defaults to 32 MiB.
    pub log_bytes: usize,
    /// The time for which old revisions stay readable. Defaults to ten minutes.
    pub history: Duration,
}

/// The setting that is out of range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RaftSettingsError {
    /// The heartbeat interval is out of range.
    #[error("the heartbeat interval must be {:?} to {:?}", .0.start(), .0.end())]
    HeartbeatInterval(RangeInclusive<Duration>),
    /// The election timeout is out of range.
    #[error("the election timeout must be {:?} (two heartbeat intervals) to {:?}", .0.start(), .0.end())]
    ElectionTimeout(RangeInclusive<Duration>),
    /// The log size is out of range.
    #[error("the log size must be {}MiB to {}MiB", .0.start() >> 20, .0.end() >> 20)]
    LogBytes(RangeInclusive<usize>),
    /// The retention of the history is out of range.
    #[error("the history must last {}s to {}h", .0.start().as_secs(), .0.end().as_secs() / 3_600)]
    History(RangeInclusive<Duration>),
}

impl Default for RaftSettings {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(100),
            election_timeout: Duration::from_millis(500),
            log_bytes: 32 * 1_024 * 1_024,
            history: Duration::from_mins(10),
        }
    }
}

impl RaftSettings {
    /// Checks that every setting is in range.
    ///
    /// # Errors
    /// [`RaftSettingsError`] for the first one that is not.
    pub fn validate(&self) -> Result<(), RaftSettingsError> {
        use RaftSettingsError::{ElectionTimeout, HeartbeatInterval, History, LogBytes};
        within(self.heartbeat_interval, limits::RAFT_HEARTBEAT_INTERVALS).map_err(HeartbeatInterval)?;
        let timeouts = self.heartbeat_interval * 2..=limits::RAFT_ELECTION_TIMEOUT_MAX;
        within(self.election_timeout, timeouts).map_err(ElectionTimeout)?;
        within(self.log_bytes, limits::RAFT_LOG_SIZES).map_err(LogBytes)?;
        within(self.history, limits::STRONG_HISTORY_RETENTIONS).map_err(History)
    }

    /// Returns a time within which a quorum elects a leader: the longest timeout, and a margin for the votes.
    pub(crate) fn election_time(&self) -> Duration {
        self.election_timeout * 2 + Duration::from_secs(2)
    }
}

fn within<T: PartialOrd>(value: T, range: RangeInclusive<T>) -> Result<(), RangeInclusive<T>> {
    if range.contains(&value) { Ok(()) } else { Err(range) }
}
