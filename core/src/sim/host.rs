//! One simulated machine: a process made of a control plane and shards, the disks that outlive it, and the clock on its
//! wall. It carries what the parts say to each other, hands everything else to the world, and never decides what fails.

mod drive;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::num::NonZeroU16;
use core::time::Duration;

use crate::causality::Dot;
use crate::config::{ClusterConfig, Config, Trace};
use crate::event::Event;
use crate::hash::Slice;
use crate::id::{Address, GroupId, NodeId, SeatId, Token};
use crate::layout::{Layout, LayoutId, Rings};
use crate::level::Level;
use crate::listing::{ListError, ListPage, ListRequest};
use crate::message::{Envelope, Message};
use crate::node::{self, Node, ShardEvent, ToShard};
use crate::raft::{Entry, Index};
use crate::rng::Rng;
use crate::shard::{self, Reply, Request, Shard};
use crate::storage::{MemoryStore, Seq, Space, StorageError};
use crate::strong::{self, Strong};
use crate::time::{Time, WallTime};
use crate::transaction::{StrongReply, StrongRequest};
use crate::view::ProcessState;

use self::drive::Drive;
use super::action::Setting;
use super::disk::{SimStore, StepCost};

/// Shards of every simulated process: more than one, so that routing between them is exercised.
const SHARDS: u32 = 2;
/// The simulated world begins in the first seconds of 2026.
const WALL_BEGIN_MS: u64 = 1_767_225_600_000;
/// Between two tellings of the time of day to a shard, as natively.
const WALL_INTERVAL: Duration = Duration::from_secs(1);

/// The name of the node with an index: `A` to `Z`, then `A1` to `Z1`, and so on.
///
/// # Panics
/// Never: every such name is a node id.
#[must_use]
pub fn node_name(index: u8) -> NodeId {
    name_of(index.into())
}

/// As [`node_name`], for worlds that are larger than anybody can draw.
pub(super) fn name_of(index: u16) -> NodeId {
    let letter = char::from(b'A' + u8::try_from(index % 26).expect("below 26"));
    let name = if index < 26 { format!("{letter}") } else { format!("{letter}{}", index / 26) };
    NodeId::new(&name).expect("a letter and a number are a node id")
}

/// The address of a node is its name: the simulated network resolves nothing.
pub(super) fn address_of(node: &NodeId) -> Address {
    Address::new(node.as_str()).expect("a node id is an address")
}

/// A part of a process that is stepped by itself: the control plane is [`CONTROL`], the shards follow.
pub(super) type Part = u32;
/// The part of a process that knows who is alive and who owns what.
pub(super) const CONTROL: Part = 0;
/// The part that keeps the strong keys.
const STRONG: Part = SHARDS + 1;

/// A request of a process to the world. Large parts are boxed: most wishes are wake-ups, and each is moved several times.
#[derive(Clone, Debug)]
pub(super) enum Wish {
    Send {
        to: NodeId,
        envelope: Box<Envelope>,
    },
    Contact {
        address: Address,
        envelope: Box<Envelope>,
    },
    Reply {
        token: Token,
        reply: Box<Reply>,
    },
    Listed {
        token: Token,
        result: Box<Result<ListPage, ListError>>,
    },
    StrongReply {
        token: Token,
        reply: Box<StrongReply>,
    },
    Sync {
        part: Part,
        upto: Seq,
    },
    Wake {
        part: Part,
        at: Time,
    },
    Event(Box<Event>),
    /// The node routes by this layout from now on: it is durable, so nobody can see another one of its version.
    Routed(Arc<Rings>),
    /// The node has left the cluster for good.
    Left,
    /// The process cannot go on.
    Failed(StorageError),
}

/// What is told to a part of a process.
#[derive(Clone, Debug)]
enum ProcessInput {
    Node(node::Input),
    Shard(u32, shard::Input),
    Strong(strong::Input),
}

#[derive(Clone, Debug)]
struct Process {
    node: Node<SimStore>,
    shards: Vec<Shard<SimStore>>,
    /// The machine of the strong keys, in worlds that have them.
    strong: Option<Box<Strong<SimStore>>>,
    /// The entries of its log that were applied, until the world has compared them.
    applied: Vec<(GroupId, Index, Entry)>,
    /// What the parts are told next.
    told: VecDeque<ProcessInput>,
    /// When each shard was told the time of day last.
    wall_told: Vec<Time>,
    /// The layout that the shards route by.
    routed: LayoutId,
}

