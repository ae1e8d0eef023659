//! The sentences under the stage, without their full stops. Where a line of the story reads well alone, it is reused.

use std::collections::BTreeSet;

use quorate_core::event::{Event, EventKind, MessageKind, OperationKind};
use quorate_core::id::{NodeId, Region};
use quorate_core::membership::{ChangeCause, ChangeKind, State};
use quorate_core::view::{ClusterView, NodeView, OperationView, OutcomeView, ProcessState};
use quorate_sim::{Action, CrashEffect, Step, World};

use crate::text::{describe, format, story};

/// Lists nodes, or counts them if they are many.
fn nodes(names: &[&NodeId]) -> String {
    let mut names = names.to_vec();
    names.sort_unstable();
    if names.len() > 5 { format::count(names.len(), "node") } else { format::list(&names) }
}

/// Describes the faults or remedies of one press, given the events of that instant.
pub(crate) fn actions(steps: &[Step], events: &[Event]) -> Option<String> {
    // A partition may be followed by steps that heal the links within its new side.
    let partition = steps.first().filter(|step| matches!(step.action, Action::Partition { .. }));
    let action = &partition.or_else(|| steps.last())?.action;
    let own = events.iter().rfind(|event| event.id.origin == 0 || matches!(event.kind, EventKind::Started { .. }));
    let crashed: Vec<_> =
        events.iter().filter(|event| event.kind == EventKind::Crashed).map(|event| &event.node).collect();
    match (action, own.map(|event| &event.kind)) {
        (Action::Link { .. }, _) => links(steps),
        (Action::Partition { groups }, _) if groups.len() == 1 => {
            Some(format!("a partition separates {} from the other nodes", nodes(&Vec::from_iter(&groups[0]))))
        }
        (Action::Message { .. }, Some(EventKind::Lost { to, message, .. })) => {
            Some(format!("you dropped {} from {} to {to}", describe::message(*message), own?.node))
        }
        (Action::Crash { disk, .. }, _) if *disk != CrashEffect::RolledBack && !crashed.is_empty() => {
            let loss = if *disk == CrashEffect::Lost { " and lost all data on disk" } else { "" };
            Some(format!("{} crashed{loss}", nodes(&crashed)))
        }
        (Action::Restart { .. }, Some(EventKind::Started { .. })) => Some(format!("{} restarted", own?.node)),
        (Action::Stop { node }, None) => Some(format!("{node} was asked to shut down")),
        (_, Some(EventKind::ChangeSpared { .. })) => own.map(describe::event),
        _ => story::describe_action(action).or_else(|| own.map(describe::event)),
    }
}

/// Describes the links that a press changes.
fn links(steps: &[Step]) -> Option<String> {
    let ends = steps.iter().filter_map(|step| match &step.action {
        Action::Link { from, to, .. } => Some((from.min(to), from.max(to))),
        _ => None,
    });
    let ends: Vec<_> = ends.collect();
    let arrow = if ends.get(1..)?.contains(&ends[0]) { "–" } else { " → " };
    let first = story::describe_action(&steps[0].action)?.replace(" → ", arrow);
    let ends = BTreeSet::from_iter(ends);
    let Action::Link { cut, .. } = steps[0].action else { return Some(first) };
    let links: Vec<_> = ends.iter().map(|(one, other)| format!("{one}–{other}")).collect();
    let links = if links.len() > 4 {
        format::count(links.len(), "link")
    } else {
        format!("the links {}", format::list(&links))
    };
    Some(if ends.len() > 1 { format!("{links} were {}", if cut { "cut" } else { "healed" }) } else { first })
}

/// Describes an event. `instant` has all events of its time, and `world` is the state after them.
pub(crate) fn event(event: &Event, instant: &[Event], world: &World) -> Option<String> {
    let node = &event.node;
    Some(match &event.kind {
        EventKind::Sent { to, key: Some(key), .. } if let Some(region) = crossing(event, world) => {
            format!("{node} sends {key} to {to}, in the region {region}")
        }
        EventKind::Sent { message: MessageKind::RequestVote, .. } => {
            let campaigns = world.view().raft_activity?.campaigns;
            if campaigns.iter().any(|own| own.candidate == *node && own.is_pre_vote && own.started_at == event.at) {
                format!("{node} hears from no leader, and starts an election with a pre-vote")
            } else {
                format!("{node} starts a new term as a candidate, and requests votes")
            }
        }
        EventKind::Sent { message: kind, key: Some(key), .. } => {
            let receivers = instant.iter().filter_map(|other| match &other.kind {
                EventKind::Sent { to, message, .. } if message == kind && other.node == *node && to != node => Some(to),
                _ => None,
            });
            let receivers = nodes(&Some(Vec::from_iter(receivers)).filter(|all| !all.is_empty())?);
            match kind {
                MessageKind::Read => format!("{node} asks {receivers} for the stored versions of {key}"),
                MessageKind::Write => format!("{node} sends the write of {key} to {receivers}"),
                _ => format!("{node} sends the log entry for {key} to {receivers}"),
            }
        }
        EventKind::MemberChanged { change } if change.kind == ChangeKind::Revived => {
            format!("{node} sees {} as alive again", change.node)
        }
        EventKind::MemberChanged { change } if matches!(change.why, ChangeCause::ProbeTimeout { .. }) => {
            format!("{node} suspects {}, because its probe got no ack", change.node)
        }
        EventKind::Repaired { key, replica } => {
            let cause = match instant[0].kind.message() {
                Some(MessageKind::Exchange | MessageKind::ExchangeResponse) => "anti-entropy",
                Some(MessageKind::ReadResponse) => "the read",
                _ => return story::alone(event),
            };
            format!("{cause} shows that {replica}’s replica of {key} is stale, so {node} repairs it")
        }
        EventKind::Conflict { key, siblings } => format!("{node} holds {siblings} concurrent versions of {key}"),
        EventKind::HintStored { key, target } => format!("{node} stores the write of {key} as a hint for {target}"),
        EventKind::HintDelivered { key, to } => format!("{node} has handed off its hint of {key} to {to}"),
        EventKind::Lost { .. } | EventKind::Compared { .. } => describe::event(event),
        _ => return story::alone(event),
    })
}

