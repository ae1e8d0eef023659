//! Joining: a node founds a cluster, asks to join one, returns to its own, or is introduced. A node whose seeds do not
//! answer goes on asking and never founds a cluster. Two clusters never become one by accident.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::life::Trial;
use super::rows::ConfigText;
use super::{Identity, Node, Output, ShardEvent, ToShard};
use crate::event::EventKind;
use crate::id::{Address, ClusterId, GroupId, NodeId, Token};
use crate::layout::{Change, History, Layout, Role};
use crate::limits;
use crate::membership::{self, Known, Member, State};
use crate::message::{JoinRequest, NodeMessage, Welcome};
use crate::storage::Storage;
use crate::time::Time;

/// The interval between two attempts; each asks the next seed.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(250);
/// The delay of an attempt while this node is still reading its store.
const STARTUP_INTERVAL: Duration = Duration::from_millis(10);
/// The interval at which a member checks that it hears other members.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// The silence of all other members after which this one asks to join again.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The time limit of an introduction.
const INTRODUCTION_TIMEOUT: Duration = Duration::from_secs(5);
/// Most introductions under way; the next one is refused.
const INTRODUCTIONS_MAX: usize = 64;

/// The reason why a node did not become a member. Neither cluster was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// The other node, or this one, refused.
    #[error("{0}")]
    Refused(String),
    /// The other node did not answer.
    #[error("no node at {0} became a member within 5 s: is one listening there?")]
    NoAnswer(Address),
    /// This node has no cluster itself, or too many introductions are under way.
    #[error("{0}")]
    NotNow(&'static str),
}

/// The state of this node's own attempts to join.
#[derive(Clone, Debug)]
pub(super) struct Joining {
    pub(super) seeds: Vec<Address>,
    /// The reason of the last refusal.
    pub(super) refusal: Option<String>,
    turn: usize,
    /// The time at which the next seed is asked; `None` once a member has let this node in.
    due: Option<Time>,
    look_due: Time,
}

impl Joining {
    pub(super) fn new(seeds: Vec<Address>, now: Time) -> Self {
        let due = if seeds.is_empty() { None } else { Some(now) };
        Self { seeds, refusal: None, turn: 0, due, look_due: now + LOOK_INTERVAL }
    }

    pub(super) fn next_wake(&self) -> Time {
        self.due.unwrap_or(self.look_due)
    }
}

/// A node that an operator has introduced and that is not a member yet.
#[derive(Clone, Debug)]
pub(super) struct Introduction {
    token: Token,
    address: Address,
    pub(super) until: Time,
}

impl<S: Storage> Node<S> {
    /// Founds a cluster with this node as its only member.
    pub(super) fn found(&mut self) {
        let mut secret = [0; 32];
        self.rng.fill(&mut secret);
        let identity = Identity { cluster: ClusterId(self.rng.u128()), secret };
        let config = &self.start.config;
        let node = self.start.node.clone();
        let role = Role::of(node.clone(), config.zone.clone(), config.weight, self.actor());
        let mut layout = Layout::founded_by(node, role, &config.cluster, config.speaks);
        if config.strong_keys {
            layout = layout.with_group(GroupId(self.rng.u128()));
        }
        self.begin_history(History::begin(layout, &self.start.config.cluster));
        self.save_identity(identity);
        self.effects.event_as_cause(|| EventKind::Founded { cluster: identity.cluster });
        self.effects.push(Output::Shards(ShardEvent(ToShard::Founded(self.rings.id))));
        self.tell_of_joining();
    }

    /// Returns to a cluster of this node alone, under a new actor. Data that its store lacks does not exist anywhere.
    pub(super) fn go_on_alone(&mut self) {
        let actor = self.actor();
        let reason = String::from("no other store knows which dots this one issued before");
        self.effects.event_as_cause(|| EventKind::ActorMinted { actor, reason });
        let readmit = Change::Readmit { node: self.start.node.clone(), store: actor };
        // As the only owner, this node is the majority. If it was not an owner, it waits to be let in.
        if let Ok(layout) = self.layout().with(&[readmit], &self.start.config.cluster) {
            self.history.follow(layout, &self.start.config.cluster);
            self.layout_changed();
            self.effects.push(Output::Shards(ShardEvent(ToShard::Founded(self.rings.id))));
        }
    }

    /// Asks all other members to let this node in again if none of them is heard. They may look for it elsewhere: at
    /// its old address, or at that of another process that had its name for a while. Only a request tells them the
    /// right one.
    fn look_for_others(&mut self) {
        let now = self.effects.now;
        if self.joining.due.is_some() || self.joining.look_due > now {
            return;
        }
        self.joining.look_due = now + LOOK_INTERVAL;
        let is_other = |known: &&Known| known.member.node != self.start.node && known.member.state != State::Left;
        let others = || self.membership.members().filter(is_other);
        let is_heard = |known: &Known| known.last_seen.is_some_and(|at| now.since(at) < SILENCE_MAX);
        if self.identity.is_some() && !others().any(is_heard) {
            let addresses = others().map(|known| known.member.address.clone()).collect();
            self.joining = Joining::new(addresses, now);
        }
    }