/// A program that a machine can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Program {
    /// One that knows of no levels.
    Older,
    /// This one.
    Newest,
}

impl Program {
    pub(super) const fn of(older: bool) -> Self {
        if older { Self::Older } else { Self::Newest }
    }

    const fn speaks(self) -> Level {
        match self {
            Self::Older => Level::FIRST,
            Self::Newest => Level::NEWEST,
        }
    }
}

/// The levels that programs need.
#[derive(Clone, Copy, Debug)]
struct Needs {
    /// On this machine's disks. It outlives the process.
    stored: Level,
    /// At the other end of a connection.
    peers: Level,
}

/// The clock on the wall of a machine: so far from the true time, and going astray at a steady pace.
#[derive(Clone, Copy, Debug, Default)]
struct WallClock {
    offset_ms: i64,
    drift_ppm: i32,
    since: Time,
}

/// The true time of day.
pub(super) const fn true_wall(at: Time) -> WallTime {
    WallTime(WALL_BEGIN_MS + at.as_ms())
}

impl WallClock {
    /// How far it is from the true time, in milliseconds.
    fn offset_ms(&self, now: Time) -> i64 {
        let passed = i64::try_from(now.since(self.since).as_millis()).unwrap_or(i64::MAX);
        self.offset_ms.saturating_add(passed.saturating_mul(i64::from(self.drift_ppm)) / 1_000_000)
    }

    fn read(&self, now: Time) -> WallTime {
        WallTime((WALL_BEGIN_MS + now.as_ms()).saturating_add_signed(self.offset_ms(now)))
    }
}

/// A machine.
#[derive(Clone, Debug)]
pub(super) struct Host {
    pub(super) node: NodeId,
    pub(super) state: ProcessState,
    /// Counts the processes that ran here: what belongs to an earlier one is dropped.
    pub(super) life: u64,
    /// Since when it is in its state.
    pub(super) since: Time,
    /// Whether the process stands still.
    pub(super) paused: bool,
    /// How much later the process takes what comes.
    pub(super) slow_by: Duration,
    /// How much later its control plane does, if that is more.
    pub(super) slow_control_by: Duration,
    /// Whether it has left its cluster for good, and was not started since.
    pub(super) left: bool,
    /// True if it has ever left.
    pub(super) has_left: bool,
    /// True if its process has said goodbye and is about to end.
    pub(super) ending: bool,
    /// Whether an old copy took the place of the disk since the last process ended.
    pub(super) restored: bool,
    /// True if its store may lack some of its own writes: a process ended, or the disk refused, lost or dropped something.
    pub(super) forgot_writes: bool,
    /// The greatest cost of a step since somebody looked.
    cost: StepCost,
    /// The program of the next process.
    pub(super) installed: Program,
    needs: Needs,
    /// The levels that the programs of others have named.
    heard: BTreeMap<NodeId, Level>,
    /// Whether its store was lost or is an old copy, and no layout has named it since: it may not vote.
    pub(super) forgot_votes: bool,
    /// The wake-up that counts, of every part of the process.
    wakes: Vec<Option<Time>>,
    process: Option<Process>,
    /// Empty, with the room that the last wishes needed.
    spare: Vec<Wish>,
    /// The disks while no process runs, the control plane's first.
    disks: Vec<SimStore>,
    drive: Drive,
    clock: WallClock,
    /// The latest time that the clock had shown when it was set last, or that a shard went by. A shard learns up to a second
    /// later that the clock was set back.
    latest_wall: WallTime,
    config: Config,
    /// True if its seat believes that it leads until it hears of a greater term.
    has_blind_leaders: bool,
    sync_max: Duration,
    rng: Rng,
}

