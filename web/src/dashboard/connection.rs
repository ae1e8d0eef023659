//! The connection to the cluster: sign-in, the event stream, and failover. Each attempt first asks a node for the
//! user's rights and for the members, because a browser does not reveal why a WebSocket was refused, and then opens
//! the stream.

use gloo::events::EventListener;
use gloo::utils::{document, window};
use js_sys::Reflect;
use quorate_api::{WhoamiResponse, encoded};
use quorate_core::id::{Address, NodeId};
use quorate_core::view::{NodeView, ProcessState, WatchView};
use web_sys::AbortController;
use yew::Callback;
use yew::platform::spawn_local;

use super::event_stream::{Link, LinkEvent};
use super::failover::{Contact, Endpoints, Obstacle};
use super::http::{Error, Request};
use super::identity;
use super::live::is_hidden;
use super::rights::Rights;
use super::session::{Session, UNAUTHORIZED};
use super::sign_in::{Prompt, store_token, stored_token};
use crate::platform::browser::now_ms;

/// Silence after which a stream counts as broken, in milliseconds. A healthy node sends its time every second.
const SILENCE_MAX_MS: f64 = 3_000.0;
/// The timeout of the request for the rights, in milliseconds.
const WHOAMI_TIMEOUT_MS: u32 = 3_000;
/// The delay before the next attempt after a round of failures, or while there is no stream, in milliseconds.
const RETRY_MS: f64 = 1_500.0;
/// The interval at which the rights are read again, in milliseconds. A node reloads them while it runs.
const RECHECK_MS: f64 = 15_000.0;
/// The time by which a hidden tab postpones a routine request for the rights, in milliseconds.
const HIDDEN_DELAY_MS: f64 = 30_000.0;

/// Something that happened in one attempt.
pub enum Event {
    /// The node's cluster ID, and its response to the request for the rights.
    Whoami(Option<String>, Result<WhoamiResponse, Error>),
    /// An event on the stream.
    Stream(LinkEvent),
    /// The page cannot use the node.
    Unusable(Obstacle),
    /// The page's Content-Security-Policy has blocked a request to this URL, in any attempt.
    Blocked(String),
}

/// The connection.
pub(crate) struct Connection {
    /// The session on the node that responded last.
    pub(crate) session: Session,
    /// The connection status.
    pub(crate) contact: Contact,
    /// The reason to show the sign-in form.
    pub(crate) prompt: Option<Prompt>,
    /// The name of the node that responded last; `None` until one has accepted the user.
    pub(crate) node: Option<String>,
    /// The name of its cluster.
    pub(crate) cluster_name: Option<String>,
    /// The browser time of its last response or message.
    pub(crate) received_ms: Option<f64>,
    /// The stream id and sequence number after which a new stream resumes.
    pub(crate) resume_after: Option<(u32, u64)>,
    /// The nodes to connect to.
    pub(crate) endpoints: Endpoints,
    /// The ID of the cluster that the dashboard stays with until the page is reloaded.
    cluster: Option<String>,
    /// The members on the stream. The endpoints are read again when they change.
    members: Vec<(Address, ProcessState)>,
    /// The node with which contact was lost, until there is contact again.
    lost: Option<String>,
    stream: Option<Link>,
    /// What the stream has been asked to watch; `None` until its first message.
    watched: Option<WatchView>,
    /// The current attempt's number. Events of earlier attempts are ignored.
    attempt: u32,
    /// The browser time of the next request for the rights; `None` while one is in flight, or the user must sign in.
    due_ms: Option<f64>,
    /// True if the next request for the rights is due at once.
    is_urgent: bool,
    /// True if the last check found the stream silent.
    was_silent: bool,
    on_event: Callback<(u32, Event)>,
    _on_blocked: EventListener,
}

impl Connection {
    /// Connects to the node that served the page. Pass what `on_event` receives to [`Self::handle`].
    #[must_use]
    pub(crate) fn open(on_event: Callback<(u32, Event)>, on_doubt: Callback<()>) -> Self {
        let base = window().location().origin().unwrap_or_default();
        let on_blocked = on_event.reform(|url| (0, Event::Blocked(url)));
        let on_blocked = EventListener::new(&document(), "securitypolicyviolation", move |event| {
            if let Some(url) = Reflect::get(event, &"blockedURI".into()).ok().and_then(|url| url.as_string()) {
                on_blocked.emit(url);
            }
        });
        let failover = AbortController::new().ok();
        let mut connection = Self {
            session: Session { base: base.clone(), token: stored_token(), failover, on_doubt, ..Session::default() },
            contact: Contact::Connecting,
            prompt: None,
            node: None,
            cluster_name: None,
            received_ms: None,
            resume_after: None,
            endpoints: Endpoints::new(base),
            cluster: None,
            members: Vec::new(),
            lost: None,
            stream: None,
            watched: None,
            attempt: 0,
            due_ms: None,
            is_urgent: false,
            was_silent: false,
            on_event,
            _on_blocked: on_blocked,
        };
        connection.reconnect();
        connection
    }