    pub(super) fn join_on_time(&mut self) {
        self.look_for_others();
        let (now, knows_own_data) = (self.effects.now, self.knows_own_strong_keys());
        if self.joining.due.is_none_or(|due| due > now) {
            return;
        }
        let Some(seed) = self.joining.seeds.get(self.joining.turn % self.joining.seeds.len().max(1)).cloned() else {
            self.joining.due = None;
            return;
        };
        if self.identity.is_some() && !self.is_established() && !knows_own_data {
            // The request says whether this node has data to lose.
            self.joining.due = Some(now + STARTUP_INTERVAL);
            return;
        }
        self.joining.turn += 1;
        self.joining.due = Some(now + ATTEMPT_INTERVAL);
        self.ask(seed);
    }

    fn ask(&mut self, address: Address) {
        let request = JoinRequest {
            member: self.membership.me().clone(),
            nonce: self.nonce,
            sent_to: address.clone(),
            config: self.start.config.cluster.clone(),
            established: self.is_established(),
        };
        self.contact(address, NodeMessage::Join(Box::new(request)));
    }

    /// True if data or members would be lost if this node entered another cluster.
    pub(super) fn is_established(&self) -> bool {
        self.holds_data || self.membership.members().count() > 1
    }

    pub(super) fn on_join(&mut self, from: &NodeId, cluster: Option<ClusterId>, join: JoinRequest) {
        if join.member.node == self.start.node {
            return self.on_own_name(join);
        }
        let address = join.member.address.clone();
        if *from != join.member.node {
            return self.refuse(from, address, format!("{from} asks in the name of {}", join.member.node));
        }
        if let Some(holder) = self.holder_of_name(&join.member) {
            let reason = name_is_taken(from, &holder, &address);
            return self.refuse(from, address, reason);
        }
        if !self.layout().fits(&self.start.config.cluster, &join.config) {
            let (ours, theirs) = (ConfigText(self.cluster_config().into()), ConfigText(join.config.into()));
            return self.refuse(from, address, format!("this cluster has {ours}; {from} was started with {theirs}"));
        }
        if !self.layout().is_owner(from) && self.layout().len() >= limits::MEMBERS_MAX {
            let reason = format!("this cluster has {} nodes, and that is the most it can have", self.layout().len());
            return self.refuse(from, address, reason);
        }
        // A node without a cluster does not answer: the other one asks again.
        let Some(identity) = self.identity else { return };
        if cluster.is_none_or(|theirs| theirs == identity.cluster) || !join.established {
            return self.welcome(identity, join.member);
        }
        let theirs = cluster.map_or_else(String::new, |id| format!("{id}"));
        if self.is_established() {
            let reason = format!("two clusters with data do not become one: {} here, {theirs} there", identity.cluster);
            return self.refuse(from, address, reason);
        }
        // Only this node has nothing to lose, so it asks the other one to let it in.
        self.joining = Joining::new(alloc::vec![address], self.effects.now);
    }

    /// The address of a present member that already has the newcomer's name; `None` if the newcomer is that member.
    fn holder_of_name(&self, newcomer: &Member) -> Option<Address> {
        let holder = &self.membership.member(&newcomer.node)?.member;
        let is_another = holder.actor != newcomer.actor && holder.address != newcomer.address;
        (is_another && holder.state.is_present()).then(|| holder.address.clone())
    }

    /// Handles a request from a node of this name. If it came from this process, the seed is this node's own address,
    /// and is dropped. Another process is refused.
    fn on_own_name(&mut self, join: JoinRequest) {
        if join.nonce != self.nonce {
            let reason = name_is_taken(&self.start.node, &self.start.address, &join.member.address);
            let from = join.member.node.clone();
            return self.refuse(&from, join.member.address, reason);
        }
        self.joining.seeds.retain(|seed| *seed != join.sent_to);
        if self.joining.seeds.is_empty() {
            self.joining.due = None;
            if self.identity.is_none() {
                self.found();
            }
        }
    }

    fn refuse(&mut self, other: &NodeId, address: Address, reason: String) {
        self.effects.event(|| EventKind::JoinRefused { other: other.clone(), reason: reason.clone() });
        if let Some(index) = self.introductions.iter().position(|introduction| introduction.address == address) {
            self.end_introduction(index, Err(JoinError::Refused(reason.clone())));
        }
        self.contact(address, NodeMessage::Refused { reason });
    }

    fn welcome(&mut self, identity: Identity, member: Member) {
        let (node, address) = (member.node.clone(), member.address.clone());
        let mut effects = membership::Effects::default();
        self.membership.absorb(self.effects.now, &node, alloc::vec![member], &mut effects);
        self.carry_out(effects);
        let welcome = Welcome {
            cluster: identity.cluster,
            secret: identity.secret,
            members: self.membership.push_pull_state(),
            layout: self.history.news(),
        };
        self.contact(address, NodeMessage::Welcome(Box::new(welcome)));
    }