impl Host {
    pub(super) fn new(node: NodeId, setting: &Setting, recording: bool) -> Self {
        let cluster = ClusterConfig {
            replication: setting.replication,
            placement: setting.placement,
            strategies: setting.strategies.clone(),
            ..ClusterConfig::default()
        };
        let trace = match (setting.trace, recording) {
            (false, _) => Trace::Off,
            (true, false) => Trace::Outcomes,
            (true, true) => Trace::Steps,
        };
        let config = Config {
            cluster,
            weight: NonZeroU16::MIN,
            timing: setting.timing,
            repair: setting.repair,
            trace,
            evict_after: setting.evict_after,
            raise_after: setting.raise_after,
            strong_keys: setting.strong,
            busy_from: setting.busy_from,
            #[cfg(feature = "planted")]
            planted: setting.planted,
            ..Config::default()
        };
        let stream = |part: &str| Rng::labelled(setting.seed, &format!("{part} of {node}"));
        let drive = Drive::new(stream("disk"), setting.sync_max);
        Self {
            state: ProcessState::Crashed,
            life: 0,
            since: Time::ZERO,
            paused: false,
            slow_by: Duration::ZERO,
            slow_control_by: Duration::ZERO,
            left: false,
            has_left: false,
            ending: false,
            restored: false,
            forgot_writes: false,
            cost: StepCost::default(),
            installed: Program::Newest,
            needs: Needs { stored: Level::FIRST, peers: Level::FIRST },
            heard: BTreeMap::new(),
            forgot_votes: false,
            wakes: Vec::new(),
            process: None,
            spare: Vec::new(),
            disks: (0..parts(setting.strong)).map(|_| SimStore::default()).collect(),
            clock: WallClock::default(),
            latest_wall: WallTime::default(),
            config,
            has_blind_leaders: setting.blind_leaders,
            sync_max: setting.sync_max,
            rng: stream("process"),
            drive,
            node,
        }
    }

    /// Whether a process runs and moves.
    pub(super) fn is_well(&self) -> bool {
        let is_quick = self.slow_by.is_zero() && self.slow_control_by.is_zero();
        self.state == ProcessState::Running && !self.paused && is_quick && self.disk_is_healthy()
    }

    /// True if a process runs and takes what comes without delay, whatever its disk takes; it may stand still.
    pub(super) fn is_quick(&self) -> bool {
        let has_disk = !self.drive.unreadable && !self.drive.full && !self.drive.has_corrupt_block;
        self.state == ProcessState::Running && self.slow_by.is_zero() && self.slow_control_by.is_zero() && has_disk
    }

    /// Whether a process can start: one that cannot read its disk ends at once.
    pub(super) const fn can_start(&self) -> bool {
        !self.drive.unreadable
    }

    /// The level of the running program.
    pub(super) const fn speaks(&self) -> Level {
        self.config.speaks
    }

    /// True if the two programs talk to each other.
    pub(super) fn talks_to(&self, other: &Self) -> bool {
        self.speaks() >= other.needs.peers && other.speaks() >= self.needs.peers
    }

    /// True if the disks hold what the installed program refuses to read.
    pub(super) fn refuses_disks(&self) -> bool {
        self.installed.speaks() < self.needs.stored
    }

    /// Rows of the control plane that the installed program could not read, though it takes the disks for readable.
    pub(super) fn unreadable_rows(&self) -> bool {
        self.installed == Program::Older && node::level_of_rows(self.disks[0].memory()) > self.installed.speaks()
    }

