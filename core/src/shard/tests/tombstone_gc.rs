//! Tests of tombstone garbage collection on three nodes with one shard each. Disks are instantaneous, and the network
//! can hold messages back, because each schedule depends on one late message.

use alloc::collections::VecDeque;
use core::num::NonZeroU16;

use super::*;
use crate::causality::{Dot, GcWatermark, Version};
use crate::config::{Placement, Repair, Trace};
use crate::id::RequestId;
use crate::message::TombstoneGcMessage;
use crate::request::Success;

struct Shards {
    now: Time,
    rings: Arc<Rings>,
    shards: BTreeMap<NodeId, Shard<MemoryStore>>,
    in_flight: VecDeque<(NodeId, NodeId, Envelope)>,
    /// Messages that are held back.
    held: Vec<(NodeId, NodeId, Envelope)>,
    hold: fn(&NodeId, &ShardMessage) -> bool,
    replies: Vec<(Token, Reply)>,
}

fn key() -> Key {
    Key::new("cart").expect("a valid key")
}

fn slice() -> Slice {
    Position::of(&key()).slice()
}

fn config() -> Config {
    let placement = Placement::Tokens(NonZeroU16::new(4).expect("above zero"));
    let repair = Repair {
        collect_interval: Duration::from_millis(640),
        collect_after: Duration::from_secs(2),
        request_memory: Duration::from_secs(2),
        exchange_interval: Duration::from_secs(3_600),
        ..Repair::default()
    };
    let cluster = ClusterConfig { placement, ..ClusterConfig::default() };
    Config { cluster, repair, trace: Trace::Off, ..Config::default() }
}

impl Shards {
    fn new() -> Self {
        let mut shards = Self {
            now: Time::ZERO,
            rings: Rings::settled(layout_of(&["a", "b", "c"], &config().cluster), &config().cluster),
            shards: BTreeMap::new(),
            in_flight: VecDeque::new(),
            held: Vec::new(),
            hold: |_, _| false,
            replies: Vec::new(),
        };
        for (name, actor) in ["a", "b", "c"].map(node).iter().zip(1..) {
            shards.start(name, ActorId(actor), MemoryStore::default());
            shards.step(name, Input::Control(ShardEvent(ToShard::Bootstrapped(shards.rings.id))));
        }
        shards
    }

    fn start(&mut self, name: &NodeId, actor: ActorId, store: MemoryStore) {
        let slices = Slice::all().collect();
        let start = Start { node: name.clone(), actor, boot: 1, index: 0, slices, config: config() };
        let shard = Shard::start(self.now, start, store).expect("memory can be read");
        self.shards.insert(name.clone(), shard);
        self.step(name, Input::Wall(WallTime(1_000_000 + self.now.as_ms()).into()));
        let routing = routing(name.as_str(), &config(), &self.rings, SortedSet::new());
        self.step(name, Input::Control(ShardEvent(routing)));
    }

    fn step(&mut self, name: &NodeId, input: Input) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let shard = self.shards.get_mut(name).expect("it runs");
            for output in shard.step(self.now, input) {
                match output {
                    Output::Send { to, envelope } => {
                        let Message::Shard(_, message) = &envelope.message else { panic!("{envelope:?}") };
                        if (self.hold)(&to, message) {
                            self.held.push((name.clone(), to, envelope));
                        } else {
                            self.in_flight.push_back((name.clone(), to, envelope));
                        }
                    }
                    Output::Reply { token, reply } => self.replies.push((token, *reply)),
                    Output::Sync { upto } => inputs.push_back(Input::Durable { upto }),
                    Output::Failed(error) => panic!("{error}"),
                    Output::Listed { .. } | Output::Wake { .. } | Output::Control(_) | Output::Event(_) => {}
                }
            }
        }
    }

    /// Advances time in small steps.
    fn run(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            while let Some((from, to, envelope)) = self.in_flight.pop_front() {
                self.step(&to, Input::Message { from, envelope });
            }
            self.now = self.now + Duration::from_millis(1);
            let names: Vec<NodeId> = self.shards.keys().cloned().collect();
            names.iter().for_each(|name| self.step(name, Input::Timer));
        }
    }

    fn request(&mut self, at: &str, request: Request) -> Token {
        let token = Token(self.now.as_ms());
        self.step(&node(at), Input::Request { token, request });
        token
    }

    #[track_caller]
    fn success(&self, token: Token) -> &Success {
        let (_, reply) = self.replies.iter().find(|(of, _)| *of == token).expect("there is a reply");
        reply.as_ref().expect("a quorum responds")
    }

    /// Executes a write, which must succeed.
    #[track_caller]
    fn write(&mut self, at: &str, request: Request) {
        let token = self.request(at, request);
        self.run(Duration::from_millis(50));
        self.success(token);
    }

    /// Skews a node's clock relative to the others.
    fn set_clock(&mut self, name: &str, ahead_ms: i64) {
        let wall = (1_000_000 + self.now.as_ms()).saturating_add_signed(ahead_ms);
        self.step(&node(name), Input::Wall(WallTime(wall).into()));
    }

    /// Returns the number of values in a read through a node.
    fn read(&mut self, at: &str) -> usize {
        let token = self.request(at, get(&key()));
        self.run(Duration::from_secs(1));
        self.success(token).set.values().len()
    }

    /// Sends a repair from one node to another.
    fn repair(&mut self, from: &str, to: &str, set: SiblingSet) {
        let repair = ShardMessage::Repair { layout: self.rings.id, key: key(), set };
        self.in_flight.push_back((node(from), node(to), envelope(&key(), repair)));
    }

    fn held_at(&self, name: &str) -> SiblingSet {
        self.shards[&node(name)].peek(&key()).expect("memory can be read")
    }

    /// Returns the live versions of the key at each node, as text; a tombstone is `gone`.
    fn values(&self) -> [Vec<String>; 3] {
        let text = |version: &Version| version.value.value().map_or_else(|| "gone".to_string(), text);
        ["a", "b", "c"].map(|name| self.held_at(name).live().map(|(_, version)| text(version)).collect())
    }

    fn release(&mut self) {
        self.hold = |_, _| false;
        self.in_flight.extend(core::mem::take(&mut self.held));
    }
}

