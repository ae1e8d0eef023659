//! Test harness for a single node: one shard with all slices, and a disk and a wall clock that the test controls.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::config::Config;
use quorate_core::event::EventKind;
use quorate_core::hash::Slice;
use quorate_core::id::{Address, Key, NodeId, Token};
use quorate_core::node::{self, Node};
use quorate_core::rng::Rng;
use quorate_core::shard::{self, Reply, Request, Shard, Success};
use quorate_core::storage::{Batch, MemoryStore, Page, PageLimit, Seq, Space, Storage, StorageError};
use quorate_core::time::{Time, WallTime};
use quorate_core::value::Value;

/// A disk that can be set to full, and that counts the rows read.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    pub(crate) store: MemoryStore,
    pub(crate) full: bool,
    rows_read: Cell<usize>,
}

impl Storage for Disk {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.rows_read.update(|rows| rows + 1);
        self.store.get(space, key)
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: PageLimit) -> Result<Page, StorageError> {
        let page = self.store.scan(space, from, to, limit)?;
        self.rows_read.update(|rows| rows + page.rows.len());
        Ok(page)
    }

    fn last_keys(&self, space: Space, from: &[u8], to: &[u8], count: usize) -> Result<Vec<Bytes>, StorageError> {
        self.store.last_keys(space, from, to, count)
    }

    fn apply(&mut self, batch: Batch) -> Result<Seq, StorageError> {
        if self.full { Err(StorageError::Full) } else { self.store.apply(batch) }
    }
}

enum ProcessInput {
    Node(node::Input),
    Shard(shard::Input),
}

/// A node and its shard, driven synchronously.
pub(crate) struct Machine {
    now: Time,
    config: Config,
    node: Option<Node<MemoryStore>>,
    shard: Option<Shard<Disk>>,
    replies: BTreeMap<Token, Reply>,
    tokens: u64,
    /// While true, the shard's disk completes no fsync.
    pub(crate) stalled: bool,
    /// The number of siblings in each reported conflict.
    pub(crate) conflicts: Vec<u32>,
    /// The number of purged tombstones.
    pub(crate) collected: usize,
    /// The most rows that the shard has read in one step.
    pub(crate) rows_read_max: usize,
}

impl Machine {
    pub(crate) fn new(config: Config) -> Self {
        let mut machine = Self {
            now: Time::ZERO,
            config,
            node: None,
            shard: None,
            replies: BTreeMap::new(),
            tokens: 0,
            stalled: false,
            conflicts: Vec::new(),
            collected: 0,
            rows_read_max: 0,
        };
        machine.start(MemoryStore::default(), Disk::default(), WallTime(1_000_000));
        machine
    }

    fn start(&mut self, control: MemoryStore, disk: Disk, wall: WallTime) {
        let name = NodeId::new("alone").expect("a valid name");
        let address = Address::new("alone").expect("a valid address");
        let start = node::Start {
            node: name.clone(),
            address,
            config: self.config.clone(),
            seeds: Vec::new(),
            discovery: node::discovery::Discovery::default(),
            wall,
        };
        // Each start uses a different random stream, and so gets a different actor.
        let rng = Rng::labelled(wall.0, "alone");
        let node = Node::start(self.now, start, control, rng).expect("memory reads succeed");
        let start = shard::Start {
            node: name,
            actor: node.actor(),
            boot: node.boot(),
            index: 0,
            slices: Slice::all().collect(),
            config: self.config.clone(),
        };
        self.shard = Some(Shard::start(self.now, start, disk).expect("memory reads succeed"));
        self.node = Some(node);
        self.run([ProcessInput::Shard(shard::Input::Wall(wall.into())), ProcessInput::Node(node::Input::Timer)]);
    }

    /// Restarts the process with the given wall-clock time.
    pub(crate) fn restart(&mut self, wall: WallTime) {
        let control = self.node.take().expect("the node is running").into_storage();
        let disk = self.shard.take().expect("the node is running").into_storage();
        self.start(control, disk, wall);
    }

    pub(crate) fn set_wall(&mut self, wall: WallTime) {
        self.run([ProcessInput::Shard(shard::Input::Wall(wall.into()))]);
    }

