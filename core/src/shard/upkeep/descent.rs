//! The initiator's side of one anti-entropy exchange: what remains to be compared, and the next request.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::compare::{group, list};
use crate::event::EventId;
use crate::hash::{Position, Slice};
use crate::id::{NodeId, RequestId};
use crate::limits;
use crate::merkle::{Arcs, LISTED_AT_ONCE, TreeNode};
use crate::message::{Difference, Entry, Finding, Listing, NodeDigests, Question};
use crate::ring::Span;
use crate::shard::store::Context;
use crate::sorted::SortedMap;
use crate::storage::{Storage, StorageError};
use crate::time::Time;

/// The longest wait for a late response that is not known to be lost.
const LATE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// An exchange in progress.
#[derive(Clone, Debug)]
pub(super) struct Exchange {
    pub(super) slice: Slice,
    pub(super) arcs: Arc<SortedMap<NodeId, Arcs>>,
    pub(super) request: RequestId,
    pub(super) asked: Awaiting,
    pub(super) sent_at: Time,
    pub(super) due: Time,
    /// True if the next request waits for rows.
    pub(super) is_loading: bool,
    pub(super) cause: Option<EventId>,
    /// Tree nodes that differ and still have to be searched.
    pub(super) nodes: BTreeSet<TreeNode>,
    /// Ranges whose entries still have to be listed, as first and last position.
    pub(super) spans: BTreeMap<Position, Position>,
    /// Positions that differed in the first comparison.
    pub(super) found: VecDeque<Difference>,
    /// The number of keys that still differed on the recheck.
    pub(super) differing: u32,
}

/// The response or timer that an exchange is waiting for.
#[derive(Clone, Debug)]
pub(super) enum Awaiting {
    Root,
    Below(Vec<TreeNode>),
    /// The differing entries in these ranges.
    Entries(Vec<Span>),
    /// The end of the delay before the recheck.
    RecheckDelay,
    Again(Vec<Difference>),
    /// The arrival of large objects.
    Pushes,
}

/// The next step of an exchange.
pub(super) enum Next {
    Ask(Question, Awaiting),
    Wait,
    /// Retry once the rows are loaded.
    Load,
    Done,
}

impl Exchange {
    /// Prefetches what the next step of the descent reads.
    fn prefetch<S: Storage>(&self, context: &Context<S>, arcs: &Arcs) {
        if self.nodes.is_empty() {
            let spans = self.spans.iter().map(|(first, last)| Span { first: *first, last: *last });
            let shared = spans.filter(|span| arcs.within(*span).next().is_some()).take(limits::EXCHANGE_NODES_MAX);
            context.prefetch_spans(self.slice, shared.flat_map(|span| arcs.within(span)), limits::STEP_ROWS_MAX);
        } else {
            context.prefetch_sums(self.slice, arcs);
        }
    }

    pub(super) fn may_get_response<S: Storage>(&self, context: &mut Context<S>, peer: &NodeId) -> bool {
        !matches!(self.asked, Awaiting::Root)
            && context.effects.now.since(self.sent_at) < LATE_RESPONSE_TIMEOUT
            && !context.is_request_lost(peer, self.slice, self.sent_at)
    }

    /// Records the peer's response. Fails if it does not match the request.
    pub(super) fn take(&mut self, finding: &Finding) -> Result<(), &'static str> {
        match (core::mem::replace(&mut self.asked, Awaiting::Root), finding) {
            (Awaiting::Root, Finding::Root { same }) => {
                if !same {
                    self.nodes.insert(TreeNode::ROOT);
                }
                Ok(())
            }
            (Awaiting::Below(nodes), Finding::Below(bits)) if nodes.len() == bits.len() => {
                for (node, bits) in nodes.into_iter().zip(bits) {
                    let differing = node.children().zip(0..).filter(|(_, place)| bits & (1 << place) != 0);
                    self.nodes.extend(differing.map(|(child, _): (TreeNode, u32)| child));
                }
                Ok(())
            }
            (Awaiting::Entries(spans), Finding::Entries { differing, upto }) => {
                self.take_entries(&spans, differing, *upto)
            }
            _ => Err("the response does not match the request"),
        }
    }

    fn take_entries(
        &mut self,
        spans: &[Span],
        differing: &[Difference],
        upto: Option<Position>,
    ) -> Result<(), &'static str> {
        let first = spans.first().expect("a request has at least one range").first;
        let looked_upto = upto.unwrap_or(Position::MAX);
        if looked_upto < first {
            return Err("the response covers none of the requested ranges");
        }
        for span in spans.iter().filter(|span| span.last > looked_upto) {
            self.spans.insert(span.first.max(looked_upto.next()), span.last);
        }
        let asked = |at: Position| spans.iter().any(|span| span.first <= at && at <= span.last);
        let known = differing.iter().filter(|found| asked(found.at) && found.asker != found.answerer);
        self.found.extend(known.copied());
        Ok(())
    }
}