    /// Starts a process on the disks as they are.
    pub(super) fn start(&mut self, now: Time, seeds: Vec<Address>) -> Vec<Wish> {
        assert!(self.process.is_none(), "one process a machine");
        self.life += 1;
        self.config.speaks = self.installed.speaks();
        self.needs.peers = Level::FIRST;
        self.heard.clear();
        (self.restored, self.left) = (false, false);
        self.enter(now, ProcessState::Running);
        let mut disks = core::mem::take(&mut self.disks).into_iter();
        let mut disk = || disks.next().expect("a disk for every part");
        let address = address_of(&self.node);
        let wall = self.clock.read(now);
        let start = node::Start { node: self.node.clone(), address, config: self.config.clone(), seeds, wall };
        let node = Node::start(now, start, disk(), self.rng.fork()).expect("a readable disk with whole rows");
        let shards = (0..SHARDS)
            .map(|index| {
                let start = shard::Start {
                    node: self.node.clone(),
                    actor: node.actor(),
                    boot: node.boot(),
                    index,
                    slices: Slice::all().filter(|slice| u32::from(slice.number()) % SHARDS == index).collect(),
                    config: self.config.clone(),
                };
                Shard::start(now, start, disk()).expect("a readable disk with whole rows")
            })
            .collect();
        let strong = self.config.strong_keys.then(|| {
            let (node_id, config) = (self.node.clone(), self.config.clone());
            let start = strong::Start { node: node_id, actor: node.actor(), boot: node.boot(), config };
            Box::new(Strong::start(now, start, disk(), self.rng.fork()).expect("a readable disk with whole rows"))
        });
        self.wakes = (0..parts(strong.is_some())).map(|_| None).collect();
        let told = (0..SHARDS).map(|index| ProcessInput::Shard(index, shard::Input::Wall(wall))).collect();
        let wall_told = (0..SHARDS).map(|_| now).collect();
        self.process =
            Some(Process { node, shards, strong, applied: Vec::new(), told, wall_told, routed: LayoutId::default() });
        self.run(now, ProcessInput::Node(node::Input::Timer))
    }

    /// Ends the process without a word. Of what was not durable a beginning may be left. Says whether a batch was torn.
    pub(super) fn crash(&mut self, now: Time, state: ProcessState) -> bool {
        self.enter(now, state);
        let Some(process) = self.process.take() else { return false };
        self.forgot_writes = true;
        let shards = process.shards.into_iter().map(Shard::into_storage);
        let strong = process.strong.map(|strong| strong.into_storage());
        self.disks = core::iter::once(process.node.into_storage()).chain(shards).chain(strong).collect();
        let mut torn = false;
        for disk in &mut self.disks {
            torn |= disk.crash(&mut self.drive.rng);
        }
        torn
    }

    /// It takes what comes without delay from now on.
    pub(super) const fn hurry(&mut self) {
        (self.slow_by, self.slow_control_by) = (Duration::ZERO, Duration::ZERO);
    }

    fn enter(&mut self, now: Time, state: ProcessState) {
        self.state = state;
        self.since = now;
        (self.paused, self.ending) = (false, false);
        self.hurry();
    }

    /// Empties the disks of a machine that does not run.
    pub(super) fn lose_disks(&mut self) {
        self.restored = false;
        self.needs.stored = Level::FIRST;
        self.replace_disks((0..parts(self.config.strong_keys)).map(|_| MemoryStore::default()).collect());
    }

    /// Puts the copy that was put aside in the place of the disks of a machine that does not run.
    pub(super) fn roll_back(&mut self) {
        let (_, copy) = self.drive.copy.clone().expect("a copy was put aside");
        self.replace_disks(copy.to_vec());
        self.restored = true;
    }

    fn replace_disks(&mut self, memories: Vec<MemoryStore>) {
        self.forgot_votes = true;
        self.disks = memories.into_iter().map(SimStore::of).collect();
        self.disks.iter_mut().for_each(SimStore::repair_blocks);
        self.set_drive(self.drive.unreadable, self.drive.full);
    }

    /// A layout that names the store of a node that is sure of it lets it vote again.
    pub(super) fn note_votes(&mut self, layout: &Layout) {
        if let Some(node) = self.control()
            && node.not_ready().is_none()
            && layout.role(&self.node).is_some_and(|role| role.store == node.actor())
        {
            self.forgot_votes = false;
        }
    }

    /// When the copy that is put aside was made.
    pub(super) fn copied_at(&self) -> Option<Time> {
        self.drive.copy.as_ref().map(|(at, _)| *at)
    }

    /// Puts a copy of what is durable aside.
    pub(super) fn copy_disks(&mut self, now: Time) {
        let copies = self.stores().into_iter().map(SimStore::durable_copy).collect();
        self.drive.copy = Some((now, Arc::new(copies)));
    }

    /// How far its clock on the wall is ahead of the true time, in milliseconds.
    pub(super) fn clock_ahead_ms(&self, now: Time) -> i64 {
        self.clock.offset_ms(now)
    }

