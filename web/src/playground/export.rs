//! Exports an image of the stage, with the lanes below it.

use quorate_core::time::Time;

use crate::model::Model;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::image::{self, Format};
use crate::text::format;
use crate::views::catalog;
use crate::views::common::drawing::Size;
use crate::views::{ring, spacetime};

/// The width of the image, in pixels.
pub(crate) const WIDTH: f64 = 1_120.0;
/// The height of the image, in pixels.
pub(crate) const HEIGHT: f64 = 860.0;
/// The height of the stage within the image.
const STAGE_HEIGHT: f64 = 520.0;
/// The height of the caption below the lanes.
const FOOT: f64 = 28.0;

/// Saves the current view as an image.
pub(crate) fn save(model: &Model, format: Format) {
    let now = model.playback.now;
    image::save(&draw(model, now), (WIDTH, HEIGHT), format!("quorate-{}-{}", model.setting.seed, now.as_ms()), format);
}

/// Draws the model at time `now`.
#[must_use]
pub(crate) fn draw(model: &Model, now: Time) -> DrawList {
    let mut list = DrawList::default();
    list.push(Shape::Rect(Point::new(0.0, 0.0), Point::new(WIDTH, HEIGHT)), Style::fill(Token::Stage));
    let drawing = catalog::drawing(model.stage).unwrap_or(&ring::DRAWING);
    list.marks.extend(drawing.sheet(model, Size::new(WIDTH, STAGE_HEIGHT), now).list.marks);
    let size = (WIDTH, HEIGHT - STAGE_HEIGHT - FOOT);
    let lanes = spacetime::canvas_content(model, &spacetime::lanes(model, size, now)).list;
    list.marks.extend(lanes.moved(Point::new(0.0, STAGE_HEIGHT)).marks);
    let of = format!("Quorate, seed {}, {} of a simulated cluster", model.setting.seed, format::moment(now));
    list.text(Point::new(WIDTH - 20.0, HEIGHT - 10.0), of, 12.0, 400, Align::End, Token::Ink3);
    list
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, model};
    use crate::model::StageView;
    use quorate_core::view::ProcessState;

    #[test]
    fn the_image_has_the_nodes_the_clients_and_a_caption() {
        let model = model(cluster(5).down("C", ProcessState::Crashed).put(7, None));
        let content = draw(&model, model.playback.now);
        let words: Vec<_> = content.words().collect();
        for wanted in ["A", "C", "Crashed", "alice", "Quorate, seed 1, 2.400 s of a simulated cluster"] {
            assert!(words.contains(&wanted), "{wanted}: {words:?}");
        }
    }

    #[test]
    fn every_view_can_be_exported() {
        for view in StageView::ALL {
            let mut model = model(cluster(5));
            model.stage = view;
            assert!(draw(&model, model.playback.now).marks.len() > 20, "{view:?}");
        }
    }
}
