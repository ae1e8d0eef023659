//! Clients of counters, sets and maps, and of plain values whose TTL they change. Besides random requests, each run has
//! races on keys of their own: the schedules in which simpler designs fail.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use core::time::Duration;

use quorate_core::change::{Change, Edit, Expiry, Text};
use quorate_core::config::{Strategies, Strategy};
use quorate_core::hash::{Position, Slice};
use quorate_core::id::{Key, NodeId, RequestKey};
use quorate_core::limits;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::keys::named_in;
use super::{Draw, SETTLING};
use crate::check::CRDT_PREFIX;
use crate::{Action, ClientOperation, DiskFault, RequestOptions};

/// The number of keys that get random requests, and the number of requests for each. Every increment of a key is
/// another power of four, and their sum must fit 64 bits.
const KEYS: u64 = 8;
const REQUESTS_PER_KEY: u32 = 30;
/// The maximum number of races per run.
const RACES_MAX: u64 = 8;
/// Runs that collect tombstones within seconds, and so during requests and before anti-entropy, per million.
const QUICK_COLLECTION_PER_MILLION: u32 = 150_000;
/// Runs under last-writer-wins, per million.
const LAST_WRITER_PER_MILLION: u32 = 300_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Type {
    Counter,
    Set,
    Map,
    Plain,
}

/// The requests for one key.
struct Requests {
    key: Key,
    kind: Type,
    /// The number of writes so far, which makes each one recognisable.
    writes: u32,
}

impl Requests {
    fn new(name: &str, kind: Option<Type>, slice: Slice, rng: &mut Rng) -> Self {
        let kinds = [Type::Counter, Type::Counter, Type::Set, Type::Map, Type::Plain];
        let kind = kind.unwrap_or_else(|| *rng.pick(&kinds).expect("the list is not empty"));
        Self { key: named_in(&format!("{CRDT_PREFIX}{name}"), Some(&[slice])), kind, writes: 0 }
    }

    fn change(&self, change: impl Into<Change>) -> ClientOperation {
        ClientOperation::Change { key: self.key.clone(), change: change.into() }
    }

    fn put(&mut self, informed: bool) -> ClientOperation {
        self.writes += 1;
        ClientOperation::Put { key: self.key.clone(), value: format!("value {}", self.writes), informed }
    }

    fn delete(&self, informed: bool) -> ClientOperation {
        ClientOperation::Delete { key: self.key.clone(), informed }
    }

    fn add(&mut self, rng: &mut Rng) -> ClientOperation {
        let (number, remove) = (self.writes, BTreeSet::new());
        let edit = match self.kind {
            Type::Counter => Edit::Add(4_i64.pow(number) * if rng.chance(300_000) { -1 } else { 1 }),
            Type::Set => Edit::Set { insert: names(rng), remove },
            Type::Map => {
                let set = names(rng).into_iter().map(|name| (name, format!("\"v{number}\"").into())).collect();
                Edit::Map { set, remove }
            }
            Type::Plain => return self.put(rng.chance(500_000)),
        };
        self.writes += 1;
        self.change(edit)
    }

    fn remove(&self, rng: &mut Rng) -> ClientOperation {
        match self.kind {
            Type::Set | Type::Map if rng.chance(800_000) => self.change(Edit::Remove(names(rng))),
            _ => self.delete(rng.chance(500_000)),
        }
    }
}

/// Draws one or two of a few names.
fn names(rng: &mut Rng) -> BTreeSet<Text> {
    (0..rng.between(1, 2)).map(|_| format!("n{}", rng.below(6)).into()).collect()
}

fn ttl(seconds: u64) -> RequestOptions {
    RequestOptions { ttl_s: Some(seconds), ..RequestOptions::default() }
}

fn quorum(count: u8) -> RequestOptions {
    RequestOptions { quorum: Some(count), ..RequestOptions::default() }
}

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