    /// Sets the clock forward or back, and lets it go at another pace. Gives back how far it is from the true time, in
    /// milliseconds.
    pub(super) fn set_clock(&mut self, now: Time, jump_ms: i64, drift_ppm: i32) -> i64 {
        self.latest_wall = self.latest_wall(now);
        let offset_ms = self.clock.offset_ms(now).saturating_add(jump_ms);
        self.clock = WallClock { offset_ms, drift_ppm, since: now };
        offset_ms
    }

    /// The latest time that its clock has ever shown.
    pub(super) fn latest_wall(&self, now: Time) -> WallTime {
        self.latest_wall.max(self.clock.read(now))
    }

    /// Sets the clock to the true time.
    pub(super) fn set_clock_right(&mut self, now: Time) {
        let ahead_ms = self.clock.offset_ms(now);
        self.set_clock(now, -ahead_ms, 0);
    }

    /// True if the clock was right during a span, within a difference, and its process knew that.
    pub(super) fn clock_is_right(&self, from: Time, to: Time, within: Duration) -> bool {
        let is_right = |at: Time| Duration::from_millis(self.clock.offset_ms(at).unsigned_abs()) * 2 <= within;
        let is_known = self.clock.since == Time::ZERO || self.clock.since + WALL_INTERVAL * 2 <= from;
        is_known && is_right(from) && is_right(to)
    }

    /// Notes when a part wants to be woken; says whether that is news.
    pub(super) fn wants_waking(&mut self, part: Part, at: Time) -> bool {
        let wake = &mut self.wakes[usize::try_from(part).expect("few parts")];
        wake.replace(at) != Some(at)
    }

    /// Whether this is the wake-up that counts.
    pub(super) fn is_waking(&mut self, part: Part, at: Time) -> bool {
        let wake = &mut self.wakes[usize::try_from(part).expect("few parts")];
        let current = *wake == Some(at);
        if current {
            *wake = None;
        }
        current
    }

    pub(super) fn deliver(&mut self, now: Time, from: NodeId, speaks: Level, envelope: Envelope) -> Vec<Wish> {
        if self.heard.get(&from) != Some(&speaks)
            && let Some(process) = &mut self.process
        {
            self.heard.insert(from.clone(), speaks);
            let (node, address) = (from.clone(), address_of(&from));
            process.told.push_back(ProcessInput::Node(node::Input::Speaks { node, address, level: speaks }));
        }
        let told = match &envelope.message {
            Message::Node(_) => ProcessInput::Node(node::Input::Message { from, envelope }),
            Message::Shard(slice, _) => {
                ProcessInput::Shard(u32::from(slice.number()) % SHARDS, shard::Input::Message { from, envelope })
            }
            Message::Strong(_) => ProcessInput::Strong(strong::Input::Message { from, envelope }),
        };
        self.run(now, told)
    }

    pub(super) fn request(&mut self, now: Time, token: Token, request: Request) -> Vec<Wish> {
        let slice = crate::hash::Position::of(&request.key).slice();
        let index = u32::from(slice.number()) % SHARDS;
        self.run(now, ProcessInput::Shard(index, shard::Input::Request { token, request }))
    }

    /// A client asks for a page of keys.
    pub(super) fn list(&mut self, now: Time, token: Token, request: ListRequest) -> Vec<Wish> {
        let index = u32::from(request.slice().number()) % SHARDS;
        self.run(now, ProcessInput::Shard(index, shard::Input::List { token, request }))
    }

    /// Lets the node's seat believe that it leads, in a world of blind leaders.
    fn blind_leader(&mut self) {
        let strong = self.process.as_mut().and_then(|process| process.strong.as_mut());
        strong.filter(|_| self.has_blind_leaders).into_iter().for_each(|strong| strong.trust_itself());
    }

    /// The node's seat asks for votes at once, as if its leader were about to stop.
    pub(super) fn elect(&mut self, now: Time) -> Vec<Wish> {
        let cluster = self.control().and_then(Node::cluster);
        let Some(message) = self.strong().and_then(Strong::run_out) else { return Vec::new() };
        let message = Message::Strong(Box::new(message));
        let envelope = Envelope { cluster, cause: None, trace: None, message };
        self.run(now, ProcessInput::Strong(strong::Input::Message { from: self.node.clone(), envelope }))
    }

