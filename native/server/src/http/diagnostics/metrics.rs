//! `/metrics`, in the Prometheus text format. Metrics that are not updated as events happen are sampled here.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use quorate_api::{NodeWarning, RegionStatus};
use quorate_core::id::NodeId;
use quorate_core::membership::State as MemberState;
use quorate_core::node::Node;
use quorate_core::shard::Shard;
use quorate_core::strong::StrongStatus;
use quorate_core::view::{AntiEntropyView, TombstoneGcView};
use quorate_storage::Store;

use crate::diagnosis::{self, regions, roster};
use crate::http::cluster::status::seconds_since;
use crate::http::common::convert::percent;
use crate::http::common::error::ApiError;
use crate::http::common::response;
use crate::http::{App, strong};
use crate::observability::metrics::{self, LookedUp, gauged, set};

/// Returns all metrics.
pub(crate) async fn metrics(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let control = app.runtime.node(ControlNumbers::of).await?;
    let shards = app.runtime.shards(ShardNumbers::of).await?;
    let served = app.served().await?;
    let strong = app.runtime.strong_status().await?;
    let is_ready = diagnosis::not_ready(&app.runtime).await?.is_none();
    let stalled_for = diagnosis::transfer_stalled_for(&app.runtime).await?;
    let indexed_ppm = diagnosis::indexed_ppm(&app.runtime).await?;
    let regions = regions::statuses(&app.runtime).await?;
    let clock_skews = diagnosis::clocks::region_skews_ms(&app.runtime).await?;
    let feed = app.feed_status().await?;
    let warnings = diagnosis::warnings(&app.runtime, app.given.get().cloned().unwrap_or_default()).await?;
    // One scrape at a time, because sampled metrics are reset and then set again.
    let _turn = app.scraping.lock().await;
    let to = &app.metrics.looked_up;
    to.diagnosis.ready.set(i64::from(is_ready));
    to.diagnosis.transfer_stalled.set(gauged(stalled_for.as_secs()));
    to.diagnosis.key_index.set(percent(indexed_ppm) / 100.0);
    to.diagnosis.feed_log.set(gauged(feed.log_bytes));
    to.diagnosis.feed_age.set(gauged(feed.oldest_entry_s.unwrap_or(0)));
    write_warnings(&warnings, to);
    diagnosis::certificates::write_metrics(&app.runtime, &to.diagnosis);
    write_regions(&regions, to);
    to.diagnosis.region_clock_skew.reset();
    for (region, ahead_ms) in clock_skews {
        to.diagnosis.region_clock_skew.with_label_values(&[region.as_str()]).set(ahead_ms);
    }
    control.write(to);
    ShardNumbers::write(&shards, to);
    for (state, ppm, keys) in served.amounts() {
        to.affected_ring.with_label_values(&[state]).set(percent(ppm) / 100.0);
        to.affected_keys.with_label_values(&[state]).set(gauged(keys));
    }
    write_strong(&strong, &app.settings.node_id, &control, to);
    app.write_own(to);
    Ok(response::typed(metrics::CONTENT_TYPE, app.metrics.text()))
}

