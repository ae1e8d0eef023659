//! Hand-built view states and scripted runs for the tests of this crate.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::event::{Event, EventId, EventKind, LossReason, MessageKind, OperationKind};
use quorate_core::id::{ActorId, Address, Key, NodeId, Zone};
use quorate_core::membership::State;
use quorate_core::time::Time;
use quorate_core::view::{
    ClusterView, ContentView, Endpoint, EntryView, HostView, KeyView, LinkView, MemberView, MessageView, NodeView,
    OperationView, OutcomeView, ProcessState, RaftMemberView, RaftRole, RebalancingView, ReplicaView, RingView,
    ServerView, StepView, TokenView, VersionView, VoteView,
};
use quorate_sim::player::{Command, Frame, Playback, Player, Update};
use quorate_sim::script::{Instruction, Script};
use quorate_sim::{Action, ClientOperation, CrashEffect, RequestOptions, Setting};

use crate::model::Model;
use crate::model::live::cluster::Cluster;

pub(crate) fn node(name: &str) -> NodeId {
    NodeId::new(name).expect("a valid node name")
}

pub(crate) fn key(name: &str) -> Key {
    Key::new(name).expect("a valid key")
}

/// Returns the name of the node with this index: `A` to `Z`, then `A1` and so on.
pub(crate) fn name(index: usize) -> String {
    let letter = char::from(b'A' + u8::try_from(index % 26).expect("below 26"));
    if index < 26 { letter.into() } else { format!("{letter}{}", index / 26) }
}

/// Builds a healthy cluster. Its ring has four evenly spaced tokens per node, assigned round-robin.
pub(crate) fn cluster(nodes: usize) -> Fixture {
    let names: Vec<_> = (0..nodes).map(|index| node(&name(index))).collect();
    let alive = |name: &NodeId| MemberView {
        node: name.clone(),
        state: State::Alive,
        stopped: false,
        incarnation: 1,
        last_seen: Some(Time::ZERO),
    };
    let members: Vec<_> = names.iter().map(alive).collect();
    let count = u32::try_from(nodes * 4).expect("few nodes");
    let tokens = (0..count)
        .map(|index| TokenView {
            hash: (u32::MAX / count) * index,
            owner: u16::try_from(index).expect("few") % u16::try_from(nodes).expect("few"),
        })
        .collect();
    let nodes = names
        .iter()
        .enumerate()
        .map(|(index, name)| NodeView {
            node: name.clone(),
            address: Address::new(&format!("{name}:1")).expect("an address"),
            zone: Zone::new("default").expect("a zone"),
            process: ProcessState::Running,
            not_ready: None,
            incarnation: 1,
            boot: 1,
            actor: ActorId(u128::try_from(index).expect("few") + 1),
            layout_version: 1,
            hints: BTreeMap::new(),
            keys: 0,
            members: members.clone(),
        })
        .collect();
    let ring = RingView { layout_version: 1, n: 3, owners: names, tokens };
    Fixture { view: ClusterView { now: Time::from_ms(2_400), nodes, ring, ..ClusterView::default() } }
}

pub(crate) struct Fixture {
    pub(crate) view: ClusterView,
}

/// Builds a model of this cluster without any events.
pub(crate) fn model(fixture: Fixture) -> Model {
    let mut model = Model::default();
    model.absorb(Update::Frame(fixture.frame(Vec::new())), 0.0);
    model
}

impl Fixture {
    /// Cuts links, each one way, written `A>B`.
    pub(crate) fn cut(mut self, links: &[&str]) -> Self {
        for link in links {
            let (from, to) = link.split_once('>').expect("written A>B");
            let since = Time::from_ms(2_392);
            self.view.links.push(LinkView { from: node(from), to: node(to), cut: true, loss_per_million: 0, since });
        }
        self
    }

