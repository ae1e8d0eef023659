//! The numbered dots that replace folded gossip. On each lane, a dot counts the messages sent and received in the
//! interval.

use std::collections::BTreeMap;

use super::lanes::Lanes;
use super::scale::Quiet;
use super::scene::Scene;
use crate::model::camera::Change;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};

/// Radius of a dot, in pixels.
const RADIUS: f64 = 8.0;
/// Minimum radius of a dot that shows its number, in pixels.
const NUMBERED_MIN: f64 = 6.0;

/// Returns the camera change that shows the folded interval under the pointer on the time axis, if there is one.
#[must_use]
pub(crate) fn unfolded(lanes: &Lanes, at: Point) -> Option<Change> {
    let along = lanes.along_of(at);
    let is_under = |quiet: &&Quiet| (lanes.along(quiet.since)..=lanes.along(quiet.until)).contains(&along);
    lanes.quiet().iter().find(is_under).map(|quiet| Change::Stretch(quiet.since, quiet.until))
}

/// Draws the dots and their caption.
pub(super) fn draw(list: &mut DrawList, scene: &Scene<'_>) {
    let lanes = scene.lanes;
    let radius = RADIUS.min(lanes.event_spacing() * 0.8).min(lanes.pitch() * 0.4);
    for quiet in lanes.quiet() {
        let middle = (lanes.along(quiet.since) + lanes.along(quiet.until)) / 2.0;
        // Keyed by lane. The bit patterns of non-negative floats sort like their values.
        let mut counts = BTreeMap::<_, u32>::new();
        for (_, event) in scene.model.trace.log().between(quiet.since, quiet.until) {
            let lane = scene.cast.node(&event.node).map(f64::to_bits);
            lane.into_iter().for_each(|lane| *counts.entry(lane).or_default() += 1);
        }
        let mut top = f64::INFINITY;
        for (lane, count) in counts {
            let at = lanes.turned(middle, lanes.across(f64::from_bits(lane)));
            top = top.min(at.y);
            list.push(Shape::Disc(at, radius), Style::stroke(Token::Gossip, 1.2).filled(Token::Stage));
            if radius >= NUMBERED_MIN {
                let number = if count > 999 { "999+".into() } else { count.to_string() };
                list.text(Point::new(at.x, at.y + 3.0), number, 8.5, 500, Align::Middle, Token::Ink2);
            }
        }
        if !lanes.downward && lanes.is_lettered() {
            scene.note(Point::new(middle, top - radius - 3.0), "gossip", 400, Align::Middle, Token::Ink3);
        }
    }
    if lanes.downward && !lanes.quiet().is_empty() {
        let caption = "Numbers count gossip. Press one to expand.";
        list.text(Point::new(4.0, 14.0), caption, 11.5, 500, Align::Start, Token::Ink2);
    }
}
