//! The cost bounds: the size of a response, a message, a step and the history, the request slots, and the tombstones
//! that scans walk over.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use core::time::Duration;

use quorate_core::storage::{Space, SpaceClass};
use quorate_core::time::Time;
use quorate_core::transaction::{OpResult, ResponsePayload, Revision, Stored, StrongResponse};

use super::conditions::Conditions;
use super::log::Log;
use crate::check::checker::Checker;
use crate::check::exemption::Exemption;
use crate::check::invariant::Invariant;
use crate::clients::StrongClients;
use crate::world::{Cluster, Host, HostIndex, StepCost};

const MIB: usize = 1_024 * 1_024;
/// The maximum size of the values in one response, and of one message. The changes buffered during a snapshot arrive in
/// one message.
const MESSAGE_BYTES_MAX: usize = 8 * MIB;
/// The maximum size of the rows that one step reads and writes.
const STEP_BYTES_MAX: usize = 32 * MIB;
/// The period over which scanned tombstones are summed.
const PERIOD: Duration = Duration::from_secs(10);
/// The number of times that a node may walk over all its tombstones per period. The scrub and each snapshot do so once.
const WALKS_MAX: usize = 12;
/// The number of tombstones that it may walk over in addition.
const TOMBSTONES_FREE: usize = 2_000;
/// The idle time after which the history and the idempotency keys must be gone: ten minutes, plus time to remove them.
const EMPTY_AFTER: Duration = Duration::from_mins(13);
/// The bytes that a replica may still use then, beyond twice its keys and values.
const OVERHEAD_BYTES: usize = 16 * 1_024;
/// The bytes that a key needs besides its name and value.
const KEY_OVERHEAD_BYTES: usize = 64;
/// The number of open client requests from which the nodes' request slots are checked.
const COUNTED_FROM: usize = 50;

/// The costs so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Costs {
    period_began: Time,
    /// For each node in this period: the tombstones that it has walked over, and its peak number of tombstones.
    tombstones: BTreeMap<HostIndex, (usize, usize)>,
    /// The time until which a listing may be in progress. A listing walks over the tombstones of its range.
    pub(super) listed_at: Option<Time>,
    /// The last time at which a client wrote, or a key expired; `None` once the replicas were measured.
    pub(super) changed_at: Option<Time>,
    revision: Revision,
}

impl Costs {
    /// Checks the steps that a node has taken in the last second.
    pub(crate) fn check_cost(&mut self, cluster: &Cluster, checker: &mut Checker, host: HostIndex, cost: StepCost) {
        let Some(strong) = cluster.hosts[host].strong() else { return };
        let (walked, most) = self.tombstones.entry(host).or_default();
        (*walked, *most) = (*walked + cost.tombstones, strong.storage().tombstones().max(*most));
        if cost.bytes > STEP_BYTES_MAX {
            exceeds(cluster, checker, host, &format!("read and wrote {} bytes in one step", cost.bytes));
        }
    }

    pub(super) fn check_scans(&mut self, cluster: &Cluster, checker: &mut Checker, conditions: &Conditions) {
        if cluster.now < self.period_began + PERIOD {
            return;
        }
        let began = core::mem::replace(&mut self.period_began, cluster.now);
        let tombstones = core::mem::take(&mut self.tombstones);
        // A node that starts, or repairs its replica, rereads all of it.
        let is_steady = conditions.disturbed_at < began && self.listed_at.is_none_or(|at| at < began);
        for (host, (walked, most)) in tombstones {
            // A compaction may remove these before the next period's first sample, but after a scan.
            let now = cluster.hosts[host].strong().map_or(0, |strong| strong.storage().tombstones());
            self.tombstones.insert(host, (0, now));
            let rescans = !is_steady || conditions.has_suspect_replica(cluster, host);
            if walked > WALKS_MAX * most + TOMBSTONES_FREE
                && !checker.excuses.excuse_strong(&[(Exemption::Rescan, rescans)])
            {
                let what = format!("has {most} tombstones, and its scans walked over {walked} in {PERIOD:?}");
                exceeds(cluster, checker, host, &what);
            }
        }
    }

