//! Explains why a read found nothing, or found a value after its expiry time. The coordinator checks expiry against its
//! own clock, which may be skewed.

use std::time::Duration;

use quorate_core::event::OperationKind;
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{AbsenceView, ExpiryView, OperationView, OutcomeView};

use super::{Explanation, Sign, Step};
use crate::model::Model;
use crate::text::format;

/// Explains why a read found nothing.
#[must_use]
pub(crate) fn absent(model: &Model, read: &OperationView) -> Option<Explanation> {
    let (by, key) = (coordinator(read), &read.key);
    let answer = match (read.absence?, read.deadline) {
        (AbsenceView::Ended, Some(deadline)) => explain_expiry(by, deadline),
        (AbsenceView::Unknown, _) => {
            format!("No responding node had a version of {key}: it was never written, or was garbage-collected.")
        }
        (AbsenceView::Deleted | AbsenceView::Ended, _) => match last_write(model, read) {
            Some(write) if write.operation == OperationKind::Delete => {
                let before = format::duration(read.started_at.since(write.started_at));
                format!("{} had deleted it {before} earlier.", write.client)
            }
            _ => "It had been deleted.".into(),
        },
    };
    Some(Explanation::new(format!("Why did {} find nothing?", read.client), answer, steps(model, read)))
}

/// Explains why a read found a value that had expired by the true time.
#[must_use]
pub(crate) fn late(model: &Model, read: &OperationView) -> Option<Explanation> {
    let deadline = read.deadline.filter(|deadline| deadline.deadline_ms <= true_ms(*deadline))?;
    let is_found = matches!(&read.outcome, Some(OutcomeView::Found(values)) if !values.is_empty());
    is_found.then(|| {
        let (by, off) = (coordinator(read), off(deadline));
        let left = between(deadline.clock_ms, deadline.deadline_ms);
        let answer = format!("By the clock of {by}, which was {off}, the value had {left} left.");
        Explanation::new(format!("Why did {} still find it?", read.client), answer, steps(model, read))
    })
}

/// Returns the node whose clock decided.
fn coordinator(read: &OperationView) -> &NodeId {
    read.coordinator.as_ref().unwrap_or(&read.node)
}

fn explain_expiry(by: &NodeId, deadline: ExpiryView) -> String {
    let ExpiryView { deadline_ms, clock_ms, clock_ahead_ms } = deadline;
    if clock_ms < deadline_ms {
        let left = between(clock_ms, deadline_ms);
        return format!(
            "It had {left} left by the clock of {by}, but the clocks of all its owners had passed its expiry time."
        );
    }
    let answer = format!("The value had expired {} earlier, by the clock of {by}.", between(deadline_ms, clock_ms));
    let true_ms = true_ms(deadline);
    let truth = match (clock_ahead_ms, deadline_ms > true_ms) {
        (0, _) => return answer,
        (_, true) => format!("the value had {} left", between(true_ms, deadline_ms)),
        (_, false) => format!("it had expired {} earlier", between(deadline_ms, true_ms)),
    };
    format!("{answer} That clock was {}: by the true time, {truth}.", off(deadline))
}

/// Returns the true wall-clock time of the response.
const fn true_ms(deadline: ExpiryView) -> u64 {
    deadline.clock_ms.saturating_add_signed(deadline.clock_ahead_ms.saturating_neg())
}

fn between(from_ms: u64, to_ms: u64) -> String {
    format::duration(Duration::from_millis(to_ms.saturating_sub(from_ms)))
}

/// Formats a clock's skew: `5.0 s ahead`.
fn off(deadline: ExpiryView) -> String {
    let by = format::duration(Duration::from_millis(deadline.clock_ahead_ms.unsigned_abs()));
    if deadline.clock_ahead_ms < 0 { format!("{by} behind") } else { format!("{by} ahead") }
}

/// Returns the last write or delete that was acknowledged before a read began.
fn last_write<'a>(model: &'a Model, read: &OperationView) -> Option<&'a OperationView> {
    let is_before = |write: &&OperationView| {
        write.shares_key(read)
            && write.outcome == Some(OutcomeView::Written)
            && write.ended_at.is_some_and(|ended| ended <= read.started_at)
    };
    model.operations.values().filter(is_before).max_by_key(|write| write.started_at)
}

/// Lists the write, its expiry by the coordinator's clock, and the read.
fn steps(model: &Model, read: &OperationView) -> Vec<Step> {
    let by = coordinator(read);
    let describe = |write: &OperationView| match &write.value {
        Some(change) if write.is_change => format!("{} changed it: {}.", write.client, format::short(change, 40)),
        Some(value) => format!("{} wrote {}.", write.client, format::short(value, 40)),
        None => format!("{} deleted it.", write.client),
    };
    let write = last_write(model, read).map(|write| Step::request(write, describe(write)));
    let passed = read.deadline.zip(read.ended_at).and_then(|(deadline, responded)| {
        let ago = Duration::from_millis(deadline.clock_ms.checked_sub(deadline.deadline_ms)?);
        let at = Time(responded.0.saturating_sub(u64::try_from(ago.as_nanos()).unwrap_or(u64::MAX)));
        Some(Step { at, sign: Sign::Plain, text: format!("The value expired, by the clock of {by}."), event: None })
    });
    let request = Step::request(read, format!("{} read it, and {by} responded.", read.client));
    write.into_iter().chain(passed).chain([request]).collect()
}