const NOTHING: [Vec<String>; 3] = [Vec::new(), Vec::new(), Vec::new()];

fn is_write_to_c(to: &NodeId, message: &ShardMessage) -> bool {
    to.as_str() == "c" && matches!(message, ShardMessage::Write { .. })
}

#[test]
fn an_old_write_that_arrives_after_collection_stays_dead_at_all_owners() {
    let mut shards = Shards::new();
    shards.hold = is_write_to_c;
    shards.write("a", put(&key(), "milk"));
    let late = core::mem::take(&mut shards.held);
    assert!(!late.is_empty());
    shards.hold = |_, _| false;
    shards.write("b", put(&key(), "eggs"));
    shards.write("b", delete(&key()));
    shards.run(Duration::from_secs(5));
    assert_eq!(shards.values(), NOTHING, "collected");
    assert!(["a", "b", "c"].iter().all(|name| !shards.shards[&node(name)].gc_watermark(slice()).is_empty()));
    for to in ["a", "b", "c"] {
        for (_, _, envelope) in late.clone() {
            shards.in_flight.push_back((node("a"), node(to), envelope.clone()));
            let Message::Shard(of, ShardMessage::Write { layout, key, set, .. }) = envelope.message else { panic!() };
            let message = Message::Shard(of, ShardMessage::Repair { layout, key, set });
            shards.in_flight.push_back((node("b"), node(to), Envelope { message, ..envelope }));
        }
    }
    shards.run(Duration::from_secs(1));
    assert_eq!(shards.values(), NOTHING, "as a write and as a repair");
    shards.write("c", put(&key(), "bread"));
    assert_eq!(shards.values(), [["bread"]; 3]);
}

/// The write is in flight when all owners seal. It gets a new dot, and its first version does not survive as a sibling.
#[test]
fn a_write_below_a_seal_gets_a_new_dot_without_leaving_a_sibling() {
    let mut shards = Shards::new();
    shards.write("a", put(&key(), "old"));
    shards.hold = is_write_to_c;
    let token = shards.request("a", Request { quorum: Some(Quorum::All), ..put(&key(), "new") });
    shards.run(Duration::from_millis(50));
    let first = shards.held_at("a").live().map(|(dot, _)| dot).next().expect("it holds its own write");
    let mut upto = GcWatermark::new();
    upto.raise_above(shards.held_at("a").context());
    let seal = TombstoneGcMessage::Seal { request: RequestId(1), layout: shards.rings.id, upto };
    shards.in_flight.push_back((node("b"), node("c"), envelope(&key(), ShardMessage::Collection(seal))));
    shards.run(Duration::from_millis(5));
    shards.release();
    shards.run(Duration::from_millis(300));
    shards.success(token);
    assert_eq!(shards.values(), [["new"]; 3]);
    assert!(!shards.held_at("c").contains(first));
}

