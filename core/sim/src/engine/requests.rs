//! Carries requests for eventual keys to the nodes and their responses back: those of actions, of the background
//! workload, and the raw requests of black-box tests.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use core::time::Duration;

use quorate_core::causality::Content;
use quorate_core::error::RequestError;
use quorate_core::event::{Event, EventKind};
use quorate_core::id::{NodeId, Token};
use quorate_core::request::Operation;
use quorate_core::shard::{Reply, Request};

use super::World;
use super::queue::Item;
use crate::check::Outcome;
use crate::clients::{Attempt, ClientCall, ClientReply, ClientRequest, Clock, WorkloadDriver};
use crate::world::{HostIndex, HostOutput, true_wall};
use crate::{ClientOperation, Invariant, RequestOptions, Workload};

/// The delay before a client retries on the next node.
pub(super) const RETRY_AFTER: Duration = Duration::from_millis(200);
/// The time to wait for a response.
const TIMEOUT: Duration = Duration::from_secs(10);

impl World {
    /// Sends a client's request to a node.
    pub(super) fn send_client_request(
        &mut self,
        client: &str,
        host: HostIndex,
        operation: &ClientOperation,
        options: &RequestOptions,
    ) -> Token {
        let call = ClientCall { client: client.into(), operation: operation.clone(), options: options.clone() };
        self.send_attempt(Arc::new(call), host, 0)
    }

    pub(super) fn retry_on_next_node(&mut self, call: Arc<ClientCall>, tries: usize) {
        let next = call.options.retry.get(tries - 1).and_then(|node| self.cluster.index(node));
        if let Some(host) = next {
            self.send_attempt(call, host, tries);
        }
    }

    fn send_attempt(&mut self, call: Arc<ClientCall>, host: HostIndex, tries: usize) -> Token {
        let before = self.checker.oracle.acknowledgements();
        let open = Attempt { call: call.clone(), host, tries, began: self.cluster.now, before, replied: false };
        let (token, request) = self.clients.begin(self.cluster.now, &self.cluster.hosts[host].node, open);
        if !matches!(call.operation, ClientOperation::Get { .. }) {
            self.checker.begin_write(&self.cluster, token, &call, &request);
            if call.options.request_key.is_none() {
                // A client with retries may send the write once per attempt.
                let sent = 1 + call.options.retry.len();
                self.checker.oracle.request(self.cluster.now, call.key(), call.value().as_ref(), sent);
            }
        }
        let at = self.cluster.now + self.cluster.network.client_latency();
        let request = ClientRequest { call, host, token, request, sent_at: self.cluster.now };
        if let Some(wait) = request.call.options.gives_up_after {
            self.put(self.cluster.now + wait, Item::GiveUp(token));
        }
        self.put(at, Item::Request(Arc::new(request)));
        token
    }

    /// Closes the connection of an attempt that has no response yet.
    pub(super) fn give_up(&mut self, token: Token) {
        let Some(host) = self.clients.abandon(token) else { return };
        self.fail(token, "the client stopped waiting: a write may still take effect");
        if !self.cluster.hosts[host].paused {
            self.report_abandoned_writes(host, false);
        }
    }

    /// Reports to a process the writes whose clients have given up, or all of its writes if it must assume that.
    pub(super) fn report_abandoned_writes(&mut self, host: HostIndex, assumes_all: bool) {
        for (token, slice) in self.clients.abandoned_writes(host, assumes_all) {
            if self.cluster.hosts[host].is_running() {
                let outputs = self.cluster.hosts[host].abandon(self.cluster.now, token, slice);
                self.execute_outputs(host, outputs);
            }
        }
    }

    /// Rejects a write that has waited in the socket of a paused process.
    pub(super) fn reject_after_pause(&mut self, request: &ClientRequest) {
        if self.clients.open(request.token).is_some() {
            self.reply(request.host, request.token, Box::new(Err(RequestError::Abandoned)));
        } else {
            self.clients.forget_abandoned(request.token);
        }
    }

