//! The geometry of the space-time diagram: a lane for each client and node, with simulated time running to the right,
//! or downwards on a phone. Pure.

use quorate_core::time::Time;

use super::scale::{Quiet, Scale};
use crate::render::draw_list::Point;

/// Minimum lane spacing for labels, in pixels.
const LETTER_PITCH_MIN: f64 = 13.0;
/// Minimum spacing of axis ticks, in pixels.
const TICK_SPACING: f64 = 110.0;

/// The positions of the lanes and the time range that they show.
#[derive(Clone, Debug, PartialEq)]
pub struct Lanes {
    /// Size across the lanes and along them, in pixels.
    across: f64,
    along: f64,
    /// True if time runs downwards.
    pub(crate) downward: bool,
    /// The number of lanes.
    count: usize,
    /// The start of the visible range.
    pub(crate) start: Time,
    /// The current time.
    pub(crate) now: Time,
    /// The end of the visible range.
    pub(crate) end: Time,
    /// The times on the event-order axis; empty on the time axis.
    moments: Vec<Time>,
    /// The folded intervals of that axis, in order.
    quiet: Vec<Quiet>,
}

/// Position of the last event on the event-order axis, as a fraction of the length. The rest is for its label.
const LAST: f64 = 0.94;
/// Margins for the lane heads and the axis, in pixels.
const HEAD: f64 = 66.0;
const TAIL: f64 = 12.0;
const BEFORE_FIRST: f64 = 34.0;
const AFTER_LAST: f64 = 50.0;

impl Lanes {
    /// Lays out the lanes on a canvas of this size at time `now`.
    #[must_use]
    pub(crate) fn new(width: f64, height: f64, downward: bool, count: usize, now: Time, scale: Scale) -> Self {
        let (along, across) = if downward { (height, width) } else { (width, height) };
        let (start, end, moments, quiet) = match scale {
            Scale::Time { start, end } => (start, end, Vec::new(), Vec::new()),
            Scale::Order { moments, quiet } => {
                let first = moments.first().copied().unwrap_or(now);
                (first, moments.last().copied().unwrap_or(first), moments, quiet)
            }
        };
        Self { across, along, downward, count, start, now, end, moments, quiet }
    }

    /// Returns the lane spacing, in pixels.
    #[must_use]
    pub(crate) fn pitch(&self) -> f64 {
        let available = self.across - BEFORE_FIRST - AFTER_LAST;
        // A diagram that fills a page spreads out; one in a pane stays compact.
        let widest = if self.downward { 44.0 } else { ((self.across - 280.0) / 2.0).clamp(44.0, 120.0) };
        (available / (self.count.max(2) - 1) as f64).min(widest)
    }

    /// Returns whether the lanes are far enough apart for labels.
    #[must_use]
    pub(crate) fn is_lettered(&self) -> bool {
        self.pitch() >= LETTER_PITCH_MIN
    }

    /// Returns whether a time is within the visible range.
    pub(super) fn shows(&self, at: Time) -> bool {
        at >= self.start && at <= self.now.min(self.end)
    }

    /// Converts a time to an offset along the lanes.
    #[must_use]
    pub(crate) fn along(&self, at: Time) -> f64 {
        HEAD + self.share(at) * (self.along - HEAD - TAIL)
    }

    /// Converts an offset along the lanes to a time.
    #[must_use]
    pub(crate) fn moment(&self, along: f64) -> Time {
        let share = self.share_at(along);
        if self.moments.is_empty() {
            return self.start + self.end.since(self.start).mul_f64(share);
        }
        let nearest = (share / LAST * self.gaps()).round() as usize;
        self.moments.get(nearest).copied().unwrap_or(self.end)
    }

    /// Converts an offset along the lanes to a fraction of their length, from 0 to 1.
    #[must_use]
    pub(crate) fn share_at(&self, along: f64) -> f64 {
        ((along - HEAD) / (self.along - HEAD - TAIL).max(1.0)).clamp(0.0, 1.0)
    }

    /// Converts a time to a fraction of the length. Values outside 0 to 1 are not visible.
    fn share(&self, at: Time) -> f64 {
        if self.moments.is_empty() {
            let whole = self.end.since(self.start).as_secs_f64().max(1e-12);
            return (at.since(self.start).as_secs_f64() - self.start.since(at).as_secs_f64()) / whole;
        }
        // Interpolate linearly between two events.
        let after = self.moments.partition_point(|moment| *moment <= at);
        let Some(before) = self.moments[..after].last() else { return -0.05 };
        let Some(next) = self.moments.get(after) else { return if at > *before { 1.05 } else { LAST } };
        let part = at.since(*before).as_secs_f64() / next.since(*before).as_secs_f64().max(1e-12);
        ((after - 1) as f64 + part) / self.gaps() * LAST
    }