    /// A client asks for something of the strong keys.
    pub(super) fn strong_request(&mut self, now: Time, token: Token, request: StrongRequest) -> Vec<Wish> {
        self.run(now, ProcessInput::Strong(strong::Input::Request { token, request }))
    }

    pub(super) fn wake(&mut self, now: Time, part: Part) -> Vec<Wish> {
        let told = match part.checked_sub(1) {
            None => ProcessInput::Node(node::Input::Timer),
            Some(SHARDS) => ProcessInput::Strong(strong::Input::Timer),
            Some(index) => ProcessInput::Shard(index, shard::Input::Timer),
        };
        self.run(now, told)
    }

    /// An operator asks for another layout.
    pub(super) fn wish(&mut self, now: Time, wish: node::Wish) -> Vec<Wish> {
        self.run(now, ProcessInput::Node(node::Input::Wish { token: Token(0), wish }))
    }

    /// An operator tells the node to leave.
    pub(super) fn leave(&mut self, now: Time) -> Vec<Wish> {
        self.run(now, ProcessInput::Node(node::Input::Leave { token: Token(0) }))
    }

    pub(super) fn say_goodbye(&mut self, now: Time) -> Vec<Wish> {
        if let Some(process) = self.process.as_mut().filter(|process| process.strong.is_some()) {
            process.told.push_back(ProcessInput::Strong(strong::Input::Stop));
        }
        self.run(now, ProcessInput::Node(node::Input::Stop))
    }

    /// The disk of a part has made everything up to a batch durable.
    pub(super) fn durable(&mut self, now: Time, part: Part, upto: Seq) -> Vec<Wish> {
        let Some(process) = &mut self.process else { return Vec::new() };
        let told = match part.checked_sub(1) {
            None => ProcessInput::Node(node::Input::Durable { upto: process.node.storage_mut().sync(upto) }),
            Some(SHARDS) => {
                let Some(strong) = &mut process.strong else { return Vec::new() };
                ProcessInput::Strong(strong::Input::Durable { upto: strong.storage_mut().sync(upto) })
            }
            Some(index) => {
                let shard = &mut process.shards[usize::try_from(index).expect("few shards")];
                ProcessInput::Shard(index, shard::Input::Durable { upto: shard.storage_mut().sync(upto) })
            }
        };
        self.run(now, told)
    }

    /// Steps the parts until they have nothing more to say to each other.
    fn run(&mut self, now: Time, last: ProcessInput) -> Vec<Wish> {
        self.blind_leader();
        let Some(Process { node, shards, strong, applied, told, wall_told, routed }) = &mut self.process else {
            return Vec::new();
        };
        let mut out = core::mem::take(&mut self.spare);
        let (clock, cost, needs) = (self.clock, &mut self.cost, &mut self.needs);
        // Nearly always nothing else waits, and the input need not pass through the queue.
        let mut first = Some(last);
        if !told.is_empty() {
            told.extend(first.take());
        }
        while let Some(next) = first.take().or_else(|| told.pop_front()) {
            match next {
                ProcessInput::Node(input) => {
                    node.storage_mut().begin_step();
                    for output in node.step(now, input) {
                        if let node::Output::Shards(event) = &output {
                            let to_all =
                                (0..SHARDS).map(|i| ProcessInput::Shard(i, shard::Input::Control(event.clone())));
                            told.extend(to_all);
                            let event = strong.is_some().then(|| strong::Input::Control(event.clone()));
                            told.extend(event.map(ProcessInput::Strong));
                        }
                        out.extend(node_wish(output, routed, needs));
                    }
                    *cost = cost.or_greater(node.storage().step_cost());
                }
                ProcessInput::Strong(input) => {
                    let Some(strong) = strong else { continue };
                    strong.storage_mut().begin_step();
                    strong.set_wall_time(clock.read(now));
                    out.extend(strong.step(now, input).filter_map(|output| strong_wish(output, told)));
                    applied.extend(strong.applied());
                    *cost = cost.or_greater(strong.storage().step_cost());
                }
                ProcessInput::Shard(index, input) => {
                    let part = index + 1;
                    let place = usize::try_from(index).expect("few shards");
                    let shard = &mut shards[place];
                    if now >= wall_told[place] + WALL_INTERVAL {
                        wall_told[place] = now;
                        told.push_front(ProcessInput::Shard(index, input));
                        told.push_front(ProcessInput::Shard(index, shard::Input::Wall(clock.read(now))));
                        continue;
                    }
                    shard.storage_mut().begin_step();
                    out.extend(shard.step(now, input).filter_map(|output| shard_wish(part, output, told)));
                    *cost = cost.or_greater(shard.storage().step_cost());
                    self.latest_wall = self.latest_wall.max(shard.wall_now());
                }
            }
        }
        out
    }