    /// Cuts every link between the groups.
    pub(crate) fn split(self, groups: &[&[&str]]) -> Self {
        let mut links = Vec::new();
        for (index, group) in groups.iter().enumerate() {
            for other in groups.iter().skip(index + 1).copied().flatten() {
                links.extend(group.iter().flat_map(|node| [format!("{node}>{other}"), format!("{other}>{node}")]));
            }
        }
        self.cut(&links.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Takes a process down.
    pub(crate) fn down(mut self, name: &str, process: ProcessState) -> Self {
        let found = self.view.nodes.iter_mut().find(|found| found.node == node(name));
        found.expect("a node of the fixture").process = process;
        self
    }

    /// Injects a host fault.
    pub(crate) fn with_host_fault(mut self, name: &str, spoil: impl Fn(&mut HostView)) -> Self {
        let mut machine = HostView { node: node(name), paused: false, slow_by: Duration::ZERO, clock_ahead_ms: 0 };
        spoil(&mut machine);
        self.view.machines.push(machine);
        self
    }

    /// Starts a rebalancing in which the new owner has synced `slices` slices.
    pub(crate) fn handing_over(mut self, name: &str, slices: u32) -> Self {
        let synced = BTreeMap::from([(node(name), slices)]);
        self.view.handover = Some(RebalancingView { layout_version: 2, passed: 0, synced });
        self
    }

    /// Sets the state in which the observers see a member.
    pub(crate) fn believed(mut self, observers: &[&str], subject: &str, state: State) -> Self {
        for observer in self.view.nodes.iter_mut().filter(|seen| observers.contains(&seen.node.as_str())) {
            let member = observer.members.iter_mut().find(|member| member.node == node(subject));
            member.expect("a member of the fixture").state = state;
        }
        self
    }

    /// Adds an in-flight message. A lower-case name is a client.
    pub(crate) fn message(mut self, from: &str, to: &str, kind: MessageKind, sent_ms: u64, due_ms: u64) -> Self {
        let end = |name: &str| match name.starts_with(char::is_lowercase) {
            true => Endpoint::Client(name.into()),
            false => Endpoint::Node(node(name)),
        };
        let id = u64::try_from(self.view.messages.len()).expect("few") + 1;
        self.view.messages.push(MessageView {
            id,
            from: end(from),
            to: end(to),
            kind,
            key: None,
            sent_at: Time::from_ms(sent_ms),
            due_at: Time::from_ms(due_ms),
            lost: None,
            cause: Some(event_id(u32::try_from(id).expect("few"))),
        });
        self
    }

    /// Marks the last message as lost.
    pub(crate) fn lost(mut self, at_ms: u64, reason: LossReason) -> Self {
        self.view.messages.last_mut().expect("a message to lose").lost = Some((Time::from_ms(at_ms), reason));
        self
    }

    /// Adds a put that A coordinates and that A and C vote for.
    pub(crate) fn put(mut self, id: u64, outcome: Option<OutcomeView>) -> Self {
        let vote =
            |name, us: u64, count, decisive| VoteView { node: node(name), at: Time(us * 1_000), count, decisive };
        let request = (OperationKind::Put, key("cart"), Some("milk, eggs".into()));
        self.view.operations.push(OperationView {
            ended_at: outcome.is_some().then_some(Time(2_414_600_000)),
            outcome,
            coordinator: Some(node("A")),
            votes: vec![vote("A", 2_403_900, 1, false), vote("C", 2_412_400, 2, true)],
            ..OperationView::begun(Time::from_ms(2_400), id, "alice", node("A"), request)
        });
        self
    }

    /// Wraps the view state in a frame of the first run.
    pub(crate) fn frame(self, events: Vec<Event>) -> Box<Frame> {
        let playback = Playback { run: 1, now: self.view.now, ..Playback::default() };
        Box::new(Frame { playback, view: self.view, ..Cluster::default().frame(events, None, None) })
    }
}

/// Builds the key `cart`, owned by A, C and D. A and C hold it; E and B are the fallback nodes.
pub(crate) fn cart() -> KeyView {
    let holds = |name: &str, value: &str| ReplicaView {
        node: node(name),
        versions: vec![VersionView {
            issuer: Some(node("A")),
            actor: ActorId(1),
            counter: 8,
            value: Some(value.into()),
            wall_ms: 0,
            deadline_ms: None,
            part: None,
        }],
    };
    KeyView {
        key: key("cart"),
        hash: 0x1000_0000,
        primaries: ["A", "C", "D"].map(node).to_vec(),
        fallbacks: ["E", "B"].map(node).to_vec(),
        replicas: vec![holds("A", "milk, eggs"), holds("C", "milk, eggs")],
    }
}

/// Sets the write time and the expiry time of all versions of a key.
pub(crate) fn ending(mut key: KeyView, wall_ms: u64, deadline_ms: u64) -> KeyView {
    for version in key.replicas.iter_mut().flat_map(|replica| &mut replica.versions) {
        (version.wall_ms, version.deadline_ms) = (wall_ms, Some(deadline_ms));
    }
    key
}

pub(crate) const fn event_id(number: u32) -> EventId {
    EventId { origin: 9, number }
}

/// Builds an event at node `at_node`.
pub(crate) fn event(number: u32, cause: Option<u32>, at_ms: u64, at_node: &str, kind: EventKind) -> Event {
    Event { id: event_id(number), cause: cause.map(event_id), at: Time::from_ms(at_ms), node: node(at_node), kind }
}

pub(crate) fn put(client: &str, at: &str, name: &str, value: &str) -> Action {
    let operation = ClientOperation::Put { key: key(name), value: value.into(), informed: false };
    Action::Client { client: client.into(), node: node(at), operation, options: RequestOptions::default() }
}

pub(crate) fn get(client: &str, at: &str, name: &str) -> Action {
    let operation = ClientOperation::Get { key: key(name) };
    Action::Client { client: client.into(), node: node(at), operation, options: RequestOptions::default() }
}

pub(crate) fn crash(name: &str) -> Action {
    Action::Crash { node: node(name), disk: CrashEffect::Kept }
}

/// Builds a Raft member with log entries up to `last`, committed up to `committed`.
pub(crate) fn raft_member(name: &str, role: RaftRole, term: u64, last: u64, committed: u64) -> RaftMemberView {
    let (step, key, value) = (StepView::Put, "lock".into(), Some("alice".into()));
    let content = ContentView::Transaction { step, key, value, is_conditional: false, more: 0 };
    RaftMemberView {
        node: node(name),
        role,
        term,
        vote: Some(node("A")),
        leader: Some(node("A")),
        last,
        saved: last,
        committed,
        applied: committed,
        revision: committed,
        log: (1..=last).map(|index| EntryView { index, term: 1, content: content.clone(), wait: None }).collect(),
    }
}

/// Builds node A as the server of stream 7.
pub(crate) fn server(epoch_ms: u64) -> ServerView {
    let name = "quorate".parse().expect("a valid name");
    ServerView { node: node("A"), stream: 7, epoch_ms, name, replication: Default::default(), may_write: false }
}

/// A simulator and the model that it feeds, which watches the key `cart`.
pub(crate) struct Run {
    player: Player,
    pub(crate) model: Model,
}

impl Run {
    /// Plays instructions to their end.
    pub(crate) fn new(setting: Setting, instructions: Vec<Instruction>) -> Self {
        let mut run = Self { player: Player::new(&Setting::default()), model: Model::default() };
        run.model.topic = Some(key("cart"));
        run.player.command(Command::Script(Box::new(Script { setting, steps: vec![instructions] })));
        run.player.command(Command::Watch(Some(key("cart"))));
        run.send(Command::Cue { step: 0, number: 1 });
        run
    }

    pub(crate) fn send(&mut self, command: Command) {
        self.player.command(command);
        while self.player.is_fast_forwarding() {
            self.player.turn(Duration::ZERO, || false);
        }
        std::iter::from_fn(|| self.player.update()).for_each(|update| self.model.absorb(update, 0.0));
    }
}
