//! Tests of the data plane on a few nodes, with real shards, a simulated network and disks, and no control plane. All
//! [`keys`] are owned by `a`, `b` and `c`, in that preference order; `d` and `e` are their fallbacks.

mod amnesia;
mod changes;
mod conflicts;
mod expiry;
mod former_owners;
mod forwarding;
mod hints;
mod job_order;
mod key_index;
mod late_writes;
mod listing;
mod lost;
mod overwrites;
mod prefetch;
mod proposals;
mod quorum;
mod slow_replicas;
mod tombstone_gc;
mod transfer;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::{Cell, RefCell};
use core::time::Duration;

use bytes::Bytes;

use super::store::rows::{self, hint_rows};
use super::{Input, Operation, Output, Quorum, Reply, Request, Shard, Start};
use crate::causality::{ContextSecret, SiblingSet};
use crate::cluster_version::ClusterVersion;
use crate::config::{ClusterConfig, Config, Strategies, Strategy};
use crate::error::RequestError;
use crate::event::{Event, EventKind};
use crate::hash::{Position, Slice};
use crate::id::{ActorId, ClusterId, Key, NodeId, RequestKey, Token};
use crate::layout::{Change, Layout, Rings, Role};
use crate::listing::{ListError, ListPage, WalkPage};
use crate::message::{Envelope, Message, ShardMessage};
use crate::node::{FromShard, NodeEvent, RoutingSnapshot, ShardEvent, ToShard};
use crate::salvage::KEY_INDEX_ROWS;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::{Batch, MemoryStore, Page, PageLimit, Seq, Space, Storage, StorageError};
use crate::time::{Time, WallTime};
use crate::value::Value;

const LATENCY: Duration = Duration::from_millis(1);
const FIVE: [&str; 5] = ["a", "b", "c", "d", "e"];

/// A disk that can be full, or so slow that nothing becomes durable.
#[derive(Clone, Debug, Default)]
struct Disk {
    rows: MemoryStore,
    full: bool,
    stuck: bool,
    /// The number of rows that reads have returned.
    rows_read: Cell<usize>,
    /// True if scans of the key index fail.
    has_corrupt_index: bool,
    /// True if no dry run finds its rows loaded.
    is_cold: bool,
    /// The ranges that dry runs have scanned, and so loaded.
    loaded: RefCell<Vec<prefetch::ScanRange>>,
    /// During a dry run, whether all its scans were loaded.
    dry_run: Cell<Option<bool>>,
}

impl Storage for Disk {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.rows_read.update(|rows| rows + 1);
        self.rows.get(space, key)
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: PageLimit) -> Result<Page, StorageError> {
        self.note_scan(space, from, to);
        if self.has_corrupt_index && from.starts_with(KEY_INDEX_ROWS) {
            return Err(StorageError::Corrupt(String::from("a block")));
        }
        self.rows.scan(space, from, to, limit).inspect(|page| self.rows_read.update(|rows| rows + page.rows.len()))
    }

    fn last_keys(&self, space: Space, from: &[u8], to: &[u8], count: usize) -> Result<Vec<Bytes>, StorageError> {
        self.rows.last_keys(space, from, to, count)
    }

    fn apply(&mut self, batch: Batch) -> Result<Seq, StorageError> {
        if self.full { Err(StorageError::Full) } else { self.rows.apply(batch) }
    }
}

#[allow(clippy::large_enum_variant, reason = "a few at a time, in a test")]
enum Item {
    Arrives { from: NodeId, to: NodeId, envelope: Box<Envelope> },
    Durable { node: NodeId, upto: Seq },
    Wake { node: NodeId },
}