    pub(super) fn request_arrives(&mut self, arrived: &ClientRequest) {
        self.hasher.bytes(arrived.call.client.as_bytes());
        let ClientRequest { host, token, .. } = *arrived;
        if self.clients.open(token).is_none() {
            // The connection is closed: the client has given up, or the process has exited meanwhile.
            self.clients.forget_abandoned(token);
            return;
        }
        if !self.cluster.hosts[host].is_running() {
            return self.fail_with(token, Outcome::Rejected("unreachable"), "connection refused: the node is down");
        }
        let (now, request) = (self.cluster.now, arrived.request.clone());
        self.checker.replacements.receive(arrived.call.key(), token, now);
        let outputs = match arrived.call.options.all_regions {
            true => self.cluster.hosts[host].request_in_all_regions(now, token, request),
            false => self.cluster.hosts[host].request(now, token, request),
        };
        if let Some(event) = outputs.iter().find_map(requested) {
            self.clients.trace_from(event, token);
        }
        self.execute_outputs(host, outputs);
    }

    pub(super) fn reply_arrives(&mut self, arrived: &ClientReply) {
        let ClientReply { host, token, .. } = *arrived;
        self.hasher.bytes(self.cluster.hosts[host].node.as_str().as_bytes());
        let clock = self.clock_of(arrived);
        let Some(open) = self.clients.end(self.cluster.now, token, &arrived.reply, clock) else { return };
        self.checker.check_reply(&self.cluster, token, &open, &arrived.reply);
        if (*arrived.reply).as_ref().is_err_and(RequestError::is_retryable) {
            self.schedule_retry(open);
        }
    }

    /// Returns the clock of the node that produced a response, at the time it did.
    fn clock_of(&self, ClientReply { host, reply, sent_at, .. }: &ClientReply) -> Clock {
        let coordinator = (**reply).as_ref().ok().and_then(|success| self.cluster.index(&success.coordinator));
        let ahead_ms = self.cluster.hosts[coordinator.unwrap_or(*host)].clock_ahead_ms(*sent_at);
        Clock { wall: true_wall(*sent_at), ahead_ms }
    }

    /// Fails a request whose connection closed without a response.
    pub(super) fn fail(&mut self, token: Token, message: &str) {
        self.fail_with(token, Outcome::Unknown, message);
    }

    fn fail_with(&mut self, token: Token, outcome: Outcome, message: &str) {
        let Some(open) = self.clients.fail(self.cluster.now, token, message) else { return };
        self.checker.replacements.close(open.call.key(), token);
        self.checker.end_write(token, &open.call, outcome, self.cluster.now);
        self.checker.count("unreachable");
        self.schedule_retry(open);
    }

    fn schedule_retry(&mut self, open: Attempt) {
        if open.tries < open.call.options.retry.len() {
            self.put(self.cluster.now + RETRY_AFTER, Item::Retry(open.call, open.tries + 1));
        }
    }

    pub(super) fn reply(&mut self, host: HostIndex, token: Token, reply: Box<Reply>) {
        if self.clients.forget_abandoned(token) {
            return;
        }
        let call = self.clients.open(token).map(|open| open.call.clone());
        if self.clients.reply(token) {
            let detail = alloc::format!("{} responded to request {} twice", self.cluster.hosts[host].node, token.0);
            self.checker.breaks(Invariant::OneReply, self.cluster.now, detail);
        }
        let at = self.cluster.now + self.cluster.network.client_latency();
        self.put(at, Item::Reply(Arc::new(ClientReply { call, host, token, reply, sent_at: self.cluster.now })));
    }

    /// Returns the next event if it is a response to a client.
    pub(super) fn next_reply(&self) -> Option<(Token, &Reply)> {
        match self.queue.first_key_value()?.1 {
            Item::Reply(reply) => Some((reply.token, &*reply.reply)),
            _ => None,
        }
    }

