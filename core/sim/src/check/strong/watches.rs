//! Checks the guarantees about watches: they deliver promptly, and end on a node without a leader.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use quorate_core::storage::SpaceClass;
use quorate_core::time::Time;
use quorate_core::transaction::ResponsePayload;

use super::responses::ResponseContext;
use crate::check::exemption::{Excuses, Exemption};
use crate::clients::watched;

/// The time within which a watch must end on a node without a leader.
const ENDS_WITHIN: Duration = Duration::from_secs(5);
/// The time within which a watch must get an acknowledged change, however far behind it is.
const DELIVERED_WITHIN: Duration = Duration::from_millis(500);
/// The extra hops allowed for a delivery.
const DELIVERY_HOPS: u32 = 6;

/// Describes a late response to a watch, if it is one.
pub(super) fn check_watch(context: ResponseContext<'_>, excuses: &mut Excuses) -> Option<String> {
    let ResponseContext { cluster, clients, log, conditions, host, request, reply, replied_at } = context;
    let (range, since) = watched(&request.query)?;
    let unchanged_since = conditions.disturbed_at.max(conditions.reconfigured_at);
    let is_idle = matches!(reply, Ok(response) if matches!(&response.found, ResponsePayload::Changes(changes) | ResponsePayload::Events { changes, .. } if changes.is_empty()));
    // A watch may start far behind, and any replica can report progress through its own history, which is finite. The
    // HTTP server rejects such a watch sooner, because it begins with a linearizable read.
    let catches_up = reply.as_ref().is_ok_and(|response| Some(response.revision) > since);
    // A client stays with a node that reports no changes.
    let open_since = if is_idle && !catches_up { unchanged_since } else { unchanged_since.max(request.sent.at) };
    if replied_at > open_since + ENDS_WITHIN && conditions.is_in_minority(cluster, log, host) {
        return Some(format!("the watch was still open, although the node has had no leader since {unchanged_since}"));
    }
    let due_before = Time::ZERO + replied_at.since(Time::ZERO + DELIVERED_WITHIN + cluster.hop() * DELIVERY_HOPS);
    let due = clients.revisions.newest_at(due_before).filter(|_| request.sent.at < due_before)?;
    let since = since.filter(|since| *since < due && *since >= log.model.compaction_revision)?;
    let (revision, _) = log.changes(range, since, due).into_iter().next()?;
    let must_serve = conditions.must_serve(cluster, log, host, request.sent.at, SpaceClass::Tombstones);
    (!excuses.excuse_strong(&[(Exemption::RecentFault, !must_serve)])).then(|| {
        format!("the watch from revision {since} waited until {replied_at}, though revision {revision} was due")
    })
}