impl Draw {
    pub(super) fn use_crdts(&mut self) {
        let mut rng = Rng::labelled(self.setting.seed, "crdts");
        let repair = &mut self.setting.repair;
        let is_quick = rng.chance(QUICK_COLLECTION_PER_MILLION);
        (repair.collect_after, repair.collect_interval) = match is_quick {
            true => (ms(1_000), ms(3_000)),
            false => (ms(rng.between(8_000, 20_000)), ms(rng.between(8_000, 20_000))),
        };
        if rng.chance(LAST_WRITER_PER_MILLION) {
            self.setting.strategies =
                Strategies::new([(String::from(CRDT_PREFIX), Strategy::Lww)]).expect("one short prefix");
        }
        if rng.chance(200_000) {
            self.set_clocks_wrong(&mut rng);
        }
        let slices = [(); 2].map(|()| Position(rng.u64()).slice());
        for number in 0..KEYS {
            let requests = Requests::new(&format!("{number}"), None, slices[usize::from(number % 4 == 0)], &mut rng);
            self.request_randomly(requests, &mut rng);
        }
        for number in 0..rng.between(2, RACES_MAX) {
            let (at, slice) = (self.any_time(&mut rng), Position(rng.u64()).slice());
            let mut nodes = self.nodes.clone();
            rng.shuffle(&mut nodes);
            let kind = rng.below(if is_quick { 16 } else { 10 });
            let of_type = match kind {
                0..6 => None,
                6 => Some(Type::Set),
                _ => Some(Type::Counter),
            };
            let requests = Requests::new(&format!("race-{number}"), of_type, slice, &mut rng);
            match kind {
                0..6 => self.race_across_a_cut(at, &nodes, requests, &mut rng),
                6 => self.overfill(at, &nodes, &requests),
                7 | 8 => self.crash_before_own_fsync(at, &nodes[0], requests, &mut rng),
                9 => self.pause_a_coordinator(at, &nodes, requests, &mut rng),
                _ => self.seal_during_an_increment(at, &nodes, requests, &mut rng),
            }
        }
        self.race_features();
        self.miss_a_ttl();
    }

    /// An isolated owner misses a TTL, and accepts additions before and after its expiry time.
    fn miss_a_ttl(&mut self) {
        let rng = &mut Rng::labelled(self.setting.seed, "missed ttl");
        if !rng.chance(300_000) {
            return;
        }
        let at = self.any_time(rng);
        let mut nodes = self.nodes.clone();
        rng.shuffle(&mut nodes);
        let mut requests = Requests::new("missed-ttl", None, Position(rng.u64()).slice(), rng);
        self.send(at, &nodes[0], requests.add(rng), RequestOptions::default());
        self.isolate_first(&nodes, at + ms(500), at + ms(5_000));
        self.change_ttl(at + ms(600), &nodes[1], &requests, Some(1));
        for after in [700, 4_500] {
            self.send(at + ms(after), &nodes[0], requests.add(rng), quorum(1));
        }
    }

    /// Draws one race in which a CRDT meets a changed TTL, a context or a full disk.
    fn race_features(&mut self) {
        let rng = &mut Rng::labelled(self.setting.seed, "crdt features");
        let (at, slice, kind) = (self.any_time(rng), Position(rng.u64()).slice(), rng.below(5));
        let mut nodes = self.nodes.clone();
        rng.shuffle(&mut nodes);
        let requests = Requests::new("features", (kind == 4).then_some(Type::Counter), slice, rng);
        match kind {
            0 | 1 => self.miss_an_extension(at, &nodes, requests, rng),
            2 | 3 => self.change_ttls_concurrently(at, &nodes, requests, rng),
            _ => self.increment_on_a_full_disk(at, &nodes, requests, rng),
        }
    }

    /// Cuts the links between the first node and the others for a while.
    fn isolate_first(&mut self, nodes: &[NodeId], begin: Time, end: Time) {
        for (from, to) in nodes[1..].iter().flat_map(|other| [(&nodes[0], other), (other, &nodes[0])]) {
            for (at, cut) in [(begin, true), (end, false)] {
                let (from, to) = (from.clone(), to.clone());
                self.at(at, Action::Link { from, to, cut, loss_per_million: 0, latency: Duration::ZERO });
            }
        }
    }

    /// Sets a TTL, or removes it.
    fn change_ttl(&mut self, at: Time, node: &NodeId, requests: &Requests, ttl_s: Option<u64>) {
        let expiry = if ttl_s.is_some() { Expiry::Keep } else { Expiry::Never };
        let operation = requests.change(Change { expiry, ..Change::default() });
        self.send(at, node, operation, RequestOptions { ttl_s, ..quorum(1) });
    }