    pub(crate) fn disk(&mut self) -> &mut Disk {
        self.shard.as_mut().expect("the node is running").storage_mut()
    }

    pub(crate) fn stall(&mut self, stalled: bool) {
        self.stalled = stalled;
        if !stalled {
            let upto = self.disk().store.sync(Seq(u64::MAX));
            self.run([ProcessInput::Shard(shard::Input::Durable { upto })]);
        }
    }

    /// Submits a request without waiting for the response.
    pub(crate) fn submit(&mut self, request: Request) -> Token {
        self.tokens += 1;
        let token = Token(self.tokens);
        self.run([ProcessInput::Shard(shard::Input::Request { token, request })]);
        token
    }

    /// Takes the response to a request, if there is one yet.
    pub(crate) fn reply(&mut self, token: Token) -> Option<Reply> {
        self.replies.remove(&token)
    }

    /// Submits a request and advances time until it gets a response.
    #[track_caller]
    pub(crate) fn send_request(&mut self, request: Request) -> Reply {
        let token = self.submit(request);
        for _ in 0..1_000 {
            if let Some(reply) = self.reply(token) {
                return reply;
            }
            self.pass(Duration::from_millis(10));
        }
        panic!("no response within 10 s");
    }

    pub(crate) fn pass(&mut self, duration: Duration) {
        self.now = self.now + duration;
        self.run([ProcessInput::Node(node::Input::Timer), ProcessInput::Shard(shard::Input::Timer)]);
    }

    fn run(&mut self, inputs: impl IntoIterator<Item = ProcessInput>) {
        let mut inputs: VecDeque<ProcessInput> = inputs.into_iter().collect();
        while let Some(next) = inputs.pop_front() {
            match next {
                ProcessInput::Node(input) => self.run_node(input, &mut inputs),
                ProcessInput::Shard(input) => self.run_shard(input, &mut inputs),
            }
        }
    }

    fn run_node(&mut self, input: node::Input, inputs: &mut VecDeque<ProcessInput>) {
        let node = self.node.as_mut().expect("the node is running");
        let outputs: Vec<node::Output> = node.step(self.now, input).collect();
        for output in outputs {
            match output {
                node::Output::Shards(event) => inputs.push_back(ProcessInput::Shard(shard::Input::Control(event))),
                node::Output::Sync { upto } => {
                    let upto = node.storage_mut().sync(upto);
                    inputs.push_back(ProcessInput::Node(node::Input::Durable { upto }));
                }
                _ => {}
            }
        }
    }

    fn run_shard(&mut self, input: shard::Input, inputs: &mut VecDeque<ProcessInput>) {
        let shard = self.shard.as_mut().expect("the node is running");
        shard.storage().rows_read.set(0);
        let outputs: Vec<shard::Output> = shard.step(self.now, input).collect();
        self.rows_read_max = self.rows_read_max.max(shard.storage().rows_read.get());
        for output in outputs {
            match output {
                shard::Output::Control(event) => inputs.push_back(ProcessInput::Node(node::Input::Shard(event))),
                shard::Output::Sync { upto } if !self.stalled => {
                    let upto = shard.storage_mut().store.sync(upto);
                    inputs.push_back(ProcessInput::Shard(shard::Input::Durable { upto }));
                }
                shard::Output::Reply { token, reply } => {
                    assert!(self.replies.insert(token, *reply).is_none(), "duplicate response");
                }
                shard::Output::Event(event) => match event.kind {
                    EventKind::Conflict { siblings, .. } => self.conflicts.push(siblings),
                    EventKind::TombstoneCollected { .. } => self.collected += 1,
                    _ => {}
                },
                _ => {}
            }
        }
    }
}

pub(crate) fn key(name: &str) -> Key {
    Key::new(name).expect("a valid key")
}

pub(crate) fn put(name: &str, value: impl Into<Bytes>, context: Option<&str>) -> Request {
    Request::write(key(name), Some(Value::json(value)), context.map(String::from))
}

/// Returns the values that a client sees, oldest first.
pub(crate) fn values(success: &Success) -> Vec<String> {
    let text = |value: &Value| String::from_utf8(value.bytes.to_vec()).expect("text");
    let shown = success.set.values();
    shown.iter().rev().filter_map(|(_, version)| version.value.value()).map(text).collect()
}
