//! The pacing of a demo's step, whose messages are known in advance: slow while they are in flight, fast in between.

use std::time::Duration;

use quorate_core::time::Time;

use crate::model::{Model, StageView, traffic};

/// The factor by which time is slowed, so that a typical message takes a second.
pub(super) const SLOW_MOTION: u32 = 200;
/// The most screen time for the messages of a step, and for its idle time.
const BUSY_MAX: Duration = Duration::from_millis(4_500);
const IDLE_MAX: Duration = Duration::from_millis(1_500);

/// A mapping from screen time to simulated time: consecutive segments.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Animation(Vec<Segment>);

#[derive(Clone, Copy, Debug, PartialEq)]
struct Segment {
    from: Time,
    length: Duration,
    is_busy: bool,
    end_ms: f64,
}

impl Animation {
    /// Paces an interval that the model has already seen.
    pub(crate) fn of(model: &Model, from: Time, to: Time) -> Self {
        let arrows = model.trace.arrows_between(from, to).filter(|arrow| traffic::is_followed(arrow.kind, model.stage));
        let mut flights: Vec<_> = arrows.filter_map(|arrow| Some((arrow.sent_at, arrow.end.at()?))).collect();
        // Heartbeats are not traced. The latest on each link stands for them all.
        let raft = model.view.raft_activity.iter().filter(|_| model.stage == StageView::Raft);
        flights.extend(raft.flat_map(|raft| &raft.appends).map(|append| (append.sent_at, append.due_at)));
        flights.sort_unstable();
        let (mut segments, mut at, mut totals) = (Vec::new(), from, [Duration::from_nanos(1); 2]);
        let ends = flights.into_iter().flat_map(|(sent, due)| [(sent, false), (due, true)]);
        for (end, is_busy) in ends.chain([(to, false)]) {
            let length = end.min(to).since(at);
            segments.push(Segment { from: at, length, is_busy, end_ms: 0.0 });
            totals[usize::from(is_busy)] += length;
            at = at + length;
        }
        let mut end_ms = 0.0;
        for segment in &mut segments {
            let (total, most) = if segment.is_busy { (totals[1], BUSY_MAX) } else { (totals[0], IDLE_MAX) };
            end_ms += (total * SLOW_MOTION).min(most).as_secs_f64() * 1_000.0 * segment.length.div_duration_f64(total);
            segment.end_ms = end_ms;
        }
        Self(segments)
    }

    /// Returns the screen time that it takes.
    pub(crate) fn duration_ms(&self) -> f64 {
        self.0.last().map_or(0.0, |last| last.end_ms)
    }

    /// Returns the simulated time to show.
    pub(crate) fn at(&self, elapsed_ms: f64) -> Time {
        let (mut start_ms, mut end) = (0.0, Time::ZERO);
        for Segment { from, length, end_ms, .. } in self.0.iter().copied() {
            if elapsed_ms < end_ms {
                return from + length.mul_f64(((elapsed_ms - start_ms) / (end_ms - start_ms)).max(0.0));
            }
            (start_ms, end) = (end_ms, from + length);
        }
        end
    }

    /// Returns the idle time that has been skipped so far, if it is worth a label.
    pub(crate) fn skipped(&self, elapsed_ms: f64) -> Option<Duration> {
        let idle = self.0.iter().filter(|segment| !segment.is_busy && segment.end_ms <= elapsed_ms);
        Some(idle.map(|segment| segment.length).sum()).filter(|sum| *sum >= Duration::from_secs(1))
    }
}