/// One store is restored from a backup taken before the delete. The others have collected the key.
#[test]
fn a_restored_store_resurrects_no_version_below_the_watermark_of_the_others() {
    let mut shards = Shards::new();
    shards.write("a", put(&key(), "milk"));
    let copy = shards.shards[&node("c")].storage().clone();
    shards.write("b", delete(&key()));
    shards.run(Duration::from_secs(5));
    assert_eq!(shards.values(), NOTHING, "collected");
    shards.start(&node("c"), ActorId(3), copy);
    shards.step(&node("c"), Input::Control(ShardEvent(ToShard::Reborn { actor: ActorId(9), boot: 2 })));
    assert!(!shards.held_at("c").is_empty());
    let token = Token(1);
    shards.step(&node("c"), Input::Request { token, request: Request::get(key()) });
    shards.run(Duration::from_secs(3));
    let responses = shards.replies.iter().filter(|(of, _)| *of == token).map(|(_, reply)| reply.clone());
    for response in responses {
        assert!(response.expect("two synced owners").set.values().is_empty(), "not even before it is synced");
    }
    assert_eq!(shards.values(), NOTHING);
    assert_eq!(shards.shards[&node("c")].gc_watermark(slice()), shards.shards[&node("a")].gc_watermark(slice()));
    shards.write("c", put(&key(), "eggs"));
    let dot = shards.held_at("a").live().map(|(dot, _)| dot).next().expect("written");
    assert_eq!(dot.actor, ActorId(9));
}

/// Deletes the key, and agrees on a watermark. Its announcement to the other owners is lost, and so are their requests.
fn after_a_lost_announcement() -> Shards {
    let mut shards = Shards::new();
    shards.write("a", delete(&key()));
    shards.hold = |_, message| {
        use TombstoneGcMessage::{RaisedTo, WantedSince};
        matches!(message, ShardMessage::Collection(RaisedTo { .. } | WantedSince { .. }))
    };
    shards.run(Duration::from_secs(5));
    shards
}

/// A source that has collected a key has no tombstone to send, so only its watermark protects the new store.
#[test]
fn a_new_store_adopts_the_highest_watermark_of_its_sources() {
    let mut shards = after_a_lost_announcement();
    let watermark = |shards: &Shards, name: &str| shards.shards[&node(name)].gc_watermark(slice());
    let (behind, ahead): (Vec<&str>, Vec<&str>) =
        ["a", "b", "c"].iter().partition(|name| watermark(&shards, name).is_empty());
    assert_eq!((behind.len(), ahead.len()), (2, 1), "only the leader has the watermark");
    shards.hold = |_, message| matches!(message, ShardMessage::Collection(_));
    shards.start(&node(behind[0]), ActorId(9), MemoryStore::default());
    shards.run(Duration::from_secs(3));
    assert!(shards.shards[&node(behind[0])].context.is_synced_under_newest(slice()));
    assert_eq!(watermark(&shards, behind[0]), watermark(&shards, ahead[0]));
}

/// A hint may hold any write, so no watermark is agreed while a member has one.
#[test]
fn a_pending_hint_blocks_garbage_collection() {
    let mut shards = Shards::new();
    shards.write("a", put(&key(), "milk"));
    // b's hint for a is sent but never arrives.
    shards.hold = |_, message| matches!(message, ShardMessage::HandOff { .. });
    let place = hint_rows::place(&node("a"), &key());
    let owners = hint_rows::owners_hash(&shards.rings.ring().preference_list(Position::of(&key())));
    let hint = hint_rows::Hint { owners, set: SiblingSet::default() };
    let row = rows::seal(&place, postcard::to_allocvec(&hint).expect("every hint is serializable"));
    let mut batch = Batch::default();
    batch.put(Space::Hints, place, row);
    let mut store = shards.shards.remove(&node("b")).expect("it runs").into_storage();
    store.apply(batch).expect("memory can be written");
    shards.start(&node("b"), ActorId(2), store);
    shards.write("a", delete(&key()));
    shards.run(Duration::from_secs(10));
    assert_eq!(shards.values(), [["gone"]; 3]);
    shards.release();
    shards.run(Duration::from_secs(10));
    assert_eq!(shards.values(), NOTHING);
}

#[test]
fn a_node_that_sends_versions_below_the_watermark_receives_the_watermark() {
    let mut shards = after_a_lost_announcement();
    let shows = |shards: &Shards, name: &&str| !shards.held_at(name).is_empty();
    let (behind, ahead): (Vec<&str>, Vec<&str>) = ["a", "b", "c"].iter().partition(|name| shows(&shards, name));
    assert_eq!((behind.len(), ahead.len()), (2, 1), "only the leader has collected");
    shards.hold = |_, message| matches!(message, ShardMessage::Collection(TombstoneGcMessage::WantedSince { .. }));
    for name in behind {
        shards.repair(name, ahead[0], shards.held_at(name));
    }
    shards.run(Duration::from_secs(1));
    assert_eq!(shards.values(), NOTHING);
}

