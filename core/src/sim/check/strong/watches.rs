//! Checks the guarantees about watches: they deliver promptly, and end on a node without a leader.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use super::responses::ResponseContext;
use crate::sim::check::exemption::{Excuses, Exemption};
use crate::sim::clients::watched;
use crate::storage::Room;
use crate::time::Time;
use crate::transaction::Found;

/// The time within which a watch must end on a node without a leader.
const ENDS_WITHIN: Duration = Duration::from_secs(5);
/// The time within which a watch must get an acknowledged change, however far behind it is.
const DELIVERED_WITHIN: Duration = Duration::from_millis(500);
/// The extra hops allowed for a delivery.
const DELIVERY_HOPS: u32 = 6;

/// Describes a late response to a watch, if it is one.
pub(super) fn check_watch(context: ResponseContext<'_>, excuses: &mut Excuses) -> Option<String> {
    let ResponseContext { cluster, clients, log, conditions, host, asked, reply, replied_at } = context;
    let (range, since) = watched(&asked.query)?;
    let unchanged_since = conditions.disturbed_at.max(conditions.reconfigured_at);
    let is_idle = matches!(reply, Ok(answer) if matches!(&answer.found, Found::Changes(changes) | Found::Events { changes, .. } if changes.is_empty()));
    // A single poll may start far behind, and any replica can report progress through its own history.
    let catches_up = asked.id.is_some() && reply.as_ref().is_ok_and(|answer| Some(answer.revision) > since);
    // A client stays with a node that reports no changes.
    let open_since = if is_idle && !catches_up { unchanged_since } else { unchanged_since.max(asked.sent.at) };
    if replied_at > open_since + ENDS_WITHIN && conditions.is_in_minority(cluster, log, host) {
        return Some(format!("the watch was still open, although the node has had no leader since {unchanged_since}"));
    }
    let due_before = Time::ZERO + replied_at.since(Time::ZERO + DELIVERED_WITHIN + cluster.hop() * DELIVERY_HOPS);
    let due = clients.revisions.newest_at(due_before).filter(|_| asked.sent.at < due_before)?;
    let since = since.filter(|since| *since < due && *since >= log.model.floor)?;
    let (revision, _) = log.changes(range, since, due).into_iter().next()?;
    let must_serve = conditions.must_serve(cluster, log, host, asked.sent.at, Room::Tombstones);
    (!excuses.excuse_strong(&[(Exemption::RecentFault, !must_serve)])).then(|| {
        format!("the watch from revision {since} waited until {replied_at}, though revision {revision} was due")
    })
}
