//! The reader's view of a sibling set: the parts of each CRDT become one value, and each value gets the expiry time
//! that applies to it. For responses only; storing it would drop versions that no writer has seen.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::fmt::Write;

use super::by_dot::ByDot;
use super::lifetime::{CohortState, Lifetime, Timeline};
use super::{Cohort, Content, CrdtType, Dot, Part, Scope, SiblingSet, Timestamp, Version};
use crate::time::WallTime;
use crate::value::Value;

impl SiblingSet {
    /// Returns the set without parts, and without the values that have expired by `at`. CRDTs of different types, which
    /// only concurrent writes create, are siblings. Under last-writer-wins the newest version is chosen before expiry
    /// is checked, so if it has expired, no older version reappears.
    #[must_use]
    pub fn resolved(self, at: WallTime, last_writer_wins: bool) -> Self {
        if self.has_parts() {
            return self.resolved_by(&Timeline::of(&self), at, last_writer_wins);
        }
        self.without_hidden_values(at, last_writer_wins)
    }

    /// Like [`Self::resolved`], for a caller that has the set's timeline.
    pub(crate) fn resolved_by(&self, timeline: &Timeline, at: WallTime, last_writer_wins: bool) -> Self {
        let set = if self.has_parts() { self.with_merged_parts(timeline, at, last_writer_wins) } else { self.clone() };
        set.without_hidden_values(at, last_writer_wins)
    }

    fn without_hidden_values(mut self, at: WallTime, last_writer_wins: bool) -> Self {
        if last_writer_wins {
            self = self.collapsed();
        }
        self.expire(at);
        self
    }

    /// Returns the one value of a resolved set for a client that cannot handle siblings: the newest, or `None` if that
    /// has expired or was deleted. So a value that a newer one has hidden does not return.
    #[must_use]
    pub fn newest_value(&self) -> Option<(Dot, &Version)> {
        let deleted = self.deleted_upto();
        let is_crdt =
            |version: &Version| version.value.value().is_some_and(|one| CrdtType::of(&one.content_type).is_some());
        let values = self.live().filter(|(_, version)| version.value != Content::Deleted);
        // The timestamp of a tombstone hides only plain values. What a delete leaves of a CRDT was added concurrently.
        let is_hidden = |version: &Version| Some(version.stamp) <= deleted && !is_crdt(version);
        let candidates = values.filter(|(_, version)| !is_hidden(version));
        // Expired values compete too. Otherwise an older value would return when the newest expires.
        let (dot, newest) = candidates.max_by_key(|&(dot, version)| (version, dot))?;
        let has_expired = newest.value.value().is_none();
        if has_expired { None } else { Some((dot, newest)) }
    }

    /// Returns the timestamp up to which tombstones hide plain values from [`Self::newest_value`].
    fn deleted_upto(&self) -> Option<Timestamp> {
        self.scopes
            .values()
            .filter_map(|scope| if let Scope::Tombstone(upto) = scope { Some(*upto) } else { None })
            .max()
    }

    /// Returns the newest plain value that is live and may be an integer. The counter counts from it.
    fn base(&self, timeline: &Timeline, at: WallTime, last_writer_wins: bool) -> Option<(Dot, &Version)> {
        let deleted = self.deleted_upto();
        let is_candidate = |(dot, version): &(Dot, &Version)| {
            let is_live = timeline.get(Cohort::Value(*dot)).is_some_and(|state| state.is_live(at));
            let is_hidden = Some(version.stamp) <= deleted;
            // A value that was dropped too early may have been an integer. Skipping it would show a wrong count.
            let may_be_integer = || version.value.value().is_none_or(|value| value.integer().is_some());
            is_live && !is_hidden && may_be_integer()
        };
        match last_writer_wins {
            // Only the winner is a candidate, because a value that it has hidden must not return as the base.
            true => self.newest_plain().filter(is_candidate),
            false => self.live().filter(is_candidate).max_by_key(|&(dot, version)| (version, dot)),
        }
    }

    /// Returns `true` if a cohort contributes to the resolved value with this dot and type.
    pub(crate) fn is_part_of(
        &self,
        state: &CohortState,
        (dot, kind): (Dot, Option<CrdtType>),
        timeline: &Timeline,
        (at, last_writer_wins): (WallTime, bool),
    ) -> bool {
        let is_integer = |version: &Version| version.value.value().and_then(Value::integer).is_some();
        match state.cohort {
            Cohort::Crdt { kind: own, .. } => Some(own) == kind && state.is_live(at),
            Cohort::Value(own) if kind == Some(CrdtType::Counter) => self
                .base(timeline, at, last_writer_wins)
                .is_some_and(|(base, version)| base == own && is_integer(version)),
            Cohort::Value(own) => own == dot,
        }
    }

