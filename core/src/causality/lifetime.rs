//! How long each version of a sibling set matters, and so when a whole key is deleted or has expired.
//!
//! A plain value has its own expiry time, unless a newer [`Part::Expiry`] overrides it. Members and fields follow the
//! newest such part. A counter follows the plain value that it counts from, if there is one.

use super::counter::Counter;
use super::{Content, Dot, Part, SiblingSet, Stamp, Version};
use crate::time::WallTime;

/// The time for which a version matters. Longer lifetimes compare greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lifetime {
    /// It is a tombstone.
    Over,
    Until(WallTime),
    Forever,
}

impl Lifetime {
    fn of(expiry: Option<WallTime>) -> Self {
        expiry.map_or(Self::Forever, Self::Until)
    }

    pub(crate) const fn expiry(self) -> Option<WallTime> {
        match self {
            Self::Until(at) => Some(at),
            Self::Over | Self::Forever => None,
        }
    }

    pub(crate) fn has_expired(self, at: WallTime) -> bool {
        self.expiry().is_some_and(|expiry| expiry <= at)
    }
}

impl SiblingSet {
    /// Returns `true` if a live version is a [`Part`].
    #[must_use]
    pub fn has_parts(&self) -> bool {
        self.live.values().any(|version| version.value.part().is_some())
    }

    /// Returns the live states of a counter.
    pub(crate) fn counters(&self) -> impl Iterator<Item = (Dot, &Counter)> {
        self.live().filter_map(|(dot, version)| match &version.value {
            Content::Part(Part::Counter(counter)) => Some((dot, counter)),
            _ => None,
        })
    }

    /// Returns the merged state of the counter, which is reset if there is none.
    pub(crate) fn counter(&self) -> Counter {
        let mut joined = Counter::default();
        self.counters().for_each(|(_, counter)| joined.join(counter));
        joined
    }

    /// Returns the newest plain value or tombstone.
    pub(crate) fn newest_plain(&self) -> Option<(Dot, &Version)> {
        self.live().filter(|(_, version)| version.value.part().is_none()).max_by_key(|&(dot, version)| (version, dot))
    }

    fn newest_expiry(&self) -> Option<(Stamp, Option<WallTime>)> {
        let expiry = |version: &Version| match version.value {
            Content::Part(Part::Expiry(at)) => Some((version.stamp, at)),
            _ => None,
        };
        self.live.values().filter_map(expiry).max()
    }

    /// Returns the live versions with their lifetimes.
    pub(crate) fn lifetimes(&self) -> impl Iterator<Item = (Dot, &Version, Lifetime)> {
        let newest = self.newest_expiry();
        let expiry = newest.and_then(|(_, at)| at);
        let of_value = move |version: &Version| {
            let is_overridden = newest.is_some_and(|(stamp, _)| stamp > version.stamp);
            Lifetime::of(if is_overridden { expiry } else { version.value.deadline() })
        };
        let of_counter = if self.counter().is_reset() {
            Lifetime::Over
        } else {
            let base = self.newest_plain().filter(|(_, version)| version.value != Content::Deleted);
            base.map_or_else(|| Lifetime::of(expiry), |(_, version)| of_value(version))
        };
        self.live().map(move |(dot, version)| {
            let lifetime = match &version.value {
                Content::Deleted => Lifetime::Over,
                Content::Value(_) | Content::Until(..) | Content::Ended(_) => of_value(version),
                Content::Part(Part::Counter(_)) => of_counter,
                Content::Part(Part::Member(_) | Part::Field(..)) => Lifetime::of(expiry),
                // It must outlast concurrent additions that have not arrived yet.
                Content::Part(Part::Expiry(_)) => expiry.map_or(Lifetime::Over, Lifetime::Until),
            };
            (dot, version, lifetime)
        })
    }

    fn lifetime(&self) -> Option<Lifetime> {
        self.lifetimes().map(|(.., lifetime)| lifetime).max()
    }

    /// Returns `true` if the key was written and only tombstones are live.
    #[must_use]
    pub fn is_deleted(&self) -> bool {
        self.lifetime() == Some(Lifetime::Over)
    }

    /// Returns `true` if the key was written and every live version is a tombstone or has expired by `at`.
    #[must_use]
    #[doc(alias = "is_expired")]
    pub fn is_over(&self, at: WallTime) -> bool {
        self.lifetime().is_some_and(|lifetime| lifetime <= Lifetime::Until(at))
    }

    /// Returns the latest expiry time of the live versions, or `None` if none expires or a value has no expiry time.
    #[must_use]
    #[doc(alias = "expires_at")]
    pub fn ends_at(&self) -> Option<WallTime> {
        self.lifetime()?.expiry()
    }

    /// Drops the values that have expired by `at`; their versions stay live. Returns `true` if there were any. A set with
    /// parts is left alone, since they may extend a value's TTL or count from it.
    #[doc(alias = "expire")]
    pub fn end(&mut self, at: WallTime) -> bool {
        let mut changed = false;
        if !self.has_parts() {
            self.live.retain(|_, version| {
                changed |= version.value.end(at);
                true
            });
        }
        changed
    }

    /// Returns `true` if a live version has dropped its value although it has not expired by `at`.
    #[must_use]
    pub fn lacks_value(&self, at: WallTime) -> bool {
        let is_dropped = |version: &Version| matches!(version.value, Content::Ended(_));
        self.live.values().any(is_dropped)
            && self.lifetimes().any(|(_, version, lifetime)| is_dropped(version) && !lifetime.has_expired(at))
    }
}