/// Returns the other region to which an event sends a write, if it does.
pub(crate) fn crossing(event: &Event, world: &World) -> Option<Region> {
    let EventKind::Sent { to, message: MessageKind::HandOff, key: Some(_) } = &event.kind else { return None };
    world.region_of(to).filter(|region| world.region_of(&event.node).as_ref() != Some(region))
}

/// Describes the membership once every node's view of it matches the faults.
pub(crate) fn agreement(view: &ClusterView) -> Option<String> {
    let is_paused = |node: &NodeId| view.machines.iter().any(|host| host.paused && host.node == *node);
    let is_up = |node: &&NodeView| node.process == ProcessState::Running && !is_paused(&node.node);
    let down: Vec<_> = view.nodes.iter().filter(|node| !is_up(node)).map(|node| &node.node).collect();
    // A probe fails if either direction is cut.
    let cut = view.links.iter().filter(|link| link.cut && link.from != link.to);
    let cut: BTreeSet<_> = cut.flat_map(|link| [(&link.from, &link.to), (&link.to, &link.from)]).collect();
    let mut is_split = false;
    for observer in view.nodes.iter().filter(is_up) {
        for member in &observer.members {
            let (is_down, is_cut) = (down.contains(&&member.node), cut.contains(&(&observer.node, &member.node)));
            is_split |= is_cut && !is_down;
            (member.state == if is_down || is_cut { State::Dead } else { State::Alive }).then_some(())?;
        }
    }
    Some(match (is_split, down.is_empty()) {
        _ if down.len() == view.nodes.len() => return None,
        (true, _) => "each side of the partition now sees the rest as dead".into(),
        (false, true) => "all nodes see each other as alive again".into(),
        (false, false) => format!("all other nodes now see {} as dead", nodes(&down)),
    })
}

/// Reports the end of a rebalancing.
pub(crate) fn rebalanced(view: &ClusterView) -> Option<String> {
    view.handover.is_none().then(|| "rebalancing is complete".into())
}

const fn verb(request: &OperationView) -> &'static str {
    match request.operation {
        _ if request.is_change => "change",
        OperationKind::Get => "read",
        OperationKind::Put => "write",
        OperationKind::Delete => "delete",
    }
}

/// Describes requests that were sent together.
pub(crate) fn requests(sent: &[&OperationView]) -> Option<String> {
    let [request] = sent else { return sent.first().map(|_| format!("{} requests are on their way", sent.len())) };
    let value = request.value.as_ref().filter(|_| !request.is_change);
    let value = value.map(|value| format!(" = “{}”", format::short(value, 24))).unwrap_or_default();
    Some(format!("{} asks {} to {} {}{value}", request.client, request.node, verb(request), request.key))
}

/// Describes the response to one request, or counts those to many.
pub(crate) fn responses(done: &[&OperationView], is_stale: bool) -> String {
    let [request @ OperationView { client, key, .. }] = done else {
        let succeeded = done.iter().filter(|request| !matches!(request.outcome, Some(OutcomeView::Failed { .. })));
        return format!("{} of {} requests succeeded", succeeded.count(), done.len());
    };
    let stale = if is_stale { ", which is stale" } else { "" };
    let result = match &request.outcome {
        Some(OutcomeView::Failed { code, .. }) => format!("failed: {}", code.replace('_', " ")),
        Some(OutcomeView::Found(values)) => match &values[..] {
            [] => format!("returned nothing{stale}"),
            [value] => format!("returned “{}”{stale}", format::short(value, 32)),
            [a, b] => format!("returned 2 siblings, “{}” and “{}”", format::short(a, 16), format::short(b, 16)),
            siblings => format!("returned {} siblings", siblings.len()),
        },
        _ => "is acknowledged".into(),
    };
    format!("{client}’s {} of {key} {result}", verb(request))
}
