//! The reader's view of a sibling set: the parts of each CRDT become one value, and each value gets the expiry time that
//! applies to it. For responses only; storing it would drop versions that no writer has seen.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::Write;

use super::by_dot::ByDot;
use super::lifetime::Lifetime;
use super::{Content, CrdtType, Dot, Part, SiblingSet, Stamp, Version};
use crate::time::WallTime;
use crate::value::Value;

type Timed<'a> = (Dot, &'a Version, Lifetime);

impl SiblingSet {
    /// Returns the set without parts, and without the values that have expired by `at`. CRDTs of different types, which
    /// only concurrent writes create, are siblings. Under last-writer-wins the newest version is chosen before expiry is
    /// checked, so if it has expired, no older version reappears.
    #[must_use]
    pub fn resolved(self, at: WallTime, last_writer_wins: bool) -> Self {
        let mut set = if self.has_parts() { self.with_merged_parts(last_writer_wins) } else { self };
        if last_writer_wins {
            set = set.collapsed();
        }
        set.end(at);
        set
    }

    fn with_merged_parts(&self, last_writer_wins: bool) -> Self {
        let versions: Vec<Timed<'_>> = self.lifetimes().collect();
        let newest_plain = self.newest_plain().map(|(dot, _)| dot);
        let is_shown = |dot| !last_writer_wins || Some(dot) == newest_plain;
        let plain = versions.iter().filter(|(dot, version, _)| version.value.part().is_none() && is_shown(*dot));
        let mut live: ByDot<Version> =
            plain.map(|(dot, version, lifetime)| (*dot, with_lifetime(version, *lifetime))).collect();
        let counter = self.merged_counter(&versions, &mut live);
        let mut known = self.known.clone();
        if counter.is_none() {
            // A write with this context must not replace a reset: its coordinator may not hold the reset to carry it over.
            self.counters().for_each(|(dot, _)| _ = known.remove(dot));
        }
        let collections = [CrdtType::Set, CrdtType::Map].map(|kind| merged_collection(&versions, kind));
        let merged: Vec<(Dot, Version)> = collections.into_iter().chain([counter]).flatten().collect();
        if !merged.is_empty() {
            live.retain(|_, version| version.value != Content::Deleted);
        }
        merged.into_iter().for_each(|(dot, version)| live.insert(dot, version));
        let mut past = self.past.clone();
        past.retain(|dot, _| known.covers(dot));
        Self { known, live, past }
    }

    /// Returns the counter as one version, and removes from `plain` the number that it counts from.
    fn merged_counter(&self, versions: &[Timed<'_>], plain: &mut ByDot<Version>) -> Option<(Dot, Version)> {
        let is_counter = |(_, version, lifetime): &&Timed<'_>| {
            matches!(version.value, Content::Part(Part::Counter(_))) && *lifetime != Lifetime::Over
        };
        let &(dot, newest, lifetime) =
            versions.iter().filter(is_counter).max_by_key(|(dot, one, _)| (one.stamp, *dot))?;
        let (mut stamp, mut sum) = (newest.stamp, self.counter().sum());
        if let Some((_, base)) = self.newest_plain() {
            if let Content::Ended(_) = base.value {
                return Some((dot, Version { stamp, value: base.value.clone(), request: None }));
            }
            if let Some(number) = base.value.value().and_then(Value::integer) {
                (stamp, sum) = (stamp.max(base.stamp), sum.saturating_add(number.into()));
                plain.retain(|_, other| other.value.value() != base.value.value());
            }
        }
        // Concurrent increments may exceed the range that each of them checked.
        let number = sum.clamp(i64::MIN.into(), i64::MAX.into());
        Some((dot, merged_version(CrdtType::Counter, number.to_string(), stamp, lifetime)))
    }
}

fn with_lifetime(version: &Version, lifetime: Lifetime) -> Version {
    let timed = version.value.value().map(|value| Content::new(value.clone(), lifetime.expiry()));
    Version { value: timed.unwrap_or_else(|| version.value.clone()), ..*version }
}

fn merged_version(kind: CrdtType, json: String, stamp: Stamp, lifetime: Lifetime) -> Version {
    let value = Value { content_type: kind.content_type(), bytes: json.into() };
    Version { stamp, value: Content::new(value, lifetime.expiry()), request: None }
}

/// Returns a set or map as one version. Of the concurrent values of a field, the newest is shown.
fn merged_collection(versions: &[Timed<'_>], kind: CrdtType) -> Option<(Dot, Version)> {
    let mut entries: BTreeMap<&str, (Stamp, &Part)> = BTreeMap::new();
    let mut newest = None;
    for (dot, version, lifetime) in versions {
        let Some(part) = version.value.part() else { continue };
        let Some((_, name)) = part.entry().filter(|(of, _)| *of == kind) else { continue };
        let entry = entries.entry(name).or_insert((version.stamp, part));
        *entry = (version.stamp, part).max(*entry);
        newest = newest.max(Some((version.stamp, *dot, *lifetime)));
    }
    let (stamp, dot, lifetime) = newest?;
    let (open, close) = if kind == CrdtType::Set { ('[', ']') } else { ('{', '}') };
    let mut json = String::new();
    for (name, (_, part)) in entries {
        json.push(if json.is_empty() { open } else { ',' });
        push_json_string(&mut json, name);
        if let Part::Field(_, value) = part {
            json.extend([":", value]);
        }
    }
    json.push(close);
    Some((dot, merged_version(kind, json, stamp, lifetime)))
}

fn push_json_string(json: &mut String, text: &str) {
    json.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => json.extend(['\\', character]),
            '\n' => json.push_str("\\n"),
            '\0'..' ' => _ = write!(json, "\\u{:04x}", u32::from(character)),
            _ => json.push(character),
        }
    }
    json.push('"');
}
