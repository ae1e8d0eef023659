//! The transfer of objects to a new owner, which pulls them slice by slice and page by page. It asks the owners that
//! reads ask; they keep serving meanwhile. Pages are merged and overwrite nothing, so a page may come twice, and a pull
//! may begin again. The node does not pull what it has owned all the time.
//!
//! A slice is synced once enough of those owners have given all they hold, for every new arc. Enough means that every
//! earlier write quorum, and every earlier read quorum, contains one of them. Each giver has acknowledged the newest
//! layout. From then on it refuses requests that do not count the new owner in.
//!
//! Owners that lost their data one after the other may wait for each other. Once no other node is left to ask, they
//! give each other what they have. Fewer stores than a write quorum may have lost their copy of an acknowledged write,
//! so some owner still has it. These objects may be long deleted, so owners that hold all they own give again
//! afterwards.
//!
//! An owner that was down while the others went on without it has lost nothing; it has only missed writes. Where too
//! few of the others are left for it to ask, its own store counts. That store has everything that it acknowledged since
//! it became an owner. So together with the others that give, it meets every quorum from then on. Every earlier quorum
//! is met by the former owners, which give the objects that they no longer own. They drop none of these until this
//! owner says that it holds them.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use super::giving::{Wanted, serve_pull};
use super::job::{Job, NewPicture};
use super::sources::{Gave, missing_sources};
use crate::causality::{Dot, Floor, SiblingSet};
use crate::hash::{Position, Slice};
use crate::id::{ActorId, Key, NodeId, RequestId};
use crate::layout::LayoutId;
use crate::limits;
use crate::message::{Refusal, ShardMessage, TransferPage};
use crate::node::FromShard;
use crate::planted::PlantedBug;
use crate::shard::store::marks::{Marks, Whole};
use crate::shard::store::{Context, rows};
use crate::shard::task::Task;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::{PageLimit, Storage, StorageError};
use crate::time::Time;

/// Slices that one shard pulls at a time.
const PULLS_MAX: usize = 4;
/// The time after which a page is asked for again if the two nodes know different layouts.
const RETRY_SOON: Duration = Duration::from_millis(20);
/// The time after which a page that did not come is asked for again.
const PAGE_TIMEOUT: Duration = Duration::from_millis(1_000);

/// The part of its store that an owner is asked to give.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Share {
    /// Everything that it owns. It must hold all of that.
    Whole,
    /// The little that it holds of what it owns.
    Bare,
    /// Everything that it holds and no longer owns.
    Former,
}

/// A slice that is being pulled.
#[derive(Clone, Debug)]
struct Pull {
    /// The layout version whose owners are asked.
    under: u64,
    /// The layout since which this store holds every position that the node has owned without a break.
    since: Option<LayoutId>,
    gave: Gave,
    /// Owners that were not synced themselves when they were last asked.
    unsynced: SortedSet<NodeId>,
    /// The floors of the givers, which come with their first pages.
    floors: SortedMap<NodeId, Floor>,
    /// The owner that is asked for a page, and the request that asks it.
    asked: Option<(NodeId, RequestId)>,
    /// The owner that was asked last and had nothing to give. The next one in line is asked then, so that it is not the
    /// same one for ever.
    passed: Option<NodeId>,
    asked_for: Share,
    /// The object after which the next page of that owner begins; `None` for its first page.
    after: Option<(Position, Key)>,
    /// True if that owner has left out an object that it could not read.
    damaged: bool,
    /// The corrupt keys that were reported, with the owners that could not read them.
    reported: SortedSet<(NodeId, Key)>,
    /// The time of the next look at this pull; `None` once it only waits for its mark to be durable.
    due: Option<Time>,
    objects: u64,
}

impl Pull {
    fn new(under: u64, since: Option<LayoutId>, due: Option<Time>) -> Self {
        Self {
            under,
            since,
            gave: Gave::default(),
            unsynced: SortedSet::new(),
            floors: SortedMap::new(),
            asked: None,
            asked_for: Share::Whole,
            passed: None,
            after: None,
            damaged: false,
            due,
            reported: SortedSet::new(),
            objects: 0,
        }
    }

    /// Names a key that holds up this pull, in the log and to the control plane.
    fn report_corrupt<S: Storage>(&mut self, context: &mut Context<S>, giver: &NodeId, key: Key) {
        context.tell(FromShard::WaitsForCorrupt { key: key.clone(), giver: giver.clone() });
        if self.reported.len() < limits::HEALS_MAX && self.reported.insert((giver.clone(), key.clone())) {
            let reason = format!(
                "this node cannot pull the key {:?} from {giver}. If no owner has an intact replica, write or delete the key",
                key.as_str()
            );
            context.note_failure(&StorageError::Corrupt(reason));
        }
    }
}

