//! Explains a violation as a short narrative: the actions, the nodes' reactions, and the finding. It is built from the
//! trace, by following the causes of the events on the affected key. It explains a run, but does not check it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use quorate_core::event::{Event, EventId, EventKind};
use quorate_core::id::{Key, NodeId};
use quorate_core::time::Time;

use crate::schedule::describe;
use crate::schedule::describe::{Mentioned, Weight};
use crate::{Action, Schedule, Violation};

/// The maximum number of sentences before the finding.
const LINES_MAX: usize = 36;
/// The number of sentences kept from the beginning when even the essential ones are too many. The rest come from the
/// end.
const BEGINNING_MAX: usize = 12;
/// Equal events on several nodes within this time are merged into one sentence.
const TOGETHER: Duration = Duration::from_secs(2);

/// A sentence with its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    /// The time.
    pub(crate) at: Time,
    /// The sentence.
    pub(crate) text: String,
}

/// The explanation of a violation. It displays one sentence per line, with the violated invariant last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Story {
    /// The sentences, in chronological order.
    pub(crate) lines: Vec<Line>,
    /// The number of sentences omitted as less relevant.
    pub(crate) left_out: usize,
    /// The sentence of the violated invariant.
    pub(crate) promise: &'static str,
    /// The time at which the violation was detected.
    pub(crate) at: Time,
    /// The details of the violation.
    pub(crate) found: String,
}

impl Story {
    /// Explains how a schedule violated an invariant, given the events of its run, oldest first.
    #[must_use]
    pub fn explain(schedule: &Schedule, violation: &Violation, events: &[Event]) -> Self {
        let until = violation.at;
        let about = About::new(violation, events);
        let mut sentences: Vec<Sentence> = schedule
            .steps
            .iter()
            .filter(|step| step.at <= until && about.has_action(&step.action))
            .filter_map(|step| Some(Sentence::of_action(step.at, describe::of_action(&step.action)?)))
            .collect();
        let mut mentioned = Mentioned::default();
        // Omit the details of the bootstrap, unless an action interfered with it.
        let began = schedule.steps.first().map_or(Time::ZERO, |step| step.at);
        for event in events.iter().filter(|event| event.at <= until) {
            let sentence = describe::of_event(event, &mut mentioned);
            let Some((weight, text)) = sentence.filter(|_| about.has_event(event)) else { continue };
            if weight == Weight::Detail && event.at < began {
                continue;
            }
            sentences.push(Sentence { at: event.at, weight, nodes: Vec::from([event.node.clone()]), text, times: 1 });
        }
        sentences.sort_by_key(|sentence| sentence.at);
        let folded = fold(sentences);
        let all = folded.len();
        let lines = shortened(folded);
        let version = violation.key.as_ref().zip(violation.dot).and_then(|(key, dot)| mentioned.version(key, dot));
        let found = version
            .map_or_else(|| violation.detail.clone(), |number| format!("{} (version {number})", violation.detail));
        let left_out = all - lines.len();
        Self { lines, left_out, promise: violation.invariant.sentence(), at: until, found }
    }
}

impl fmt::Display for Story {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            writeln!(f, "{:>12}  {}", moment(line.at), line.text)?;
        }
        if self.left_out > 0 {
            writeln!(f, "{:>12}  ({} minor events omitted)", "", self.left_out)?;
        }
        writeln!(f, "{:>12}  Broken: {}", moment(self.at), self.promise)?;
        writeln!(f, "{:>12}  {}", "", self.found)
    }
}

/// Formats a time to the millisecond: `2.428 s`.
fn moment(at: Time) -> String {
    format!("{}.{:03} s", at.as_ms() / 1_000, at.as_ms() % 1_000)
}

/// The scope of a story.
struct About<'a> {
    key: Option<&'a Key>,
    /// The events on the key, their causes, and the messages that they sent.
    chain: BTreeSet<EventId>,
}

impl<'a> About<'a> {
    fn new(violation: &'a Violation, events: &[Event]) -> Self {
        let key = violation.key.as_ref();
        let mut chain = BTreeSet::new();
        // Forwards: a message inherits the key of the event that caused it.
        for event in events {
            let is_first = match (key, key_of_event(&event.kind)) {
                (Some(key), Some(found)) => key == found,
                (Some(_), None) => false,
                (None, found) => found.is_some(),
            };
            let is_message =
                key_of_event(&event.kind).is_none() && event.cause.is_some_and(|cause| chain.contains(&cause));
            if is_first || is_message {
                chain.insert(event.id);
            }
        }
        // Backwards: add all causes.
        let causes: BTreeMap<EventId, EventId> =
            events.iter().filter_map(|event| Some((event.id, event.cause?))).collect();
        for event in chain.clone() {
            let mut next = causes.get(&event);
            while let Some(cause) = next.filter(|cause| chain.insert(**cause)) {
                next = causes.get(cause);
            }
        }
        Self { key, chain }
    }

