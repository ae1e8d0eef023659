//! One run of a lab: its clock, network, disks and clients.

mod faults;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::rng::Rng;
use quorate_core::time::Time;
use serde::Serialize;
use serde_json::Value;
use xxhash_rust::xxh64::xxh64;

use super::availability::Standings;
use super::check::{self, Broken, Failure};
use super::generate::{CLIENTS, key_of};
use super::history::{Operation, Request, Response};
use super::trace::{Event, EventKind, Fate, Seconds, Trace, describe_message};
use super::{Lab, RESPONSE_MAX, SETTLING};
use crate::world::Network;
use crate::{Action, ClientOperation, Schedule, node_name};

/// The most calls of all nodes in a run. It ends a flood.
const CALLS_MAX: u32 = 100_000;
const MESSAGE_BYTES_MAX: usize = 256 * 1_024;
/// The most bytes of all messages of a run.
const SENT_BYTES_MAX: usize = 64 * 1_024 * 1_024;
/// The most bytes of an error's message.
const MISTAKE_BYTES_MAX: usize = 500;
/// The bounds of the time that a sync takes, in milliseconds.
const SYNC_MS: (u64, u64) = (5, 20);
/// The time from the last step until all faults end.
const AFTERMATH: Duration = Duration::from_millis(300);

/// Something that happens to a node. The methods of [`Run`] then speak for that node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Input {
    /// It starts, with what it had synced.
    Start,
    /// A message from another node, with its body as JSON.
    Message {
        src: NodeId,
        body: Rc<str>,
        /// The index of its sender, and the length of the trace when it was sent.
        #[serde(skip)]
        origin: (usize, usize),
        /// True for the later of two copies.
        #[serde(skip)]
        is_duplicate: bool,
    },
    /// A client's request.
    Request { src: String, msg_id: usize, body: Request },
    /// The timer with this number expires.
    Timer { number: u32 },
    /// The sync with this number ends.
    Synced { number: u32 },
}

enum Item {
    Act(Action),
    /// An input for whichever process a node has by then.
    Arrival(usize, Input),
    /// An input for one process of a node, by its number.
    Local(usize, u32, Input),
    EndOfFaults,
    FinalReads,
    End,
}

struct Node {
    id: NodeId,
    /// The number of its process, while it runs.
    process: Option<u32>,
    starts: u32,
    /// How far its clock is ahead, in milliseconds.
    skew_ms: u64,
    /// The end of its latest sync. Syncs end in order.
    synced_at: Time,
    /// The time of its latest draw for a message or a sync, and the number of draws at that time.
    draws: (Time, u64),
    /// For the student's code alone, so that its draws do not shift the faults.
    own: Rng,
}

/// A run in progress.
pub(super) struct Run {
    lab: Lab,
    seed: u64,
    /// The latencies and the random faults of the network.
    conditions: crate::Network,
    now: Time,
    queue: BTreeMap<(Time, u64), Item>,
    items: u64,
    calls: u32,
    network: Network,
    nodes: Vec<Node>,
    /// The node of the latest input.
    current: usize,
    standings: Standings,
    history: Vec<Operation>,
    sent_bytes: usize,
    failure: Option<Failure>,
    pub(super) messages: u64,
    /// The line of the code that made it fail.
    pub(super) line: Option<u32>,
    pub(super) trace: Option<Trace>,
}