pub(super) fn next_step<S: Storage>(
    context: &mut Context<S>,
    exchange: &mut Exchange,
    arcs: &Arcs,
) -> Result<Next, StorageError> {
    if matches!(exchange.asked, Awaiting::RecheckDelay | Awaiting::Again(_) | Awaiting::Pushes)
        && !exchange.found.is_empty()
    {
        if !context.is_loaded(|| context.prefetch_positions(exchange.found.iter().map(|found| found.at))) {
            return Ok(Next::Load);
        }
        let again = unchanged_differences(context, exchange)?;
        if !again.is_empty() {
            let entries = again.iter().map(|found| Entry { at: found.at, digest: found.answerer }).collect();
            return Ok(Next::Ask(Question::Again(entries), Awaiting::Again(again)));
        }
    }
    loop {
        let searched = exchange.nodes.is_empty() && exchange.spans.is_empty();
        if exchange.found.len() >= limits::EXCHANGE_KEYS_MAX || searched && !exchange.found.is_empty() {
            return Ok(Next::Wait);
        }
        if !context.is_loaded(|| exchange.prefetch(context, arcs)) {
            return Ok(Next::Load);
        }
        if !exchange.nodes.is_empty() {
            let nodes = digests_below(context, exchange, arcs)?;
            if !nodes.is_empty() {
                let asked = nodes.iter().map(|node| node.node).collect();
                return Ok(Next::Ask(Question::Below(nodes), Awaiting::Below(asked)));
            }
        } else if !exchange.spans.is_empty() {
            let listings = listings(context, exchange, arcs)?;
            if !listings.is_empty() {
                let asked = listings.iter().map(Listing::span).collect();
                return Ok(Next::Ask(Question::Entries(listings), Awaiting::Entries(asked)));
            }
        } else {
            return Ok(Next::Done);
        }
    }
}

/// Returns differences that are still unchanged locally, limited to as many as one response can carry objects for.
fn unchanged_differences<S: Storage>(
    context: &mut Context<S>,
    exchange: &mut Exchange,
) -> Result<Vec<Difference>, StorageError> {
    let budget = usize::try_from(limits::PAGE_BYTES_MAX).expect("a page fits memory");
    let (mut bytes, mut again) = (0, Vec::new());
    for _ in 0..limits::STEP_WRITES_MAX {
        if bytes > budget {
            break;
        }
        let Some(found) = exchange.found.pop_front() else { break };
        let group = group(context, found.at)?;
        if group.digest == found.asker {
            bytes += group.bytes;
            again.push(found);
        }
    }
    // Positions in a message must be sorted. Differences can be out of order if the peer checked only some of them and
    // the rest were requeued.
    again.sort_unstable_by_key(|found| found.at);
    again.dedup_by_key(|found| found.at);
    Ok(again)
}

/// Returns the child digests of some differing nodes. A node with few entries is queued for listing instead.
fn digests_below<S: Storage>(
    context: &mut Context<S>,
    exchange: &mut Exchange,
    arcs: &Arcs,
) -> Result<Vec<NodeDigests>, StorageError> {
    let mut questions = Vec::new();
    while questions.len() < limits::EXCHANGE_NODES_MAX {
        let Some(node) = exchange.nodes.pop_first() else { break };
        let span = node.span(exchange.slice);
        if node.is_leaf() || context.tree(exchange.slice).tree().sum(node).count <= LISTED_AT_ONCE {
            exchange.spans.insert(span.first, span.last);
            continue;
        }
        let sums = context.sums_on(exchange.slice, arcs, node.children())?;
        let (mut occupied, mut digests) = (0_u16, Vec::new());
        for ((child, sum), bit) in node.children().zip(sums).zip(0_u32..) {
            match sum {
                Some(sum) if sum.is_empty() => {}
                Some(sum) => {
                    occupied |= 1 << bit;
                    digests.push(sum.digest());
                }
                // Summing this child would take too many reads in one step, so search it regardless.
                None => _ = exchange.nodes.insert(child),
            }
        }
        questions.push(NodeDigests { node, occupied, digests });
    }
    Ok(questions)
}

/// Lists as many entries as fit in one message.
fn listings<S: Storage>(
    context: &mut Context<S>,
    exchange: &mut Exchange,
    arcs: &Arcs,
) -> Result<Vec<Listing>, StorageError> {
    let mut listings = Vec::new();
    let mut rows_left = limits::STEP_ROWS_MAX;
    while rows_left > 0 && listings.len() < limits::EXCHANGE_NODES_MAX {
        let Some((first, last)) = exchange.spans.pop_first() else { break };
        if arcs.within(Span { first, last }).next().is_none() {
            continue;
        }
        let listed = list(context, exchange.slice, arcs, Span { first, last }, rows_left)?;
        rows_left = rows_left.saturating_sub(listed.rows);
        let upto = listed.upto.unwrap_or(last);
        listings.push(Listing { first, last: upto, entries: listed.entries });
        if upto < last {
            exchange.spans.insert(upto.next(), last);
            break;
        }
    }
    Ok(listings)
}