    fn has_action(&self, action: &Action) -> bool {
        match (action, self.key) {
            (Action::Client { operation, .. }, Some(key)) => operation.key() == key,
            _ => true,
        }
    }

    /// Returns true for all node-level events, and for events on keys or messages only if they are in the causal chain.
    fn has_event(&self, event: &Event) -> bool {
        let is_of_a_request = key_of_event(&event.kind).is_some()
            || matches!(
                event.kind,
                EventKind::Lost { .. } | EventKind::LayoutRefused { .. } | EventKind::Rejected { .. }
            );
        !is_of_a_request || self.chain.contains(&event.id)
    }
}

/// Returns the key of an event, if it has one. Dropping a leftover counts as node-level, since no request causes it.
const fn key_of_event(kind: &EventKind) -> Option<&Key> {
    match kind {
        EventKind::LeftoverDropped { .. } => None,
        kind => kind.key(),
    }
}

/// A sentence with its subject kept separate, so that several nodes can share it.
#[derive(Clone, Debug)]
struct Sentence {
    at: Time,
    weight: Weight,
    /// The subject; empty if the text is a full sentence.
    nodes: Vec<NodeId>,
    text: String,
    times: u32,
}

impl Sentence {
    const fn of_action(at: Time, text: String) -> Self {
        Self { at, weight: Weight::Essential, nodes: Vec::new(), text, times: 1 }
    }

    fn line(self) -> Line {
        let who = if self.nodes.is_empty() { String::new() } else { format!("{} ", describe::names(&self.nodes)) };
        let times = if self.times > 1 { format!(" ({} times)", self.times) } else { String::new() };
        Line { at: self.at, text: format!("{who}{}{times}", self.text) }
    }
}

/// Merges equal sentences of several nodes at about the same time, and repetitions by one node.
fn fold(sentences: Vec<Sentence>) -> Vec<Sentence> {
    let mut folded: Vec<Sentence> = Vec::new();
    for sentence in sentences {
        let recent = folded.iter_mut().rev().take_while(|before| before.at + TOGETHER >= sentence.at);
        // Do not merge across an action: events before and after it are distinct.
        let mut recent = recent.take_while(|before| !before.nodes.is_empty());
        match recent.find(|before| before.text == sentence.text && !sentence.nodes.is_empty()) {
            Some(before) if before.nodes == sentence.nodes => before.times += 1,
            Some(before) if before.times == 1 && !before.nodes.contains(&sentence.nodes[0]) => {
                before.nodes.extend(sentence.nodes);
            }
            _ => folded.push(sentence),
        }
    }
    folded
}