    /// An isolated owner misses the extension of a TTL, and accepts an addition after the old expiry time.
    fn miss_an_extension(&mut self, at: Time, nodes: &[NodeId], mut requests: Requests, rng: &mut Rng) {
        self.send(at, &nodes[1], requests.add(rng), ttl(4));
        self.isolate_first(nodes, at + ms(500), at + ms(5_000));
        self.change_ttl(at + ms(600), &nodes[1], &requests, rng.chance(500_000).then_some(100_000));
        self.send(at + ms(4_300), &nodes[0], requests.add(rng), quorum(1));
    }

    /// One side of a partition sets a short TTL, and the other a long one or none, in either order.
    fn change_ttls_concurrently(&mut self, at: Time, nodes: &[NodeId], mut requests: Requests, rng: &mut Rng) {
        self.send(at, &nodes[1], requests.add(rng), RequestOptions::default());
        self.isolate_first(nodes, at + ms(500), at + ms(4_000));
        let mut ttls = [Some(8), rng.chance(300_000).then_some(100_000)];
        rng.shuffle(&mut ttls);
        self.change_ttl(at + ms(600), &nodes[1], &requests, ttls[0]);
        self.change_ttl(at + ms(3_500), &nodes[0], &requests, ttls[1]);
    }

    /// Every node gets increments while one disk is full. Another client deletes those that it has read halfway.
    fn increment_on_a_full_disk(&mut self, at: Time, nodes: &[NodeId], mut requests: Requests, rng: &mut Rng) {
        for (at, fault) in [(at, DiskFault::Full), (at + ms(1_500), DiskFault::Healthy)] {
            self.at(at, Action::Disk { node: nodes[0].clone(), fault });
        }
        for (number, node) in (0..20).zip(nodes.iter().cycle()) {
            self.send(at + ms(number * 100), node, requests.add(rng), RequestOptions::default());
        }
        for (after, operation) in
            [(700, ClientOperation::Get { key: requests.key.clone() }), (2_500, requests.delete(true))]
        {
            let (node, options) = (nodes[1].clone(), RequestOptions::default());
            self.at(at + ms(after), Action::Client { client: "bob".into(), node, operation, options });
        }
    }

    fn any_time(&self, rng: &mut Rng) -> Time {
        Time(rng.between((Time::ZERO + SETTLING).0, self.operations_end.0))
    }

    fn send(&mut self, at: Time, node: &NodeId, operation: ClientOperation, options: RequestOptions) {
        self.at(at, Action::Client { client: "alice".into(), node: node.clone(), operation, options });
    }

    /// Draws requests in bursts. Most keys lack some kinds of request, because each weakens what can be checked.
    fn request_randomly(&mut self, mut requests: Requests, rng: &mut Rng) {
        let [removes, expires, replaces] = [500_000, 400_000, 150_000].map(|chance| rng.chance(chance));
        let mut at = self.any_time(rng);
        for _ in 0..REQUESTS_PER_KEY {
            at = if rng.chance(500_000) { at + ms(rng.below(15)) } else { self.any_time(rng) };
            let (operation, may_expire) = match rng.below(20) {
                0..5 => (ClientOperation::Get { key: requests.key.clone() }, false),
                5..8 if removes => (requests.remove(rng), false),
                8 if expires => (requests.change(Change { expiry: Expiry::Never, ..Change::default() }), false),
                9 if expires => (requests.change(Edit::Keep), true),
                10 if replaces => (requests.put(rng.chance(500_000)), false),
                11 if replaces => (requests.delete(false), false),
                _ => (requests.add(rng), rng.chance(50_000)),
            };
            let mut action = self.request(rng, at, operation);
            if let Action::Client { options, .. } = &mut action {
                options.ttl_s = (expires && may_expire).then(|| rng.between(1, 30));
                // A sum shows up to three executions of an increment.
                options.retry.truncate(2);
            }
            self.at(at, action);
        }
    }