/// Two owners have a dot in their context that the third lacks, and by their clocks the tombstone is recent.
#[test]
fn an_owner_with_a_larger_context_collects_the_key_with_the_others() {
    let mut shards = Shards::new();
    shards.write("a", delete(&key()));
    let tombstone = shards.held_at("a");
    let mut known = tombstone.context().clone();
    known.insert(Dot { actor: ActorId(9), counter: 1 });
    let more = SiblingSet::shown(known, tombstone.live().map(|(dot, version)| (dot, version.clone())));
    for name in ["b", "c"] {
        shards.set_clock(name, -50_000);
        shards.repair("a", name, more.clone());
    }
    shards.run(Duration::from_secs(1));
    assert_eq!([shards.held_at("a"), shards.held_at("b")], [tombstone, more]);
    shards.run(Duration::from_secs(4));
    assert_eq!(shards.values(), NOTHING);
}

/// The value is below a horizon, and its sibling is deleted later. A slow clock prevents any newer horizon.
#[test]
fn owners_whose_clocks_are_behind_a_horizon_collect_the_key_with_the_others() {
    let mut other = Shards::new();
    other.write("b", delete(&key()));
    for slow in ["a", "b", "c"] {
        let mut shards = Shards::new();
        shards.hold = |_, message| matches!(message, ShardMessage::Collection(TombstoneGcMessage::WantedSince { .. }));
        shards.write("a", with_ttl(1, put(&key(), "1")));
        let mut floor = GcWatermark::new();
        floor.raise_above(shards.held_at("a").context());
        ["a", "b", "c"].into_iter().for_each(|to| shards.repair("b", to, other.held_at("b")));
        shards.set_clock(slow, -600_000);
        shards.run(Duration::from_secs(5));
        for (from, to) in [("b", "a"), ("c", "b"), ("a", "c")] {
            let raised = TombstoneGcMessage::RaisedTo { floor: floor.clone(), horizon: WallTime(1_002_000) };
            shards.in_flight.push_back((node(from), node(to), envelope(&key(), ShardMessage::Collection(raised))));
        }
        shards.run(Duration::from_millis(100));
        shards.release();
        shards.run(Duration::from_secs(5));
        assert_eq!(shards.values(), NOTHING, "with a slow clock on {slow}");
    }
}

/// Such a peer closes the gaps of a long version vector, which then covers dots that were issued for other keys.
#[test]
fn a_peer_that_gets_the_watermark_first_adds_no_dot_range_to_other_keys() {
    let mut shards = Shards::new();
    let mut names = (0..).map(|number| Key::new(&format!("other-{number}")).expect("a valid key"));
    let other = names.find(|key| Position::of(key).slice() == slice()).expect("a key of the same slice");
    shards.write("a", put(&other, "1"));
    shards.write("a", put(&key(), "milk"));
    let (held, mut upto) = (shards.held_at("a"), GcWatermark::new());
    upto.raise_above(held.context());
    let seal = TombstoneGcMessage::Seal { request: RequestId(1), layout: shards.rings.id, upto };
    shards.in_flight.push_back((node("b"), node("a"), envelope(&key(), ShardMessage::Collection(seal))));
    let closed = crate::fixtures::vector(&[(1, 0, held.context().get(ActorId(1)))]);
    assert_ne!(&closed, held.context());
    shards.repair("b", "a", SiblingSet::shown(closed, held.live().map(|(dot, version)| (dot, version.clone()))));
    shards.run(Duration::from_millis(5));
    shards.write("a", put(&other, "2"));
    let set = shards.shards[&node("a")].peek(&other).expect("memory can be read");
    assert_eq!(set.context().ranges_of(ActorId(1)).count(), 1, "{set:?}");
}

/// A store crashes between raising its watermark and the following sweep.
#[test]
fn a_sweep_that_a_crash_interrupted_is_repeated() {
    for (name, actor) in ["a", "b", "c"].into_iter().zip((1..).map(ActorId)) {
        let mut shards = Shards::new();
        shards.write("a", delete(&key()));
        let mut store = shards.shards[&node(name)].storage().clone();
        shards.run(Duration::from_secs(5));
        assert_eq!(shards.values(), NOTHING, "collected");
        let marks = shards.shards[&node(name)].storage().get(Space::Meta, &rows::marks_key(slice()));
        let mut batch = Batch::default();
        batch.put(Space::Meta, rows::marks_key(slice()), marks.expect("memory can be read").expect("there are marks"));
        store.apply(batch).expect("memory can be written");
        shards.start(&node(name), actor, store);
        assert!(!shards.held_at(name).is_empty());
        shards.run(Duration::from_secs(5));
        assert_eq!(shards.values(), NOTHING, "at {name}");
    }
}

