//! Watches of strong keys, and the revisions at which they resume.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use core::time::Duration;

use quorate_core::time::Time;
use quorate_core::transaction::{KeyRange, Revision, StrongQuery};

/// The timeout of a watch, as the HTTP server sets it.
pub(crate) const WATCH_TIMEOUT: Duration = Duration::from_secs(10);

/// The revisions that clients have seen.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeenRevisions {
    /// The last revision of each client, at which its watches resume.
    last: BTreeMap<String, Revision>,
    /// The recent increases of the newest revision over all clients, with their times.
    newest: VecDeque<(Time, Revision)>,
}

impl SeenRevisions {
    pub(crate) fn note(&mut self, now: Time, client: &str, revision: Revision) {
        self.last.insert(client.into(), revision);
        if self.newest.back().is_none_or(|(_, newest)| *newest < revision) {
            self.newest.push_back((now, revision));
        }
        while self.newest.get(1).is_some_and(|(at, _)| *at + WATCH_TIMEOUT < now) {
            self.newest.pop_front();
        }
    }

    pub(super) fn last_of(&self, client: &str) -> Option<Revision> {
        self.last.get(client).copied()
    }

    pub(crate) fn note_force(&mut self) {
        self.newest.clear();
    }

    pub(crate) fn newest_at(&self, time: Time) -> Option<Revision> {
        let earlier = self.newest.partition_point(|(at, _)| *at <= time);
        self.newest.get(earlier.checked_sub(1)?).map(|(_, revision)| *revision)
    }
}

/// Returns the key range of a watch and the revision that it has reached; `None` for other requests.
pub(crate) const fn watched(query: &StrongQuery) -> Option<(&KeyRange, Option<Revision>)> {
    match query {
        StrongQuery::Watch { range, since } => Some((range, *since)),
        StrongQuery::Events { range, since, .. } => Some((range, Some(*since))),
        _ => None,
    }
}

/// Returns the request that resumes a watch after a revision; `None` for other requests.
pub(crate) fn resumed(query: &StrongQuery, since: Revision) -> Option<StrongQuery> {
    let mut query = query.clone();
    match &mut query {
        StrongQuery::Watch { since: next, .. } => *next = Some(since),
        StrongQuery::Events { since: next, .. } => *next = since,
        _ => return None,
    }
    Some(query)
}
