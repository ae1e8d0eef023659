//! The drawing in words: its text alternative, and the facts that a demo can quote.

use quorate_core::view::PartKind;

use super::comparison::{Comparison, Verdict};
use super::history::{Content, History, Version};
use super::outcomes::{Outcome, resolution};
use crate::model::ttl::TtlState;
use crate::model::{Model, parts};
use crate::text::format;
use crate::views::common::drawing::Facts;

/// Returns a summary, the comparison, the versions from the newest, and the clients' contexts.
pub(super) fn words(history: &History<'_>, comparison: Option<&Comparison<'_>>) -> Vec<String> {
    let mut words = vec![summary(history)];
    words.extend(comparison.map(compared));
    words.extend(history.versions.iter().rev().map(|each| version(history, each)));
    let contexts = history.contexts.iter();
    words.extend(contexts.map(|(client, context)| format!("Context of {client}: {}.", history.vector_text(context))));
    words
}

/// Returns the heading of the replicas' contents.
pub(super) fn heading(history: &History<'_>) -> String {
    let kind = history.versions.iter().rev().find_map(|version| parts::crdt_type(version.part));
    let stored = format!("versions of {}", history.key.key);
    match kind {
        None if history.has_parts() => format::sentence(&stored),
        _ => format!("{}: {stored}", resolution(kind, history.is_last_writer_wins)),
    }
}

fn summary(history: &History<'_>) -> String {
    let name = format::short(history.key.key.as_str(), 24);
    let live: Vec<_> = history.live().collect();
    let are_concurrent = |(index, one): (usize, &&Version)| {
        live[..index].iter().all(|other| Verdict::of(one, other) == Verdict::Concurrent)
    };
    match live[..] {
        [] if history.key.replicas.is_empty() => format!("No replica is known to hold {name}."),
        [] => format!("{name}: only replaced versions are held."),
        [only] if only.ttl.is_some_and(TtlState::has_expired) => {
            format!("{name}: its value has expired, but is still stored.")
        }
        [_] => format!("{name}: one version is live."),
        _ if history.has_parts() => format!("{name}: a read merges {} live versions.", live.len()),
        _ if history.is_last_writer_wins => format!("{name}: of {} versions, the last written wins.", live.len()),
        _ if live.iter().enumerate().all(are_concurrent) => {
            format!("{name}: {} concurrent versions are siblings.", live.len())
        }
        _ => format!("{name}: the replicas hold {} versions.", live.len()),
    }
}

fn compared(comparison: &Comparison<'_>) -> String {
    let Comparison { history, left, right } = comparison;
    let entries = history.actors.iter().map(|actor| {
        let [left, right] = [left, right].map(|version| history.entry_of(version, actor.id));
        format!("{} {left} {} {right}", actor.name(), comparison.sign(actor.id).symbol())
    });
    let (entries, (verdict, reason)) = (entries.collect::<Vec<_>>().join("; "), comparison.explanation(Version::name));
    format!("{} compared with {}: {entries}. {verdict}: {reason}.", left.name(), right.name())
}

/// Describes a version.
pub(super) fn version(history: &History<'_>, version: &Version) -> String {
    let content = match &version.content {
        Content::Value(text) if version.part == Some(PartKind::Member) => {
            format!("the member “{}”", format::short(parts::member_name(text), 40))
        }
        Content::Value(text) if version.part.is_some() => format!("the part “{}”", format::short(text, 40)),
        Content::Value(value) => format!("“{}”", format::short(value, 40)),
        Content::Tombstone => "a tombstone".into(),
        Content::Expired => "an expired value that was dropped".into(),
        Content::Unknown => "its value is not known".into(),
    };
    let mut text = format!("{}: {content}", version.name());
    if let Some(write) = &version.write {
        text += &format!(", vector {}, written at {}", history.vector_text(&version.vector), format::moment(write.at));
    }
    let parents: Vec<_> = version.parents.iter().map(|parent| history.versions[*parent].name()).collect();
    if !parents.is_empty() {
        text += &format!(", replaced {}", format::list(&parents));
    }
    text += &match (version.holders.is_empty(), version.is_replaced) {
        (true, _) => ". No replica is known to hold it".into(),
        (false, true) => format!(". Stale on {}", format::list(&version.holders)),
        (false, false) => format!(". Held by {}", format::list(&version.holders)),
    };
    if let Some(ttl) = version.ttl {
        text += &format!(", {}", ttl.said());
    }
    let clients = history.clients_at(version);
    if !clients.is_empty() {
        text += &format!(". Newest in the context of {}", format::list(&clients));
    }
    text + "."
}

/// Formats milliseconds since the Unix epoch as a wall clock shows them.
pub(super) fn wall_clock(ms: u64) -> String {
    let seconds = ms / 1_000;
    format!("{:02}:{:02}:{:02}", seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60)
}

pub(super) fn facts(model: &Model) -> Facts {
    let mut facts = Facts::default();
    for outcome in Outcome::all(model) {
        facts.set(format!("read.{}", outcome.read.key), outcome.values().join(" | "));
    }
    let Some(key) = model.watched_key() else { return facts };
    let history = History::of(model, key);
    facts.set("live", history.live().count());
    facts.set("cut_links", model.view.links.iter().filter(|link| link.cut).count());
    for node in &key.primaries {
        let held = history.held_by(node).into_iter().map(Version::label);
        facts.set(format!("held.{node}"), held.collect::<Vec<_>>().join(" | "));
        facts.set(format!("value.{node}"), history.values_on(node).join(" | "));
    }
    for version in history.versions.iter().filter(|version| version.part == Some(PartKind::Member)) {
        facts.set(format!("dot.{}", parts::member_name(&version.label())), version.name());
    }
    for (client, context) in &history.contexts {
        facts.set(format!("context.{client}"), history.vector_text(context));
    }
    let Some(comparison) = Comparison::chosen(model, &history) else { return facts };
    for (side, version) in [("left", comparison.left), ("right", comparison.right)] {
        facts.set(side, version.label());
        facts.set(format!("{side}.dot"), version.name());
        facts.set(format!("{side}.vector"), history.vector_text(&version.vector));
    }
    let signs: Vec<_> = history.actors.iter().map(|actor| comparison.sign(actor.id).symbol()).collect();
    facts.set("signs", signs.concat());
    let verdict = match comparison.verdict() {
        Verdict::Before | Verdict::After => "descends",
        Verdict::Concurrent => "concurrent",
        Verdict::Same => "same",
        Verdict::Retry => "retry",
        Verdict::Unknown => "unknown",
    };
    facts.set("verdict", verdict);
    if let (Some(left), Some(right)) = (comparison.left.wall_clock_ms(model), comparison.right.wall_clock_ms(model)) {
        facts.set("seconds_earlier", i128::from(left / 1_000) - i128::from(right / 1_000));
    }
    facts
}
