//! The cases in which a check tolerates what would otherwise be a violation. Each quotes the sentence of the manual
//! that permits it, and is counted, so that a sweep can fail if its checks excuse too much.
//!
//! A quotation is necessary, but not enough. An exemption must follow from a limit that no such store can avoid, and
//! cover only the writes that this limit affects. Anything else is a fault, to be fixed in the protocol.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use quorate_core::id::Key;

macro_rules! exemptions {
    ($($variant:ident, $name:literal, $page:literal: $sentence:literal;)*) => {
        /// A reason to tolerate a violation, or to skip a check.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Exemption {
            $(#[doc = $sentence] $variant,)*
        }

        impl Exemption {
            const ALL: &[(Self, &str)] = &[$((Self::$variant, $name),)*];
            #[cfg(test)]
            const CITATIONS: &[(Self, &str, &str, &str)] =
                &[$((Self::$variant, $page, include_str!(concat!("../../../../docs/", $page)), $sentence),)*];
        }
    };
}

exemptions! {
    // Safety: what a client may see. These quote the guarantees to users.
    UnknownOutcome, "unknown_outcome", "consistency.md": "The write may still take effect.";
    SloppyQuorum, "sloppy_quorum", "consistency.md":
        "by default, a read is not guaranteed to see an acknowledged write";
    RemovedNode, "removed_node", "consistency.md": "it may serve stale reads to the clients on its side";
    Retry, "retry", "consistency.md": "All attempts count as a single write.";
    LateDuplicate, "late_duplicate", "consistency.md": "A retry that is not recognised is a new write.";
    OpenLease, "open_lease", "consistency.md": "A write may take effect for 100 ms after its node has read it";
    LastWriterWins, "last_writer_wins", "consistency.md":
        "of two concurrent writes, one is acknowledged but never seen";
    ClockSkew, "clock_skew", "consistency.md":
        "TTLs, last-writer-wins and the ten-minute window of an idempotency key depend on wall clocks";
    LostStore, "lost_store", "consistency.md": "it survives the loss of up to W-1 of those stores";
    ListedContext, "listed_context", "consistency.md": "the read sees that write or a later one";
    LateTtlChange, "late_ttl_change", "crdts.md":
        "A TTL that is extended on one side of a partition can bring back a key that had expired on the other.";
    SecondDot, "second_dot", "consistency.md": "All attempts count as a single write.";
    UnknownRegion, "unknown_region", "regions.md": "may arrive only by anti-entropy";
    ForcedLayout, "forced_layout", "regions.md": "That loses the writes which it had not yet replicated";
    ForcedRecovery, "forced_recovery", "recovery.md": "Writes that only the lost voters held are lost.";
    SuspectReplica, "suspect_replica", "strong-keys.md": "A corrupt replica [is repaired from the others]";
    MostClocksJump, "most_clocks_jump", "strong-keys.md":
        "If most clocks jump while their nodes are down, TTLs are off by that jump.";
    ShortHistory, "short_history", "strong-keys.md": "5 s while disks are full";
    AbsentWatchedKey, "absent_watched_key", "redis.md": "It does abort if a watched key is absent";
    RecentExpiry, "recent_expiry", "change-feed.md": "the new merged value is an entry within 20 s";
    LostUnacknowledged, "lost_unacknowledged", "change-feed.md":
        "a write that was never acknowledged, and is then lost with all its replicas";
    TrimmedSloppyWrite, "trimmed_sloppy_write", "change-feed.md": "Such a write can also be missed without a `410`";

    // Progress, cost and the size of histories. These excuse no wrong result; see `BOUNDS` in the tests.
    Overload, "overload", "limits.md": "`429 overloaded` means that nothing was changed.";
    RecentFault, "recent_fault", "testing.md":
        "Requests to a connected majority stop failing within 5 s plus 40 hops of the last fault.";
    SlowPrograms, "slow_programs", "testing.md":
        "is checked only while a hop takes at most 50 ms and evaluators respond in time";
    StalledClock, "stalled_clock", "testing.md": "The bound is extended by any time with slow links or disks";
    Rescan, "rescan", "testing.md": "except during a listing, a repair or the recovery from a fault";
    Restart, "restart", "design.md": "the coordinator crashes before its own fsync";
    LostWrite, "lost_write", "design.md": "As long as no store loses a write, each actor has a single range.";
    Collected, "collected", "design.md": "garbage collection has closed the gaps between them";
    Unchecked, "unchecked", "testing.md": "A history beyond these limits is not checked in full.";
}