    /// The greatest cost of a step since this was asked last.
    pub(super) fn take_cost(&mut self) -> StepCost {
        core::mem::take(&mut self.cost)
    }

    /// Takes back the list of wishes once they are fulfilled, for the room in it.
    pub(super) fn take_back(&mut self, wishes: Vec<Wish>) {
        assert!(wishes.is_empty(), "every wish is fulfilled");
        self.spare = wishes;
    }

    /// The control plane of the running process.
    pub(super) fn control(&self) -> Option<&Node<SimStore>> {
        self.process.as_ref().map(|process| &process.node)
    }

    /// The shards of the running process.
    pub(super) fn shards(&self) -> &[Shard<SimStore>] {
        self.process.as_ref().map_or(&[], |process| &process.shards)
    }

    /// The machine that keeps the strong keys, in the running process.
    pub(super) fn strong(&self) -> Option<&Strong<SimStore>> {
        self.process.as_ref()?.strong.as_deref()
    }

    /// The entries that were applied since the last call.
    pub(super) fn take_applied(&mut self) -> Vec<(GroupId, Index, Entry)> {
        self.process.as_mut().map_or_else(Vec::new, |process| core::mem::take(&mut process.applied))
    }

    /// The seat that the disks have, whether a process runs or not.
    pub(super) fn seat(&self) -> Option<SeatId> {
        strong::seat_of(*self.stores().get(usize::try_from(STRONG).expect("few parts"))?)
    }

    /// Every disk, whether a process runs on it or not.
    pub(super) fn stores(&self) -> Vec<&SimStore> {
        match &self.process {
            Some(process) => {
                let strong = process.strong.as_ref().map(|strong| strong.storage());
                let shards = process.shards.iter().map(Shard::storage);
                core::iter::once(process.node.storage()).chain(shards).chain(strong).collect()
            }
            None => self.disks.iter().collect(),
        }
    }

    /// The hints that the running process keeps, by the owner they are for.
    pub(super) fn hints(&self) -> BTreeMap<NodeId, u64> {
        let mut hints = BTreeMap::new();
        for (target, count) in self.shards().iter().flat_map(Shard::hints) {
            *hints.entry(target.clone()).or_default() += count;
        }
        hints
    }

    fn stores_mut(&mut self) -> Vec<&mut SimStore> {
        match &mut self.process {
            Some(Process { node, shards, strong, .. }) => {
                let strong = strong.as_mut().map(|strong| strong.storage_mut());
                let shards = shards.iter_mut().map(Shard::storage_mut);
                core::iter::once(node.storage_mut()).chain(shards).chain(strong).collect()
            }
            None => self.disks.iter_mut().collect(),
        }
    }

    /// The rows of every disk, to be damaged by hand.
    pub(super) fn memories_mut(&mut self) -> Vec<&mut MemoryStore> {
        self.stores_mut().into_iter().map(SimStore::memory_mut).collect()
    }

    /// True if this node takes it that every owner has known a write, so that it need not remember it. Its disk says so while
    /// no process runs.
    pub(super) fn has_forgotten(&self, slice: Slice, dot: Dot) -> bool {
        let shard = usize::try_from(u32::from(slice.number()) % SHARDS).expect("few shards");
        match self.shards().get(shard) {
            Some(shard) => shard.floor(slice).covers(dot),
            None => shard::floor_of(self.store_of(slice).memory(), slice).covers(dot),
        }
    }

