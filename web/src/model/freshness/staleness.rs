//! Detects stale reads: finds the newest write that a read should see, and checks whether it did.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::event::OperationKind;
use quorate_core::time::Time;
use quorate_core::view::{AbsenceView, OperationView, OutcomeView};

/// The freshness of a read, relative to the newest write acknowledged before it started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sight {
    /// The time from that acknowledgement to the start of the read.
    pub(crate) after: Duration,
    /// True if the read saw neither that write nor a newer one.
    pub(crate) is_stale: bool,
}

impl Sight {
    /// Computes the freshness of a read. Returns `None` if there is no write that it should see.
    #[must_use]
    pub(crate) fn of(read: &OperationView, operations: &BTreeMap<u64, OperationView>) -> Option<Self> {
        let (write, is_shown) = write_before(read, operations)?;
        Some(Self { after: read.started_at.since(write.ended_at?), is_stale: !is_shown })
    }

    /// Returns true if a read is stale: it missed a write that was acknowledged before it started.
    #[must_use]
    pub(crate) fn is_old(read: &OperationView, operations: &BTreeMap<u64, OperationView>) -> bool {
        Self::of(read, operations).is_some_and(|sight| sight.is_stale)
    }
}

/// Returns the newest write concurrent with a read, and whether the read saw it. Both outcomes are correct.
pub(crate) fn write_meanwhile<'a>(
    read: &OperationView,
    operations: &'a BTreeMap<u64, OperationView>,
) -> Option<(&'a OperationView, bool)> {
    let Some(OutcomeView::Found(found)) = &read.outcome else { return None };
    let responded = read.ended_at.filter(|_| is_comparable(read, operations))?;
    let overlaps = |write: &&OperationView| {
        write.shares_key(read)
            && write.operation != OperationKind::Get
            && write.started_at < responded
            && write.ended_at.is_none_or(|ended| ended > read.started_at)
            && matches!(write.outcome, None | Some(OutcomeView::Written))
    };
    let write = operations.values().filter(overlaps).max_by_key(|write| write.started_at)?;
    let is_shown = match (&write.value, write.operation) {
        (Some(value), _) => found.contains(value),
        (None, OperationKind::Delete) => found.is_empty(),
        // A real cluster does not report values.
        (None, _) => return None,
    };
    Some((write, is_shown))
}

/// Returns the newest write acknowledged before a read started, and whether the read saw it or a newer one.
pub(crate) fn write_before<'a>(
    read: &OperationView,
    operations: &'a BTreeMap<u64, OperationView>,
) -> Option<(&'a OperationView, bool)> {
    let Some(OutcomeView::Found(found)) = &read.outcome else { return None };
    if !is_comparable(read, operations) {
        return None;
    }
    let of_kind = |kind| operations.values().filter(move |other| other.shares_key(read) && other.operation == kind);
    let writes = || of_kind(OperationKind::Put);
    // A real cluster does not report values, so its writes are skipped.
    let acknowledged = writes().filter(|write| write.outcome == Some(OutcomeView::Written) && write.value.is_some());
    let last = acknowledged
        .filter(|write| write.ended_at.is_some_and(|ended| ended <= read.started_at))
        .max_by_key(|write| write.started_at)?;
    let is_shown = |write: &OperationView| write.value.as_ref().is_some_and(|value| found.contains(value));
    let is_newer = |write: &&OperationView| write.ended_at.is_none_or(|ended| Some(ended) >= last.ended_at);
    // After a delete, even one that may have failed, or after expiry, the read need not return the value.
    let is_deleted = of_kind(OperationKind::Delete).any(|delete| delete.started_at >= last.started_at);
    let read_at = read.ended_at?;
    let has_expired = read.absence == Some(AbsenceView::Ended) || expires_at(last).is_some_and(|at| at <= read_at);
    (!is_deleted && !has_expired).then(|| (last, writes().filter(is_newer).any(is_shown)))
}

/// Returns true for a read whose values can be compared with those written. After a change they cannot, because it
/// merges with other writes.
fn is_comparable(read: &OperationView, operations: &BTreeMap<u64, OperationView>) -> bool {
    let is_change = |other: &OperationView| other.is_change && other.shares_key(read);
    read.operation == OperationKind::Get && read.crdt_type.is_none() && !operations.values().any(is_change)
}

/// Returns when a written value expires, by true time rather than a node's clock.
pub(crate) fn expires_at(write: &OperationView) -> Option<Time> {
    let expiry = write.deadline?;
    let left_ms = expiry.deadline_ms.saturating_add_signed(expiry.clock_ahead_ms).saturating_sub(expiry.clock_ms);
    Some(write.ended_at? + Duration::from_millis(left_ms))
}