    /// Checks that a cluster that has been idle for long enough stores little besides its keys.
    pub(super) fn check_history(
        &mut self,
        cluster: &Cluster,
        checker: &mut Checker,
        log: &Log,
        conditions: &Conditions,
    ) {
        let revision = log.model.revision();
        if core::mem::replace(&mut self.revision, revision) != revision {
            self.changed_at = Some(cluster.now);
        }
        let is_over =
            |at: &mut Time| conditions.is_smooth && conditions.disturbed_at.max(*at) + EMPTY_AFTER <= cluster.now;
        if self.changed_at.take_if(is_over).is_none() {
            return;
        }
        let keys = log.model.now().iter();
        let live: usize =
            keys.map(|(key, stored)| key.as_bytes().len() + stored.value.bytes.len() + KEY_OVERHEAD_BYTES).sum();
        let size = |host: &Host| -> Option<usize> {
            Some(host.strong()?.storage().memory().rows(Space::Strong).map(|(key, row)| key.len() + row.len()).sum())
        };
        let largest = cluster.hosts.iter().enumerate().filter_map(|(host, machine)| Some((size(machine)?, host))).max();
        if let Some((bytes, host)) = largest.filter(|(bytes, _)| *bytes > 2 * live + OVERHEAD_BYTES) {
            let what = format!("keeps {bytes} bytes for {live} bytes of keys, after {EMPTY_AFTER:?} without a change");
            exceeds(cluster, checker, host, &what);
        }
    }
}

/// Describes a response that is too large.
pub(super) fn oversized(response: &StrongResponse) -> Option<String> {
    let size = |stored: &Stored| stored.value.bytes.len();
    let result = |done: &OpResult| match done {
        OpResult::Found(Some(stored)) => size(stored),
        OpResult::Reply(reply) => reply.len(),
        _ => 0,
    };
    let bytes = match &response.found {
        ResponsePayload::Keys(page) => page.keys.iter().map(|(_, stored)| size(stored)).sum(),
        ResponsePayload::Values(values) => values.iter().flatten().map(size).sum(),
        ResponsePayload::Outcome(outcome) => outcome.results.iter().map(result).sum(),
        ResponsePayload::Changes(changes) | ResponsePayload::Events { changes, .. } => {
            changes.iter().flat_map(|(_, keys)| keys).flat_map(|(_, stored)| stored).map(size).sum()
        }
        _ => 0,
    };
    (bytes > MESSAGE_BYTES_MAX).then(|| format!("the response has {bytes} bytes of values"))
}

fn exceeds(cluster: &Cluster, checker: &mut Checker, host: HostIndex, what: &str) {
    let detail = format!("{} {what}", cluster.host_name(host));
    checker.breaks(Invariant::StrongCostsAreBounded, cluster.now, detail);
}

/// Checks the size of a message about the strong keys.
pub(crate) fn check_message(cluster: &Cluster, checker: &mut Checker, from: HostIndex, bytes: usize) {
    if bytes > MESSAGE_BYTES_MAX {
        exceeds(cluster, checker, from, &format!("sent a message of {bytes} bytes"));
    }
}

/// Checks that a request takes one slot on a node, however often it is forwarded. Otherwise watchers could starve
/// writes.
pub(super) fn check_slots(
    cluster: &Cluster,
    checker: &mut Checker,
    clients: &StrongClients,
    log: &Log,
    conditions: &Conditions,
) {
    let open = clients.open.len();
    if open < COUNTED_FROM {
        return;
    }
    let taken = |host: HostIndex| Some((usize::try_from(cluster.hosts[host].strong()?.status().requests).ok()?, host));
    let Some((taken, host)) = (0..cluster.hosts.len()).filter_map(taken).max() else { return };
    if taken > open + open / 2 && conditions.must_serve(cluster, log, host, cluster.now, SpaceClass::Values) {
        let what = format!("reports {taken} requests in flight, though clients have only {open}");
        exceeds(cluster, checker, host, &what);
    }
}
