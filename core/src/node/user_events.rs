//! User events and queries sent to the cluster through this node. The control plane makes no decisions based on them.

use alloc::string::ToString;

use bytes::Bytes;

use super::announce::Announcements;
use super::context::Context;
use super::{BroadcastSendError, Output};
use crate::broadcast::{self, Broadcast, BroadcastMessage, QueryId, QueryRequest, UserEvent};
use crate::id::{EventName, NodeId, Token};
use crate::membership::Membership;
use crate::message::NodeMessage;
use crate::storage::Storage;
use crate::time::Time;

/// The broadcast layer, and the node's own events that wait to enter it.
#[derive(Clone, Debug)]
pub(super) struct UserEvents {
    broadcast: Broadcast,
    pub(super) announcements: Announcements,
}

impl UserEvents {
    pub(super) fn new(broadcast: Broadcast) -> Self {
        Self { broadcast, announcements: Announcements::default() }
    }

    pub(super) fn events(&self) -> impl Iterator<Item = &UserEvent> {
        self.broadcast.events()
    }

    /// Sets the readiness and the number of removed members, for responses to queries.
    pub(super) const fn set_health(&mut self, (is_ready, removed): (bool, u64)) {
        self.broadcast.removed = removed;
        self.broadcast.set_ready(is_ready);
    }

    pub(super) fn on_message(
        &mut self,
        context: &mut Context<impl Storage>,
        membership: &Membership,
        from: NodeId,
        message: BroadcastMessage,
    ) {
        let mut effects = broadcast::Effects::default();
        match self.broadcast.handle(context.now(), &from, message, membership, &mut effects) {
            Ok(()) => execute(context, effects),
            Err(error) => context.reject(from, &error.to_string()),
        }
    }

    /// Broadcasts a user event to the cluster.
    pub(super) fn fire(
        &mut self,
        context: &mut Context<impl Storage>,
        membership: &Membership,
        token: Token,
        name: EventName,
        payload: Bytes,
    ) {
        let mut effects = broadcast::Effects::default();
        let result = match context.cluster() {
            None => Err(BroadcastSendError::NoCluster),
            Some(_) => self.broadcast.fire(context.now(), name, payload, membership, &mut effects).map_err(Into::into),
        };
        context.effects.push(Output::Fired { token, result });
        execute(context, effects);
    }

    /// Sends a user query to members, which may include this node.
    pub(super) fn send_query(
        &mut self,
        context: &mut Context<impl Storage>,
        membership: &Membership,
        token: Token,
        query: QueryRequest,
    ) {
        let mut effects = broadcast::Effects::default();
        let result = match context.cluster() {
            None => Err(BroadcastSendError::NoCluster),
            Some(_) => self.broadcast.send_query(context.now(), query, membership, &mut effects).map_err(Into::into),
        };
        // Emit this first, because responses may follow immediately.
        context.effects.push(Output::QuerySent { token, result });
        execute(context, effects);
    }

    pub(super) fn cancel_queries(&mut self, ids: &[QueryId]) {
        ids.iter().for_each(|id| self.broadcast.cancel_query(*id));
    }

    /// Sends the application's response to a query.
    pub(super) fn respond(
        &mut self,
        context: &mut Context<impl Storage>,
        token: Token,
        requester: &NodeId,
        id: QueryId,
        payload: Bytes,
    ) {
        let mut effects = broadcast::Effects::default();
        let result = self.broadcast.respond(context.now(), requester, id, payload, &mut effects);
        context.effects.push(Output::Responded { token, result });
        execute(context, effects);
    }

    /// Reports that the application has failed to respond to a query.
    pub(super) fn report_failure(&mut self, context: &mut Context<impl Storage>, requester: &NodeId, id: QueryId) {
        let mut effects = broadcast::Effects::default();
        self.broadcast.report_failure(context.now(), requester, id, &mut effects);
        execute(context, effects);
    }

    pub(super) fn on_time(&mut self, context: &mut Context<impl Storage>, membership: &Membership) {
        let now = context.now();
        if self.next_wake() > now {
            return;
        }
        execute(context, self.announcements.flush(now, membership, &mut self.broadcast));
        let mut effects = broadcast::Effects::default();
        self.broadcast.on_timer(now, membership, &mut effects);
        execute(context, effects);
    }

    pub(super) fn next_wake(&self) -> Time {
        let gossip = self.broadcast.next_wake();
        self.announcements.next_wake().map_or(gossip, |due| due.min(gossip))
    }
}

fn execute(context: &mut Context<impl Storage>, effects: broadcast::Effects) {
    effects.sends.into_iter().for_each(|(to, message)| context.send(to, NodeMessage::Broadcast(message)));
    effects.notifications.into_iter().for_each(|notification| context.effects.push(Output::Notification(notification)));
}
