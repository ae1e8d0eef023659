//! Drives the control plane on its own thread. It never blocks on another state machine.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::broadcast::{EventTimestamp, Notification, QueryId, QueryResult};
use quorate_core::id::{ClusterId, Token};
use quorate_core::layout::{ChangeError, LayoutId, PlanError};
use quorate_core::node::{BroadcastSendError, Input, JoinError, LayoutRequest, Node, Output};
use quorate_core::storage::Seq;
use quorate_core::time::Time;
use quorate_storage::Store;
use tokio::sync::{Notify, oneshot, watch};

use super::announcements::Announcements;
use super::applications::{Applications, IncomingQuery};
use super::callers::respond;
use super::cluster_ids::ClusterIds;
use super::event_sink::EventSink;
use super::fatal::die;
use super::first_start::FirstStart;
use super::inbox::Inbox;
use super::input::ControlInput;
use super::machine::{Due, Machine};
use super::outbox::Outbox;
use super::replication::SharedReplication;
use crate::observability::trace;
use crate::peer::Peers;

/// The retry interval when a state machine's queue is full.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

pub(super) struct ControlMachine {
    node: Node<Store>,
    store: Store,
    peers: Peers<Inbox>,
    outbox: Outbox,
    /// Notified for each lookup in the discovery service.
    pub(super) lookups: Arc<Notify>,
    first_start: Arc<FirstStart>,
    announcements: Announcements,
    introductions: HashMap<Token, oneshot::Sender<Result<(), JoinError>>>,
    layout_requests: HashMap<Token, oneshot::Sender<Result<LayoutId, ChangeError>>>,
    layout_changes: HashMap<Token, oneshot::Sender<Result<LayoutId, PlanError>>>,
    /// The outcomes of those, until the shards have been sent the layout.
    layout_results: Vec<(Token, Result<LayoutId, ChangeError>)>,
    fired: HashMap<Token, oneshot::Sender<Result<EventTimestamp, BroadcastSendError>>>,
    starting_queries: HashMap<Token, oneshot::Sender<Result<QueryResult, BroadcastSendError>>>,
    /// The callers waiting for the responses to a query.
    queries: HashMap<QueryId, oneshot::Sender<Result<QueryResult, BroadcastSendError>>>,
    applications: Applications,
    next_token: u64,
    /// The cluster whose ID and member key have been passed to the transport.
    cluster: Option<ClusterId>,
    /// The layout whose regions have been passed to the transport.
    layout: LayoutId,
    /// The revision of the member list and the hash of the rings when the transport last got the trusted members.
    trusted_at: Option<(u64, u64)>,
    pub(super) cluster_ids: ClusterIds,
    pub(super) replication: SharedReplication,
    trace: trace::Membership,
    witness: EventSink,
    /// Notified once the shutdown announcement is durable and has been sent.
    stopping: Option<oneshot::Sender<()>>,
    /// Set once the node has left the cluster permanently.
    left: watch::Sender<bool>,
}

impl ControlMachine {
    pub(super) fn new(
        node: Node<Store>,
        peers: Peers<Inbox>,
        first_start: Arc<FirstStart>,
        announcements: Announcements,
        applications: Applications,
        witness: EventSink,
        left: watch::Sender<bool>,
    ) -> Self {
        let trace = trace::Membership::new(node.id().clone());
        let (introductions, layout_requests, layout_changes, fired, starting_queries, queries) = Default::default();
        let (next_token, stopping) = (0, None);
        let mut machine = Self {
            store: node.storage().clone(),
            node,
            outbox: Outbox::new(peers.clone()),
            peers,
            lookups: Arc::default(),
            first_start,
            announcements,
            introductions,
            layout_requests,
            layout_changes,
            layout_results: Vec::new(),
            fired,
            starting_queries,
            queries,
            applications,
            next_token,
            cluster: None,
            layout: LayoutId::default(),
            trusted_at: None,
            cluster_ids: ClusterIds::default(),
            replication: SharedReplication::default(),
            trace,
            witness,
            stopping,
            left,
        };
        machine.prepare_admission();
        machine
    }

