//! `Comparison`: the causal order of two versions, as a verdict and entry by entry.

use quorate_core::causality::Dot;
use quorate_core::id::ActorId;

use super::history::{History, Version};
use crate::model::Model;

/// The relation of the left version to the right one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Same,
    /// The right one descends from the left one.
    Before,
    /// The left one descends from the right one.
    After,
    Concurrent,
    /// Both are attempts of one write, of which replicas keep one.
    Retry,
    /// A write was not observed, and no replica holds both.
    Unknown,
}

impl Verdict {
    /// Applies the replicas' rule: a version replaces those whose dots are in its context.
    pub(super) fn of(left: &Version, right: &Version) -> Self {
        let is_held_together = || left.holders.iter().any(|node| right.holders.contains(node));
        let key = |version: &Version| version.write.as_ref()?.idempotency_key;
        match (&left.write, &right.write) {
            _ if left.dot == right.dot => Self::Same,
            _ if right.vector.covers(left.dot) => Self::Before,
            _ if left.vector.covers(right.dot) => Self::After,
            _ if key(left).is_some() && key(left) == key(right) => Self::Retry,
            (Some(_), Some(_)) => Self::Concurrent,
            _ if is_held_together() => Self::Concurrent,
            _ => Self::Unknown,
        }
    }
}

/// The relation of the left entry to the right one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sign {
    Equal,
    Less,
    Greater,
    /// Each includes a write of this node that the other lacks.
    Incomparable,
    Unknown,
}

impl Sign {
    pub(super) const fn symbol(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::Less => "<",
            Self::Greater => ">",
            Self::Incomparable => "≠",
            Self::Unknown => "?",
        }
    }
}

/// Two versions of a key.
pub(super) struct Comparison<'a> {
    pub(super) history: &'a History<'a>,
    pub(super) left: &'a Version,
    pub(super) right: &'a Version,
}

impl<'a> Comparison<'a> {
    /// Returns the pair that the user chose, as long as both are known, and otherwise the newest pair. The parts of a
    /// CRDT are not compared.
    pub(super) fn chosen(model: &Model, history: &'a History<'a>) -> Option<Self> {
        if history.has_parts() {
            return None;
        }
        let find = |dot: &Dot| history.versions.iter().find(|version| version.dot == *dot);
        let chosen = model.versions_chosen.as_ref().filter(|(key, _)| *key == history.key.key);
        let chosen =
            chosen.and_then(|(_, [left, right])| Some(Self { history, left: find(left)?, right: find(right)? }));
        chosen.or_else(|| Self::newest(history))
    }

    /// Returns the two newest siblings, or else the newest version and its predecessor.
    fn newest(history: &'a History<'a>) -> Option<Self> {
        let mut live = history.live().rev();
        let right = live.next().or_else(|| history.versions.last())?;
        let left = live.next().or_else(|| history.versions.get(*right.parents.last()?))?;
        Some(Self { history, left, right })
    }

    pub(super) fn includes(&self, version: &Version) -> bool {
        [self.left.dot, self.right.dot].contains(&version.dot)
    }

    pub(super) fn verdict(&self) -> Verdict {
        Verdict::of(self.left, self.right)
    }

    /// Compares one entry. It compares sets of writes, because the higher counter alone need not include the lower one.
    pub(super) fn sign(&self, actor: ActorId) -> Sign {
        if self.left.write.is_none() || self.right.write.is_none() {
            return Sign::Unknown;
        }
        let (left, right) = (&self.left.vector, &self.right.vector);
        let mut dots = self.history.dots_of(actor);
        dots.extend([left, right].map(|vector| Dot { actor, counter: vector.get(actor) }));
        let only_left = dots.iter().any(|dot| left.covers(*dot) && !right.covers(*dot));
        let only_right = dots.iter().any(|dot| right.covers(*dot) && !left.covers(*dot));
        match (only_left, only_right) {
            (false, false) => Sign::Equal,
            (false, true) => Sign::Less,
            (true, false) => Sign::Greater,
            (true, true) => Sign::Incomparable,
        }
    }

    /// Returns the verdict in words, and its reason. `name` names a version.
    pub(super) fn explanation(&self, name: impl Fn(&Version) -> String) -> (String, String) {
        let descends = |newer: &Version, older: &Version| {
            (format!("{} descends from {}", name(newer), name(older)), "none of its entries is smaller".into())
        };
        match self.verdict() {
            Verdict::Before => descends(self.right, self.left),
            Verdict::After => descends(self.left, self.right),
            Verdict::Concurrent => ("Concurrent".into(), "each has a write that the other lacks".into()),
            Verdict::Same => ("The same version".into(), "choose two different ones".into()),
            Verdict::Retry => ("One write, retried".into(), "replicas keep only one of the two".into()),
            Verdict::Unknown => ("Order not known".into(), "not both writes were traced".into()),
        }
    }
}