    /// Tries a token.
    pub(crate) fn sign_in(&mut self, token: String) {
        self.prompt = Some(Prompt::Checking);
        self.session.token = token;
        self.reconnect();
    }

    /// Forgets the token and the node.
    pub(crate) fn sign_out(&mut self) {
        self.suspend(Prompt::Required);
        self.node = None;
        self.cluster_name = None;
        self.resume_after = None;
    }

    /// Closes the stream, and starts a new attempt on the current node.
    pub(crate) fn reconnect(&mut self) {
        self.close();
        self.request_rights();
    }

    /// Reads the rights again soon, because a request has failed. Without contact, the attempts keep their pace.
    pub(crate) const fn recheck(&mut self) {
        self.is_urgent = !self.contact.is_lost();
    }

    /// Checks the timeouts. Call this several times a second.
    pub(crate) fn tick(&mut self) {
        let now_ms = now_ms();
        let is_silent = self.received_ms.is_some_and(|received_ms| now_ms - received_ms > SILENCE_MAX_MS);
        // It takes two checks in a row: if the page was busy, messages are still queued at the first.
        if std::mem::replace(&mut self.was_silent, is_silent) && is_silent && self.stream.is_some() {
            if self.watched.is_some() { self.fail_over(Obstacle::Silence) } else { self.stream_ended() }
        } else if let Some(due_ms) = self.due_ms {
            let is_routine = self.stream.is_some() || self.contact == Contact::Polling;
            let delay_ms = if is_routine && is_hidden() { HIDDEN_DELAY_MS } else { 0.0 };
            if self.is_urgent || now_ms >= due_ms + delay_ms {
                self.request_rights();
            }
        }
    }

    /// Handles an event. Returns the text of a stream message.
    pub(crate) fn handle(&mut self, attempt: u32, event: Event) -> Option<String> {
        match event {
            Event::Blocked(url) => {
                self.endpoints.blocked(&url);
                if self.contact.is_lost() {
                    self.contact = self.endpoints.conclusion();
                }
            }
            _ if attempt != self.attempt => {}
            Event::Unusable(obstacle) => self.handle_failure(obstacle),
            Event::Whoami(cluster, result) => self.handle_whoami(cluster, result),
            Event::Stream(LinkEvent::Ended) => self.stream_ended(),
            Event::Stream(LinkEvent::Text(text)) => {
                self.contact = Contact::Connected;
                self.received_ms = Some(now_ms());
                self.watched.get_or_insert_default();
                return Some(text);
            }
        }
        None
    }