    /// Returns the set with one version for each type of CRDT, and with the TTL changes applied to all values.
    fn with_merged_parts(&self, timeline: &Timeline, at: WallTime, last_writer_wins: bool) -> Self {
        let newest_plain = self.newest_plain().map(|(dot, _)| dot);
        let is_shown = |dot| !last_writer_wins || Some(dot) == newest_plain;
        let plain = self.live().filter(|(dot, version)| version.value.part().is_none() && is_shown(*dot));
        let mut live: ByDot<Version> = plain
            .map(|(dot, version)| (dot, with_lifetime(version, timeline.lifetime(dot, version, self.scope(dot)))))
            .collect();
        for kind in [CrdtType::Counter, CrdtType::Set, CrdtType::Map] {
            let (shown, expired): (Vec<&CohortState>, _) =
                timeline.of_type(Some(kind)).partition(|state| state.is_live(at));
            // An expired CRDT still gets a version, which keeps hiding older values where the newest wins.
            let cohorts = if shown.is_empty() { &expired } else { &shown };
            let Some((timestamp, dot)) = cohorts.iter().map(|state| state.newest).max() else { continue };
            let lifetime = cohorts.iter().map(|state| state.lifetime).fold(Lifetime::Over, Lifetime::max);
            let version = if kind == CrdtType::Counter {
                // An expired counter must not absorb a live value.
                let base = if shown.is_empty() { None } else { self.base(timeline, at, last_writer_wins) };
                let sum = timeline.live_sum(at);
                merged_counter(sum, timestamp, lifetime, base.map(|(dot, _)| dot), &mut live)
            } else {
                merged_version(kind, self.collection_json(kind, timeline, &shown), timestamp, lifetime)
            };
            // A CRDT has survived the deletes beside it, so no tombstone may win over it. One with a scope stays where
            // siblings are kept, to hide older plain values from `newest_value`.
            let hides_older_values = |dot| !last_writer_wins && self.scope(dot).is_some();
            live.retain(|dot, other| other.value != Content::Deleted || hides_older_values(dot));
            live.insert(dot, version);
        }
        let scopes =
            self.scopes.iter().filter(|(dot, scope)| matches!(scope, Scope::Tombstone(_)) && live.contains_key(*dot));
        let scopes = scopes.map(|(dot, scope)| (dot, scope.clone())).collect();
        Self { known: self.known.clone(), live, past: self.past.clone(), scopes }
    }

    /// Returns these cohorts of a set or map. Of the concurrent values of a field, the newest is shown.
    fn collection_json(&self, kind: CrdtType, timeline: &Timeline, shown: &[&CohortState]) -> String {
        let mut entries: Vec<(&str, Timestamp, &Part)> = Vec::with_capacity(self.len());
        for (dot, version, scope) in self.scoped() {
            let Some(part) = version.value.part() else { continue };
            let Some((_, name)) = part.entry() else { continue };
            let cohort = timeline.cohort_of(dot, version, scope);
            if shown.iter().any(|state| Some(state.cohort) == cohort) {
                entries.push((name, version.stamp, part));
            }
        }
        // One change writes its names in order, and the stable sort merges such runs.
        entries.sort_by_key(|&(name, timestamp, part)| (name, Reverse((timestamp, part))));
        entries.dedup_by_key(|(name, ..)| *name);
        let (open, close) = if kind == CrdtType::Set { ('[', ']') } else { ('{', '}') };
        let mut json = String::from(open);
        for (index, (name, _, part)) in entries.into_iter().enumerate() {
            if index > 0 {
                json.push(',');
            }
            push_json_string(&mut json, name);
            if let Part::Field(_, value) = part {
                json.push(':');
                json.push_str(value);
            }
        }
        json.push(close);
        json
    }
}

/// Returns the increments as one version, and removes from `plain` the number that they count from.
fn merged_counter(
    mut sum: i128,
    mut timestamp: Timestamp,
    mut lifetime: Lifetime,
    base: Option<Dot>,
    plain: &mut ByDot<Version>,
) -> Version {
    if let Some(base) = base.and_then(|dot| plain.get(dot)).cloned() {
        // Without the number that it counts from, the sum would be wrong. So the counter lacks its value too.
        if let Content::Ended(_) = base.value {
            return Version { stamp: timestamp, value: base.value, request: None };
        }
        if let Some(number) = base.value.value().and_then(Value::integer) {
            timestamp = timestamp.max(base.stamp);
            sum = sum.saturating_add(number.into());
            lifetime = lifetime.max(Lifetime::of(base.value.expires_at()));
            // Readers see equal values once, so the base takes its older duplicates with it.
            let is_base = |other: &Version| other.value.value() == base.value.value() && other.stamp <= base.stamp;
            plain.retain(|_, other| !is_base(other));
        }
    }
    // Concurrent increments may exceed the range that each of them checked.
    let number = sum.clamp(i64::MIN.into(), i64::MAX.into());
    merged_version(CrdtType::Counter, number.to_string(), timestamp, lifetime)
}

fn with_lifetime(version: &Version, lifetime: Lifetime) -> Version {
    let timed = version.value.value().map(|value| Content::new(value.clone(), lifetime.expiry()));
    Version { value: timed.unwrap_or_else(|| version.value.clone()), ..*version }
}

fn merged_version(kind: CrdtType, json: String, timestamp: Timestamp, lifetime: Lifetime) -> Version {
    let value = Value { content_type: kind.content_type(), bytes: json.into() };
    Version { stamp: timestamp, value: Content::new(value, lifetime.expiry()), request: None }
}

fn push_json_string(json: &mut String, text: &str) {
    json.push('"');
    let plain = text.bytes().position(|byte| matches!(byte, b'"' | b'\\' | ..b' ')).unwrap_or(text.len());
    json.push_str(&text[..plain]);
    for character in text[plain..].chars() {
        match character {
            '"' | '\\' => json.extend(['\\', character]),
            '\n' => json.push_str("\\n"),
            '\0'..' ' => _ = write!(json, "\\u{:04x}", u32::from(character)),
            _ => json.push(character),
        }
    }
    json.push('"');
}
