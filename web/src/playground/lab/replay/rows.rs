//! Chooses the events of a run that are listed, and describes them.

use std::collections::BTreeSet;

use quorate_sim::lab::{Event, EventKind, Fate, Replay};

/// Which messages are listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Messages {
    None,
    /// Not those that repeat one since the latest request or fault, as heartbeats do.
    New,
    All,
}

/// Returns the indices of the listed events.
pub(super) fn listed(events: &[Event], messages: Messages) -> Vec<usize> {
    let mut seen = BTreeSet::new();
    let is_listed = |index: &usize| {
        let Event { node, kind, text, .. } = &events[*index];
        match kind {
            EventKind::Message { from, fate, .. } => match messages {
                Messages::None => false,
                Messages::New => seen.insert((from, node, fate, text)),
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

/// Returns true if the sentence of a failure is about an event.
pub(super) fn is_named(event: &Event, reason: &str) -> bool {
    match event.kind {
        // An operation's name ends with its time, in brackets.
        EventKind::Request | EventKind::Response => {
            event.text.split_inclusive(')').next().is_some_and(|name| reason.contains(name))
        }
        EventKind::Mistake => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::time::Time;

    use super::*;

    #[test]
    fn a_repeated_message_is_new_again_after_a_request_or_with_another_fate() {
        let event = |kind| Event { at: Time::ZERO, node: Some(1), kind, text: "ping".into() };
        let message = |fate| event(EventKind::Message { from: 0, sent: 0, fate });
        let ping = || message(Fate::Delivered);
        let events = [ping(), ping(), message(Fate::Lost), event(EventKind::Request), ping(), ping()];
        assert_eq!(listed(&events, Messages::New), [0, 2, 3, 4]);
        assert_eq!(listed(&events, Messages::None), [3]);
        assert_eq!(listed(&events, Messages::All).len(), events.len());
    }
}
