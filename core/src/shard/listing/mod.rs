//! Lists of keys: a page of a slice at a time, read by quorum. Any node can make it, for a list mints no dot. Between two
//! pages nothing is kept.
//!
//! Most keys are the same at all their owners. So one owner of each part of the slice is asked for its objects first. The
//! others get the sum of what it listed, and list objects themselves only where their own sum differs.
//!
//! A page is a read: the same fences hold, only owners that are synced answer, and every living owner is asked. So a key
//! is on the page if it was there all the time, however far each owner has looked.

mod owner;
mod page;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use self::owner::{Question, serve};
use self::page::{Object, Part, Verdict, judge};
use super::clocks;
use super::interface::Output;
use super::store::Context;
use crate::causality::SiblingSet;
use crate::config::Strategy;
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId, RequestId, Token};
use crate::level::Level;
use crate::limits;
use crate::listing::{Detail, ListError, ListPage, ListRequest, ListedKey};
use crate::message::{ListAnswer, ListMessage, ListPart, Refusal, Wanted};
use crate::node::{FromShard, Picture};
use crate::planted::PlantedBug;
use crate::sorted::SortedSet;
use crate::storage::Storage;
use crate::time::{Time, WallTime};

/// The time that the first owner of a part may take before the others are asked for all their objects.
const PATIENCE: Duration = Duration::from_millis(150);
/// The time after which a question without an answer is asked again, at first.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The longest time between two tries.
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// The time after which a question is asked again if it was refused because the two nodes know different layouts.
const RETRY_SOON: Duration = Duration::from_millis(20);

/// A question that an owner was asked.
#[derive(Clone, Debug)]
struct Asked {
    node: NodeId,
    name: RequestId,
    /// The parts that it is about, by their index.
    parts: Vec<usize>,
    known: bool,
    state: State,
}

/// The state of a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Waiting,
    /// The owner cannot answer at present, and is asked again later.
    Deferred,
    Answered,
    Failed,
}

/// A page under way.
#[derive(Clone, Debug)]
struct Listing {
    token: Token,
    request: ListRequest,
    parts: Vec<Part>,
    asked: Vec<Asked>,
    /// True once all owners are asked, and not only the first one of each part.
    asks_all: bool,
    deadline: Time,
    /// The time after which the first owners are late.
    patient_until: Time,
    retry_at: Time,
    interval: Duration,
    rows: u32,
    bytes: u32,
}

/// The pages that this node makes.
#[derive(Clone, Debug, Default)]
pub(super) struct Listings(Vec<Listing>);

impl Listings {
    /// The time at which a page must be looked at next.
    pub(super) fn due(&self) -> Option<Time> {
        self.0.iter().map(Listing::due).min()
    }

    /// Begins a page for a client.
    pub(super) fn begin<S: Storage>(&mut self, context: &mut Context<S>, token: Token, request: ListRequest) {
        let error = match &context.picture {
            None => {
                let reason = String::from("it is not a member of a cluster yet");
                Some(ListError::NotReady { reason })
            }
            Some(picture) if picture.rings.layout().level() < Level::DEADLINES => Some(ListError::UpgradeUnfinished),
            Some(_) if self.0.len() >= limits::LISTINGS_MAX => Some(ListError::Overloaded),
            Some(_) => None,
        };
        if let Some(error) = error {
            return reply(context, token, Err(error));
        }
        let timeout = request.timeout.unwrap_or(context.start.config.request_timeout);
        let now = context.effects.now;
        let mut listing = Listing::new(token, request, now, now + timeout);
        listing.restart(context);
        self.keep(context, listing);
    }