#[test]
fn a_value_that_expired_on_all_nodes_is_collected_like_a_tombstone() {
    let mut shards = Shards::new();
    shards.write("a", with_ttl(1, put(&key(), "1")));
    shards.run(Duration::from_secs(2));
    assert_eq!(shards.values(), [["1"]; 3], "not before it is old");
    shards.run(Duration::from_secs(5));
    assert_eq!(shards.values(), NOTHING);
    let rows = shards.shards[&node("b")].storage().rows(Space::Meta);
    assert_eq!(rows.filter(|(place, _)| place.starts_with(b"shard/ending/")).count(), 0);
    shards.write("c", put(&key(), "eggs"));
    assert_eq!(shards.read("a"), 1);
}

/// One tombstone scan covers 500 keys of a slice.
#[test]
fn two_scans_collect_any_number_of_expired_keys() {
    let mut shards = Shards::new();
    let names = (0..).map(|number| Key::new(&format!("session-{number}")).expect("a valid key"));
    let keys: Vec<Key> = names.filter(|key| Position::of(key).slice() == slice()).take(1_600).collect();
    for (key, token) in keys.iter().zip(0..) {
        let request = with_ttl(1, put(key, "1"));
        let at = ["a", "b", "c"][usize::try_from(token % 3).expect("small")];
        shards.step(&node(at), Input::Request { token: Token(token), request });
        if token % 100 == 0 {
            shards.run(Duration::from_millis(2));
        }
    }
    let left = |shards: &Shards| {
        let is_left = |key: &&Key| shards.shards[&node("b")].peek(key) != Ok(SiblingSet::new());
        keys.iter().filter(is_left).count()
    };
    shards.run(Duration::from_secs(2));
    assert_eq!(left(&shards), keys.len(), "not before they are old");
    let repair = config().repair;
    shards.run(Duration::from_secs(1) + repair.collect_interval * 2 + Duration::from_millis(200));
    assert_eq!(left(&shards), 0);
}

/// The value has a TTL of one hour. By one owner's clock it expired yesterday.
#[test]
fn a_clock_that_is_ahead_deletes_nothing() {
    let mut shards = Shards::new();
    shards.write("a", with_ttl(3_600, put(&key(), "1")));
    shards.set_clock("c", 86_400_000);
    shards.run(Duration::from_secs(6));
    assert_eq!(shards.values(), [["1"]; 3], "it detects that its clock is ahead");
    shards.hold = |_, message| matches!(message, ShardMessage::Collection(TombstoneGcMessage::TimeResponse { .. }));
    shards.set_clock("c", 2 * 86_400_000);
    shards.run(Duration::from_secs(6));
    assert_eq!(shards.values(), [["1"], ["1"], ["gone"]], "it dropped the value but kept the version");
    let token = shards.request("c", get(&key()));
    shards.run(Duration::from_secs(6));
    assert!(shards.replies.iter().any(|(of, reply)| *of == token && reply.is_err()), "it reports no absence");
    assert_eq!(shards.read("a"), 1, "reads through the others are correct");
    shards.set_clock("c", 0);
    assert_eq!(shards.read("c"), 1);
    assert_eq!(shards.values(), [["1"]; 3], "it has the value again");
}

#[test]
fn a_clock_that_is_behind_blocks_garbage_collection_and_its_node_is_reported() {
    let mut shards = Shards::new();
    shards.set_clock("b", -600_000);
    shards.write("a", with_ttl(1, put(&key(), "1")));
    shards.run(Duration::from_secs(8));
    assert_eq!(shards.values(), [["gone"], ["1"], ["gone"]]);
    let views = ["a", "b", "c"].map(|name| shards.shards[&node(name)].tombstone_gc());
    let held_up: Vec<_> = views.iter().filter_map(|view| view.held_up.as_ref()).map(|held| held.by.clone()).collect();
    assert_eq!(held_up, [node("b")], "the leader reports it: {views:?}");
    assert_eq!((views[0].ended_keys, views[0].ended_bytes), (1, 0));
    shards.set_clock("b", 0);
    shards.run(Duration::from_secs(5));
    assert_eq!(shards.values(), NOTHING);
    assert!(["a", "b", "c"].iter().all(|name| shards.shards[&node(name)].tombstone_gc().held_up.is_none()));
}