/// A cluster of a few nodes.
struct Cluster {
    now: Time,
    shards: BTreeMap<NodeId, Shard<Disk>>,
    boots: BTreeMap<NodeId, u64>,
    config: Config,
    rings: Arc<Rings>,
    down: SortedSet<NodeId>,
    /// Nodes that are partitioned away, even if the others consider them up.
    silent: SortedSet<NodeId>,
    /// A node whose messages take this much longer, in both directions.
    distant: Option<(NodeId, Duration)>,
    /// Returns true for messages that the network drops.
    loses: fn(&ShardMessage) -> bool,
    queue: BTreeMap<(Time, u64), Item>,
    counter: u64,
    replies: BTreeMap<Token, Reply>,
    pages: BTreeMap<Token, Result<WalkPage, ListError>>,
    events: Vec<Event>,
    sent: Vec<(NodeId, NodeId, ShardMessage)>,
    /// The reported conflicts: the reporting node, the key and its number of siblings.
    conflicts: Vec<(NodeId, Key, usize)>,
}

fn node(name: &str) -> NodeId {
    NodeId::new(name).expect("a valid name")
}

fn actor_of(name: &str) -> ActorId {
    ActorId(u128::from_be_bytes(*b"the actor of ...") + u128::from(name.as_bytes()[0]))
}

fn admit(name: &str) -> Change {
    Change::Admit { node: node(name), role: Role::plain(name) }
}

fn layout_of(names: &[&str], cluster: &ClusterConfig) -> Layout {
    layout_with(names, cluster, Role::plain)
}

fn layout_with(names: &[&str], cluster: &ClusterConfig, role: fn(&str) -> Role) -> Layout {
    let changes: Vec<Change> = names.iter().map(|name| Change::Admit { node: node(name), role: role(name) }).collect();
    let first = Layout::bootstrapped_by(node(names[0]), role(names[0]), cluster, ClusterVersion::NEWEST);
    if names.len() > 1 { first.with(&changes, cluster).expect("they are not owners yet") } else { first }
}

/// Returns the event that gives a node its routing snapshot.
fn routing(name: &str, config: &Config, rings: &Arc<Rings>, down: SortedSet<NodeId>) -> ToShard {
    ToShard::RoutingSnapshot(Arc::new(RoutingSnapshot {
        me: node(name),
        cluster: ClusterId(7),
        secret: ContextSecret::new([7; 32]),
        config: config.cluster.clone(),
        rings: rings.clone(),
        down,
        left: SortedMap::new(),
        issuers: BTreeMap::new(),
    }))
}

/// Wraps a message about a key's slice.
fn envelope(key: &Key, message: ShardMessage) -> Envelope {
    let message = Message::Shard(Position::of(key).slice(), message);
    Envelope::new(Some(ClusterId(7)), message)
}

/// Starts a cluster, and returns it with the first of its [`keys`].
fn start(names: &[&str]) -> (Cluster, Key) {
    start_with(names, Config::default())
}

fn start_with(names: &[&str], config: Config) -> (Cluster, Key) {
    let cluster = Cluster::with(names, config);
    let key = keys(&cluster).next().expect("there are many keys");
    (cluster, key)
}

/// Yields keys that `a`, `b` and `c` own, in that order.
fn keys(cluster: &Cluster) -> impl Iterator<Item = Key> + use<> {
    let rings = cluster.rings.clone();
    let wanted = ["a", "b", "c", "d", "e"].map(node);
    let all = (0..).map(|number| Key::new(&format!("key-{number}")).expect("a valid key"));
    all.filter(move |key| {
        rings.ring().walk(Position::of(key)).take(5).eq(wanted.iter().take(rings.ring().owners().len()))
    })
}

fn put(key: &Key, value: &str) -> Request {
    Request::write(key.clone(), Some(Value::json(String::from(value))), None)
}

/// Returns a write with an idempotency key.
fn idempotent(key: &Key, value: &str, name: u128) -> Request {
    let mut request = put(key, value);
    let Operation::Write { request_key, .. } = &mut request.operation else { unreachable!("it is a write") };
    *request_key = Some(RequestKey(name));
    request
}

fn delete(key: &Key) -> Request {
    Request::write(key.clone(), None, None)
}

fn get(key: &Key) -> Request {
    Request::get(key.clone())
}

fn is_hand_off(message: &ShardMessage) -> bool {
    matches!(message, ShardMessage::HandOff { .. })
}

