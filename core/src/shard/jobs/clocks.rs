//! Polls other members for their wall-clock time, a few of each region at a time. `shard::clocks` stores the reports.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use super::routing_change::RoutingChange;
use crate::hash::Slice;
use crate::id::{NodeId, RequestId};
use crate::layout::RegionId;
use crate::limits;
use crate::message::TombstoneGcMessage;
use crate::shard::clocks::OFF_INTERVAL;
use crate::shard::store::Context;
use crate::shard::task::Task;
use crate::storage::Storage;
use crate::time::{Time, WallTime};

/// The polling interval while the local clock is accurate.
const INTERVAL: Duration = Duration::from_secs(60);
/// The polling interval while too few members have responded.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum round-trip time. A slower response is too imprecise to use.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(5);

/// The clock polling job.
#[derive(Clone, Debug)]
pub(super) struct ClockPolls {
    due: Time,
    /// The requests whose responses are still usable, always including the latest, with their send times.
    polls: Vec<(RequestId, Time)>,
    /// The member of each region that was polled last. The next poll continues after it.
    last: BTreeMap<RegionId, NodeId>,
}

impl ClockPolls {
    /// Polls if a poll is due. The interval depends on the responses so far, so it is re-evaluated after the shortest
    /// one.
    fn check<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        let interval = match (context.is_clock_unchecked_globally(), sees_skew(context) || awaits_region(context)) {
            (true, _) => RETRY_INTERVAL,
            (false, true) => OFF_INTERVAL,
            (false, false) => INTERVAL,
        };
        self.due = self.polls.last().map_or(now, |(_, at)| *at + interval);
        if self.due <= now {
            self.due = now + RETRY_INTERVAL;
            self.poll(context);
        }
    }

    /// Polls the next members. If the local clock has jumped or any is skewed, also pushes the local time so that they
    /// notice quickly.
    fn poll<S: Storage>(&mut self, context: &mut Context<S>) {
        let should_push = self.polls.is_empty() || sees_skew(context);
        let routing = context.routing().clone();
        let request = self.new_request(context);
        let wall = context.wall_now();
        // Any slice of this shard works. Varying it eventually reaches every shard of a member.
        let slices = &context.start.slices;
        let turn = usize::from(request.0.to_le_bytes()[0]).checked_rem(slices.len());
        let Some(slice) = turn.map(|turn| slices[turn]) else { return };
        let is_polled = |node: &&NodeId| **node != routing.me && !routing.down.contains(*node);
        let layout = routing.rings.layout();
        for region in layout.region_ids() {
            let members: Vec<&NodeId> = layout.roles_in(region).map(|(node, _)| node).filter(is_polled).collect();
            let first = members.partition_point(|node| Some(*node) <= self.last.get(&region));
            for node in members.iter().cycle().skip(first).take(members.len().min(limits::CLOCKS_POLLED)) {
                self.last.insert(region, (*node).clone());
                context.post(node, slice, TombstoneGcMessage::TimeRequest { request });
                if should_push {
                    context.post(node, slice, TombstoneGcMessage::TimeResponse { request, wall });
                }
            }
        }
    }

    fn new_request<S: Storage>(&mut self, context: &mut Context<S>) -> RequestId {
        let now = context.effects.now;
        let request = context.next_request_id();
        self.polls.retain(|(_, at)| now.since(*at) <= ROUND_TRIP_MAX);
        self.polls.push((request, now));
        request
    }

    /// Handles a member's time report. An unsolicited one may have been delayed, so it can only trigger a poll.
    pub(super) fn on_report<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        request: RequestId,
        wall: WallTime,
    ) {
        // Other nodes are not polled, and report only if they see a skew. So their wrong clocks would shift the median.
        if !context.routing().rings.layout().is_owner(from) {
            return;
        }
        let now = context.effects.now;
        let took = self.polls.iter().find(|(pending_id, _)| *pending_id == request).map(|(_, at)| now.since(*at));
        match took.filter(|took| *took <= ROUND_TRIP_MAX) {
            Some(took) => {
                if context.is_clock_unchecked_globally() {
                    context.queue_task(Task::ClockReported);
                }
                let region = context.routing().rings.layout().region_id_of(from);
                context.clocks.note(from.clone(), region, now, wall.after(took / 2));
                if sees_skew(context) {
                    self.due = self.due.min(now + OFF_INTERVAL);
                }
            }
            None if context.clocks.is_surprising(from, now, wall) => {
                let request = self.new_request(context);
                context.post(from, slice, TombstoneGcMessage::TimeRequest { request });
            }
            None => {}
        }
    }
}

impl ClockPolls {
    pub(super) fn new<S: Storage>(context: &Context<S>) -> Self {
        Self { due: context.effects.now, polls: Vec::new(), last: BTreeMap::new() }
    }

    pub(super) fn due<S: Storage>(&self, context: &Context<S>) -> Option<Time> {
        context.routing.is_some().then_some(self.due)
    }

    pub(super) fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        if context.routing.is_some() && self.due <= context.effects.now {
            self.check(context);
        }
    }

    pub(super) fn on_routing_change<S: Storage>(&mut self, context: &mut Context<S>, change: &RoutingChange) {
        if change.has_layout {
            let rings = context.routing().rings.clone();
            let owners: Vec<NodeId> = rings.ring().owners().iter().map(|owner| owner.node.clone()).collect();
            // A node of a region that the layout lacks uses the home region's ring, and so its clocks.
            let region = owners.first().map_or_else(|| rings.region(), |owner| rings.layout().region_id_of(owner));
            let regions: Vec<RegionId> = rings.layout().region_ids().collect();
            self.last.retain(|polled, _| regions.contains(polled));
            context.clocks.set_layout(context.effects.now, region, owners, &regions);
        }
        if change.has_layout || !change.nodes.is_empty() {
            self.due = context.effects.now;
        }
    }

    /// Responds to a member's poll.
    pub(super) fn serve<S: Storage>(context: &mut Context<S>, from: &NodeId, slice: Slice, request: RequestId) {
        let wall = context.wall_now();
        context.post(from, slice, TombstoneGcMessage::TimeResponse { request, wall });
    }
}

/// Returns true if the local clock is far from its region's time, or that from another region's.
fn sees_skew<S: Storage>(context: &Context<S>) -> bool {
    context.clocks.is_off(context.effects.now) || context.clocks.has_skewed_region(context.effects.now)
}

/// Returns true if another region is reachable, but has not reported its time.
fn awaits_region<S: Storage>(context: &Context<S>) -> bool {
    let routing = context.routing();
    routing.rings.remote_rings().any(|(region, active)| {
        let is_reachable = active.ring.owners().iter().any(|owner| !routing.down.contains(&owner.node));
        is_reachable && !context.clocks.has_report_from(region, context.effects.now)
    })
}