    /// Notes the node that serves the stream, and the members that it reports.
    pub(crate) fn learn<'a>(&mut self, server: &NodeId, nodes: impl Iterator<Item = &'a NodeView>) {
        let members: Vec<_> = nodes.map(|node| (node.address.clone(), node.process)).collect();
        self.is_urgent |= members != self.members;
        self.members = members;
        self.node = Some(server.to_string());
    }

    /// Returns the former node and the current one, once after each failover. Behind a load balancer, a response from
    /// another node alone is no failover.
    pub(crate) fn take_switch(&mut self) -> Option<(String, String)> {
        let has_contact = matches!(self.contact, Contact::Connected | Contact::Polling);
        self.lost.take_if(|_| has_contact).zip(self.node.clone()).filter(|(lost, node)| lost != node)
    }

    /// Subscribes to keys, if they have changed.
    pub(crate) fn watch(&mut self, wanted: WatchView) {
        if let (Some(stream), Some(watched)) = (&self.stream, &mut self.watched)
            && *watched != wanted
        {
            stream.watch(&wanted);
            *watched = wanted;
        }
    }

    fn request_rights(&mut self) {
        self.due_ms = None;
        self.is_urgent = false;
        let base = self.endpoints.current().to_owned();
        let session = Session { base, is_suspended: false, on_doubt: Callback::noop(), ..self.session.clone() };
        let attempt = self.attempt;
        let on_event = self.on_event.clone();
        let path = format!("/api/v1/whoami?origin={}", encoded(&window().location().origin().unwrap_or_default()));
        let pinned = self.cluster.clone();
        let is_own = self.endpoints.is_own();
        spawn_local(async move {
            let verified = identity::verify(&session, pinned, is_own).await;
            let event = match verified {
                Ok(cluster) => {
                    let session = Session { cluster: cluster.clone(), ..session };
                    Event::Whoami(cluster, session.call(Request::get(path).timeout_ms(WHOAMI_TIMEOUT_MS)).await)
                }
                Err(obstacle) => Event::Unusable(obstacle),
            };
            on_event.emit((attempt, event));
        });
    }

    fn handle_whoami(&mut self, cluster: Option<String>, result: Result<WhoamiResponse, Error>) {
        if result.is_ok() {
            self.cluster = cluster.clone().or_else(|| self.cluster.take());
            self.session.cluster = cluster;
        }
        match result {
            Ok(whoami) => {
                self.session.rights = Rights::of(&whoami);
                self.endpoints.learn(&whoami.members);
                self.cluster_name = Some(whoami.cluster_name);
                if self.stream.is_none() {
                    self.switch_to(whoami.node_id);
                }
                self.accept();
            }
            // `Invalid` means that the token cannot be sent in a header.
            Err(Error::Status(UNAUTHORIZED, _)) => self.reject(),
            Err(Error::Invalid(_)) if !self.session.token.is_ascii() => self.reject(),
            Err(_) => self.handle_failure(Obstacle::Silence),
        }
    }

    fn handle_failure(&mut self, obstacle: Obstacle) {
        // The stream shows whether the node is alive, but stays open after the page's origin has lost its access.
        if self.stream.is_some() && obstacle == Obstacle::Silence {
            self.due_ms = Some(now_ms() + RECHECK_MS);
        } else {
            self.fail_over(obstacle);
        }
    }

    /// Makes the current node the serving node, and ends the requests that still wait for a lost one.
    fn switch_to(&mut self, node: String) {
        if self.session.base != self.endpoints.current() || self.lost.as_ref().is_some_and(|lost| *lost != node) {
            self.endpoints.current().clone_into(&mut self.session.base);
            if let Some(former) = std::mem::replace(&mut self.session.failover, AbortController::new().ok()) {
                former.abort();
            }
        }
        self.node = Some(node);
    }

    /// Accepts the token, and opens the stream if the token may.
    fn accept(&mut self) {
        if self.session.rights.role.is_none() {
            self.session.token.clear();
        }
        store_token(&self.session.token);
        self.prompt = None;
        self.session.is_suspended = false;
        self.endpoints.succeeded();
        if self.session.rights.is_limited() {
            self.close();
            self.contact = Contact::Polling;
            self.received_ms = Some(now_ms());
            self.due_ms = Some(now_ms() + 2.0 * RETRY_MS);
            return;
        }
        self.due_ms = Some(now_ms() + RECHECK_MS);
        if self.stream.is_none() {
            self.open_stream();
        }
    }

    fn open_stream(&mut self) {
        self.received_ms = Some(now_ms());
        let query = self.resume_after.map_or_else(String::new, |(stream, seq)| format!("?stream={stream}&since={seq}"));
        let url = format!("{}/ws{query}", self.session.base.replacen("http", "ws", 1));
        let attempt = self.attempt;
        let on_event = self.on_event.clone();
        match Link::open(&url, &self.session.token, move |event| on_event.emit((attempt, Event::Stream(event)))) {
            Ok(stream) => self.stream = Some(stream),
            Err(_) => self.stream_ended(),
        }
    }

    /// Asks the same node again, since it also closes the stream when the token is revoked.
    fn stream_ended(&mut self) {
        let was_streaming = self.watched.is_some();
        if was_streaming {
            self.lost.clone_from(&self.node);
        }
        self.close();
        self.contact = if was_streaming { Contact::Connecting } else { Contact::Polling };
        self.due_ms = Some(now_ms() + if was_streaming { 0.0 } else { RETRY_MS });
    }

    /// Tries the next node at once, or after a pause if a whole round has failed.
    fn fail_over(&mut self, obstacle: Obstacle) {
        self.close();
        self.lost = self.lost.take().or_else(|| self.node.clone());
        if self.endpoints.failed(obstacle) {
            self.contact = self.endpoints.conclusion();
            self.is_urgent = false;
            self.prompt = self.prompt.map(|_| Prompt::Unreachable);
            self.due_ms = Some(now_ms() + RETRY_MS);
        } else {
            if !self.contact.is_lost() {
                self.contact = Contact::Connecting;
            }
            self.request_rights();
        }
    }

    fn reject(&mut self) {
        self.suspend(match self.prompt {
            _ if self.session.token.is_empty() => Prompt::Required,
            Some(_) => Prompt::Rejected,
            None => Prompt::Revoked,
        });
    }

    /// Stops all requests until the user signs in.
    fn suspend(&mut self, prompt: Prompt) {
        self.close();
        store_token("");
        self.session.token.clear();
        self.prompt = Some(prompt);
        self.session.is_suspended = true;
        self.lost = None;
        self.contact = Contact::Connecting;
        self.due_ms = None;
    }

    fn close(&mut self) {
        self.stream = None;
        self.watched = None;
        self.attempt += 1;
    }
}
