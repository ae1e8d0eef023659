//! Exports an image of the stage, the nodes with their captions, and the lanes below. It draws the nodes itself,
//! because in the UI they are buttons and not on the canvas.

use quorate_core::time::Time;

use crate::model::{Model, NodeStatus, StageView};
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::image::{self, Format};
use crate::text::format;
use crate::views::catalog;
use crate::views::common::drawing::Size;
use crate::views::ring;
use crate::views::ring::large_cluster::{self, Named};
use crate::views::ring::node_style::{Face, face_of, faces};
use crate::views::spacetime;

/// The width of the image, in pixels.
pub const WIDTH: f64 = 1_120.0;
/// The height of the image, in pixels.
pub const HEIGHT: f64 = 860.0;
/// The height of the stage within the image.
const STAGE_HEIGHT: f64 = 520.0;
/// The height of the caption below the lanes.
const FOOT: f64 = 28.0;

/// Saves the current view as an image.
pub fn save(model: &Model, format: Format) {
    let now = model.playback.now;
    image::save(&draw(model, now), (WIDTH, HEIGHT), format!("quorate-{}-{}", model.setting.seed, now.as_ms()), format);
}

/// Draws the model at time `now`.
#[must_use]
pub fn draw(model: &Model, now: Time) -> DrawList {
    let mut list = DrawList::default();
    list.push(Shape::Rect(Point::new(0.0, 0.0), Point::new(WIDTH, HEIGHT)), Style::fill(Token::Stage));
    match catalog::drawing(model.stage).filter(|_| model.stage != StageView::Ring) {
        Some(drawing) => list.marks.extend((drawing.draw)(model, Size::new(WIDTH, STAGE_HEIGHT), now).list.marks),
        None => ring(&mut list, model, now),
    }
    let size = (WIDTH, HEIGHT - STAGE_HEIGHT - FOOT);
    let lanes = spacetime::picture(model, &spacetime::lanes(model, size, now)).list;
    list.marks.extend(lanes.moved(Point::new(0.0, STAGE_HEIGHT)).marks);
    let of = format!("Quorate, seed {}, {} of a simulated cluster", model.setting.seed, format::moment(now));
    list.text(Point::new(WIDTH - 20.0, HEIGHT - 10.0), of, 12.0, 400, Align::End, Token::Ink3);
    list
}

fn ring(list: &mut DrawList, model: &Model, now: Time) {
    let layout = ring::layout_of(model, WIDTH, STAGE_HEIGHT);
    list.marks.extend(ring::picture(model, &layout, now).list.marks);
    for (place, name) in layout.clients.iter().zip(model.clients()) {
        list.text(Point::new(place.x, place.y + 4.0), *name, 12.0, 500, Align::Middle, Token::Ink);
    }
    if layout.is_labelled() {
        for (face, place) in faces(model).iter().zip(&layout.nodes) {
            node(list, face, Place { at: *place, disc: layout.disc, is_left: layout.caption_side(*place) < 0 });
        }
        return;
    }
    for Named { node: index, at, is_left } in large_cluster::named(model, &layout) {
        if let Some(seen) = model.view.nodes.get(index) {
            node(list, &face_of(model, seen), Place { at, disc: large_cluster::DISC, is_left });
        }
    }
}

/// The position of a node, the radius of its disc, and the side of its caption.
struct Place {
    at: Point,
    disc: f64,
    is_left: bool,
}

fn node(list: &mut DrawList, face: &Face, Place { at, disc, is_left }: Place) {
    let (style, letter) = match face.standing {
        NodeStatus::Suspected | NodeStatus::Dead => {
            (Style::stroke(Token::CopyLine, 2.0).filled(Token::Stage).dashed(&[5.0, 4.0]), Token::Ink)
        }
        NodeStatus::Crashed | NodeStatus::Stopped => {
            (Style::stroke(Token::Ink3, 1.5).filled(Token::Stage), Token::Ink3)
        }
        NodeStatus::Starting | NodeStatus::Leaving => {
            (Style::stroke(Token::Ink3, 1.5).filled(Token::Stage).dashed(&[1.5, 3.0]), Token::Ink2)
        }
        NodeStatus::Alive if face.is_replica => (Style::fill(Token::Node), Token::OnNode),
        NodeStatus::Alive => (Style::fill(Token::Node2), Token::OnDisc),
    };
    if face.is_replica || face.is_selected {
        list.push(Shape::Disc(at, disc + 3.5), Style::stroke(Token::Node, 1.4));
    }
    list.push(Shape::Disc(at, disc), style);
    let size = (disc * 0.8).min(16.0);
    list.text(
        Point::new(at.x, at.y + size * 0.36),
        format::badge(face.node.as_str()),
        size,
        650,
        Align::Middle,
        letter,
    );
    if face.standing == NodeStatus::Crashed {
        list.push(Shape::Cross(Point::new(at.x + disc, at.y - disc), 9.0), Style::stroke(Token::Lost, 2.2));
    }
    let (beside, align) = if is_left { (-1.0, Align::End) } else { (1.0, Align::Start) };
    let x = at.x + beside * (disc + 14.0);
    list.text(Point::new(x, at.y - 2.0), &*face.title, 13.0, 600, align, Token::Ink);
    list.text(Point::new(x, at.y + 14.0), &*face.detail, 12.0, 400, align, Token::Ink3);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, model};
    use quorate_core::view::ProcessState;

    #[test]
    fn the_image_has_the_nodes_the_clients_and_a_caption() {
        let model = model(cluster(5).down("C", ProcessState::Crashed).put(7, None));
        let picture = draw(&model, model.playback.now);
        let words: Vec<_> = picture.words().collect();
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
