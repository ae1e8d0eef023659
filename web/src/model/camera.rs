//! The camera of the space-time diagram: its time window, axis, filter and focus. Pure: the UI applies changes, and the
//! diagram reads the result.

use std::time::Duration;

use quorate_core::time::Time;
use quorate_sim::player::Speed;

use super::Selection;
use super::filter::Filter;

/// The real time shown before now at zoom 1.
const LOOK_BACK: Duration = Duration::from_millis(4_200);
/// The real time shown after now at zoom 1.
const LOOK_AHEAD: Duration = Duration::from_millis(700);
/// The minimum and maximum zoom.
const ZOOM: (f64, f64) = (1e-4, 1e4);

/// The axis along the lanes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Axis {
    /// Simulated time: an arrow's slope shows its latency.
    #[default]
    Time,
    /// Event order: moments are evenly spaced, regardless of the time between them.
    Order,
}

/// The camera.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Camera {
    /// The axis along the lanes.
    pub(crate) axis: Axis,
    /// The zoom factor. At 1 the window suits the playback speed; larger values zoom in.
    pub(crate) zoom: f64,
    /// The end of the window; `None` while the camera follows the clock.
    pub(crate) end: Option<Time>,
    /// The filter for messages and events.
    pub(crate) filter: Filter,
    /// The item under the pointer or with keyboard focus.
    pub(crate) focus: Option<Selection>,
    /// The number of changes so far.
    pub(crate) changes: u64,
}

impl Default for Camera {
    fn default() -> Self {
        let filter = Filter::default();
        Self { axis: Axis::default(), zoom: 1.0, end: None, filter, focus: None, changes: 0 }
    }
}

/// A user's change to the camera.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// Sets the axis.
    Axis(Axis),
    /// Zooms by a factor around an anchor, given as a fraction of the window.
    Zoom(f64, f64),
    /// Pans by a fraction of the window; positive is later.
    Pan(f64),
    /// Follows the clock again and resets the zoom.
    Follow,
    /// Sets the filter text.
    Filter(String),
    /// Sets the focus, or clears it with `None`.
    Focus(Option<Selection>),
    /// Sets the focus and brings its time into view.
    GoTo(Selection, Time),
    /// Shows this time range, on the time axis.
    Stretch(Time, Time),
}

impl Camera {
    /// Applies a change.
    pub(crate) fn apply(&mut self, change: Change, now: Time, speed: Speed) {
        self.changes += 1;
        let (start, end) = self.window(now, speed);
        let width = end.since(start);
        match change {
            Change::Axis(axis) => self.axis = axis,
            Change::Zoom(by, at) => {
                let zoom = (self.zoom * by).clamp(ZOOM.0, ZOOM.1);
                if self.end.is_some() && self.axis == Axis::Time {
                    let kept = start + width.mul_f64(at.clamp(0.0, 1.0));
                    let after = width.mul_f64((1.0 - at.clamp(0.0, 1.0)) * self.zoom / zoom);
                    self.end = Some(kept + after);
                }
                self.zoom = zoom;
            }
            Change::Pan(share) => {
                let to = shifted(end, width.mul_f64(share.abs()), share > 0.0);
                // Panning back to now resumes following the clock. Never pan before the start of the run.
                let ahead = speed.cluster_time(LOOK_AHEAD).div_f64(self.zoom);
                self.end = (to < now + ahead).then(|| to.max(Time::ZERO + width));
            }
            Change::Follow => (self.end, self.zoom) = (None, 1.0),
            Change::Filter(text) => self.filter = Filter::read(&text),
            Change::Focus(focus) => self.focus = focus,
            Change::GoTo(focus, at) => {
                self.focus = Some(focus);
                if at < start || at > end {
                    self.end = Some((at + width.div_f64(2.0)).max(Time::ZERO + width));
                }
            }
            Change::Stretch(from, to) => {
                let margin = to.since(from).mul_f64(0.05).max(Duration::from_nanos(1));
                let wanted = to.since(from) + margin * 2;
                let zoom = self.zoom * width.as_secs_f64() / wanted.as_secs_f64();
                (self.axis, self.end, self.zoom) = (Axis::Time, Some(to + margin), zoom.clamp(ZOOM.0, ZOOM.1));
            }
        }
    }

