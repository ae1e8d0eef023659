//! Histograms on the lanes, for when there are too many messages to draw individually. Every message is counted, and a
//! caption gives the total.

use super::Lanes;
use super::positions::arrows;
use super::scene::Scene;
use crate::model::trace::End;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::text::format;
use crate::views::cluster::is_background;

/// Width of a bar along the lanes, in pixels.
const STEP: f64 = 6.0;

/// The messages of one lane in one time interval.
#[derive(Clone, Copy, Debug, Default)]
struct Bucket {
    story: u32,
    gossip: u32,
    lost: bool,
}

/// Draws the number of messages sent and received, and marks losses.
pub(super) fn draw(list: &mut DrawList, Scene { model, lanes, cast, .. }: &Scene<'_>) {
    let (begin, end) = (lanes.along(lanes.start), lanes.far_edge());
    let steps = (((end - begin) / STEP) as usize) + 1;
    let mut buckets = vec![Bucket::default(); steps * cast.count().max(1)];
    for arrow in arrows(model, lanes) {
        let lost = matches!(arrow.end, End::Lost(..));
        let ends = [(cast.lane(&arrow.from), Some(arrow.sent_at), false), (cast.lane(&arrow.to), arrow.end.at(), lost)];
        for (lane, at, lost) in ends {
            let Some((lane, at)) = lane.zip(at).filter(|(_, at)| lanes.shows(*at)) else { continue };
            let step = (((lanes.along(at) - begin) / STEP) as usize).min(steps - 1);
            let Some(bucket) = buckets.get_mut(lane as usize * steps + step) else { continue };
            if is_background(arrow.kind) {
                bucket.gossip += 1;
            } else {
                bucket.story += 1;
            }
            bucket.lost |= lost;
        }
    }
    for (index, bucket) in buckets.iter().enumerate() {
        bars(list, lanes, (index / steps) as f64, begin + (index % steps) as f64 * STEP, *bucket);
    }
    let count = arrows(model, lanes).count();
    let caption = format!("{}: shown as bars. Zoom in to see each one.", format::count(count, "message"));
    let at = if lanes.downward { Point::new(4.0, 14.0) } else { Point::new(begin, lanes.edges().0 - 2.0) };
    list.text(at, caption, 11.5, 500, Align::Start, Token::Ink2);
}

fn bars(list: &mut DrawList, lanes: &Lanes, lane: f64, along: f64, bucket: Bucket) {
    let height_max = lanes.pitch() * 0.42;
    let height = |count: u32| (f64::from(count).ln_1p() * 3.2).min(height_max);
    let across = lanes.across(lane);
    let mut bar = |count: u32, up: f64, token: Token| {
        if count > 0 {
            let far = across + up * height(count);
            let (near, far) = (lanes.turned(along, across.min(far)), lanes.turned(along + STEP - 1.0, across.max(far)));
            list.push(Shape::Rect(near, far), Style::fill(token).opacity(0.8));
        }
    };
    bar(bucket.story, -1.0, Token::Ink2);
    bar(bucket.gossip, 1.0, Token::Gossip);
    if bucket.lost {
        let at = lanes.turned(along + STEP / 2.0, across);
        list.push(Shape::Cross(at, 6.0), Style::stroke(Token::Lost, 1.8));
    }
}
