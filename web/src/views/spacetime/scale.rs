//! The scale of the lanes: linear time, or event order. In event order, an interval with only gossip is folded into a
//! single step. Lost messages are never folded.

use std::collections::BTreeMap;

use quorate_core::event::EventKind;
use quorate_core::id::Key;
use quorate_core::time::Time;

use crate::model::Model;
use crate::model::camera::Axis;
use crate::model::filter::Family;
use crate::model::trace::shown_kind;

/// Number of event times shown in event order without zoom.
const MOMENTS: f64 = 60.0;
/// Maximum number of event times shown at any zoom.
const MOMENTS_MAX: f64 = 20_000.0;
/// Maximum number of event times scanned for each one shown. An idle cluster has only gossip, which is folded, so the
/// scan needs a bound.
const LOOKED_AT: f64 = 16.0;
/// Minimum number of event times in a fold.
const FOLDED_MIN: usize = 3;

/// The scale of the lanes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Scale {
    /// Linear time.
    Time {
        /// The start of the visible range.
        start: Time,
        /// The end of the visible range.
        end: Time,
    },
    /// Event times in order, evenly spaced.
    Order {
        /// The event times.
        moments: Vec<Time>,
        /// The folded intervals, each between two adjacent event times.
        quiet: Vec<Quiet>,
    },
}

/// An interval with only gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quiet {
    /// The start.
    pub(crate) since: Time,
    /// The end.
    pub(crate) until: Time,
}

impl Scale {
    /// Returns the scale that the model's camera selects at time `now`.
    #[must_use]
    pub(crate) fn of(model: &Model, now: Time) -> Self {
        let (start, end) = model.camera.window(now, model.playback.speed);
        match model.camera.axis {
            Axis::Time => Self::Time { start, end },
            Axis::Order => order(model, now),
        }
    }
}

/// Builds the scale from the most recent visible events. Gossip is folded unless there is a filter.
fn order(model: &Model, now: Time) -> Scale {
    let (camera, log) = (&model.camera, model.trace.log());
    let end = camera.end.unwrap_or(now).min(now);
    let wanted = (MOMENTS / camera.zoom).clamp(2.0, MOMENTS_MAX);
    let looked_at = (wanted * LOOKED_AT).min(MOMENTS_MAX);
    let (mut moments, mut unfolded) = (BTreeMap::new(), 0_u32);
    for (number, event) in log.between(model.playback.begin, end).rev() {
        if !model.diagram_shows_event(event, log.key(number)) {
            continue;
        }
        let only_gossip = moments.entry(event.at).or_insert(true);
        if *only_gossip && !(camera.filter.is_open() && is_gossip(&event.kind, log.key(number))) {
            (*only_gossip, unfolded) = (false, unfolded + 1);
        }
        if f64::from(unfolded) >= wanted || moments.len() as f64 >= looked_at {
            break;
        }
    }
    if camera.end.is_none() {
        moments.insert(now, false);
    }
    fold(moments)
}

/// Returns whether an event is the sending or delivery of gossip.
fn is_gossip(kind: &EventKind, key: Option<&Key>) -> bool {
    matches!(kind, EventKind::Sent { message, .. } | EventKind::Delivered { message, .. }
        if Family::is_background(shown_kind(*message, key)))
}

/// Builds an event-order scale. `true` marks a time with only gossip.
fn fold(moments: BTreeMap<Time, bool>) -> Scale {
    let all: Vec<_> = moments.into_iter().collect();
    let (mut moments, mut quiet) = (Vec::new(), Vec::new());
    for run in all.chunk_by(|(_, before), (_, after)| *before && *after) {
        match run {
            [(since, _), .., (until, _)] if run.len() >= FOLDED_MIN => {
                moments.extend([*since, *until]);
                quiet.push(Quiet { since: *since, until: *until });
            }
            _ => moments.extend(run.iter().map(|(at, _)| *at)),
        }
    }
    Scale::Order { moments, quiet }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, event, node};
    use crate::model::camera::Change;
    use crate::views::testing::model_with;
    use quorate_core::event::{Event, MessageKind};
    use quorate_sim::player::Speed;

    const NOW: Time = Time::from_ms(10_000);

    fn model(events: impl Iterator<Item = Event>) -> Model {
        let mut model = model_with(cluster(2), events.collect());
        model.camera.apply(Change::Axis(Axis::Order), NOW, Speed::Hundredth);
        model
    }

    #[test]
    fn the_order_axis_shows_the_most_recent_events() {
        let crashed = |number| event(number, None, u64::from(number) * 7 / 2, "A", EventKind::Crashed);
        let mut model = model((1..=100).map(crashed));
        let Scale::Order { moments, .. } = Scale::of(&model, NOW) else { panic!("by order") };
        assert_eq!((moments.len(), moments.last()), (61, Some(&NOW)));
        model.camera.apply(Change::Filter("nothing:such".into()), NOW, Speed::Hundredth);
        assert_eq!(Scale::of(&model, NOW), Scale::Order { moments: vec![NOW], quiet: vec![] });
    }

    #[test]
    fn an_idle_cluster_is_not_scanned_from_its_beginning() {
        let gossip = || EventKind::Delivered { from: node("B"), message: MessageKind::Gossip };
        let model = model((1..=5_000).map(|number| event(number, None, u64::from(number), "A", gossip())));
        let Scale::Order { quiet, .. } = Scale::of(&model, NOW) else { panic!("by order") };
        assert_eq!(quiet, [Quiet { since: Time::from_ms(5_000 - 60 * 16 + 1), until: Time::from_ms(5_000) }]);
    }

    #[test]
    fn only_intervals_of_pure_gossip_are_folded() {
        for (moments, left, folded) in [
            ("", vec![], vec![]),
            ("!!!", vec![0, 1, 2], vec![]),
            ("!..!", vec![0, 1, 2, 3], vec![]),
            ("!...!", vec![0, 1, 3, 4], vec![(1, 3)]),
            ("....!!...", vec![0, 3, 4, 5, 6, 8], vec![(0, 3), (6, 8)]),
        ] {
            let at = |index: u64| Time::from_ms(index);
            let each = (0..).zip(moments.chars()).map(|(index, sign)| (at(index), sign == '.')).collect();
            let folded = folded.into_iter().map(|(since, until)| Quiet { since: at(since), until: at(until) });
            let wanted = Scale::Order { moments: left.into_iter().map(at).collect(), quiet: folded.collect() };
            assert_eq!(fold(each), wanted, "{moments}");
        }
    }
}