    /// One node cannot send for a moment, and accepts a change alone. The others delete the key, or let it expire.
    fn race_across_a_cut(&mut self, at: Time, nodes: &[NodeId], mut requests: Requests, rng: &mut Rng) {
        let (alone, other, none) = (&nodes[0], &nodes[1], RequestOptions::default);
        let (is_plain, expires) = (requests.kind == Type::Plain, rng.chance(400_000));
        self.send(at, other, requests.add(rng), if expires { ttl(7) } else { none() });
        let (cut, heal) = (at + ms(1_000), at + ms(if expires && rng.chance(500_000) { 8_500 } else { 2_800 }));
        for (at, cut) in [(cut, true), (heal, false)] {
            for to in nodes[1..].iter().cloned() {
                self.at(
                    at,
                    Action::Link { from: alone.clone(), to, cut, loss_per_million: 0, latency: Duration::ZERO },
                );
            }
        }
        let (operation, options) = match is_plain || rng.chance(200_000) {
            true => (requests.change(Edit::Keep), RequestOptions { ttl_s: Some(100_000), ..quorum(1) }),
            false => (requests.add(rng), quorum(1)),
        };
        self.send(cut + ms(rng.between(10, 500)), alone, operation, options);
        let meanwhile = cut + ms(rng.between(10, 900));
        match rng.below(3) {
            0 if expires && !is_plain => self.send(at + ms(7_600), other, requests.add(rng), none()),
            _ if expires => {}
            0 => self.send(meanwhile, other, requests.change(Edit::Keep), ttl(8)),
            _ => self.send(meanwhile, other, requests.remove(rng), none()),
        }
    }

    /// Both sides of a partition fill most of a set. Afterwards it must still allow removals.
    fn overfill(&mut self, at: Time, nodes: &[NodeId], requests: &Requests) {
        self.at(at, Action::Partition { groups: [nodes[..1].to_vec()].into() });
        for node in &nodes[..2] {
            let member = |number| format!("{node}{number}-{}", "x".repeat(limits::CRDT_BYTES_MAX / 6)).into();
            let edit = Edit::Set {
                insert: (0..5).map(member).chain([node.as_str().into()]).collect(),
                remove: BTreeSet::new(),
            };
            self.send(at + ms(10), node, requests.change(edit), quorum(1));
        }
        self.at(at + ms(1_000), Action::Heal);
        let removal = requests.change(Edit::Remove([nodes[1].as_str().into()].into()));
        self.send(at + ms(1_500), &nodes[0], removal, RequestOptions::default());
    }

    /// The other owners acknowledge an increment, its coordinator loses it in a crash, and then increments alone.
    fn crash_before_own_fsync(&mut self, at: Time, node: &NodeId, mut requests: Requests, rng: &mut Rng) {
        let disk = |fault| Action::Disk { node: node.clone(), fault };
        self.send(at, node, requests.add(rng), RequestOptions::default());
        self.at(at + ms(900), disk(DiskFault::AlwaysSlow { sync: ms(3_000) }));
        self.send(at + ms(1_000), node, requests.add(rng), RequestOptions::default());
        self.crash_and_restart(at + ms(1_800), at + ms(1_900), node.clone());
        self.at(at + ms(1_850), disk(DiskFault::Healthy));
        self.send(at + ms(3_000), node, requests.add(rng), quorum(1));
    }

    /// An owner stalls for longer than a forwarding node waits before it hedges a write.
    fn pause_a_coordinator(&mut self, at: Time, nodes: &[NodeId], mut requests: Requests, rng: &mut Rng) {
        // It must hold a lease of dots, or it would see the other owner's write while it waits for one.
        self.send(at, &nodes[0], requests.add(rng), RequestOptions::default());
        let at = at + ms(1_000);
        self.at(at, Action::Pause { node: nodes[0].clone() });
        for node in &nodes[1..] {
            let options = RequestOptions { request_key: Some(RequestKey(rng.u128())), ..quorum(1) };
            self.send(at + ms(10), node, requests.add(rng), options);
        }
        self.at(at + ms(rng.between(520, 900)), Action::Resume { node: nodes[0].clone() });
    }

    /// An increment waits for an owner, which meanwhile seals its dot to collect a later tombstone.
    fn seal_during_an_increment(&mut self, at: Time, nodes: &[NodeId], mut requests: Requests, rng: &mut Rng) {
        let link = |cut| Action::Link {
            from: nodes[0].clone(),
            to: nodes[1].clone(),
            cut,
            loss_per_million: 0,
            latency: Duration::ZERO,
        };
        self.at(at, link(true));
        let all = RequestOptions { strict: true, ..quorum(self.setting.replication.n.get()) };
        self.send(at + ms(10), &nodes[0], requests.add(rng), all);
        for number in 0..3 {
            let key = named_in(&format!("{}-{number}", requests.key), Some(&[Position::of(&requests.key).slice()]));
            self.send(
                at + ms(200),
                &nodes[0],
                ClientOperation::Delete { key, informed: false },
                RequestOptions::default(),
            );
        }
        self.at(at + ms(rng.between(2_500, 4_000)), link(false));
    }
}
