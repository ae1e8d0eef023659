//! Everything that the requests of a shard share: timers, turns at keys, names of rounds, and the latency of others.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::{String, ToString};

use super::forwarded_writes::ForwardedWrites;
use super::latency::Latency;
use super::operation::{Coordination, Origin};
use crate::causality::{ClientContext, HybridClock};
use crate::error::RequestError;
use crate::event::{EventKind, OperationKind};
use crate::hash::Position;
use crate::id::{Key, NodeId, RequestId};
use crate::level::Level;
use crate::limits;
use crate::message::ShardMessage;
use crate::request::{Operation, Reply, Request};
use crate::shard::interface::Output;
use crate::shard::store::Context;
use crate::shard::task::Task;
use crate::sorted::SortedMap;
use crate::storage::Storage;
use crate::time::Time;

/// The shared state of all requests.
#[derive(Clone, Debug, Default)]
pub(super) struct Desk {
    /// Requests that are answered and only listen for late answers.
    pub(super) answered: BTreeSet<RequestId>,
    /// Bytes of values that all requests hold.
    pub(super) value_bytes: u64,
    pub(super) timers: BTreeSet<(Time, RequestId)>,
    /// Reads that were begun while the node was busy, since one of them asked all owners.
    pub(super) busy_reads: u8,
    /// The request that a round belongs to.
    pub(super) rounds: BTreeMap<RequestId, RequestId>,
    /// Writes that take turns at their key. The first one has the turn.
    turns: BTreeMap<Key, VecDeque<RequestId>>,
    /// Writes that other nodes handed on to this one.
    pub(super) forwarded: ForwardedWrites,
    /// Owners that have not answered what was handed on to them, and until when that is held against them.
    pub(super) silent: SortedMap<NodeId, Time>,
    pub(super) replica_latency: Latency,
    pub(super) forward_latency: Latency,
    /// The clock that stamps versions.
    pub(super) clock: HybridClock,
}

impl Desk {
    /// Checks that a request may begin. Returns the versions that the client's context stands for.
    pub(super) fn admit<S: Storage>(
        &self,
        context: &Context<S>,
        request: &Request,
        has_room: bool,
    ) -> Result<Option<ClientContext>, RequestError> {
        let Some(picture) = &context.picture else {
            let reason = String::from(
                "it is not a member of a cluster yet, or still asks the others whether its store is its own",
            );
            return Err(RequestError::NotReady { reason });
        };
        request.validate(picture.config.replication.n.get(), context.start.config.value_bytes_max)?;
        if !has_room {
            return Err(RequestError::Overloaded);
        }
        check_deadline(context, request)?;
        let Operation::Write { context: Some(context), .. } = &request.operation else { return Ok(None) };
        let decoded = ClientContext::decode(&picture.secret, &request.key, context);
        decoded.map(Some).map_err(|error| RequestError::InvalidContext(error.to_string()))
    }

    /// Takes a new request in.
    pub(super) fn open(&mut self, operation: &Coordination) {
        self.timers.insert((operation.due, operation.id));
        self.value_bytes += operation.value_bytes;
    }

    /// Puts a write in line at its key. Returns its place, from 0, or `None` if too many wait already.
    pub(super) fn queue(&mut self, id: RequestId, key: &Key) -> Option<usize> {
        let queue = self.turns.entry(key.clone()).or_default();
        if queue.len() > limits::KEY_WAITERS_MAX {
            return None;
        }
        queue.push_back(id);
        Some(queue.len() - 1)
    }

    /// Takes a write out of its line. If it had the turn, the next one gets it.
    pub(super) fn leave_turn<S: Storage>(&mut self, context: &mut Context<S>, id: RequestId, key: &Key) {
        let Some(queue) = self.turns.get_mut(key) else { return };
        let had_turn = queue.front() == Some(&id);
        queue.retain(|waiting| *waiting != id);
        let next = queue.front().copied().filter(|_| had_turn);
        if queue.is_empty() {
            self.turns.remove(key);
        }
        next.into_iter().for_each(|next| context.later(Task::Turn(next)));
    }

    /// Answers a client, or the node that handed the request on.
    pub(super) fn reply<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        origin: &Origin,
        operation: OperationKind,
        key: &Key,
        reply: Reply,
    ) {
        match origin {
            Origin::Client(token) => {
                context.effects.detail(|| {
                    let error = reply.as_ref().err().map(|error| String::from(error.code()));
                    EventKind::Replied { operation, key: key.clone(), error }
                });
                context.effects.push(Output::Reply { token: *token, reply: Box::new(reply) });
            }
            Origin::Peer { node, request, .. } => {
                let reply = Box::new(reply);
                self.forwarded.answered(node, *request, &reply, context.effects.now);
                let message = ShardMessage::ForwardAnswer { request: *request, reply };
                context.send(node.clone(), Position::of(key).slice(), message);
            }
        }
    }
}

/// Checks that a value may have a deadline: all programs must know deadlines.
fn check_deadline<S: Storage>(context: &Context<S>, request: &Request) -> Result<(), RequestError> {
    let is_asked_here = request.ttl_s.is_some();
    if !is_asked_here && request.deadline().is_none() {
        return Ok(());
    }
    if !context.knows_deadlines() {
        if !is_asked_here {
            // The node that was asked knows a newer layout, and this one is about to hear of it.
            let reason = String::from("it does not know yet that the cluster's upgrade is finished");
            return Err(RequestError::NotReady { reason });
        }
        let level = context.routing().rings.layout().level();
        return Err(RequestError::UpgradeUnfinished { level, needed: Level::DEADLINES });
    }
    Ok(())
}