    /// Passes the known members to the transport, because they may connect before the first step has reported them.
    fn prepare_admission(&mut self) {
        self.share_cluster();
        let members = self.node.membership().members().map(|known| &known.member);
        for member in members.filter(|member| member.node != *self.node.id()) {
            self.peers.set_needed(self.node.rings().layout().version_required_of_peers());
            self.peers.set_address(member.node.clone(), member.address.clone());
        }
    }

    fn respond_to_layout_request(&mut self, token: Token, result: Result<LayoutId, ChangeError>) {
        match self.layout_changes.remove(&token) {
            None => respond(self.layout_requests.remove(&token), result),
            caller => respond(caller, result.map_err(|error| self.node.explain(token, error))),
        }
    }

    fn step(&mut self, now: Time, input: Input) -> Due {
        let mut due = Due::default();
        for output in self.node.step(now, input) {
            match output {
                Output::Send { to, envelope } => self.outbox.add(to, &envelope),
                Output::Contact { address, envelope } => self.peers.contact(address, Bytes::from(envelope.encode())),
                Output::LookUp => self.lookups.notify_one(),
                Output::Sync { upto } => due.sync = Some(upto),
                Output::Wake { at } => due.wake = Some(at),
                Output::Address(entry) => self.peers.set_address(entry.node, entry.address),
                Output::Level { stored, needed } => {
                    self.store.need(stored).unwrap_or_else(|error| die(&error));
                    self.peers.set_needed(needed);
                }
                Output::Shards(event) => self.announcements.add(&event),
                Output::Introduced { token, result } => respond(self.introductions.remove(&token), result),
                Output::LayoutChanged { token, result } => self.layout_results.push((token, result)),
                Output::Fired { token, result } => respond(self.fired.remove(&token), result),
                Output::QuerySent { token, result } => match (self.starting_queries.remove(&token), result) {
                    (Some(waiting), Ok(id)) => {
                        self.queries.insert(id, waiting);
                    }
                    (waiting, Err(error)) => respond(waiting, Err(error)),
                    (None, Ok(_)) => {}
                },
                Output::Notification(Notification::Event { event, is_late }) => {
                    self.applications.deliver_event(event, is_late);
                }
                Output::Notification(Notification::Query { from, id, name, payload, timeout }) => {
                    self.applications.deliver_query(IncomingQuery { from, id, name, payload, timeout });
                }
                Output::Notification(Notification::Responses(result)) => {
                    respond(self.queries.remove(&result.id), Ok(result));
                }
                // A response fails only if its query is over.
                Output::Responded { .. } => {}
                Output::Left => _ = self.left.send_replace(true),
                Output::Failed(error) => die(&error),
                Output::Event(event) => {
                    self.trace.log(&event);
                    self.witness.note(event);
                }
            }
        }
        self.share_cluster();
        let sooner = if self.announcements.deliver() {
            // Only now, so that the caller's next request finds the new layout in the shards.
            for (token, result) in std::mem::take(&mut self.layout_results) {
                self.respond_to_layout_request(token, result);
            }
            self.first_start.update(now, &self.node)
        } else {
            Some(now + RETRY_INTERVAL)
        };
        due.wake = due.wake.into_iter().chain(sooner).min();
        due
    }

    fn share_cluster(&mut self) {
        self.replication.update(self.node.rings());
        if self.layout != self.node.rings().id {
            self.layout = self.node.rings().id;
            self.peers.set_remote(self.node.remote_members().into_iter().collect());
        }
        let revisions = (self.node.membership().revision(), self.node.rings().hash());
        if self.trusted_at.replace(revisions) != Some(revisions) {
            let trusted = self.node.trusted_members().map(|member| (member.node.clone(), member.address.clone()));
            self.peers.set_trusted(trusted.collect());
        }
        if self.cluster != self.node.cluster()
            && let Some(key) = self.node.member_key()
        {
            self.cluster = self.node.cluster();
            self.cluster_ids.enter(self.cluster);
            self.peers.set_member_key(key);
            self.peers.set_cluster(self.cluster);
        }
    }