/// The slices that are being pulled.
#[derive(Clone, Debug, Default)]
pub(super) struct Pulls(SortedMap<Slice, Pull>);

impl Pulls {
    /// Starts pulls for slices that are not synced, a few at a time. A slice in which nothing is new needs no pull.
    fn begin<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        let Some(picture) = context.picture.clone().filter(|picture| !picture.rings.layout().is_empty()) else {
            return;
        };
        let rings = &picture.rings;
        for slice in context.start.slices.clone() {
            if context.is_whole(slice) {
                continue;
            }
            let is_whole = context.is_synced_under(slice, rings.reads_under(slice));
            if is_whole && !rings.will_own_any(&picture.me, slice) {
                // Reads still ask this store, and others pull from it. A newer mark might not cover the layout of these.
                continue;
            }
            let under = rings.giving(slice, &picture.me, is_whole).id.version;
            let since = context.synced(slice).map(|whole| whole.at).filter(|at| rings.knows(*at));
            match self.0.get_mut(&slice) {
                // The slice is read under a newer version now, and is pulled under that one from now on.
                Some(pull) if pull.under != under && pull.due.is_some() => *pull = Pull::new(under, since, Some(now)),
                Some(_) => {}
                None => {
                    let pull = Pull::new(under, since, Some(now));
                    let is_needed =
                        !missing_sources(&picture, counted_store(context), slice, (since, is_whole), &pull.gave)
                            .is_empty();
                    if !is_needed || self.0.values().filter(|pull| pull.due.is_some()).count() < PULLS_MAX {
                        self.0.insert(slice, pull);
                    }
                    if !is_needed {
                        self.become_synced(context, slice, 0);
                    }
                }
            }
        }
    }

    /// Asks for the next page, or ends the pull if enough owners have given everything.
    fn go_on<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        let Some(picture) = context.picture.clone() else { return };
        let due = context.effects.now + PAGE_TIMEOUT;
        let (request, store) = (context.new_request(), counted_store(context));
        let whole = self.0.get(&slice).is_some_and(|pull| context.is_synced_under(slice, pull.under));
        let Some(pull) = self.0.get_mut(&slice) else { return };
        pull.due = Some(due);
        let missing = missing_sources(&picture, store, slice, (pull.since, whole), &pull.gave);
        if missing.is_empty() {
            let objects = pull.objects;
            return self.become_synced(context, slice, objects);
        }
        let up = |node: &&NodeId| !picture.down.contains(*node);
        // Stores that wait for each other would wait for ever, so each gives what it has.
        let (wanted, share) = if missing.former.iter().any(|node| up(&node)) {
            (&missing.former, Share::Former)
        } else if missing.owners.iter().all(|node| pull.unsynced.contains(node)) {
            (&missing.owners, Share::Bare)
        } else {
            (&missing.owners, Share::Whole)
        };
        let current = pull.asked.take().map(|(node, _)| node).filter(|node| wanted.contains(node) && up(&node));
        if current.is_none() {
            // Another source begins with its first page.
            pull.after = None;
        }
        let behind = wanted.iter().filter(|node| Some(*node) > pull.passed.as_ref());
        let Some(source) = current.or_else(|| behind.chain(wanted).find(up).cloned()) else { return };
        if share != pull.asked_for {
            pull.after = None;
        }
        pull.asked = Some((source.clone(), request));
        pull.asked_for = share;
        let bare = share != Share::Whole;
        let (layout, under, since, after) = (picture.rings.id, pull.under, pull.since, pull.after.clone());
        context.send(source, slice, ShardMessage::Pull { request, layout, under, since, after, bare });
    }

    /// Marks durably that this store holds everything that the node owns of the slice.
    fn become_synced<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice, objects: u64) {
        let Some(rings) = context.picture.as_ref().map(|picture| picture.rings.clone()) else { return };
        let at = rings.id;
        let Some(pull) = self.0.get_mut(&slice) else { return };
        pull.due = None;
        // A store that has pulled everything holds nothing that only former owners had. Nor does one that gained an arc
        // and lost it again before it had pulled it.
        let has_missed_none = |whole: &Whole| rings.loses_no_gain(&context.start.node, whole.at, slice);
        let before = pull.since.and_then(|_| context.synced(slice)).filter(has_missed_none);
        let since = before.map_or(at, |whole| whole.since);
        let marks = self.marks_of_givers(context, slice);
        let is_written = context.write_whole(slice, Whole { since, at }, marks, objects);
        if let Some(pull) = self.0.get_mut(&slice).filter(|_| !is_written) {
            pull.due = Some(context.effects.now + PAGE_TIMEOUT);
        }
    }

    /// The marks with the floor that this store may adopt once it has the objects of its givers; `None` if nothing
    /// changes. That floor is the lowest that any giver had when it began to give.
    fn marks_of_givers<S: Storage>(&self, context: &Context<S>, slice: Slice) -> Option<Marks> {
        let pull = self.0.get(&slice)?;
        let mut floors =
            pull.floors.iter().filter(|(giver, _)| pull.gave.done.contains(*giver)).map(|(_, floor)| floor);
        let first = floors.next()?.clone();
        let lowest = floors.fold(first, |lowest, floor| lowest.meet(floor));
        let mut marks = context.marks(slice);
        let changed = marks.floor.raise(&lowest);
        let floor = marks.floor.clone();
        marks.sealed.raise(&floor);
        Some(marks).filter(|_| changed)
    }

    /// Takes the answer of an owner that was asked for a page.
    fn on_pulled<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        request: RequestId,
        result: Result<TransferPage, Refusal>,
    ) {
        let now = context.effects.now;
        let Some(pull) = self.0.get_mut(&slice) else { return };
        if pull.asked.as_ref().is_none_or(|(node, asked)| node != from || *asked != request) {
            return;
        }
        match result {
            Ok(page) => self.take_page(context, from, slice, page),
            Err(refusal) => {
                pull.due = Some(now + RETRY_SOON);
                let is_news = refusal == Refusal::NotSynced && pull.unsynced.insert(from.clone());
                match refusal {
                    // The two nodes tell each other their layouts. An owner that has given nothing yet may take long to
                    // learn the newest one, so others are asked meanwhile. The same holds when an owner first turns out
                    // not to be synced.
                    _ if pull.after.is_none() && (is_news || refusal == Refusal::Layout) => {
                        pull.asked = None;
                        pull.passed = Some(from.clone());
                    }
                    Refusal::Layout => {}
                    // Another owner may have it; this one is asked again later.
                    Refusal::NotSynced
                    | Refusal::HintsFull
                    | Refusal::Storage(_)
                    | Refusal::CoveredDot(_)
                    | Refusal::Sealed => self.ask_another(context, from, slice),
                }
            }
        }
    }

    /// Asks the next owner in line, after a while, and this one again later, from the beginning.
    fn ask_another<S: Storage>(&mut self, context: &mut Context<S>, than: &NodeId, slice: Slice) {
        let due = context.effects.now + PAGE_TIMEOUT;
        let Some(pull) = self.0.get_mut(&slice) else { return };
        pull.asked = None;
        pull.passed = Some(than.clone());
        pull.after = None;
        pull.damaged = false;
        pull.due = Some(due);
    }

    fn take_page<S: Storage>(&mut self, context: &mut Context<S>, from: &NodeId, slice: Slice, mut page: TransferPage) {
        let Some(pull) = self.0.get_mut(&slice) else { return };
        if let Some((key, _)) = page.objects.pop_if(|(_, set)| page.damaged && set.context().is_empty()) {
            pull.report_corrupt(context, from, key);
        }
        if pull.asked_for != Share::Whole && page.synced {
            // The program of that owner does not give the objects that it no longer owns.
            pull.unsynced.remove(from);
            return self.ask_another(context, from, slice);
        }
        let is_whole = page.synced;
        if is_whole && !page.floor.descends(&context.floor(slice)) {
            // The giver may show long dead versions without knowing it. It is told the floor, and is asked again.
            context.bring_up(from, slice, &page.floor);
            return self.ask_another(context, from, slice);
        }
        let given: BTreeMap<&Key, &SiblingSet> = page.objects.iter().map(|(key, set)| (key, set)).collect();
        let span = self.span_of(slice, &page);
        let merged = page.objects.iter().try_for_each(|(key, set)| context.merge(key, set).map(|_| ()));
        // An object that the giver could not read is not dead for that: then nothing is buried.
        let floor = if page.damaged || !is_whole { Floor::new() } else { page.floor.clone() };
        let next = match merged.and_then(|()| self.bury_missing(context, from, slice, span, &given, &floor)) {
            // This store holds more there than one step may read: the next page begins where it stopped.
            Ok(stopped) => stopped.or(page.next),
            Err(error) => {
                // The page is asked for again.
                context.note_failure(&error);
                return;
            }
        };
        let Some(pull) = self.0.get_mut(&slice) else { return };
        if is_whole {
            pull.floors.entry(from.clone()).or_insert(page.floor);
        }
        pull.objects += u64::try_from(page.objects.len()).expect("a page is short");
        pull.damaged |= page.damaged;
        if next.is_none() {
            pull.asked = None;
            if core::mem::take(&mut pull.damaged) {
                // The owner has not given everything. Others are asked now. It is asked again later, when it may have
                // healed the objects that it could not read.
                return self.ask_another(context, from, slice);
            }
            let given = match pull.asked_for {
                _ if is_whole => &mut pull.gave.done,
                Share::Former => &mut pull.gave.former,
                Share::Whole | Share::Bare => &mut pull.gave.bare,
            };
            if given.insert(from.clone()) && !is_whole {
                // The objects of an owner that is not synced may be long deleted. The synced ones give again, and
                // versions that they lack are buried.
                pull.gave.done.clear();
            }
        }
        pull.after = next;
        self.go_on(context, slice);
    }

    /// The places that a page covers: from the end of the page before it to its own last one.
    fn span_of(&self, slice: Slice, page: &TransferPage) -> (Vec<u8>, Option<Vec<u8>>) {
        let (first, end) = rows::bounds(slice);
        let behind = |(at, key): &(Position, Key)| rows::place_after(&rows::placed(*at, key));
        let after = self.0.get(&slice).and_then(|pull| pull.after.as_ref());
        let from = after.map_or_else(|| first.to_vec(), behind);
        (from, page.next.as_ref().map(behind).or_else(|| end.map(|end| end.to_vec())))
    }

    /// Buries the versions in this store that a giver's page shows to be dead. On the arcs that the giver gives, a version
    /// below its floor is dead if it is not live there. That also holds for a giver that leaves: it is still read and
    /// written. A store that was rolled back may hold such versions, and gives them to others. Reads one page of this
    /// store's objects, and returns the place where it ended if there are more.
    fn bury_missing<S: Storage>(
        &self,
        context: &mut Context<S>,
        giver: &NodeId,
        slice: Slice,
        (from, to): (Vec<u8>, Option<Vec<u8>>),
        given: &BTreeMap<&Key, &SiblingSet>,
        floor: &Floor,
    ) -> Result<Option<(Position, Key)>, StorageError> {
        let Some(pull) = self.0.get(&slice) else { return Ok(None) };
        let Some(picture) = context.picture.clone().filter(|_| !floor.is_empty()) else { return Ok(None) };
        let limit = PageLimit { rows: limits::STEP_ROWS_MAX, bytes: limits::PAGE_BYTES_MAX };
        let page = context.peek_page(&from, to.as_deref(), limit)?;
        for object in &page.found {
            if !picture.rings.gives(giver, pull.under, &picture.me, pull.since, object.at) {
                continue;
            }
            let mut left = object.set.clone();
            let is_live = |dot: Dot| given.get(&object.key).is_some_and(|set| set.contains(dot));
            if left.bury(|dot| floor.covers(dot) && !is_live(dot)) {
                let left = Some(&left).filter(|left| !left.is_empty());
                context.replace(&object.key, &object.set, left)?;
            }
        }
        Ok(page.next.as_deref().and_then(rows::place_before))
    }
}