    /// Takes a message of a peer or of this node.
    pub(super) fn on_message<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        message: ListMessage,
    ) {
        match message {
            ListMessage::Ask { request, layout, under, wanted, parts } => {
                serve(context, from, slice, &Question { request, layout, under, wanted, parts });
            }
            ListMessage::Answer { request, result } => {
                let is_it = |asked: &Asked| asked.name == request && asked.node == *from;
                let found = self.0.iter().position(|listing| listing.asked.iter().any(is_it));
                let Some(index) = found else { return };
                let mut listing = self.0.swap_remove(index);
                listing.on_answer(context, from, request, result);
                self.keep(context, listing);
            }
        }
    }

    /// Asks silent owners again, and ends pages whose time is over.
    pub(super) fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        if !self.0.is_empty() {
            self.with_each(context, |listing| listing.due() <= now, Listing::on_time);
        }
    }

    /// Slices that are routed differently are read anew; owners that came back are asked too.
    pub(super) fn on_picture<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        slices: &SortedSet<Slice>,
        nodes: &SortedSet<NodeId>,
    ) {
        self.with_each(context, |listing| slices.contains(&listing.request.slice()), Listing::restart);
        if !nodes.is_empty() {
            self.with_each(context, |listing| !slices.contains(&listing.request.slice()), Listing::advance);
        }
    }

    /// Ends all pages: the node enters another cluster.
    pub(super) fn end_all<S: Storage>(&mut self, context: &mut Context<S>) {
        for listing in self.0.drain(..) {
            let reason = String::from("it is entering another cluster");
            reply(context, listing.token, Err(ListError::NotReady { reason }));
        }
    }

    fn with_each<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        is_meant: impl Fn(&Listing) -> bool,
        work: impl Fn(&mut Listing, &mut Context<S>),
    ) {
        let (meant, others): (Vec<Listing>, Vec<Listing>) =
            core::mem::take(&mut self.0).into_iter().partition(|listing| is_meant(listing));
        self.0 = others;
        for mut listing in meant {
            work(&mut listing, context);
            self.keep(context, listing);
        }
    }

    /// Answers the client if the page is decided, and keeps the page otherwise.
    fn keep<S: Storage>(&mut self, context: &mut Context<S>, listing: Listing) {
        match listing.outcome(context) {
            Some(result) => reply(context, listing.token, result),
            None => self.0.push(listing),
        }
    }
}

fn reply<S: Storage>(context: &mut Context<S>, token: Token, result: Result<ListPage, ListError>) {
    context.effects.push(Output::Listed { token, result: Box::new(result) });
}

impl Listing {
    fn new(token: Token, request: ListRequest, now: Time, deadline: Time) -> Self {
        Self {
            token,
            request,
            parts: Vec::new(),
            asked: Vec::new(),
            asks_all: false,
            deadline,
            patient_until: now,
            retry_at: now,
            interval: RETRY_INTERVAL,
            rows: 0,
            bytes: 0,
        }
    }

    fn due(&self) -> Time {
        let next = if self.asks_all { self.retry_at } else { self.retry_at.min(self.patient_until) };
        next.min(self.deadline)
    }

    /// Begins the page with the owners of now: asks one of each part, this node first.
    fn restart<S: Storage>(&mut self, context: &mut Context<S>) {
        let (now, picture) = (context.effects.now, context.routing().clone());
        self.parts = Part::all(&picture.rings, self.request.slice(), self.request.from);
        self.asked.clear();
        (self.asks_all, self.interval) = (false, RETRY_INTERVAL);
        (self.patient_until, self.retry_at) = (now + PATIENCE, now + RETRY_INTERVAL);
        let leads = |node: &NodeId, part: &Part| first_of(&picture, part) == Some(node);
        self.ask(context, &picture, leads);
        self.advance(context);
    }

