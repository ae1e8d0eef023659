//! Logs each Raft leader of the strong keys, and the loss and return of their quorum.

use std::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::raft::Term;
use quorate_core::strong::KnownLeadership;
use quorate_core::time::Time;

/// A lack of a leader is an outage once it has lasted this long, and for [`ELECTION_TIMEOUTS`].
const OUTAGE_MIN: Duration = Duration::from_secs(5);
/// The election timeouts that two rounds of an election may take.
const ELECTION_TIMEOUTS: u32 = 4;

/// What the log says about the leader.
#[derive(Debug)]
pub(crate) struct LeaderLog {
    outage_after: Duration,
    logged: Option<(NodeId, Term)>,
    /// Since when this node has been a voter without a leader.
    missing_since: Option<Time>,
    is_outage: bool,
}

impl LeaderLog {
    pub(crate) fn new(election_timeout: Duration) -> Self {
        let outage_after = OUTAGE_MIN.max(ELECTION_TIMEOUTS * election_timeout);
        Self { outage_after, logged: None, missing_since: None, is_outage: false }
    }

    /// Logs what has changed since the last call.
    pub(crate) fn update(&mut self, now: Time, leadership: KnownLeadership<'_>) {
        match leadership {
            KnownLeadership::Leader(leader, term) => self.on_leader(now, leader, term),
            KnownLeadership::Election => self.on_election(now),
            KnownLeadership::Unknown if self.is_outage => {}
            KnownLeadership::Unknown => self.missing_since = None,
        }
    }

    fn on_leader(&mut self, now: Time, leader: &NodeId, term: Term) {
        if self.logged.as_ref().is_none_or(|(node, logged_term)| node != leader || *logged_term != term) {
            tracing::info!("{leader} is the Raft leader in term {}", term.0);
            self.logged = Some((leader.clone(), term));
        }
        if let Some(since) = self.missing_since.take()
            && std::mem::take(&mut self.is_outage)
        {
            tracing::info!("the strong keys have a quorum again, after {} s", now.since(since).as_secs());
        }
    }

    fn on_election(&mut self, now: Time) {
        let missing_for = now.since(*self.missing_since.get_or_insert(now));
        if missing_for >= self.outage_after && !self.is_outage {
            self.is_outage = true;
            tracing::error!(
                "the strong keys have lost their quorum: this node has had no Raft leader for {} s. Start or \
                 reconnect the voters that `quorate strong status` lists",
                missing_for.as_secs()
            );
        }
    }
}
