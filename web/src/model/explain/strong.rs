//! Explains the result of a strong operation: its path to the Raft leader, and the majority behind the response.

use std::collections::BTreeSet;

use quorate_core::event::{MessageKind, OperationKind};
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{Endpoint, OperationView, OutcomeView};

use super::no_response::{of_loss, sending};
use super::{Explanation, Sign, Step};
use crate::model::freshness::Sight;
use crate::model::trace::{Arrow, End, endpoint_name as name};
use crate::model::{Model, raft_log};
use crate::text::format;

/// Explains why an operation is still pending. Returns `None` once it has completed.
pub(super) fn waiting(model: &Model, operation: &OperationView) -> Option<Explanation> {
    let group = model.view.strong.as_ref().filter(|_| operation.ended_at.is_none())?;
    let waits = raft_log::waits(group);
    let answer = match group.leader() {
        Some(leader) if waits.is_empty() => format!("The request goes through the leader, {}.", leader.node),
        Some(_) => waits.join(" "),
        None => raft_log::headline(group),
    };
    Some(Explanation { question: format!("What is {} waiting for?", operation.client), answer, steps: Vec::new() })
}

/// Explains a completed operation. Returns `None` while it is in flight.
pub(super) fn explain_completed(model: &Model, operation: &OperationView) -> Option<Explanation> {
    let ended = operation.ended_at?;
    let seen = Seen::new(model, operation, ended);
    let (client, node) = (&operation.client, &operation.node);
    let leader = operation.coordinator.as_ref();
    let account = |question: String, answer: String, steps| Some(Explanation { question, answer, steps });
    match operation.outcome.as_ref()? {
        OutcomeView::Failed { code, .. } if code == "precondition_failed" => {
            let answer = format!(
                "Another client has changed the key since {client} saw it. Writes are totally ordered, \
                 and this one came later."
            );
            account("Why was it rejected?".into(), answer, seen.path())
        }
        OutcomeView::Failed { .. } => {
            let answer = match leader {
                Some(leader) if leader == node => format!("{node} is the leader, but no majority responded to it."),
                Some(leader) => format!("{leader} did not respond to {node}."),
                None => format!("{node} knows of no leader: electing one takes a majority."),
            };
            account(format!("Why did {client}’s request fail?"), answer, seen.losses())
        }
        OutcomeView::Found(_) if Sight::is_old(operation, &model.operations) => {
            let leader = leader.unwrap_or(node);
            let answer = format!(
                "{leader} is a stale leader, unaware of its successor. It responded without checking with a majority."
            );
            account(format!("Why did {client} get a stale value?"), answer, seen.losses())
        }
        OutcomeView::Found(_) => {
            let answer = "The leader confirmed its leadership with a majority, so no newer write can exist.";
            account("Why is this the latest value?".into(), answer.into(), seen.path())
        }
        OutcomeView::Written => {
            let answer = "A majority has the change on disk. Any future leader needs a vote from one of them.";
            account("Why is it safe?".into(), answer.into(), seen.path())
        }
    }
}

/// The Raft and strong-key messages sent while an operation was in flight.
struct Seen<'a> {
    model: &'a Model,
    operation: &'a OperationView,
    ended: Time,
    arrows: Vec<&'a Arrow>,
}

impl<'a> Seen<'a> {
    fn new(model: &'a Model, operation: &'a OperationView, ended: Time) -> Self {
        let between = model.trace.arrows_between(operation.started_at, ended);
        let is_strong = |arrow: &&Arrow| arrow.kind.is_for_strong_keys() && arrow.sent_at >= operation.started_at;
        Self { model, operation, ended, arrows: between.filter(is_strong).collect() }
    }

    fn of_kind(&self, kind: MessageKind) -> impl Iterator<Item = &'a Arrow> {
        self.arrows.iter().copied().filter(move |arrow| arrow.kind == kind)
    }

    /// Lists the steps from the node that received the request to the majority.
    fn path(&self) -> Vec<Step> {
        let node = Endpoint::Node(self.operation.node.clone());
        let forwarded = self.of_kind(MessageKind::StrongRequest).find(|arrow| arrow.from == node).map(|arrow| {
            let text = match self.operation.operation {
                OperationKind::Get => {
                    format!("{} asked the leader {} for the read index.", name(&arrow.from), name(&arrow.to))
                }
                _ => format!("{} forwarded the request to the leader, {}.", name(&arrow.from), name(&arrow.to)),
            };
            Step { at: arrow.sent_at, sign: Sign::Message(arrow.kind), text, event: sending(arrow) }
        });
        forwarded.into_iter().chain(self.sent()).chain(self.majority()).collect()
    }

    /// Returns the step in which the leader replicates the entry.
    fn sent(&self) -> Option<Step> {
        let about = |arrow: &&Arrow| arrow.key.as_ref() == Some(&self.operation.key);
        let first = self.of_kind(MessageKind::AppendEntries).find(about)?;
        let same = self.of_kind(MessageKind::AppendEntries).filter(about).filter(|arrow| arrow.from == first.from);
        let others: BTreeSet<&str> = same.map(|arrow| name(&arrow.to)).collect();
        let others: Vec<&str> = others.into_iter().collect();
        let text = format!("{} appended it to its log, and sent it to {}.", name(&first.from), format::list(&others));
        Some(Step { at: first.sent_at, sign: Sign::Message(first.kind), text, event: sending(first) })
    }

    /// Returns the step for the ack that made the entry durable on a majority.
    fn majority(&self) -> Option<Step> {
        let group = self.model.view.strong.as_ref()?;
        let about = |arrow: &&Arrow| arrow.key.as_ref() == Some(&self.operation.key);
        let arrived = |arrow: &'a Arrow| match arrow.end {
            End::Arrives(at) if at <= self.ended => Some((at, arrow)),
            _ => None,
        };
        let mut votes: Vec<(Time, &Arrow)> =
            self.of_kind(MessageKind::Appended).filter(about).filter_map(arrived).collect();
        votes.sort_by_key(|(at, _)| *at);
        let needed = usize::try_from(group.majority.saturating_sub(1)).ok()?;
        let (at, last) = votes.get(needed.checked_sub(1)?).copied()?;
        let mut voters: Vec<&str> = votes.iter().take(needed).map(|(_, arrow)| name(&arrow.from)).collect();
        voters.sort_unstable();
        let text = format!("{} have it on disk. With {} that is a majority.", format::list(&voters), name(&last.to));
        Some(Step { at, sign: Sign::Message(last.kind), text, event: sending(last) })
    }

    /// Lists the lost messages, one per link.
    fn losses(&self) -> Vec<Step> {
        let mut seen: BTreeSet<(&NodeId, &NodeId)> = BTreeSet::new();
        let mut steps = Vec::new();
        for arrow in &self.arrows {
            let (Endpoint::Node(from), Endpoint::Node(to)) = (&arrow.from, &arrow.to) else { continue };
            let (End::Lost(at, _), Some(reason)) = (arrow.end, of_loss(&self.model.trace, arrow)) else { continue };
            if seen.insert((from, to)) {
                let text = format!("{from} did not reach {to}: {}.", reason.because(arrow.sent_at));
                steps.push(Step { at, sign: Sign::Lost, text, event: sending(arrow) });
            }
        }
        steps.truncate(LOSSES_MAX);
        steps
    }
}

/// Maximum number of lost messages listed.
const LOSSES_MAX: usize = 6;