    /// Asks owners about the parts that are meant for them and that they were not asked about yet, with one question each.
    fn ask<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        picture: &Picture,
        is_meant: impl Fn(&NodeId, &Part) -> bool,
    ) {
        let mut questions: BTreeMap<NodeId, Vec<usize>> = BTreeMap::new();
        for (index, part) in self.parts.iter().enumerate() {
            let was_asked =
                |node: &NodeId| self.asked.iter().any(|asked| asked.node == *node && asked.parts.contains(&index));
            for node in part.owners.iter().filter(|node| is_up(picture, node) && is_meant(node, part)) {
                if !was_asked(node) {
                    questions.entry(node.clone()).or_default().push(index);
                }
            }
        }
        for (node, parts) in questions {
            let name = context.new_request();
            let asked = Asked { node, name, parts, known: self.asks_all, state: State::Waiting };
            self.send(context, picture, &asked);
            self.asked.push(asked);
        }
    }

    fn send<S: Storage>(&self, context: &mut Context<S>, picture: &Picture, asked: &Asked) {
        let (slice, is_planted) = (self.request.slice(), context.has_bug(PlantedBug::ListDroppedValues));
        let part = |index: &usize| {
            let part = self.parts.get(*index)?;
            // Sums cover dots only: an owner with the same sum may have a value that the first one has dropped.
            let is_whole = |upto: Position| upto == part.last && (is_planted || !part.has_dropped_value());
            let known = part.lead().filter(|(upto, _)| asked.known && is_whole(*upto)).map(|(_, sum)| sum);
            Some(ListPart { first: part.first, last: part.last, known })
        };
        let parts: Vec<ListPart> = asked.parts.iter().filter_map(part).collect();
        if parts.is_empty() {
            return;
        }
        let wanted = Wanted {
            prefix: self.request.prefix.clone(),
            values: self.request.detail == Detail::Values,
            rows_max: self.request.rows_max,
        };
        let (layout, under) = (picture.rings.id, picture.rings.reads_under(slice));
        let message = ListMessage::Ask { request: asked.name, layout, under, wanted, parts };
        context.hand(&asked.node, slice, message);
    }

    fn on_answer<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        name: RequestId,
        result: Result<ListAnswer, Refusal>,
    ) {
        let soon = context.effects.now + RETRY_SOON;
        let Some(asked) = self.asked.iter_mut().find(|asked| asked.name == name) else { return };
        if asked.state == State::Answered {
            return;
        }
        match result {
            Ok(answer) => {
                asked.state = State::Answered;
                self.rows = self.rows.max(answer.rows);
                self.bytes = self.bytes.max(answer.bytes);
                for (index, listed) in asked.parts.iter().zip(answer.parts) {
                    if let Some(part) = self.parts.get_mut(*index) {
                        part.take(from, listed);
                    }
                }
            }
            Err(Refusal::Layout) => {
                asked.state = State::Deferred;
                self.retry_at = self.retry_at.min(soon);
            }
            Err(Refusal::NotSynced) => asked.state = State::Deferred,
            Err(Refusal::Storage(_) | Refusal::HintsFull | Refusal::Sealed | Refusal::CoveredDot(_)) => {
                asked.state = State::Failed;
            }
        }
        self.advance(context);
    }

    /// Asks all owners once the first ones have answered, or are late.
    fn advance<S: Storage>(&mut self, context: &mut Context<S>) {
        let picture = context.routing().clone();
        let is_awaited = |asked: &Asked| asked.state == State::Waiting && is_up(&picture, &asked.node);
        let is_late = context.effects.now >= self.patient_until;
        if !self.asks_all && (is_late || !self.asked.iter().any(is_awaited)) {
            self.end_with_the_first();
            self.asks_all = true;
        }
        if self.asks_all {
            self.ask(context, &picture, |_, _| true);
        }
    }

    /// Ends the page where the first owner of a part has stopped.
    fn end_with_the_first(&mut self) {
        for index in 0..self.parts.len() {
            let has_answered = |asked: &Asked| asked.state == State::Answered && asked.parts.contains(&index);
            match self.parts[index].lead() {
                Some((upto, _)) if upto < self.parts[index].last => {
                    self.parts[index].last = upto;
                    return self.parts.truncate(index + 1);
                }
                None if index > 0 && self.asked.iter().any(has_answered) => return self.parts.truncate(index),
                _ => {}
            }
        }
    }

    fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        if self.retry_at <= now {
            let picture = context.routing().clone();
            self.retry_at = now + self.interval;
            self.interval = (self.interval * 2).min(RETRY_INTERVAL_MAX);
            for index in 0..self.asked.len() {
                let asked = &mut self.asked[index];
                if matches!(asked.state, State::Waiting | State::Deferred) && is_up(&picture, &asked.node) {
                    if asked.state == State::Waiting {
                        context.tell(FromShard::NoAnswer(asked.node.clone()));
                    }
                    asked.state = State::Waiting;
                    let asked = self.asked[index].clone();
                    self.send(context, &picture, &asked);
                }
            }
        }
        self.advance(context);
    }

    /// The answer to the client; `None` while it may still get better.
    fn outcome<S: Storage>(&self, context: &Context<S>) -> Option<Result<ListPage, ListError>> {
        let picture = context.routing();
        let needed = picture.config.replication.r.get();
        let is_over = context.effects.now >= self.deadline;
        let may_answer = |part: &Part, node: &NodeId| {
            let failed = |asked: &Asked| {
                let is_about = self.parts.iter().position(|other| other.first == part.first);
                let is_about = is_about.is_some_and(|index| asked.parts.contains(&index));
                asked.node == *node && is_about && matches!(asked.state, State::Failed | State::Answered)
            };
            !is_over && is_up(picture, node) && !self.asked.iter().any(failed)
        };
        let goes_on = context.has_bug(PlantedBug::ListBehindShortest);
        let slice = self.request.slice();
        let now = listing_time(context);
        let lacks_value = |set: &SiblingSet| set.lacks_value(now.max(context.horizon_of(slice, [set])));
        match judge(&self.parts, usize::from(needed), may_answer, lacks_value, goes_on) {
            Verdict::Open => None,
            Verdict::Missed { able, missing } => {
                let able = u8::try_from(able).unwrap_or(u8::MAX);
                Some(Err(ListError::QuorumNotMet { able, needed, missing }))
            }
            Verdict::Page { objects, .. } if depends_on_unchecked_clock(context, objects.values()) => {
                is_over.then(|| Err(ListError::NotReady { reason: String::from(clocks::UNCHECKED) }))
            }
            Verdict::Page { objects, upto } => {
                let shown = |((_, key), object): ((Position, Key), _)| self.shown(context, now, key, object);
                let found = objects.into_iter().filter_map(shown).collect();
                Some(Ok(ListPage { found, upto, rows: self.rows, bytes: self.bytes }))
            }
        }
    }

    /// A key as the client sees it at a time of day; `None` if it has no value then. A lost one is shown, so that a
    /// client writes it again.
    fn shown<S: Storage>(&self, context: &Context<S>, now: WallTime, key: Key, object: Object) -> Option<ListedKey> {
        let Object { mut set, is_lost } = object;
        let now = now.max(context.horizon_of(self.request.slice(), [&set]));
        context.drop_deleted_duplicates(&mut set);
        let mut set = match context.routing().config.strategies.of(&key) {
            Strategy::Lww => set.collapsed(),
            Strategy::Siblings => set,
        };
        set.end(now);
        if !is_lost && set.value_count() == 0 {
            return None;
        }
        let context = match self.request.detail {
            Detail::Keys => String::new(),
            Detail::Contexts | Detail::Values => context.context_text(&key, &set, set.context()),
        };
        Some(ListedKey { key, set, context, is_lost })
    }
}

/// The time by which keys have expired in a list. Backups are made of lists, so one wrong clock must not decide it.
fn listing_time<S: Storage>(context: &Context<S>) -> WallTime {
    match context.has_bug(PlantedBug::ListByOwnClock) {
        true => context.wall_now(),
        false => context.clocks.cautious(context.effects.now),
    }
}

/// True if this node's clock would expire a value of a page before it was compared with others.
fn depends_on_unchecked_clock<'a, S: Storage>(context: &Context<S>, objects: impl Iterator<Item = &'a Object>) -> bool {
    let mut deadlines =
        objects.flat_map(|object| object.set.live()).filter_map(|(_, version)| version.value.deadline());
    context.is_clock_unchecked() && deadlines.any(|deadline| deadline <= context.wall_now())
}

fn is_up(picture: &Picture, node: &NodeId) -> bool {
    *node == picture.me || !picture.down.contains(node)
}

/// The owner that lists a part first: this node, else the first living one.
fn first_of<'a>(picture: &'a Picture, part: &'a Part) -> Option<&'a NodeId> {
    let own = part.owners.iter().find(|node| **node == picture.me);
    own.or_else(|| part.owners.iter().find(|node| is_up(picture, node)))
}
