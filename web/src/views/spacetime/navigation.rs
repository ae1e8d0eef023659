//! Keyboard navigation between events: along a lane, across lanes, to a cause or effect, or through search results.
//! Pure; the focus stays where there is no target.

use quorate_core::event::{Event, EventKind};
use quorate_core::time::Time;

use super::highlight;
use super::positions::LaneMap;
use crate::model::{Model, Selection};

/// A direction of navigation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    /// The previous event on the same lane.
    Earlier,
    /// The next event on the same lane.
    Later,
    /// The nearest event of a lane above.
    Up,
    /// The nearest event of a lane below.
    Down,
    /// The cause.
    Cause,
    /// The first effect.
    Effect,
    /// The previous visible event on any lane.
    Before,
    /// The next visible event on any lane.
    After,
}

/// Returns the target event and its time.
#[must_use]
pub(crate) fn from_focus(model: &Model, now: Time, direction: Direction) -> Option<(Selection, Time)> {
    let log = model.trace.log();
    let arrived = |event: &Event| (Selection::Event(event.id), event.at);
    let focus = model.camera.focus.as_ref().unwrap_or(&model.selection);
    let here = highlight::event_of(model, focus).and_then(|id| log.number(id));
    let Some(here) = here else {
        return shown(model, Time::ZERO, now).next_back().map(|(_, event)| arrived(event));
    };
    let event = log.get(here)?;
    let mut earlier = shown(model, Time::ZERO, event.at).filter_map(|(at, other)| (at < here).then_some(other));
    let mut later = shown(model, event.at, now).filter_map(|(at, other)| (at > here).then_some(other));
    let found = match direction {
        Direction::Cause => log.cause(here).and_then(|cause| log.get(cause)),
        Direction::Effect => log.effects(here).last().and_then(|effect| log.get(effect)),
        Direction::Earlier => earlier.rfind(|other| other.node == event.node),
        Direction::Later => later.find(|other| other.node == event.node),
        Direction::Before => earlier.next_back(),
        Direction::After => later.next(),
        Direction::Up | Direction::Down => beside(model, now, event, direction == Direction::Down),
    };
    found.map(arrived)
}

/// Returns the events that pass the filter.
fn shown(model: &Model, from: Time, to: Time) -> impl DoubleEndedIterator<Item = (u64, &Event)> {
    let log = model.trace.log();
    log.between(from, to).filter(move |(number, event)| model.diagram_shows_event(event, log.key(*number)))
}

/// Returns the nearest event in time on the next lane above or below that has any.
fn beside<'a>(model: &'a Model, now: Time, event: &Event, below: bool) -> Option<&'a Event> {
    let cast = LaneMap::new(model);
    let lane = cast.node(&event.node)?;
    // Distant events are not useful neighbours, so search only the visible range.
    let (start, end) = model.camera.window(now, model.playback.speed);
    let candidates = shown(model, start.min(event.at), end.max(event.at).min(now)).filter_map(|(_, other)| {
        let other_lane = cast.node(&other.node)?;
        let lanes = if below { other_lane - lane } else { lane - other_lane };
        let apart = event.at.since(other.at).max(other.at.since(event.at));
        (lanes > 0.5).then_some((lanes.round() as i64, apart, other))
    });
    candidates.min_by_key(|(lanes, apart, _)| (*lanes, *apart)).map(|(_, _, event)| event)
}

/// Returns whether an event is more than routine traffic or vote counting, so that event lists show it first.
#[must_use]
pub(crate) const fn is_notable(kind: &EventKind) -> bool {
    !matches!(kind, EventKind::Sent { .. } | EventKind::Delivered { .. } | EventKind::VoteCounted { .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, event, key, node};
    use crate::model::camera::Change;
    use crate::views::testing::model_with;
    use quorate_core::event::MessageKind;
    use quorate_sim::player::Speed;

    const NOW: Time = Time::from_ms(2_400);

    fn model() -> Model {
        let sent = EventKind::Sent { to: node("C"), message: MessageKind::Write, key: Some(key("cart")) };
        let delivered = EventKind::Delivered { from: node("A"), message: MessageKind::Write };
        let events = vec![
            event(1, None, 2_380, "A", EventKind::Stored { key: key("cart") }),
            event(2, Some(1), 2_381, "A", sent),
            event(3, None, 2_382, "B", EventKind::Crashed),
            event(4, Some(2), 2_385, "C", delivered),
            event(5, Some(4), 2_386, "C", EventKind::Stored { key: key("cart") }),
        ];
        model_with(cluster(3), events)
    }

    fn walk(model: &mut Model, directions: &[Direction]) -> u32 {
        for direction in directions {
            if let Some((selection, at)) = from_focus(model, NOW, *direction) {
                model.camera.apply(Change::GoTo(selection, at), NOW, Speed::Hundredth);
            }
        }
        match model.camera.focus {
            Some(Selection::Event(id)) => id.number,
            _ => 0,
        }
    }

    #[test]
    fn navigation_starts_at_the_newest_event_and_follows_lanes_and_causes() {
        use Direction::{After, Before, Cause, Down, Earlier, Effect, Later, Up};
        for (steps, at) in [
            (vec![Earlier], 5),
            (vec![Earlier, Earlier], 4),
            (vec![Earlier, Earlier, Earlier], 4),
            (vec![Earlier, Cause, Cause], 2),
            (vec![Earlier, Cause, Cause, Effect, Effect], 5),
            (vec![Earlier, Up], 3),
            (vec![Earlier, Up, Up, Down], 3),
            (vec![Earlier, Up, Up], 2),
            (vec![Earlier, Before, Before], 3),
            (vec![Earlier, Before, Before, After], 4),
            (vec![Earlier, Later], 5),
        ] {
            assert_eq!(walk(&mut model(), &steps), at, "{steps:?}");
        }
    }

    #[test]
    fn filtered_events_are_skipped() {
        let mut model = model();
        model.camera.apply(Change::Filter("crashed".into()), NOW, Speed::Hundredth);
        assert_eq!(walk(&mut model, &[Direction::Before]), 3);
        assert_eq!(walk(&mut model, &[Direction::Before]), 3, "there is nothing before it");
    }
}
