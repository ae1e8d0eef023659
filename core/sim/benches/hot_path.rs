//! Measures the time (with criterion) and the allocations of a request in the core. A single node owns every key, and
//! its in-memory store is durable immediately, so only the core itself is measured.
//!
//! A get takes 34 allocations (3 kB) and a put 81 (9 kB), including that of the key's text. These are for data that
//! outlives its step or leaves the state machine: the request and its round with their lists, the row and the sibling
//! set decoded from it (one allocation for the set's version vector, one for its versions, one per value), and the
//! response with its node lists and sealed context. A put reads before it writes, which adds a second round, the set
//! before and after, and for each batch the row keys, the rows and the state that a crash would restore. Short names,
//! keys and content types do not allocate.
//!
//! `cargo bench -p quorate-core --features sim --bench hot_path`

use std::collections::VecDeque;
use std::hint::black_box;

use criterion::{Criterion, criterion_group, criterion_main};
use quorate_core::config::{ClusterConfig, Config, Replication, Trace};
use quorate_core::hash::Slice;
use quorate_core::id::{Address, Key, NodeId, Token};
use quorate_core::node::{self, Node};
use quorate_core::rng::Rng;
use quorate_core::shard::{self, Request, Shard};
use quorate_core::storage::MemoryStore;
use quorate_core::time::{Time, WallTime};
use quorate_core::value::Value;

/// Number of distinct keys in the workload.
const KEYS: u64 = 10_000;

/// A process with a control plane and one shard.
struct Process {
    node: Node<MemoryStore>,
    shard: Shard<MemoryStore>,
    now: Time,
    replies: u64,
    next: u64,
}

enum ProcessInput {
    Node(node::Input),
    Shard(shard::Input),
}

impl Process {
    fn new() -> Self {
        let name = NodeId::new("bench").expect("a valid name");
        let one = Replication::new(1, 1, 1).expect("in range");
        let cluster = ClusterConfig { replication: one, ..ClusterConfig::default() };
        let config = Config { cluster, trace: Trace::Off, ..Config::default() };
        let address = Address::new("bench").expect("a valid address");
        let start = node::Start {
            node: name.clone(),
            address,
            config: config.clone(),
            seeds: Vec::new(),
            discovery: node::discovery::Discovery::default(),
            wall: WallTime(1),
        };
        let rng = Rng::labelled(1, "bench");
        let node = Node::start(Time::ZERO, start, MemoryStore::default(), rng).expect("in-memory reads cannot fail");
        let slices = Slice::all().collect();
        let start = shard::Start { node: name, actor: node.actor(), boot: node.boot(), index: 0, slices, config };
        let shard = Shard::start(Time::ZERO, start, MemoryStore::default()).expect("in-memory reads cannot fail");
        let mut process = Self { node, shard, now: Time::ZERO, replies: 0, next: 0 };
        process.deliver(ProcessInput::Shard(shard::Input::Wall(WallTime(1).into())));
        process.deliver(ProcessInput::Node(node::Input::Timer));
        process
    }

    fn deliver(&mut self, first: ProcessInput) {
        let mut queue = VecDeque::from([first]);
        while let Some(next) = queue.pop_front() {
            match next {
                ProcessInput::Node(input) => {
                    let mut synced = None;
                    for output in self.node.step(self.now, input) {
                        match output {
                            node::Output::Shards(event) => {
                                queue.push_back(ProcessInput::Shard(shard::Input::Control(event)));
                            }
                            node::Output::Sync { upto } => synced = Some(upto),
                            _ => {}
                        }
                    }
                    if let Some(upto) = synced {
                        let upto = self.node.storage_mut().sync(upto);
                        queue.push_back(ProcessInput::Node(node::Input::Durable { upto }));
                    }
                }
                ProcessInput::Shard(input) => {
                    let mut synced = None;
                    for output in self.shard.step(self.now, input) {
                        match output {
                            shard::Output::Control(event) => {
                                queue.push_back(ProcessInput::Node(node::Input::Shard(event)));
                            }
                            shard::Output::Sync { upto } => synced = Some(upto),
                            shard::Output::Reply { reply, .. } => {
                                assert!(reply.is_ok(), "{reply:?}");
                                self.replies += 1;
                            }
                            _ => {}
                        }
                    }
                    if let Some(upto) = synced {
                        let upto = self.shard.storage_mut().sync(upto);
                        queue.push_back(ProcessInput::Shard(shard::Input::Durable { upto }));
                    }
                }
            }
        }
    }

    fn execute(&mut self, request: Request) {
        self.next += 1;
        let before = self.replies;
        self.deliver(ProcessInput::Shard(shard::Input::Request { token: Token(self.next), request }));
        assert_eq!(self.replies, before + 1, "a single node responds immediately");
    }

    fn put(&mut self, number: u64) {
        let value = Value::json("\"a value of forty bytes, quotes included\"");
        self.execute(Request::write(key(number), Some(value), None));
    }

    fn get(&mut self, number: u64) {
        self.execute(Request::get(key(number)));
    }
}

fn key(number: u64) -> Key {
    Key::new(&format!("key-{}", number % KEYS)).expect("a valid key")
}

fn filled() -> Process {
    let mut process = Process::new();
    (0..KEYS).for_each(|number| process.put(number));
    process
}

/// Prints the average allocations per request.
fn report_allocations(process: &mut Process) {
    const ROUNDS: u64 = 1_000;
    for (what, run) in
        [("key", None), ("get", Some(Process::get as fn(&mut Process, u64))), ("put", Some(Process::put))]
    {
        let counted = allocation_counter::measure(|| {
            for number in 0..ROUNDS {
                match run {
                    Some(run) => run(process, number),
                    None => drop(black_box(key(number))),
                }
            }
        });
        let (count, bytes) = (counted.count_total / ROUNDS, counted.bytes_total / ROUNDS);
        println!("{what}: {count} allocations, {bytes} bytes (get and put include building the key)");
    }
}

fn requests(criterion: &mut Criterion) {
    let mut process = filled();
    report_allocations(&mut process);
    let mut number = 0;
    criterion.bench_function("get", |bencher| {
        bencher.iter(|| {
            number += 1;
            process.get(number);
        });
    });
    criterion.bench_function("put", |bencher| {
        bencher.iter(|| {
            number += 1;
            process.put(number);
        });
    });
}

criterion_group!(benches, requests);
criterion_main!(benches);