fn with_ttl(ttl_s: u64, request: Request) -> Request {
    Request { ttl_s: Some(ttl_s), ..request }
}

/// Sets the quorum of a request (`r` or `w`).
fn of(quorum: u8, request: Request) -> Request {
    Request { quorum: Some(Quorum::Count(quorum)), ..request }
}

/// Sets the number of owners that must respond (`pr` or `pw`).
fn by_owners(primaries: u8, request: Request) -> Request {
    Request { primaries: Some(primaries), ..request }
}

impl Cluster {
    fn new(names: &[&str]) -> Self {
        Self::with(names, Config::default())
    }

    /// Starts a cluster without anti-entropy or garbage collection, so that only the jobs under test move replicas.
    fn with(names: &[&str], mut config: Config) -> Self {
        config.repair.exchange_interval = Duration::from_secs(1_000_000);
        config.repair.collect_interval = Duration::from_secs(1_000_000);
        // Only stores that the layout names take proposals.
        let named = |name: &str| Role { store: actor_of(name), ..Role::plain(name) };
        let layout = layout_with(names, &config.cluster, if config.optimistic_writes { named } else { Role::plain });
        let rings = Rings::settled(layout, &config.cluster);
        let first_layout = rings.id;
        let mut cluster = Self {
            now: Time::from_ms(1),
            shards: BTreeMap::new(),
            boots: BTreeMap::new(),
            config,
            rings,
            down: SortedSet::new(),
            silent: SortedSet::new(),
            distant: None,
            loses: |_| false,
            queue: BTreeMap::new(),
            counter: 0,
            replies: BTreeMap::new(),
            pages: BTreeMap::new(),
            events: Vec::new(),
            sent: Vec::new(),
            conflicts: Vec::new(),
        };
        for name in names {
            cluster.start(name, Disk::default());
            cluster.notify(name, ToShard::Bootstrapped(first_layout));
        }
        cluster.run(100);
        cluster.sent.clear();
        cluster.events.clear();
        cluster
    }

    fn start(&mut self, name: &str, disk: Disk) {
        let boot = self.boots.entry(node(name)).or_default();
        *boot += 1;
        let start = Start {
            node: node(name),
            actor: actor_of(name),
            boot: *boot,
            index: 0,
            slices: Slice::all().collect(),
            config: self.config.clone(),
        };
        let shard = Shard::start(self.now, start, disk).expect("the disk can be read");
        self.shards.insert(node(name), shard);
        self.step(name, Input::Wall(WallTime(1_000_000).into()));
        self.publish_routing(name);
    }

    /// Crashes a node. Batches that were not durable are lost.
    fn crash(&mut self, name: &str) -> Disk {
        let mut disk = self.shards.remove(&node(name)).expect("it runs").into_storage();
        disk.rows.crash();
        self.queue.retain(|_, item| match item {
            Item::Durable { node: of, .. } | Item::Wake { node: of } => *of != node(name),
            Item::Arrives { .. } => true,
        });
        disk
    }

    fn restart(&mut self, name: &str) {
        let disk = self.crash(name);
        self.start(name, disk);
    }

    /// Restarts a node with an empty disk.
    fn wipe(&mut self, name: &str) {
        self.crash(name);
        self.start(name, Disk::default());
    }

    /// Corrupts the replicas of a key on these nodes.
    fn corrupt(&mut self, names: &[&str], key: &Key) {
        for name in names {
            self.disk(name).rows.corrupt(Space::Objects, &rows::object_key(key), Bytes::from_static(b"rot"));
        }
    }

    /// Puts a replica into a store that does not have the key.
    fn store(&mut self, name: &str, key: &Key, set: &SiblingSet) {
        self.step_with(name, |shard, _| {
            shard.context.store(key, &SiblingSet::new(), set).expect("the disk can be written");
            shard.context.effects.outputs().collect()
        });
    }

    fn disk(&mut self, name: &str) -> &mut Disk {
        self.shards.get_mut(&node(name)).expect("it runs").storage_mut()
    }

