//! Chooses the events of a run that are listed, and describes them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_sim::lab::{Event, EventKind, Fate, Replay};

/// A request without a response counts as open for this long.
const OPEN_MAX: Duration = Duration::from_millis(500);

/// Which messages are listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Messages {
    None,
    /// While no request is open, not those that repeat one since the latest fault, as heartbeats do.
    New,
    All,
}

/// Returns the indices of the listed events.
pub(super) fn listed(events: &[Event], messages: Messages) -> Vec<usize> {
    let mut seen = BTreeSet::new();
    // The open requests, by name, with the time until which they count as open.
    let mut open = BTreeMap::new();
    let is_listed = |index: &usize| {
        let event @ Event { at, node, kind, text } = &events[*index];
        match kind {
            EventKind::Request => _ = open.insert(operation(event), *at + OPEN_MAX),
            EventKind::Response => _ = open.remove(operation(event)),
            _ => {}
        }
        match kind {
            EventKind::Message { from, fate, .. } => match messages {
                Messages::None => false,
                Messages::New => seen.insert((from, node, fate, text)) || open.values().any(|until| at < until),
                Messages::All => true,
            },
            EventKind::Synced => messages != Messages::None,
            EventKind::Request | EventKind::Crash | EventKind::Restart | EventKind::Network(_) => {
                seen.clear();
                true
            }
            _ => true,
        }
    };
    (0..events.len()).filter(is_listed).collect()
}

pub(super) fn describe(replay: &Replay, event: &Event) -> String {
    let node = event.node.map_or("", |node| replay.nodes[node].as_str());
    let text = &event.text;
    match event.kind {
        EventKind::Message { from, fate, .. } => {
            let fate = match fate {
                Fate::Delivered => "",
                Fate::Duplicate => ", duplicate",
                Fate::Lost => ", lost",
                Fate::Cut => ", link cut",
                Fate::Down => ", receiver down",
            };
            format!("{} → {node}{fate}: {text}", replay.nodes[from])
        }
        EventKind::Log => format!("{node} logs: {text}"),
        EventKind::State => format!("{node} shows: {text}"),
        _ => text.clone(),
    }
}

/// Returns the name of the operation of a request or a response. It ends with its time, in brackets.
fn operation(event: &Event) -> &str {
    event.text.split_inclusive(')').next().unwrap_or_default()
}

/// Returns true if the sentence of a failure is about an event.
pub(super) fn is_named(event: &Event, reason: &str) -> bool {
    match event.kind {
        EventKind::Request | EventKind::Response => reason.contains(operation(event)),
        EventKind::Mistake => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::time::Time;

    use super::*;

    #[test]
    fn a_repeated_message_is_listed_only_with_another_fate_or_during_a_request() {
        let event = |kind| Event { at: Time::ZERO, node: Some(1), kind, text: "ping".into() };
        let message = |fate| event(EventKind::Message { from: 0, sent: 0, fate });
        let ping = || message(Fate::Delivered);
        let [request, response] = [EventKind::Request, EventKind::Response].map(event);
        let events = [ping(), ping(), message(Fate::Duplicate), request, ping(), ping(), response, ping()];
        assert_eq!(listed(&events, Messages::New), [0, 2, 3, 4, 5, 6]);
        assert_eq!(listed(&events, Messages::None), [3, 6]);
        assert_eq!(listed(&events, Messages::All).len(), events.len());
    }
}