    /// Sends a request to a node without waiting for the response. Returns `None` if there is no such node.
    pub fn submit(&mut self, node: &NodeId, request: Request) -> Option<Token> {
        let host = self.cluster.index(node)?;
        let key = request.key.clone();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let operation = match &request.operation {
            Operation::Get => ClientOperation::Get { key },
            Operation::Write { value: Content::Value(value) | Content::Until(value, _), .. } => {
                ClientOperation::Put { key, value: text(&value.bytes), informed: false }
            }
            Operation::Write { .. } => ClientOperation::Delete { key, informed: false },
            Operation::Change { change, .. } => ClientOperation::Change { key, change: change.clone() },
        };
        let ttl_s = request.ttl().filter(|_| request.change().is_some()).map(|ttl| ttl.as_secs());
        let options = RequestOptions { ttl_s, ..RequestOptions::default() };
        let call = Arc::new(ClientCall { client: "stranger".into(), operation, options });
        let before = self.checker.oracle.acknowledgements();
        let open = Attempt { call: call.clone(), host, tries: 0, began: self.cluster.now, before, replied: false };
        let (token, _) = self.clients.begin(self.cluster.now, node, open);
        if request.operation != Operation::Get {
            self.checker.begin_write(&self.cluster, token, &call, &request);
        }
        let sent_at = self.cluster.now;
        self.put(sent_at, Item::Request(Arc::new(ClientRequest { call, host, token, request, sent_at })));
        Some(token)
    }

    /// Sends a request to a node and runs the simulation until the response arrives.
    ///
    /// # Errors
    /// The node's error, or a timeout if it does not respond.
    pub fn send_request(&mut self, node: &NodeId, request: Request) -> Reply {
        let silent = Err(RequestError::Timeout { coordinator: node.clone() });
        let Some(token) = self.submit(node, request) else { return silent };
        let until = self.now() + TIMEOUT;
        while self.next_at().is_some_and(|at| at <= until) {
            let response =
                self.next_reply().filter(|(replied_token, _)| *replied_token == token).map(|(_, reply)| reply.clone());
            self.step();
            if let Some(reply) = response {
                return reply;
            }
        }
        silent
    }

    /// Returns the background workload; `None` if there is none.
    #[must_use]
    pub fn workload(&self) -> Option<Workload> {
        self.driver.as_ref().map(|driver| driver.workload)
    }

    /// Starts, changes or stops the workload. An invalid workload stops it.
    pub(super) fn set_workload(&mut self, workload: Option<Workload>) {
        let workload = workload.filter(|workload| workload.validate().is_ok());
        self.workloads += 1;
        let (number, now) = (self.workloads, self.cluster.now);
        self.driver = workload.map(|workload| WorkloadDriver::new(workload, number, self.cluster.setting.seed, now));
        if self.driver.is_some() {
            self.put(now, Item::WorkloadDriver(number));
        }
    }

    /// Sends the workload's next request, unless the workload has been replaced.
    pub(super) fn send_workload_request(&mut self, number: u64) {
        let Some(mut driver) = self.driver.take_if(|driver| driver.number == number) else { return };
        let nodes = self.cluster.present_nodes();
        let gap = driver.draw_gap();
        let action = driver.draw_request(&nodes, self.cluster.replication());
        self.driver = Some(driver);
        self.put(self.cluster.now + gap, Item::WorkloadDriver(number));
        action.iter().for_each(|action| self.apply(action));
    }
}

fn requested(output: &HostOutput) -> Option<&Event> {
    match output {
        HostOutput::Event(event) if matches!(event.kind, EventKind::Requested { .. }) => Some(event),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, Setting};

    #[test]
    fn a_replaced_workload_sends_no_more_requests() {
        let mut world = World::new(&Setting::default());
        let count_requests = |world: &mut World, seconds: u64| {
            let before = world.view().operations.last().map_or(0, |operation| operation.id);
            world.run_until(world.now() + Duration::from_secs(seconds));
            world.view().operations.last().map_or(0, |operation| operation.id) - before
        };
        let work = |per_second| Action::Clients { workload: Some(Workload { per_second, ..Workload::default() }) };
        world.apply(&work(50));
        world.apply(&work(10));
        assert!((60..150).contains(&count_requests(&mut world, 10)));
        assert_eq!(world.workload().map(|workload| workload.per_second), Some(10));
        world.apply(&Action::Clients { workload: None });
        assert_eq!((count_requests(&mut world, 10), world.workload()), (0, None));
        world.apply(&work(0));
        assert_eq!(world.workload(), None, "an invalid workload is ignored");
    }
}