/// The actor of the store that counts as one that has everything it acknowledged: this one.
fn counted_store<S: Storage>(context: &Context<S>) -> ActorId {
    if context.has_bug(PlantedBug::DistrustOwnStore) { ActorId(0) } else { context.start.actor }
}

impl Job for Pulls {
    fn new<S: Storage>(_: &Context<S>) -> Self {
        Self::default()
    }

    fn due<S: Storage>(&self, _: &Context<S>) -> Option<Time> {
        self.0.values().filter_map(|pull| pull.due).min()
    }

    fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        let due = self.0.iter().filter(|(_, pull)| pull.due.is_some_and(|due| due <= now));
        let due: Vec<Slice> = due.map(|(slice, _)| *slice).collect();
        due.into_iter().for_each(|slice| self.go_on(context, slice));
    }

    fn on_message<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        message: ShardMessage,
    ) -> Option<ShardMessage> {
        match message {
            ShardMessage::Pull { request, layout, under, since, after, bare } => {
                serve_pull(context, from, slice, request, layout, Wanted { under, since, after, bare });
            }
            ShardMessage::Pulled { request, result } => self.on_pulled(context, from, slice, request, result),
            other => return Some(other),
        }
        None
    }

    fn on_task<S: Storage>(&mut self, context: &mut Context<S>, task: &Task) {
        match task {
            Task::Synced(slice) => {
                self.0.remove(slice);
                self.begin(context);
            }
            Task::Reborn => {
                self.0.clear();
                self.begin(context);
            }
            Task::Entered => self.0.clear(),
            _ => {}
        }
    }

    /// Begins every pull again under a newer layout, because pages must come from owners that have acknowledged it.
    fn on_picture<S: Storage>(&mut self, context: &mut Context<S>, news: &NewPicture) {
        if news.has_layout {
            self.0.clear();
            context.forget_pending_marks();
        }
        if !news.slices.is_empty() || !news.nodes.is_empty() {
            self.begin(context);
        }
    }
}