    /// Returns the start and end of the window on the time axis.
    #[must_use]
    pub(crate) fn window(&self, now: Time, speed: Speed) -> (Time, Time) {
        let zoomed = |screen| speed.cluster_time(screen).div_f64(self.zoom).max(Duration::from_nanos(100));
        let (back, ahead) = (zoomed(LOOK_BACK), zoomed(LOOK_AHEAD));
        match self.end {
            None => (shifted(now, back, false), shifted(now, back, false) + back + ahead),
            Some(end) => (shifted(end, back + ahead, false), end),
        }
    }
}

fn shifted(at: Time, by: Duration, later: bool) -> Time {
    let by = u64::try_from(by.as_nanos()).unwrap_or(u64::MAX);
    Time(if later { at.0.saturating_add(by) } else { at.0.saturating_sub(by) })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPEED: Speed = Speed::Hundredth;
    const NOW: Time = Time::from_ms(10_000);

    fn window_ms(camera: &Camera) -> (f64, f64) {
        let (start, end) = camera.window(NOW, SPEED);
        (start.0 as f64 / 1e6, end.0 as f64 / 1e6)
    }

    fn changed(changes: impl IntoIterator<Item = Change>) -> Camera {
        let mut camera = Camera::default();
        changes.into_iter().for_each(|change| camera.apply(change, NOW, SPEED));
        camera
    }

    #[test]
    fn panning_back_stops_following_the_clock_and_returning_resumes_it() {
        assert_eq!(window_ms(&changed([])), (9_958.0, 10_007.0));
        let back = changed([Change::Pan(-1.0)]);
        assert_eq!(window_ms(&back), (9_909.0, 9_958.0));
        assert_eq!(changed([Change::Pan(-1.0), Change::Pan(1.0)]).end, None);
        assert_eq!(
            changed([Change::Pan(-1.0), Change::Zoom(2.0, 0.5), Change::Follow]),
            Camera { changes: 3, ..Camera::default() }
        );
    }

    #[test]
    fn zoom_is_anchored_at_the_pointer() {
        let before = window_ms(&changed([Change::Pan(-1.0)]));
        let after = window_ms(&changed([Change::Pan(-1.0), Change::Zoom(2.0, 0.25)]));
        let at = |window: (f64, f64)| window.0 + 0.25 * (window.1 - window.0);
        assert!((at(before) - at(after)).abs() < 1e-3, "{before:?}, {after:?}");
        assert!(((before.1 - before.0) / (after.1 - after.0) - 2.0).abs() < 1e-6);
    }

    #[test]
    fn pan_and_zoom_are_clamped() {
        let camera = changed([Change::Pan(-1e9)]);
        assert_eq!(window_ms(&camera).0, 0.0);
        assert_eq!(changed([Change::Zoom(1e30, 0.0)]).zoom, ZOOM.1);
    }

    #[test]
    fn focusing_brings_the_item_into_view() {
        let selection = Selection::Nothing;
        let camera = changed([Change::GoTo(selection.clone(), Time::from_ms(5_000))]);
        let (start, end) = window_ms(&camera);
        assert!(start < 5_000.0 && 5_000.0 < end);
        assert_eq!(changed([Change::GoTo(selection, Time::from_ms(9_990))]).end, None, "it is already in view");
    }

    #[test]
    fn a_range_is_shown_on_the_time_axis_with_a_margin() {
        let [from, to] = [5_000, 5_100].map(Time::from_ms);
        let camera = changed([Change::Axis(Axis::Order), Change::Stretch(from, to)]);
        let (start, end) = window_ms(&camera);
        assert_eq!((camera.axis, start.round(), end.round()), (Axis::Time, 4_995.0, 5_105.0));
    }
}