    const fn new_token(&mut self) -> Token {
        self.next_token += 1;
        Token(self.next_token)
    }
}

impl Machine for ControlMachine {
    type Input = ControlInput;

    fn on_input(&mut self, now: Time, input: ControlInput) -> Due {
        match input {
            ControlInput::Message { from, envelope } => self.step(now, Input::Message { from, envelope: *envelope }),
            ControlInput::PeerVersion { node, cluster_version } => {
                self.step(now, Input::PeerVersion { node, level: cluster_version })
            }
            ControlInput::Listed(listing) => self.step(now, Input::Listed(listing)),
            ControlInput::Refused { node, address, reason } => {
                let due = self.step(now, Input::Refused { node, address, reason });
                if let Some(ClusterId(id)) = self.cluster.filter(|_| self.node.duplicate_warning().is_some()) {
                    // The clients of a copy must not follow its ring to the original cluster.
                    self.cluster_ids.replace(ClusterId(!id));
                }
                due
            }
            ControlInput::Shard(event) => self.step(now, Input::Shard(event)),
            ControlInput::Introduce { invitee, outcome } => {
                let token = self.new_token();
                self.introductions.insert(token, outcome);
                self.step(now, Input::Introduce { token, invitee })
            }
            ControlInput::LayoutRequest { request, outcome } => {
                let token = self.new_token();
                self.layout_requests.insert(token, outcome);
                self.step(now, Input::ChangeLayout { token, request })
            }
            ControlInput::ChangeLayout { base, changes, outcome } => {
                let token = self.new_token();
                self.layout_changes.insert(token, outcome);
                self.step(
                    now,
                    Input::ChangeLayout { token, request: LayoutRequest::Changes { base: Some(base), changes } },
                )
            }
            ControlInput::Leave { outcome } => {
                let token = self.new_token();
                self.layout_requests.insert(token, outcome);
                self.step(now, Input::Leave { token })
            }
            ControlInput::Fire { name, payload, outcome } => {
                let token = self.new_token();
                self.fired.insert(token, outcome);
                self.step(now, Input::Fire { token, name, payload })
            }
            ControlInput::Query { request: starting_queries, outcome } => {
                let token = self.new_token();
                self.starting_queries.insert(token, outcome);
                self.step(now, Input::Query { token, request: starting_queries })
            }
            ControlInput::CancelAbandonedQueries => {
                let ids = self.queries.extract_if(|_, caller| caller.is_closed()).map(|(id, _)| id).collect();
                self.step(now, Input::CancelQueries { ids })
            }
            ControlInput::Respond { to, id, payload } => {
                let token = self.new_token();
                self.step(now, Input::Respond { token, requester: to, id, payload })
            }
            ControlInput::QueryFailed { from, id } => self.step(now, Input::QueryFailed { requester: from, id }),
            ControlInput::Stop { notify } => {
                let due = self.step(now, Input::Stop);
                self.stopping = Some(notify);
                due
            }
            ControlInput::Inspect(inspect) => {
                inspect(&self.node);
                Due::default()
            }
            ControlInput::Follow(interval) => {
                self.node.follow_events(interval);
                Due::default()
            }
        }
    }

    fn on_time(&mut self, now: Time) -> Due {
        self.step(now, Input::Timer)
    }

    fn on_durable(&mut self, now: Time, upto: Seq) -> Due {
        self.step(now, Input::Durable { upto })
    }

    fn flush_outputs(&mut self) {
        self.outbox.flush();
    }

    /// Completes a shutdown. Its announcement waits until the state that it reports is durable, so it has only now
    /// reached the transport.
    fn on_idle(&mut self) {
        respond(self.stopping.take(), ());
    }
}