/// The metrics sampled from the control plane.
struct ControlNumbers {
    foreign_seeds: usize,
    members: [(&'static str, u64); 4],
    rumors: usize,
    local_health: u8,
    layout_version: u64,
    layout_active: usize,
    owners: usize,
    replicas: u8,
    virtual_nodes: usize,
    slices: [(&'static str, u32); 3],
    voters_wanted: usize,
    alive: Vec<NodeId>,
}

impl ControlNumbers {
    fn of(node: &Node<Store>) -> Self {
        let membership = node.membership();
        let rings = node.rings();
        let progress = node.progress();
        let counts = roster::counts(node);
        let synced = progress.synced.get(node.id()).copied().unwrap_or(0);
        let voters = rings.layout().preferred_voters(|_| true, |_| false).len();
        let alive = membership.members().filter(|known| known.member.state == MemberState::Alive);
        Self {
            foreign_seeds: node.foreign_seeds().len(),
            members: [
                ("alive", counts.alive),
                ("suspected", counts.suspect),
                ("dead", counts.dead),
                ("left", counts.left),
            ],
            rumors: membership.rumors().count(),
            local_health: membership.local_health(),
            layout_version: rings.id.version,
            layout_active: progress.active.len(),
            owners: rings.layout().len(),
            replicas: diagnosis::redundancy::in_effect(rings.newest()).n,
            virtual_nodes: rings.ring().tokens().len(),
            slices: [("synced", synced), ("read", progress.read), ("passed", progress.passed)],
            voters_wanted: voters,
            alive: alive.map(|known| known.member.node.clone()).collect(),
        }
    }

    fn write(&self, to: &LookedUp) {
        to.diagnosis.foreign_seeds.set(gauged(self.foreign_seeds));
        for (status, count) in self.members {
            to.members.with_label_values(&[status]).set(gauged(count));
        }
        to.diagnosis.replicas.set(i64::from(self.replicas));
        to.rumors.set(gauged(self.rumors));
        to.local_health.set(i64::from(self.local_health));
        to.layout_version.set(gauged(self.layout_version));
        to.layout_active.set(gauged(self.layout_active));
        to.layout_owners.set(gauged(self.owners));
        to.virtual_nodes.set(gauged(self.virtual_nodes));
        for (state, count) in self.slices {
            to.slices.with_label_values(&[state]).set(i64::from(count));
        }
    }
}

/// The metrics sampled from one shard.
struct ShardNumbers {
    hints: BTreeMap<NodeId, u64>,
    repaired: AntiEntropyView,
    collection: TombstoneGcView,
    clock_off_ms: i64,
    coordinated: usize,
}

impl ShardNumbers {
    fn of(shard: &Shard<Store>) -> Self {
        let hints = shard.hints();
        let repaired = shard.anti_entropy();
        let collection = shard.tombstone_gc();
        let clock_off_ms = shard.clock_skew_ms();
        Self { hints, repaired, collection, clock_off_ms, coordinated: shard.requests_in_flight() }
    }

    fn write(shards: &[Self], to: &LookedUp) {
        to.hints_kept.reset();
        for (target, count) in shards.iter().flat_map(|shard| &shard.hints) {
            to.hints_kept.with_label_values(&[target.as_str()]).add(gauged(*count));
        }
        let repaired =
            shards.iter().map(|shard| shard.repaired).fold(AntiEntropyView::default(), AntiEntropyView::with);
        set(&to.anti_entropy_exchanges, repaired.exchanges);
        set(&to.anti_entropy_repairs, repaired.keys_repaired);
        set(&to.trees_built, repaired.trees_built);
        set(&to.healed, repaired.objects_healed);
        let collection = shards.iter().map(|shard| shard.collection.clone());
        let collection = collection.fold(TombstoneGcView::default(), TombstoneGcView::with);
        to.expired_keys.set(gauged(collection.ended_keys));
        to.expired_bytes.set(gauged(collection.ended_bytes));
        to.held_up.reset();
        if let Some(held_up) = &collection.held_up {
            to.held_up.with_label_values(&[held_up.by.as_str()]).set(gauged(seconds_since(held_up.since)));
        }
        to.clock_off.set(shards.iter().map(|shard| shard.clock_off_ms).max_by_key(|off| off.abs()).unwrap_or(0));
        to.coordinated.set(gauged(shards.iter().map(|shard| shard.coordinated).sum::<usize>()));
    }
}

fn write_warnings(warnings: &[NodeWarning], to: &LookedUp) {
    let gauges = &to.diagnosis.warnings;
    gauges.reset();
    // The alerting rules read these.
    for code in [
        NodeWarning::DISK_FULL,
        NodeWarning::DISK_HUNG,
        NodeWarning::REDUNDANCY_LOST,
        NodeWarning::CERTIFICATE_EXPIRING,
        NodeWarning::CERTIFICATE_EXPIRED,
    ] {
        gauges.with_label_values(&[code]).set(0);
    }
    warnings.iter().for_each(|warning| gauges.with_label_values(&[&warning.code]).inc());
}

fn write_regions(regions: &[RegionStatus], to: &LookedUp) {
    let pending = &to.diagnosis.region_pending;
    let lag = &to.diagnosis.region_lag;
    pending.reset();
    lag.reset();
    for region in regions {
        pending.with_label_values(&[&region.name]).set(gauged(region.pending_keys));
        lag.with_label_values(&[&region.name]).set(Duration::from_millis(region.lag_ms).as_secs_f64());
    }
}

fn write_strong(status: &StrongStatus, own: &NodeId, control: &ControlNumbers, to: &LookedUp) {
    to.strong.leads.set(i64::from(status.leads));
    to.strong.term.set(gauged(status.term.0));
    let voters = status.members.iter().filter(|member| member.votes).count();
    for (kind, count) in [("voter", voters), ("learner", status.members.len() - voters)] {
        to.strong.raft_members.with_label_values(&[kind]).set(gauged(count));
    }
    to.strong.revision.set(gauged(status.revision.0));
    to.strong.lag.set(gauged(strong::lag(status)));
    to.strong.voters_wanted.set(gauged(control.voters_wanted));
    let reachable = status.members.iter().filter(|member| member.votes && control.alive.contains(&member.node));
    to.strong.voters_reachable.set(gauged(reachable.count()));
    to.strong.replication_lag.reset();
    // Without a sample the metric would be missing on followers.
    to.strong.replication_lag.with_label_values(&[own.as_str()]).set(0);
    if status.leads {
        for member in &status.members {
            let lag = status.last_index.0.saturating_sub(member.match_index.map_or(0, |index| index.0));
            to.strong.replication_lag.with_label_values(&[member.node.as_str()]).set(gauged(lag));
        }
    }
}

impl App {
    fn write_own(&self, to: &LookedUp) {
        let store = self.runtime.store();
        to.uptime.set(gauged(self.runtime.uptime().as_secs()));
        to.keys.set(gauged(store.keys()));
        to.disk_used.set(gauged(store.disk_bytes()));
        to.disk_free.set(gauged(store.free_bytes().unwrap_or(0)));
        to.strong.watches.set(gauged(self.strong_watchers.count()));
        if let Some(audit) = self.audit.get() {
            let lines = audit.unwritten();
            to.diagnosis.audit_buffered.set(gauged(lines.buffered));
            set(&to.diagnosis.audit_lost, lines.lost);
        }
        self.memory.report(&to.client_memory);
        to.http_in_flight.set(gauged(self.requests_in_flight()));
        for (thread, length) in self.runtime.queue_lengths() {
            to.queues.with_label_values(&[thread.as_str()]).set(gauged(length));
        }
        let outcomes = ["sent", "dropped", "received", "malformed"];
        for (outcome, count) in outcomes.into_iter().zip(self.runtime.message_counts()) {
            set(&to.messages.with_label_values(&[outcome]), count);
        }
    }
}