    pub(super) fn on_welcome(&mut self, from: &NodeId, welcome: Welcome) {
        let known = self.identity.map(|identity| identity.cluster);
        if self.joining.due.is_none() || (known != Some(welcome.cluster) && known.is_some() && self.is_established()) {
            return self.reject(from.clone(), String::from("a welcome that was not asked for"));
        }
        self.joining.due = None;
        self.joining.refusal = None;
        if known == Some(welcome.cluster) {
            self.learn_layout(&welcome.layout);
        } else {
            self.enter(from, &welcome);
        }
        let mut effects = membership::Effects::default();
        self.membership.absorb(self.effects.now, from, welcome.members, &mut effects);
        self.carry_out(effects);
    }

    /// Becomes a member of a cluster that it did not belong to.
    fn enter(&mut self, from: &NodeId, welcome: &Welcome) {
        if self.identity.is_some() {
            // The sync marks of the old cluster must not count in the new one, even after a crash.
            self.mint_actor(self.boot, false, None, "this store enters another cluster");
        }
        self.begin_history(History::from_news(&welcome.layout, &self.start.config.cluster));
        self.trial = Trial::new(true, self.effects.now);
        self.save_identity(Identity { cluster: welcome.cluster, secret: welcome.secret });
        let (cluster, through) = (welcome.cluster, from.clone());
        self.effects.event_as_cause(|| EventKind::JoinedCluster { cluster, through });
        self.effects.push(Output::Shards(ShardEvent(ToShard::Entered)));
        self.tell_of_joining();
    }

    /// Takes the refusal of another node. `address` is where it was reached, if that is known.
    pub(super) fn on_refused(&mut self, from: &NodeId, address: Option<Address>, reason: String) {
        self.effects.event(|| EventKind::JoinRefused { other: from.clone(), reason: reason.clone() });
        if let Some(index) = self.introduction_of(from, address.as_ref()) {
            self.end_introduction(index, Err(JoinError::Refused(reason.clone())));
        }
        self.joining.refusal = Some(reason);
    }

    /// The place of a node's introduction in the list. An address can be written in several ways. So if no address fits
    /// a node that is no member, it is the one node that is being introduced.
    fn introduction_of(&self, node: &NodeId, reached_at: Option<&Address>) -> Option<usize> {
        let member = self.membership.member(node).map(|known| &known.member.address);
        let is_at = |address: &Address| [reached_at, member, self.levels.address_of(node)].contains(&Some(address));
        let found = self.introductions.iter().position(|introduction| is_at(&introduction.address));
        found.or_else(|| (member.is_none() && self.introductions.len() == 1).then_some(0))
    }

    fn end_introduction(&mut self, index: usize, result: Result<NodeId, JoinError>) {
        let token = self.introductions.remove(index).token;
        self.effects.push(Output::Introduced { token, result });
    }

    /// Invites a node that an operator has introduced, and waits until it is a member.
    pub(super) fn introduce(&mut self, token: Token, address: Address) {
        let refusal = match self.identity {
            None => Some("this node is not a member of a cluster itself yet"),
            Some(_) if self.introductions.len() >= INTRODUCTIONS_MAX => Some("too many introductions are under way"),
            Some(_) => None,
        };
        if let Some(reason) = refusal {
            return self.effects.push(Output::Introduced { token, result: Err(JoinError::NotNow(reason)) });
        }
        let members = self.membership.members().map(|known| &known.member);
        let known = members.filter(|member| member.address == address).map(|member| member.node.clone()).next();
        if let Some(node) = known {
            return self.effects.push(Output::Introduced { token, result: Ok(node) });
        }
        let until = self.effects.now + INTRODUCTION_TIMEOUT;
        self.introductions.push(Introduction { token, address: address.clone(), until });
        self.contact(address, NodeMessage::Invite { address: self.start.address.clone() });
    }

    /// Asks to join the cluster of a member that invites this node, unless this node would lose something.
    pub(super) fn on_invite(&mut self, from: &NodeId, cluster: Option<ClusterId>, address: Address) {
        let own = self.identity.map(|identity| identity.cluster);
        let differs = own.is_some() && own != cluster;
        if differs && self.is_established() {
            let show = |id: Option<ClusterId>| id.map_or_else(String::new, |id| format!("{id}"));
            let reason =
                format!("two clusters with data do not become one: {} here, {} there", show(own), show(cluster));
            return self.refuse(from, address, reason);
        }
        self.joining = Joining::new(alloc::vec![address], self.effects.now);
    }

    pub(super) fn note_introduced(&mut self, member: &Member) {
        let found = self.introductions.iter().position(|introduction| introduction.address == member.address);
        if let Some(index) = found {
            self.end_introduction(index, Ok(member.node.clone()));
        }
    }

    pub(super) fn end_introductions(&mut self) {
        let now = self.effects.now;
        while let Some(index) = self.introductions.iter().position(|introduction| introduction.until <= now) {
            let address = self.introductions[index].address.clone();
            self.end_introduction(index, Err(JoinError::NoAnswer(address)));
        }
    }
}

fn name_is_taken(name: &NodeId, holder: &Address, other: &Address) -> String {
    format!("the name {name} is taken by the node at {holder}; give the one at {other} another --node-id")
}