    /// The store that holds a slice, whether a process runs on it or not.
    pub(super) fn store_of(&self, slice: Slice) -> &SimStore {
        self.stores()[usize::try_from(1 + u32::from(slice.number()) % SHARDS).expect("few shards")]
    }

    /// How many rows the disks have in a space.
    pub(super) fn rows(&self, space: Space) -> u64 {
        let rows: usize = self.stores().into_iter().map(|store| store.memory().len(space)).sum();
        u64::try_from(rows).expect("a count fits 64 bits")
    }
}

/// The wish of a control plane; `None` if the output concerns only its own process.
fn node_wish(output: node::Output, routed: &mut LayoutId, needs: &mut Needs) -> Option<Wish> {
    Some(match output {
        node::Output::Shards(event) => return new_route(&event, routed),
        node::Output::Level { stored, needed } => {
            *needs = Needs { stored: needs.stored.max(stored), peers: needed };
            return None;
        }
        node::Output::Send { to, envelope } => Wish::Send { to, envelope: Box::new(envelope) },
        node::Output::Contact { address, envelope } => Wish::Contact { address, envelope: Box::new(envelope) },
        node::Output::Sync { upto } => Wish::Sync { part: CONTROL, upto },
        node::Output::Wake { at } => Wish::Wake { part: CONTROL, at },
        node::Output::Event(event) => Wish::Event(Box::new(event)),
        node::Output::Failed(error) => Wish::Failed(error),
        node::Output::Left => Wish::Left,
        // The name is the address, no node is introduced here, operators look at the layout, and no application hears events
        // or asks.
        node::Output::Address(_)
        | node::Output::Introduced { .. }
        | node::Output::LayoutChanged { .. }
        | node::Output::Fired { .. }
        | node::Output::Asked { .. }
        | node::Output::Answered { .. }
        | node::Output::Heard(_) => return None,
    })
}

/// What a shard asks of the world; `None` if it tells the control plane of its process something.
fn shard_wish(part: Part, output: shard::Output, told: &mut VecDeque<ProcessInput>) -> Option<Wish> {
    Some(match output {
        shard::Output::Control(event) => {
            told.push_back(ProcessInput::Node(node::Input::Shard(event)));
            return None;
        }
        shard::Output::Send { to, envelope } => Wish::Send { to, envelope: Box::new(envelope) },
        shard::Output::Reply { token, reply } => Wish::Reply { token, reply },
        shard::Output::Listed { token, result } => Wish::Listed { token, result },
        shard::Output::Sync { upto } => Wish::Sync { part, upto },
        shard::Output::Wake { at } => Wish::Wake { part, at },
        shard::Output::Failed(error) => Wish::Failed(error),
        shard::Output::Event(event) => Wish::Event(Box::new(event)),
    })
}

/// The same for the machine that keeps the strong keys.
fn strong_wish(output: strong::Output, told: &mut VecDeque<ProcessInput>) -> Option<Wish> {
    Some(match output {
        strong::Output::Control(event) => {
            told.push_back(ProcessInput::Node(node::Input::Shard(event)));
            return None;
        }
        strong::Output::Send { to, envelope } => Wish::Send { to, envelope: Box::new(envelope) },
        strong::Output::Reply { token, reply } => Wish::StrongReply { token, reply },
        strong::Output::Sync { upto } => Wish::Sync { part: STRONG, upto },
        strong::Output::Wake { at } => Wish::Wake { part: STRONG, at },
        strong::Output::Failed(error) => Wish::Failed(error),
        strong::Output::Event(event) => Wish::Event(Box::new(event)),
        // A process that said goodbye ends after a while, whoever leads then.
        strong::Output::MayStop => return None,
    })
}

/// The parts of a process.
const fn parts(has_strong_keys: bool) -> Part {
    if has_strong_keys { STRONG + 1 } else { STRONG }
}

/// The layout that the shards route by from now on, if it is another one than `before`.
fn new_route(event: &ShardEvent, before: &mut LayoutId) -> Option<Wish> {
    let ToShard::Picture(picture) = &event.0 else { return None };
    let is_new = core::mem::replace(before, picture.rings.id) != picture.rings.id;
    is_new.then(|| Wish::Routed(picture.rings.clone()))
}