impl Run {
    pub(super) fn new(lab: Lab, schedule: &Schedule, is_traced: bool) -> Self {
        let seed = schedule.setting.seed;
        let node = |id: NodeId| {
            let own = Rng::labelled(seed, &format!("code of {id}"));
            Node { id, process: None, starts: 0, skew_ms: 0, synced_at: Time::ZERO, draws: (Time::ZERO, 0), own }
        };
        let mut run = Self {
            lab,
            seed,
            conditions: schedule.setting.network,
            now: Time::ZERO,
            queue: BTreeMap::new(),
            items: 0,
            calls: 0,
            network: Network::new(schedule.setting.network, seed),
            nodes: (0..lab.nodes()).map(node_name).map(node).collect(),
            current: 0,
            standings: Standings::default(),
            history: Vec::new(),
            sent_bytes: 0,
            failure: None,
            messages: 0,
            line: None,
            trace: is_traced.then(Trace::default),
        };
        for index in 0..run.nodes.len() {
            run.network.connect(&run.nodes[index].id);
            run.start(index);
        }
        run.note_standings();
        run.apply_conditions(schedule);
        for step in &schedule.steps {
            run.put(step.at, Item::Act(step.action.clone()));
        }
        run.put(schedule.steps.last().map_or(Time::ZERO, |step| step.at) + AFTERMATH, Item::EndOfFaults);
        run
    }