/// Shortens a story to a readable length by dropping the least relevant sentences first, then the middle.
fn shortened(sentences: Vec<Sentence>) -> Vec<Line> {
    let count = |most: Weight| sentences.iter().filter(|sentence| sentence.weight <= most).count();
    let weights = [Weight::Detail, Weight::Step, Weight::Essential];
    let most = weights.into_iter().find(|most| count(*most) <= LINES_MAX).unwrap_or(Weight::Essential);
    let mut kept: Vec<Line> =
        sentences.into_iter().filter(|sentence| sentence.weight <= most).map(Sentence::line).collect();
    if kept.len() > LINES_MAX {
        kept.drain(BEGINNING_MAX..kept.len() - (LINES_MAX - BEGINNING_MAX));
    }
    kept
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::vec;

    use quorate_core::causality::{Dot, VersionVector};
    use quorate_core::event::{LossReason, MessageKind, OperationKind};
    use quorate_core::id::ActorId;

    use super::*;
    use crate::fixtures::{key, name};
    use crate::{ClientOperation, Invariant, Setting, Step};

    const fn dot(counter: u64) -> Dot {
        Dot { actor: ActorId(7), counter }
    }

    /// Builds events from rows of time in milliseconds, number of the cause (0 for none), node and kind. Events are
    /// numbered from one.
    fn events(table: Vec<(u64, u32, &str, EventKind)>) -> Vec<Event> {
        let id = |number| EventId { origin: 1, number };
        let event = |(number, (ms, cause, text, kind)): (u32, (u64, u32, &str, EventKind))| Event {
            id: id(number),
            cause: (cause > 0).then(|| id(cause)),
            at: Time::from_ms(ms),
            node: name(text),
            kind,
        };
        (1..).zip(table).map(event).collect()
    }

    fn violation(text: &str) -> Violation {
        Violation {
            invariant: Invariant::AcknowledgedIsKept,
            at: Time::from_ms(9_000),
            key: Some(key(text)),
            dot: Some(dot(1)),
            detail: "no replica has it".into(),
        }
    }

    fn schedule(steps: Vec<(u64, Action)>) -> Schedule {
        let steps = steps.into_iter().map(|(ms, action)| Step { at: Time::from_ms(ms), action });
        Schedule { setting: Setting::default(), steps: steps.collect() }
    }

    fn minted(text: &str, counter: u64, replaces: &[u64]) -> EventKind {
        let mut past = VersionVector::new();
        replaces.iter().for_each(|counter| assert!(past.insert(dot(*counter))));
        EventKind::Minted { key: key(text), dot: dot(counter), replaces: past, request: None }
    }

    fn stored(text: &str) -> EventKind {
        EventKind::Stored { key: key(text) }
    }

    fn acknowledged(text: &str) -> EventKind {
        EventKind::Replied { operation: OperationKind::Put, key: key(text), error: None }
    }

    fn narrate(steps: Vec<(u64, Action)>, table: Vec<(u64, u32, &str, EventKind)>) -> Vec<String> {
        let story = Story::explain(&schedule(steps), &violation("cart"), &events(table));
        story.lines.into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn a_lost_write_is_explained_from_the_request_to_the_violation() {
        let operation = ClientOperation::Put { key: key("cart"), value: "milk".into(), informed: false };
        let put = serde_json::json!({"client": {"client": "alice", "node": "A", "operation": operation}});
        let put: Action = serde_json::from_value(put).expect("a request");
        let steps = vec![(1_000, put), (2_000, Action::Partition { groups: vec![vec![name("B"), name("C")]] })];
        let requested = EventKind::Requested { operation: OperationKind::Put, key: key("cart") };
        let copy = EventKind::Sent { to: name("B"), message: MessageKind::Write, key: Some(key("cart")) };
        let table = vec![
            (1_005, 0, "A", requested),
            (1_006, 1, "A", minted("cart", 1, &[])),
            (1_006, 2, "A", stored("cart")),
            (1_006, 2, "A", copy),
            (1_008, 4, "A", EventKind::Lost { to: name("B"), message: MessageKind::Write, reason: LossReason::Loss }),
            (1_010, 2, "C", stored("cart")),
            (1_012, 2, "A", acknowledged("cart")),
            (1_500, 0, "C", EventKind::Crashed),
        ];
        let story = Story::explain(&schedule(steps), &violation("cart"), &events(table));
        let expected = [
            "     1.000 s  alice asked A to put cart = \"milk\"",
            "     1.006 s  A created version 1 of cart, which supersedes nothing",
            "     1.006 s  A and C stored cart",
            "     1.008 s  A failed to deliver a write to B: the network dropped it",
            "     1.012 s  A acknowledged cart",
            "     1.500 s  C crashed",
            "     2.000 s  a network partition isolated B and C",
            "     9.000 s  Broken: An acknowledged write is never lost: it stays readable until a causally later write \
             supersedes it.",
            "              no replica has it (version 1)",
        ];
        assert_eq!(story.to_string().lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn other_keys_and_later_events_are_omitted() {
        let late = (9_001, 0, "A", EventKind::Crashed);
        let table = vec![(1, 0, "A", stored("other")), (2, 0, "A", minted("other", 5, &[])), late];
        assert!(narrate(vec![], table).is_empty());
    }

    #[test]
    fn versions_are_numbered_and_list_those_that_they_supersede() {
        let table = vec![
            (1, 0, "A", minted("cart", 1, &[])),
            (2, 0, "B", minted("cart", 2, &[])),
            (3, 0, "C", minted("cart", 3, &[1, 2])),
        ];
        assert_eq!(narrate(vec![], table)[2], "C created version 3 of cart, which supersedes 1 and 2");
    }

    #[test]
    fn repeated_events_are_merged_but_not_across_an_action() {
        let again = |ms| (ms, 0, "A", EventKind::Repaired { key: key("cart"), replica: name("B") });
        let table = vec![again(100), again(200), again(300), again(700)];
        let lines = narrate(vec![(500, Action::Heal)], table);
        let sentence = "A repaired the replica of cart on B";
        assert_eq!(lines, [&alloc::format!("{sentence} (3 times)"), "every link was healed", sentence]);
    }

    #[test]
    fn a_long_story_drops_details_first_and_then_its_middle() {
        let vote = |votes| EventKind::VoteCounted { key: key("cart"), from: name("B"), votes, needed: 200 };
        let mut table: Vec<_> = (0..100).map(|n| (u64::from(n) * 10, 0, "A", vote(n))).collect();
        table.push((2_000, 0, "A", acknowledged("cart")));
        let story = Story::explain(&schedule(vec![]), &violation("cart"), &events(table));
        assert_eq!((story.lines.len(), story.left_out), (1, 100));

        let crashes =
            (1..=100).map(|n| (n * 50, Action::Partition { groups: vec![vec![name(&alloc::format!("N{n}"))]] }));
        let lines = narrate(crashes.collect(), vec![]);
        assert_eq!(lines.len(), LINES_MAX);
        assert_eq!(lines[0], "a network partition isolated N1");
        assert_eq!(lines[LINES_MAX - 1], "a network partition isolated N100");
    }
}