    /// Resumes a stuck disk.
    fn unstick(&mut self, name: &str) {
        self.disk(name).stuck = false;
        self.put(Item::Durable { node: node(name), upto: Seq(u64::MAX) }, Duration::ZERO);
    }

    fn publish_routing(&mut self, name: &str) {
        self.notify(name, routing(name, &self.config, &self.rings, self.down.clone()));
    }

    fn publish_routing_to_all(&mut self) {
        let names: Vec<NodeId> = self.shards.keys().cloned().collect();
        names.iter().for_each(|name| self.publish_routing(name.as_str()));
    }

    /// Takes exactly these nodes down, and notifies all others.
    fn down(&mut self, names: &[&str]) {
        self.down = names.iter().map(|name| node(name)).collect();
        self.silent = self.down.clone();
        self.publish_routing_to_all();
    }

    /// Partitions these nodes away without notifying any node.
    fn silent(&mut self, names: &[&str]) {
        self.silent = names.iter().map(|name| node(name)).collect();
    }

    /// Returns the layout with one more owner.
    fn with_owner(&self, name: &str) -> Layout {
        self.rings.layout().with(&[admit(name)], &self.config.cluster).expect("it is not an owner yet")
    }

    /// Starts rebalancing: reads go to the former owners, and writes need both sets.
    fn begin_change(&mut self, after: Layout) {
        self.rings = Rings::between(self.rings.layout().clone(), after, &self.config.cluster);
        self.publish_routing_to_all();
    }

    /// Completes the rebalancing.
    fn end_change(&mut self) {
        self.rings = Rings::settled(self.rings.layout().clone(), &self.config.cluster);
        self.publish_routing_to_all();
    }

    fn notify(&mut self, name: &str, event: ToShard) {
        self.step(name, Input::Control(ShardEvent(event)));
    }

    fn put(&mut self, item: Item, after: Duration) {
        self.counter += 1;
        self.queue.insert((self.now + after, self.counter), item);
    }

    fn step(&mut self, name: &str, input: Input) {
        self.step_with(name, |shard, now| shard.step(now, input).collect());
    }

    fn step_with(&mut self, name: &str, step: impl FnOnce(&mut Shard<Disk>, Time) -> Vec<Output>) {
        let me = node(name);
        let Some(shard) = self.shards.get_mut(&me) else { return };
        let outputs = step(shard, self.now);
        for output in outputs {
            match output {
                Output::Send { to, envelope } => {
                    let Message::Shard(_, message) = &envelope.message else { panic!("shards send to shards") };
                    self.sent.push((me.clone(), to.clone(), message.clone()));
                    if !(self.loses)(message) {
                        let envelope = Box::new(envelope);
                        let delay = match &self.distant {
                            Some((distant, delay)) if *distant == me || *distant == to => *delay,
                            _ => Duration::ZERO,
                        };
                        self.put(Item::Arrives { from: me.clone(), to, envelope }, LATENCY + delay);
                    }
                }
                Output::Reply { token, reply } => {
                    assert!(self.replies.insert(token, *reply).is_none(), "one reply for a request");
                }
                Output::Listed { token, result } => {
                    assert!(self.pages.insert(token, *result).is_none(), "one response for a page");
                }
                Output::Sync { upto } => self.put(Item::Durable { node: me.clone(), upto }, LATENCY),
                Output::Wake { at } => {
                    self.queue.retain(|_, item| !matches!(item, Item::Wake { node } if *node == me));
                    self.put(Item::Wake { node: me.clone() }, at.since(self.now));
                }
                Output::Event(event) => self.events.push(event),
                Output::Control(NodeEvent(FromShard::Conflict { key, siblings })) => {
                    self.conflicts.push((me.clone(), key, siblings));
                }
                Output::Control(_) => {}
                Output::Failed(error) => panic!("the disk of {me} failed: {error}"),
            }
        }
    }