/// How many histories of one kind an exemption has excused in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Excused {
    /// The name of the exemption.
    pub exemption: &'static str,
    /// The kind of history: `plain keys`, `CRDT keys` or `strong requests`.
    pub kind: &'static str,
    /// The number of histories in which it has suppressed a violation or skipped a check.
    pub count: usize,
    /// The number of histories of this kind; at least one.
    pub total: usize,
}

/// The uses of exemptions in a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Excuses {
    keys: BTreeSet<(Exemption, Key)>,
    strong: BTreeMap<Exemption, usize>,
    pub(super) strong_requests: usize,
}

impl Excuses {
    pub(super) fn note(&mut self, exemption: Exemption, key: &Key) {
        self.keys.insert((exemption, key.clone()));
    }

    /// Returns true if one of the exemptions applies to a violation on a key, and counts the first that does.
    pub(super) fn excuse(&mut self, key: &Key, exemptions: &[(Exemption, bool)]) -> bool {
        first_applicable(exemptions).inspect(|exemption| self.note(*exemption, key)).is_some()
    }

    /// Like [`Self::excuse`], for the strong keys.
    pub(super) fn excuse_strong(&mut self, exemptions: &[(Exemption, bool)]) -> bool {
        first_applicable(exemptions).inspect(|exemption| *self.strong.entry(*exemption).or_default() += 1).is_some()
    }

    pub(super) fn prune(&mut self, gone: &BTreeSet<Key>) {
        self.keys.retain(|(_, key)| !gone.contains(key));
    }
}

fn first_applicable(exemptions: &[(Exemption, bool)]) -> Option<Exemption> {
    exemptions.iter().find(|(_, applies)| *applies).map(|(exemption, _)| *exemption)
}

impl Excuses {
    /// Returns a row for each exemption and each kind of history that the run has. `written` says for each key whether
    /// it is a CRDT, and `is_full` whether the history has overflowed.
    pub(super) fn rows(&self, written: &BTreeMap<&Key, bool>, is_full: bool) -> Vec<Excused> {
        let Self { keys, strong, strong_requests } = self;
        let mut rows = Vec::new();
        for (kind, is_crdt) in [("plain keys", false), ("CRDT keys", true)] {
            let total = written.values().filter(|own| **own == is_crdt).count();
            rows.extend(Exemption::ALL.iter().map(|&(of, exemption)| {
                let count = match of {
                    Exemption::Unchecked if is_full => total,
                    _ => keys.iter().filter(|(used, key)| *used == of && written.get(key) == Some(&is_crdt)).count(),
                };
                Excused { exemption, kind, count, total }
            }));
        }
        rows.extend(Exemption::ALL.iter().map(|&(of, exemption)| {
            let count = strong.get(&of).map_or(0, |count| *count.min(strong_requests));
            Excused { exemption, kind: "strong requests", count, total: *strong_requests }
        }));
        rows.retain(|row| row.total > 0);
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_exemption_quotes_the_manual() {
        for (_, page, text, sentence) in Exemption::CITATIONS {
            let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(text.contains(sentence), "{page} no longer says: {sentence}");
        }
    }

    /// The exemptions from bounds on time and size, which the design and the simulator set themselves.
    const BOUNDS: [Exemption; 8] = [
        Exemption::RecentFault,
        Exemption::SlowPrograms,
        Exemption::StalledClock,
        Exemption::Rescan,
        Exemption::Restart,
        Exemption::LostWrite,
        Exemption::Collected,
        Exemption::Unchecked,
    ];

    #[test]
    fn an_exemption_from_safety_quotes_a_page_for_users() {
        for (exemption, page, ..) in Exemption::CITATIONS {
            let is_for_users = !["testing.md", "design.md", "contributing.md"].contains(page);
            assert!(is_for_users || BOUNDS.contains(exemption), "{exemption:?} quotes {page}");
        }
    }
}
