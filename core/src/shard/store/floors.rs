//! The floor and the seal of a slice, and what follows from them for every set that comes from outside.
//!
//! Below a **floor** this store has seen everything that was ever written. A version from outside that lies below it and is
//! not live here was superseded, whatever its sender knows: [`Context::strip`] drops it before anything is merged. Below a
//! **seal** this store takes no fresh write that it does not hold yet. `upkeep::agreement` says when a floor may rise.

use alloc::borrow::Cow;

use super::barrier::RowName;
use super::marks::Marks;
use super::{Context, rows};
use crate::causality::{Dot, Floor, SiblingSet};
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId};
use crate::message::{CollectionMessage, SealedStore};
use crate::shard::task::Task;
use crate::storage::{Batch, Seq, Storage, StorageError};
use crate::time::WallTime;

impl<S: Storage> Context<S> {
    /// The floor of a slice; an empty one if none was agreed on.
    pub(in crate::shard) fn floor(&self, slice: Slice) -> Floor {
        self.marks.get(slice).map(|marks| marks.floor.clone()).unwrap_or_default()
    }

    /// Both bounds of a slice.
    pub(in crate::shard) fn marks(&self, slice: Slice) -> Marks {
        self.marks.get(slice).cloned().unwrap_or_default()
    }

    pub(in crate::shard) fn is_sealed(&self, slice: Slice, dot: Dot) -> bool {
        self.marks.get(slice).is_some_and(|marks| marks.sealed.covers(dot) || marks.floor.covers(dot))
    }

    /// The counter above which this store's next dot must lie for all owners to take it.
    pub(super) fn sealed_upto(&self, slice: Slice) -> u64 {
        let of_me = |marks: &Marks| marks.sealed.get(self.start.actor).max(marks.floor.get(self.start.actor));
        self.marks.get(slice).map_or(0, of_me)
    }

    /// The part of a set from outside that may be merged with what is held of the key: all but versions that lie below the
    /// floor and are not live here. Every way into a held set leads through here.
    ///
    /// Of a position that this node has not owned all the time the store has not seen everything, whatever its floor is, until
    /// it has pulled it.
    pub(in crate::shard) fn strip<'a>(
        &self,
        at: Position,
        held: &SiblingSet,
        set: &'a SiblingSet,
    ) -> Cow<'a, SiblingSet> {
        let marks = self.marks.get(at.slice()).filter(|_| self.has_seen_all(at));
        let Some(marks) = marks else { return Cow::Borrowed(set) };
        let is_dead = |dot: Dot| marks.floor.covers(dot) && !held.contains(dot);
        if !set.live().any(|(dot, _)| is_dead(dot)) {
            return Cow::Borrowed(set);
        }
        let mut stripped = set.clone();
        stripped.bury(is_dead);
        Cow::Owned(stripped)
    }

    /// Raises this store's floor, durably; not while it may lack something. Returns the batch, if there was one.
    pub(in crate::shard) fn adopt_floor(&mut self, slice: Slice, floor: &Floor) -> Option<Seq> {
        let mut marks = self.marks(slice);
        if !self.synced.contains(slice) || !marks.floor.raise(floor) {
            return None;
        }
        let raised = marks.floor.clone();
        marks.sealed.raise(&raised);
        let seq = self.save_marks(slice, marks).ok()?;
        self.effects.event(|| EventKind::FloorRaised { slice: slice.number() });
        self.later(Task::FloorRaised(slice));
        Some(seq)
    }

    /// Seals a slice up to a bound, and says what this store has of it.
    ///
    /// # Errors
    /// [`StorageError`]: nothing was sealed.
    pub(in crate::shard) fn seal(&mut self, slice: Slice, upto: &Floor) -> Result<SealedStore, StorageError> {
        let mut marks = self.marks(slice);
        if marks.sealed.raise(upto) {
            self.save_marks(slice, marks)?;
        }
        Ok(SealedStore { floor: self.floor(slice), hints: self.hints.has_any_in(slice) })
    }

    fn save_marks(&mut self, slice: Slice, marks: Marks) -> Result<Seq, StorageError> {
        let mut batch = Batch::default();
        rows::put_marks(&mut batch, slice, &marks);
        let seq = self.apply(batch)?;
        self.barrier.wrote(RowName::of(&rows::marks_key(slice)), seq);
        self.marks.insert(slice, marks);
        Ok(seq)
    }

    /// Asks the leader of a slice to agree with the other owners on a floor that is as high as `upto`, and on a horizon.
    pub(in crate::shard) fn ask_for_floor(&mut self, slice: Slice, upto: Floor, horizon: WallTime) {
        let Some(picture) = self.picture.clone().filter(|_| self.may_collect(slice)) else { return };
        let primaries = picture.rings.ring().preference_list(slice.first()).primaries();
        let Some(leader) = primaries.first() else { return };
        let layout = picture.rings.id;
        let wanted = match self.knows_deadlines() {
            true => CollectionMessage::WantedSince { layout, upto, horizon },
            false => CollectionMessage::Wanted { layout, upto },
        };
        self.post(leader, slice, wanted);
    }

    /// Tells a member the floor if it has missed it. It would show for ever what the others have forgotten, and the owners
    /// could not agree.
    pub(in crate::shard) fn bring_up(&mut self, member: &NodeId, slice: Slice, theirs: &Floor) {
        if !theirs.descends(&self.floor(slice)) {
            self.tell_agreed(member, slice);
        }
    }

    /// Tells a member how far the owners of a slice have agreed, if that is durable here.
    pub(in crate::shard) fn tell_agreed(&mut self, member: &NodeId, slice: Slice) {
        if self.barrier.shown_by(RowName::of(&rows::marks_key(slice))).is_none() {
            self.agreed(slice).into_iter().for_each(|agreed| self.post(member, slice, agreed));
        }
    }

    /// A member that shows versions below the floor has missed the floor: nobody else can free it of them.
    pub(in crate::shard) fn bring_up_if_it_shows_dead(&mut self, member: &NodeId, key: &Key, shown: &SiblingSet) {
        let at = Position::of(key);
        let Ok(held) = self.load(key) else { return };
        if matches!(self.strip(at, &held, shown), Cow::Owned(_)) {
            self.bring_up(member, at.slice(), &Floor::new());
        }
    }
}