    /// Advances time by `ms` milliseconds.
    fn run(&mut self, ms: u64) {
        let until = self.now + Duration::from_millis(ms);
        while let Some(entry) = self.queue.first_entry().filter(|entry| entry.key().0 <= until) {
            let ((at, _), item) = entry.remove_entry();
            self.now = at;
            match item {
                Item::Arrives { from, to, envelope } => {
                    if !self.silent.contains(&from) && !self.silent.contains(&to) {
                        let bytes = envelope.encode();
                        let envelope = Envelope::decode(&bytes).expect("every message can be decoded");
                        self.step(to.as_str(), Input::Message { from, envelope });
                    }
                }
                Item::Durable { node, upto } => {
                    let disk = self.shards.get_mut(&node).map(Shard::storage_mut);
                    if let Some(disk) = disk.filter(|disk| !disk.stuck) {
                        let upto = disk.rows.sync(upto);
                        self.step(node.as_str(), Input::Durable { upto });
                    }
                }
                Item::Wake { node } => self.step(node.as_str(), Input::Timer),
            }
        }
        self.now = until;
    }

    fn request(&mut self, at: &str, request: Request) -> Token {
        self.counter += 1;
        let token = Token(self.counter);
        self.step(at, Input::Request { token, request });
        token
    }

    /// Sends a request and waits for its reply.
    #[track_caller]
    fn send_request(&mut self, at: &str, request: Request) -> Reply {
        let token = self.request(at, request);
        self.wait_for(|cluster| cluster.replies.remove(&token))
    }

    #[track_caller]
    fn wait_for<T>(&mut self, response: impl Fn(&mut Self) -> Option<T>) -> T {
        for _ in 0..7_000 {
            if let Some(response) = response(self) {
                return response;
            }
            self.run(1);
        }
        panic!("no response in 7 s");
    }

    /// Lists a node's hints as `owner: count`.
    fn hints(&self, name: &str) -> String {
        let hints = self.shards[&node(name)].hints();
        let hints = hints.iter().map(|(target, count)| format!("{target}: {count}"));
        hints.collect::<Vec<_>>().join(", ")
    }

    /// Returns the values of a key in a node's own store.
    fn holds(&self, name: &str, key: &Key) -> Vec<String> {
        texts(&self.shards[&node(name)].peek(key).expect("the disk can be read"))
    }

    fn count(&self, of: impl Fn(&EventKind) -> bool) -> usize {
        self.events.iter().filter(|event| of(&event.kind)).count()
    }

    fn count_sent(&self, of: impl Fn(&ShardMessage) -> bool) -> usize {
        self.sent.iter().filter(|(_, _, message)| of(message)).count()
    }
}

fn texts(set: &SiblingSet) -> Vec<String> {
    set.values().into_iter().filter_map(|(_, version)| version.value.value()).map(text).collect()
}

fn text(value: &Value) -> String {
    String::from_utf8_lossy(&value.bytes).to_string()
}

/// Describes a reply in one line: the values or error, the nodes that responded, and the owner that each fallback
/// replaced.
fn describe(reply: &Reply) -> String {
    let (what, responders) = match reply {
        Ok(success) => {
            let texts = texts(&success.set);
            (if texts.is_empty() { String::from("absent") } else { texts.join(",") }, success.responders.clone())
        }
        Err(RequestError::QuorumNotMet { responders, .. }) => (String::from("quorum_not_met"), responders.clone()),
        Err(error) => return String::from(error.code()),
    };
    let mut by: Vec<String> = responders.successful.iter().map(ToString::to_string).collect();
    by.sort();
    for pair in &responders.fallbacks {
        if let Some(place) = by.iter().position(|name| *name == pair.fallback.to_string()) {
            by[place] = format!("{} for {}", pair.fallback, pair.target);
        }
    }
    let mut failed: Vec<String> = responders.failed.iter().map(ToString::to_string).collect();
    failed.sort();
    let failed = if failed.is_empty() { String::new() } else { format!("; failed {}", failed.join(", ")) };
    format!("{what} by {}{failed}", by.join(", "))
}