    fn gaps(&self) -> f64 {
        (self.moments.len().max(2) - 1) as f64
    }

    /// Returns whether events are evenly spaced, regardless of the time between them.
    #[must_use]
    pub(crate) const fn is_by_order(&self) -> bool {
        !self.moments.is_empty()
    }

    /// Returns the folded intervals, in order.
    #[must_use]
    pub(crate) fn quiet(&self) -> &[Quiet] {
        &self.quiet
    }

    /// Returns whether a time is in a folded interval.
    #[must_use]
    pub(crate) fn is_quiet(&self, at: Time) -> bool {
        let next = self.quiet.partition_point(|quiet| quiet.until < at);
        self.quiet.get(next).is_some_and(|quiet| quiet.since <= at)
    }

    /// Returns the spacing of events on the event-order axis, in pixels.
    #[must_use]
    pub(crate) fn event_spacing(&self) -> f64 {
        (self.along - HEAD - TAIL) * LAST / self.gaps()
    }

    /// Returns the length along the lanes, in pixels.
    #[must_use]
    pub(crate) const fn length(&self) -> f64 {
        self.along
    }

    /// Returns a point's offset along the lanes.
    #[must_use]
    pub(crate) const fn along_of(&self, at: Point) -> f64 {
        if self.downward { at.y } else { at.x }
    }

    /// Returns a lane's offset across the diagram. A fractional lane lies between two.
    #[must_use]
    pub(crate) fn across(&self, lane: f64) -> f64 {
        let used = self.pitch() * (self.count.max(1) - 1) as f64;
        let slack = (self.across - BEFORE_FIRST - AFTER_LAST - used).max(0.0);
        BEFORE_FIRST + slack / 2.0 + lane * self.pitch()
    }

    /// Returns the point of a time on a lane.
    #[must_use]
    pub(crate) fn place(&self, at: Time, lane: f64) -> Point {
        self.turned(self.along(at), self.across(lane))
    }

    /// Returns the position of a lane's head.
    #[must_use]
    pub(crate) fn head(&self, lane: f64) -> Point {
        self.turned(HEAD - 36.0, self.across(lane))
    }

    /// Converts offsets along and across the lanes to a point.
    #[must_use]
    pub(crate) fn turned(&self, along: f64, across: f64) -> Point {
        if self.downward { Point::new(across, along) } else { Point::new(along, across) }
    }

    /// Returns the offsets across of both edges, slightly beyond the outermost lanes.
    #[must_use]
    pub(crate) fn edges(&self) -> (f64, f64) {
        (self.across(0.0) - 14.0, self.across((self.count.max(1) - 1) as f64) + 14.0)
    }

    /// Returns the offset at which the lanes end.
    #[must_use]
    pub(crate) fn far_edge(&self) -> f64 {
        self.along - TAIL
    }

    /// Returns the times of the axis ticks.
    #[must_use]
    pub(crate) fn ticks(&self) -> Vec<Time> {
        let available = ((self.along - HEAD - TAIL) / TICK_SPACING).max(1.0);
        if self.is_by_order() {
            let each = (self.moments.len() as f64 / available).ceil().max(1.0);
            return self.moments.iter().copied().step_by(each as usize).collect();
        }
        let duration = self.end.since(self.start).as_nanos();
        let wanted = u64::try_from(duration).unwrap_or(u64::MAX) as f64 / available;
        let step = round_step(wanted);
        let first = self.start.0.div_ceil(step);
        (first..).map(|index| Time(index.saturating_mul(step))).take_while(|at| *at <= self.end).take(100).collect()
    }
}

