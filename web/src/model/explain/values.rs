//! Explains stale reads and siblings.

use std::collections::BTreeSet;

use quorate_core::event::{Event, EventKind, MessageKind, OperationKind};
use quorate_core::view::{KeyView, OperationView};

use super::{Explanation, Sign, Step, missed_write, no_response};
use crate::model::freshness::write_before;
use crate::model::trace::Outage;
use crate::model::{Model, parts};
use crate::text::format;

/// Explains why a read was stale.
#[must_use]
pub(crate) fn stale(model: &Model, read: &OperationView) -> Option<Explanation> {
    let (write, false) = write_before(read, &model.operations)? else { return None };
    let root = model.trace.log().number(write.event?)?;
    let stored = missed_write::stored_by(model, root);
    let mut voters: Vec<_> = read.votes.iter().map(|vote| vote.node.clone()).collect();
    voters.dedup();
    let outdated: Vec<_> = voters.iter().filter(|voter| !stored.contains(voter)).cloned().collect();
    let value = write.value.as_deref().unwrap_or_default();
    let text = format!("{} wrote {value}; {} stored it.", write.client, format::list(&stored));
    let mut steps = vec![Step::request(write, text)];
    let mut reasons = Vec::new();
    let origin = model.remote_region(&write.node, &read.node);
    reasons.extend(origin.map(|region| format!("it was written in {region}, and regions replicate asynchronously")));
    for voter in outdated.iter().filter(|_| origin.is_none()) {
        let Some(silence) = no_response::of_request(model, root, voter) else { continue };
        reasons.push(format!("{voter} had missed the write because {}", silence.reason.because(silence.at)));
        steps.extend(missed_write::steps(&silence));
    }
    let text = format!("{} read it, and {} responded.", read.client, format::list(&voters));
    steps.push(Step { sign: Sign::Message(MessageKind::Read), ..Step::request(read, text) });
    let who = format!("{} responded without the latest value", format::list(&outdated));
    let answer = if reasons.is_empty() { who } else { format!("{who}: {}", reasons.join("; ")) };
    Some(Explanation::new(format!("Why did {} get a stale value?", read.client), answer + ".", steps))
}

/// Explains why a key has siblings.
#[must_use]
pub(crate) fn siblings(model: &Model, key: &KeyView) -> Option<Explanation> {
    let log = model.trace.log();
    let most = key.replicas.iter().max_by_key(|replica| replica.versions.len())?;
    if most.versions.len() < 2 || parts::has_parts(&most.versions) {
        return None;
    }
    let live: BTreeSet<_> = most.versions.iter().map(|version| (version.actor, version.counter)).collect();
    let begin = quorate_core::time::Time::ZERO;
    let minted: Vec<(u64, &Event)> = log
        .between(begin, model.playback.now)
        .filter(|(_, event)| match &event.kind {
            EventKind::Minted { key: found, dot, .. } => *found == key.key && live.contains(&(dot.actor, dot.counter)),
            _ => false,
        })
        .collect();
    let [(_, first), .., (_, last)] = minted.as_slice() else { return None };
    let mut steps: Vec<Step> = Vec::new();
    for (number, event) in &minted {
        let request = log
            .get(log.root(*number))
            .and_then(|root| model.operations.values().find(|operation| operation.event == Some(root.id)));
        let who = request.map_or_else(
            || format!("{} accepted a write", event.node),
            |request| {
                let what = match (&request.value, request.operation) {
                    (Some(change), _) if request.is_change => format!("changed it ({change})"),
                    (Some(value), _) => format!("wrote {value}"),
                    (None, OperationKind::Put) => "wrote it".into(),
                    (None, _) => "deleted it".into(),
                };
                format!("{} {what} through {}", request.client, event.node)
            },
        );
        steps.push(Step::of(event, Sign::Message(MessageKind::Write), who + "."));
    }
    let (a, b) = (&first.node, &last.node);
    let cut =
        model.trace.outage_at(a, b, last.at).or_else(|| model.trace.outage_at(b, a, last.at)).filter(|link| link.cut);
    let answer = match cut {
        Some(Outage { from, to, since, .. }) => {
            steps.extend(no_response::Reason::Cut { from: from.clone(), to: to.clone(), since: Some(*since) }.fault());
            let ago = format::duration(last.at.since(*since));
            format!("{a} and {b} accepted concurrent writes: the link {from} → {to} had been cut for {ago}")
        }
        None if a == b => {
            format!("{a} accepted concurrent writes: each began before its client had seen the other")
        }
        None => format!("{a} and {b} accepted concurrent writes"),
    };
    let count = format::count(live.len(), "sibling");
    Some(Explanation::new(format!("Why {count}?"), answer + ".", steps))
}
