//! Tells a lost message from a slow one. No timeout can, because a page takes a millisecond on one link and minutes on
//! another, and a needless retry only slows the link further.
//!
//! When a response is late, a small probe follows the request. Both travel in order, as do their responses. So the request
//! is lost if the probe's response arrives first, and until then it is not retried.

use alloc::vec::Vec;
use core::time::Duration;

use super::job::Job;
use crate::hash::Slice;
use crate::id::NodeId;
use crate::message::{FLOW_CONTROL, Refusal, ShardMessage};
use crate::shard::flow::Probe;
use crate::shard::store::Context;
use crate::storage::Storage;
use crate::time::Time;

/// The interval at which a job checks on a late response.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The retry interval of a probe.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which an unused probe is kept.
const RETENTION: Duration = Duration::from_secs(10);

/// Returns true if no response can still come to a request from `sent_at`. Otherwise probes the peer.
pub(super) fn is_lost<S: Storage>(context: &mut Context<S>, peer: &NodeId, slice: Slice, sent_at: Time) -> bool {
    let (now, path) = (context.effects.now, (peer.clone(), slice));
    let last = context.flow.probes.get(&path).cloned();
    let drained_before = last.as_ref().map_or(Time::ZERO, |last| last.drained_before);
    if sent_at < drained_before || context.picture.as_ref().is_none_or(|picture| picture.down.contains(peer)) {
        return true;
    }
    let probe = match last.filter(|last| last.first_sent_at > sent_at) {
        Some(last) if now.since(last.last_sent_at) < RETRY_INTERVAL => return false,
        Some(last) => Probe { last_sent_at: now, ..last },
        None => Probe { request: context.new_request(), first_sent_at: now, last_sent_at: now, drained_before },
    };
    let message = ShardMessage::Leftovers { request: probe.request, layout: FLOW_CONTROL, entries: Vec::new() };
    context.send_once_durable(peer.clone(), slice, message);
    context.flow.probes.retain(|_, other| now.since(other.last_sent_at) < RETENTION);
    context.flow.probes.insert(path, probe);
    false
}

/// The job that responds to probes, and records the responses to this node's.
#[derive(Clone, Debug)]
pub(super) struct Probes;

impl Job for Probes {
    fn new<S: Storage>(_: &Context<S>) -> Self {
        Self
    }

    fn due<S: Storage>(&self, _: &Context<S>) -> Option<Time> {
        None
    }

    fn on_time<S: Storage>(&mut self, _: &mut Context<S>) {}

    fn on_message<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        message: ShardMessage,
    ) -> Option<ShardMessage> {
        match message {
            ShardMessage::Leftovers { request, layout: FLOW_CONTROL, entries } if entries.is_empty() => {
                let response = ShardMessage::LeftoversAnswer { request, result: Err(Refusal::Layout) };
                context.send_once_durable(from.clone(), slice, response);
            }
            ShardMessage::LeftoversAnswer { request, .. } => {
                match context.flow.probes.get_mut(&(from.clone(), slice)) {
                    Some(probe) if probe.request == request => probe.drained_before = probe.first_sent_at,
                    _ => return Some(message),
                }
            }
            other => return Some(other),
        }
        None
    }
}