/// Rounds `wanted` nanoseconds up to 1, 2 or 5 times a power of ten.
fn round_step(wanted: f64) -> u64 {
    let mut steps = (0..20).flat_map(|exponent| [1, 2, 5].map(|digit| 10_u64.pow(exponent).saturating_mul(digit)));
    steps.find(|step| *step as f64 >= wanted).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::camera::Camera;
    use proptest::prelude::*;
    use quorate_sim::player::Speed;

    fn lanes(width: f64, height: f64, downward: bool, count: usize, now: Time, speed: Speed) -> Lanes {
        let (start, end) = Camera::default().window(now, speed);
        Lanes::new(width, height, downward, count, now, Scale::Time { start, end })
    }

    #[test]
    fn the_order_axis_spaces_events_evenly_and_is_monotonic() {
        let moments: Vec<_> = [1, 2, 1_000, 1_001, 90_000].map(Time::from_ms).to_vec();
        let by_order = Scale::Order { moments: moments.clone(), quiet: Vec::new() };
        let lanes = Lanes::new(816.0, 296.0, false, 3, Time::from_ms(90_000), by_order);
        let places: Vec<_> = moments.iter().map(|at| lanes.along(*at)).collect();
        let gaps: Vec<_> = places.windows(2).map(|pair| pair[1] - pair[0]).collect();
        assert!(gaps.iter().all(|gap| (gap - gaps[0]).abs() < 1e-6), "{gaps:?}");
        let between = lanes.along(Time::from_ms(500));
        assert!(places[1] < between && between < places[2]);
        assert!(lanes.along(Time::ZERO) < places[0] && lanes.along(Time::from_ms(99_000)) > places[4]);
        for (at, place) in moments.iter().zip(&places) {
            assert_eq!(lanes.moment(*place), *at);
        }
        assert_eq!(lanes.ticks().first(), Some(&moments[0]));
    }

    #[test]
    fn a_folded_interval_is_one_step_wide() {
        let [first, since, until, last] = [1, 10, 90, 91].map(Time::from_ms);
        let scale = Scale::Order { moments: vec![first, since, until, last], quiet: vec![Quiet { since, until }] };
        let lanes = Lanes::new(816.0, 296.0, false, 3, last, scale);
        assert!((lanes.along(until) - lanes.along(since) - lanes.event_spacing()).abs() < 1e-6);
        assert_eq!([9, 10, 90, 91].map(|ms| lanes.is_quiet(Time::from_ms(ms))), [false, true, true, false]);
    }

    #[test]
    fn time_and_position_round_trip() {
        let lanes = lanes(816.0, 296.0, false, 8, Time::from_ms(10_000), Speed::Hundredth);
        for ms in [9_960, 9_980, 10_000] {
            let found = lanes.moment(lanes.along(Time::from_ms(ms)));
            assert!(found.0.abs_diff(Time::from_ms(ms).0) < 1_000, "{found:?}");
        }
    }

    #[test]
    fn slow_motion_shows_milliseconds_and_a_fast_run_shows_minutes() {
        for (speed, shown_ms) in
            [(Speed::Thousandth, 4), (Speed::Hundredth, 49), (Speed::Real, 4_900), (Speed::Hundred, 490_000)]
        {
            let lanes = lanes(816.0, 296.0, false, 8, Time::from_ms(10_000_000), speed);
            assert_eq!(lanes.end.since(lanes.start).as_millis(), shown_ms, "{speed:?}");
            assert!((2..=8).contains(&lanes.ticks().len()), "{speed:?}: {:?}", lanes.ticks());
        }
    }

    #[test]
    fn steps_of_the_axis_are_round() {
        for (wanted, step) in [(0.5, 1), (1.0, 1), (1.5, 2), (3.0, 5), (7_000.0, 10_000), (1.9e9, 2_000_000_000)] {
            assert_eq!(round_step(wanted), step);
        }
    }

    #[test]
    fn time_runs_downwards_on_a_phone() {
        let now = Time::from_ms(2_400);
        let wide = lanes(816.0, 296.0, false, 7, now, Speed::Hundredth);
        let phone = lanes(296.0, 816.0, true, 7, now, Speed::Hundredth);
        let (right, down) = (wide.place(now, 2.0), phone.place(now, 2.0));
        assert_eq!((right.x, right.y), (down.y, down.x));
    }

    proptest! {
        #[test]
        fn now_and_every_lane_are_on_the_canvas(
            width in 300.0..2_000.0_f64, height in 200.0..900.0_f64, downward: bool, count in 1_usize..70, now_ms in 0_u64..10_000_000,
        ) {
            let now = Time::from_ms(now_ms);
            let lanes = lanes(width, height, downward, count, now, Speed::Hundredth);
            for lane in 0..count {
                let place = lanes.place(now, lane as f64);
                prop_assert!(place.x >= 0.0 && place.x <= width && place.y >= 0.0 && place.y <= height, "{place:?}");
            }
        }
    }
}
