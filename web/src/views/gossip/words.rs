//! The view as text: its text alternative, the descriptions of its spots, and the facts that demos quote.

use std::collections::BTreeMap;

use quorate_core::id::NodeId;
use quorate_core::membership::{ChangeCause, ChangeKind, GOSSIP_FANOUT};

use super::probe::{Kind, Probe};
use super::subject::Subject;
use crate::model::membership::SeenState;
use crate::model::{Model, member};
use crate::text::format;
use crate::views::common::drawing::Facts;

/// Maximum number of lines about disagreements.
const WORDS_MAX: usize = 60;

/// Returns the text alternative: a summary, then the content line by line.
pub(super) fn lines(subject: &Subject<'_>, probe: Option<&Probe<'_>>) -> Vec<String> {
    let summary = subject.rumour.as_ref().map_or_else(
        || format!("No membership update about {} has spread recently.", subject.name()),
        |rumour| {
            let (rounds, time) = (format::count(rumour.rounds(), "round"), format::duration(rumour.duration()));
            let (update, informed, all) = (rumour.update(subject.model), rumour.informed(), rumour.population);
            format!("{} {update}: known to {informed} of {all} after {rounds} ({time}).", subject.name())
        },
    );
    let mut lines = vec![summary];
    lines.extend(probe.map(|probe| {
        let messages = probe.messages.iter().map(|sent| format!("{} to {}: {}", sent.from, sent.to, sent.label()));
        format!("{} probes {}. {}.", probe.prober, subject.name(), messages.collect::<Vec<_>>().join("; "))
    }));
    lines.extend(disagreements(subject.model));
    lines
}

/// Describes one node's view of another.
pub(super) fn belief(model: &Model, observer: usize, subject: usize) -> String {
    let (viewer, seen) = (&model.view.nodes[observer], &model.view.nodes[subject].node);
    match (model.membership().belief(observer, subject), member(viewer, subject, seen)) {
        (SeenState::Down, _) if model.is_real => {
            format!("{} is {}: its view is not known.", viewer.node, model.absence(&viewer.node))
        }
        (SeenState::Down, _) => format!("{} is down and has no view.", viewer.node),
        (SeenState::Own, _) => format!("{} itself: incarnation {}.", viewer.node, viewer.incarnation),
        (SeenState::Unknown, _) | (_, None) => format!("{} does not know {seen}.", viewer.node),
        (state, Some(known)) => {
            format!("{} sees {seen} as {}, incarnation {}.", viewer.node, model.seen_as(seen, state), known.incarnation)
        }
    }
}

/// Describes a node's view of the subject, and where it came from.
pub(super) fn node(subject: &Subject<'_>, observer: usize) -> String {
    let belief = belief(subject.model, observer, subject.index);
    let Some(receipt) = subject.receipt(observer) else { return belief };
    match receipt.from.map(|from| &subject.model.view.nodes[from].node) {
        Some(from) => format!("{belief} It heard that from {from} in round {}.", receipt.round),
        None => format!("{belief} The rumour started here."),
    }
}

/// Returns a line of text for each subject that not every observer sees as alive.
fn disagreements(model: &Model) -> Vec<String> {
    let nodes = &model.view.nodes;
    // The observers of each subject, grouped by state.
    let mut subjects: BTreeMap<&NodeId, BTreeMap<SeenState, Vec<&NodeId>>> = BTreeMap::new();
    for ((observer, subject), belief) in &model.membership().notable {
        let Some((observer, subject)) = nodes.get(*observer).zip(nodes.get(*subject)) else { continue };
        if !matches!(belief, SeenState::Own | SeenState::Down) {
            subjects.entry(&subject.node).or_default().entry(*belief).or_default().push(&observer.node);
        }
    }
    let names = |by: &[&NodeId]| if by.len() <= 6 { format::list(by) } else { format!("{} others", by.len()) };
    let mut lines = Vec::new();
    for (node, beliefs) in subjects.into_iter().take(WORDS_MAX) {
        let parts = beliefs.iter().map(|(belief, by)| format!("{} for {}", model.seen_as(node, *belief), names(by)));
        lines.push(format!("{node}: {}.", Vec::from_iter(parts).join("; ")));
    }
    if lines.is_empty() {
        lines.push("Every running node sees all the others as alive.".into());
    }
    lines
}

/// Computes the facts about the subject.
pub(super) fn facts(model: &Model) -> Facts {
    let mut facts = Facts::default();
    let Some(subject) = Subject::of(model) else { return facts };
    let nodes = &model.view.nodes;
    facts.set("nodes", nodes.len());
    facts.set("subject", subject.name());
    facts.set("process", subject.process());
    if let Some(own) = subject.entry(subject.index) {
        facts.set("incarnation", own.incarnation);
    }
    facts.set("fanout", GOSSIP_FANOUT);
    facts.set("probe_interval", format::duration(model.setting.timing.probe_interval));
    for state in [SeenState::Alive, SeenState::Suspect, SeenState::Dead] {
        facts.set(state.name(), (0..nodes.len()).filter(|observer| subject.belief(*observer) == state).count());
    }
    if let Some(probe) = Probe::current(model, subject.name()) {
        let helpers = probe.messages.iter().filter(|sent| sent.kind == Kind::PingReq).map(|sent| sent.to);
        let mut helpers: Vec<_> = helpers.collect();
        helpers.sort_unstable();
        facts.set("prober", probe.prober);
        facts.set("helpers", format::list(&helpers));
        let indirect = probe.acks().next().map_or("none", |_| "indirect");
        facts.set("ack", if probe.acks().any(|ack| ack.from == subject.name()) { "direct" } else { indirect });
        facts.set("lost", probe.messages.iter().filter(|sent| sent.is_lost).count());
        facts.set("nacks", probe.messages.iter().filter(|sent| sent.kind == Kind::Nack).count());
    }
    if let Some(rumour) = &subject.rumour {
        facts.set("rumour", rumour.update(subject.model));
        facts.set("informed", rumour.informed());
        facts.set("others", rumour.population);
        facts.set("rounds", rumour.rounds());
        let origins = rumour.receipts.iter().filter(|(_, receipt)| receipt.from.is_none());
        let origins: Vec<_> = origins.map(|(at, _)| &nodes[*at].node).collect();
        facts.set("origin", format::list(&origins));
        if let (ChangeKind::Died, ChangeCause::SuspicionTimeout { waited, .. }) = (rumour.first.kind, &rumour.first.why)
        {
            facts.set("waited", format::duration(*waited));
        }
    }
    facts
}
