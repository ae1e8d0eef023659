//! A replica's side: answers what this store holds of a key, and merges what a coordinator sends. It mints no dot, and
//! refuses a node that acts under another layout.

use alloc::vec::Vec;

use super::store::Context;
use crate::causality::{Dot, SiblingSet, Version};
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId, RequestId};
use crate::layout::{Layout, LayoutId};
use crate::message::{Answer, Refusal};
use crate::planted::PlantedBug;
use crate::storage::Storage;

/// The head of a question.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asked<'a> {
    /// The node that waits for the answer.
    pub(super) from: &'a NodeId,
    /// The name of the question.
    pub(super) request: RequestId,
    /// The layout that the asker acts under.
    pub(super) layout: LayoutId,
}

/// A write on its way to its replicas.
#[derive(Clone, Copy, Debug)]
pub(super) struct Copy<'a> {
    pub(super) key: &'a Key,
    /// The coordinator's set, with the write in it.
    pub(super) set: &'a SiblingSet,
    /// The dot of the write.
    pub(super) fresh: Dot,
}

impl<S: Storage> Context<S> {
    /// Answers a read under the owners of version `under`.
    pub(super) fn serve_read(&mut self, asked: Asked<'_>, under: u64, key: &Key) {
        let Asked { from, request, layout } = asked;
        let at = Position::of(key);
        let result = self.check_layout(from, layout).and_then(|()| self.check_reading(from, at.slice(), under));
        if self.routing().rings.owns(&self.start.node, at) {
            let result = result.and_then(|()| self.holds(under, key));
            return self.answer(from, request, key, result);
        }
        // Beside its hints, a node that owns nothing of the key may hold what it owned once: others know better.
        match result.and_then(|()| self.hinted(key).map_err(Refusal::Storage)) {
            Ok((set, shown)) => self.answer_after(shown, from, request, key, Ok(Answer::Holds { set, synced: false })),
            Err(refusal) => self.answer_after(None, from, request, key, Err(refusal)),
        }
    }

    fn holds(&mut self, under: u64, key: &Key) -> Result<Answer, Refusal> {
        let mut set = self.load(key).map_err(Refusal::Storage)?;
        let at = Position::of(key);
        if self.has_bug(PlantedBug::EndAlone) {
            let now = self.wall_now();
            let is_ended = |version: &Version| version.value.deadline().is_some_and(|deadline| deadline <= now);
            let ended: Vec<Dot> = set.live().filter(|(_, version)| is_ended(version)).map(|(dot, _)| dot).collect();
            set.bury(|dot| ended.contains(&dot));
        }
        let synced = self.is_synced_under(at.slice(), under)
            || self.needs_no_pull(at, under)
            || self.has_bug(PlantedBug::ReadUnsynced);
        Ok(Answer::Holds { set, synced })
    }

    /// True if reads have moved to the newest layout, and this store has owned the position throughout: the pull of its slice
    /// adds nothing there. A forced layout moves reads before any owner is synced.
    fn needs_no_pull(&self, at: Position, under: u64) -> bool {
        let rings = &self.routing().rings;
        under == rings.id.version && rings.reads_under(at.slice()) == under && self.has_seen_all(at)
    }

    /// Stores a copy of a write. `held` is the set that is stored, if the caller has just read it.
    ///
    /// A store that took the place of a lost one has forgotten that its node may have acknowledged a newer layout, whose
    /// readers would miss the write. So it does not vote until it has pulled the slice: one of its givers knows that layout.
    pub(super) fn serve_write(&mut self, asked: Asked<'_>, copy: Copy<'_>, held: Option<SiblingSet>) {
        let slice = Position::of(copy.key).slice();
        let result = self.check_layout(asked.from, asked.layout).and_then(|()| self.merge_fresh(copy, held));
        let result = result.and_then(|answer| match self.synced(slice).is_some() || self.is_named(slice) {
            true => Ok(answer),
            false => Err(Refusal::NotSynced),
        });
        self.answer(asked.from, asked.request, copy.key, result);
    }

    /// True if a layout that writes to a slice need names this store as its node's.
    fn is_named(&self, slice: Slice) -> bool {
        let is_mine =
            |layout: &Layout| layout.role(&self.start.node).is_some_and(|role| role.store == self.start.actor);
        self.routing().rings.writing(slice).iter().any(|active| is_mine(&active.layout))
    }

    /// Merges a coordinator's write. It is refused if its fresh dot is superseded by what is held, or sealed: the write would
    /// vanish. A retry may be of a write that its coordinator knows to be superseded: that one is not fresh.
    fn merge_fresh(&mut self, Copy { key, set, fresh }: Copy<'_>, held: Option<SiblingSet>) -> Result<Answer, Refusal> {
        let slice = Position::of(key).slice();
        let held = held.map_or_else(|| self.load_to_write(key), Ok).map_err(Refusal::Storage)?;
        if set.contains(fresh) && held.is_covered(fresh) {
            self.effects.event(|| EventKind::DotRefused { key: key.clone() });
            if self.has_bug(PlantedBug::AcknowledgeCovered) {
                return Ok(Answer::Written);
            }
            return Err(Refusal::CoveredDot(held));
        }
        if set.contains(fresh) && !held.contains(fresh) && self.is_sealed(slice, fresh) {
            self.effects.event(|| EventKind::DotRefused { key: key.clone() });
            return Err(Refusal::Sealed);
        }
        self.merge_into(key, held, set).map_err(Refusal::Storage)?;
        self.note_stored_dot(slice, fresh);
        Ok(Answer::Written)
    }

    /// Merges a repair. No answer is expected: a repair that fails is made again by the next read.
    pub(super) fn serve_repair(&mut self, from: &NodeId, layout: LayoutId, key: &Key, set: &SiblingSet) {
        match self.check_layout(from, layout).and_then(|()| self.merge(key, set).map_err(Refusal::Storage)) {
            Ok(_) => self.bring_up_if_it_shows_dead(from, key, set),
            Err(Refusal::Storage(error)) => self.note_failure(&error),
            Err(_) => self.reject(from, "a repair under another layout"),
        }
    }

    /// Keeps a hint: a coordinator asks this node to stand in for `target`, an owner of the key.
    pub(super) fn serve_hint(&mut self, asked: Asked<'_>, target: &NodeId, copy: Copy<'_>) {
        let Copy { key, set, fresh } = copy;
        let result = self.check_layout(asked.from, asked.layout);
        if result.is_ok() {
            let (rings, at) = (&self.routing().rings, Position::of(key));
            if !rings.owns(target, at) || rings.will_own(&self.start.node, at) {
                return self.reject(asked.from, "a hint for a node that is no owner of the key, or to one that is");
            }
        }
        let result = result.and_then(|()| self.keep(target, key, set, fresh));
        self.answer_after(self.hint_shown_by(target, key), asked.from, asked.request, key, result);
    }

    /// Merges an object that another node held for this one, or owns no more.
    pub(super) fn serve_hand_off(&mut self, asked: Asked<'_>, key: &Key, set: &SiblingSet) {
        let result = self.check_layout(asked.from, asked.layout);
        let result = result.and_then(|()| {
            let merged = self.load_to_write(key).and_then(|held| self.merge_into(key, held, set));
            merged.map(|_| Answer::Written).map_err(Refusal::Storage)
        });
        self.answer(asked.from, asked.request, key, result);
    }
}