    /// Returns the names of all nodes.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.nodes.iter().map(|node| node.id.clone()).collect()
    }

    pub(super) const fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Advances to the next input, and returns it after the index of its node and its clock in milliseconds. Returns
    /// `None` at the end of the run.
    pub(super) fn next_input(&mut self) -> Option<(usize, u64, Input)> {
        while self.failure.is_none() {
            let ((at, _), item) = self.queue.pop_first()?;
            self.now = at;
            let (node, input) = match item {
                Item::Arrival(node, input) if self.nodes[node].process.is_some() => (node, input),
                Item::Local(node, process, input) if self.nodes[node].process == Some(process) => (node, input),
                other => {
                    self.handle(other);
                    continue;
                }
            };
            self.current = node;
            let is_duplicate = matches!(input, Input::Message { is_duplicate: true, .. });
            self.note_message(node, &input, if is_duplicate { Fate::Duplicate } else { Fate::Delivered });
            if matches!(input, Input::Synced { .. }) {
                self.note(node, EventKind::Synced, |id| format!("{id}’s sync ends"));
            }
            return Some((node, at.as_ms() + self.nodes[node].skew_ms, input));
        }
        None
    }

    pub(super) fn count_call(&mut self) {
        self.calls = self.calls.saturating_add(1);
        if self.calls > CALLS_MAX {
            self.flood(&format!("exceeded the limit of {CALLS_MAX} messages, timers and other calls in one run"));
        }
    }

    /// Sends JSON to a node.
    pub(super) fn send(&mut self, dest: &str, body: &str) {
        let Some(to) = self.index_of(dest) else {
            return self
                .fail(&format!("sent a message to “{dest}”, which is no node; use node.reply for clients"), None);
        };
        self.messages += 1;
        self.sent_bytes = self.sent_bytes.saturating_add(body.len());
        if body.len() > MESSAGE_BYTES_MAX || self.sent_bytes > SENT_BYTES_MAX {
            return self.flood("sent too much: a message may have 256 KiB, and all those of a run 64 MiB");
        }
        let origin = (self.current, self.trace.as_ref().map_or(0, |trace| trace.events.len()));
        let (src, body) = (self.nodes[self.current].id.clone(), Rc::<str>::from(body));
        let copy = |is_duplicate| Input::Message { src: src.clone(), body: Rc::clone(&body), origin, is_duplicate };
        if to == self.current {
            return self.put_local(self.now, copy(false));
        }
        let rng = self.draw(self.current);
        self.network.reseed(self.current, rng);
        let outcome = self.network.send(self.now, self.current, to);
        if outcome.lost.is_some() {
            let fate = if self.network.is_cut(self.current, to) { Fate::Cut } else { Fate::Lost };
            return self.note_message(to, &copy(false), fate);
        }
        let mut arrivals: Vec<_> = [outcome.due_at].into_iter().chain(outcome.again_at).collect();
        arrivals.sort_unstable();
        for (number, at) in arrivals.into_iter().enumerate() {
            // The limit of a run bounds its messages, so no link is ever full.
            self.network.arrived(self.current, to, 0);
            self.put(at, Item::Arrival(to, copy(number > 0)));
        }
    }

    /// Responds to a client's request. Only the first response counts.
    pub(super) fn respond(&mut self, msg_id: usize, response: Response, sent: &Value) {
        let Some(operation) = self.history.get_mut(msg_id).filter(|operation| operation.outcome.is_none()) else {
            return;
        };
        if let Some(expected) = operation.request.expects_instead(self.lab, &response) {
            let reason =
                format!("must respond to {operation} with {expected}, but sent {}", describe_message(sent.clone()));
            return self.fail(&reason, None);
        }
        let text = format!("{operation} returns {response}");
        operation.outcome = Some((self.now, response));
        self.note(self.current, EventKind::Response, |_| text);
        let mut finals = self.history.iter().filter(|read| read.is_final).peekable();
        if finals.peek().is_some() && finals.all(|read| read.outcome.is_some()) {
            self.queue.clear();
        }
    }

    /// Sets a timer. It takes at least a millisecond, so that time passes.
    pub(super) fn set_timer(&mut self, number: u32, after: Duration) {
        let after = after.clamp(Duration::from_millis(1), Duration::from_secs(3_600));
        self.put_local(self.now + after, Input::Timer { number });
    }

    /// Starts a sync.
    pub(super) fn sync(&mut self, number: u32) {
        let end = self.now + Duration::from_millis(self.draw(self.current).between(SYNC_MS.0, SYNC_MS.1));
        let at = self.nodes[self.current].synced_at.max(end);
        self.nodes[self.current].synced_at = at;
        self.put_local(at, Input::Synced { number });
    }

    /// Draws a number from the node's own stream.
    pub(super) fn random(&mut self) -> u32 {
        self.nodes[self.current].own.u64() as u32
    }

    /// Adds the node's own text to the trace.
    pub(super) fn note_own(&mut self, kind: EventKind, text: String) {
        self.note(self.current, kind, |_| text);
    }

    /// Ends the run because of what the node did. `what` continues a sentence that starts with its name.
    pub(super) fn fail(&mut self, what: &str, line: Option<u32>) {
        let what = describe_mistake(what, line);
        self.end(Broken::Program(xxh64(what.as_bytes(), 0)), &what, line);
    }

    /// Fails the run for a mistake that belongs to no node and no time.
    pub(super) fn reject(&mut self, sentence: &str, line: Option<u32>) {
        if self.failure.is_none() {
            let reason = format!("{}.", describe_mistake(sentence, line));
            self.failure = Some((Broken::Program(xxh64(reason.as_bytes(), 0)), reason));
            self.line = line;
        }
    }

    fn flood(&mut self, what: &str) {
        self.end(Broken::Flood, what, None);
    }

    fn end(&mut self, broken: Broken, what: &str, line: Option<u32>) {
        if self.failure.is_none() {
            self.failure = Some((broken, format!("At {}, {} {what}.", Seconds(self.now), self.nodes[self.current].id)));
            self.line = line;
            self.note(self.current, EventKind::Mistake, |id| format!("{id} {what}"));
        }
    }

    /// Returns the randomness of one message or sync. It depends on the node and the time, not on earlier draws, so the
    /// minimiser can remove one request without changing the fate of all others.
    fn draw(&mut self, node: usize) -> Rng {
        let (at, earlier) = self.nodes[node].draws;
        let number = if at == self.now { earlier + 1 } else { 0 };
        self.nodes[node].draws = (self.now, number);
        let mut seed = [0; 32];
        for (bytes, word) in seed.chunks_mut(8).zip([self.seed, node as u64, self.now.0, number]) {
            bytes.copy_from_slice(&word.to_le_bytes());
        }
        Rng::from_seed(seed)
    }

    pub(super) const fn operations(&self) -> usize {
        self.history.len()
    }

    /// Judges the run once it has ended.
    pub(super) fn verdict(&self) -> Result<(), Failure> {
        self.failure.clone().map_or(Ok(()), Err)?;
        // Progress may rely on clocks, as ballots made of timestamps do. Safety must not.
        let are_clocks_right = self.nodes.iter().all(|node| node.skew_ms == 0);
        for operation in self.history.iter().filter(|_| are_clocks_right) {
            let is_in_time = operation.is_served() && operation.end() <= Some(operation.start + RESPONSE_MAX);
            let node = self.index_of(operation.node.as_str());
            if !is_in_time && node.is_some_and(|node| self.standings.must_serve(self.lab, node, operation.start)) {
                let who = if self.lab.is_linearizable() { "A node in a stable majority" } else { "A running node" };
                let error = operation.response().filter(|_| !operation.is_served());
                let fate =
                    error.map_or_else(|| "got no response in that time".into(), |error| format!("returned {error}"));
                return Err((
                    Broken::Availability,
                    format!("{who} must serve a request within 1 s, but {operation} {fate}."),
                ));
            }
        }
        self.lab.keys().iter().try_for_each(|key| {
            let is_about_key = |operation: &&Operation| operation.key().is_none_or(|own| own == key);
            check::of_key(self.lab, &Vec::from_iter(self.history.iter().filter(is_about_key)))
        })
    }

    fn index_of(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.id.as_str() == name)
    }

    fn put(&mut self, at: Time, item: Item) {
        self.items += 1;
        self.queue.insert((at, self.items), item);
    }

    fn put_local(&mut self, at: Time, input: Input) {
        self.put(at, Item::Local(self.current, self.nodes[self.current].starts, input));
    }

    /// Adds an event of a node to the trace, if there is one. `text` is given the node's name.
    fn note(&mut self, node: usize, kind: EventKind, text: impl FnOnce(&NodeId) -> String) {
        if let Some(trace) = &mut self.trace {
            trace.push(Event { at: self.now, node: Some(node), kind, text: text(&self.nodes[node].id) });
        }
    }

    fn note_message(&mut self, to: usize, input: &Input, fate: Fate) {
        if let Input::Message { body, origin: (from, sent), .. } = input {
            self.note(to, EventKind::Message { from: *from, sent: *sent, fate }, |_| {
                describe_message(serde_json::from_str(body).unwrap_or_default())
            });
        }
    }

    fn handle(&mut self, item: Item) {
        match item {
            Item::Act(Action::Client { client, node, operation, .. }) => self.request(client, &node, &operation, false),
            Item::Act(fault) => {
                self.inject(&fault);
                self.note_standings();
            }
            Item::EndOfFaults => {
                self.end_faults();
                self.put(self.now + SETTLING, Item::FinalReads);
            }
            Item::FinalReads => {
                for (node, client) in self.nodes().iter().zip(CLIENTS.into_iter().cycle()) {
                    for key in self.lab.keys() {
                        self.request(client.into(), node, &ClientOperation::Get { key: key_of(key) }, true);
                    }
                }
                self.put(self.now + RESPONSE_MAX, Item::End);
            }
            Item::End => self.queue.clear(),
            Item::Arrival(node, input) => self.note_message(node, &input, Fate::Down),
            // The process that it was for has ended.
            Item::Local(..) => {}
        }
    }

    fn request(&mut self, client: String, node: &NodeId, operation: &ClientOperation, is_final: bool) {
        let Some(index) = self.index_of(node.as_str()).filter(|index| self.nodes[*index].process.is_some()) else {
            return;
        };
        let (request, saw) = Request::of(self.lab, &client, operation, &self.history);
        let input = Input::Request { src: client.clone(), msg_id: self.history.len(), body: request.clone() };
        let operation =
            Operation { client, node: node.clone(), request, saw, start: self.now, outcome: None, is_final };
        self.note(index, EventKind::Request, |_| format!("{operation} begins"));
        self.history.push(operation);
        let mut rng = self.draw(index);
        let at = self.now + self.conditions.latency(&mut rng);
        self.put(at, Item::Local(index, self.nodes[index].starts, input));
    }
}

fn describe_mistake(what: &str, line: Option<u32>) -> String {
    let what = what[..what.floor_char_boundary(MISTAKE_BYTES_MAX)].trim_end_matches('.');
    line.map_or_else(|| what.into(), |line| format!("{what} (line {line})"))
}
