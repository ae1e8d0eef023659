//! The Merkle trees of one slice at two replicas, side by side, descended along one path to a key that differs.
//!
//! `pair` chooses the trees, and `descent` compares them. `trees`, `grid` and `exchange` draw the parts that `layout`
//! places, and `report` states the same as text and facts.

mod descent;
mod exchange;
mod grid;
mod layers;
mod layout;
mod pair;
mod report;
#[cfg(test)]
mod tests;
mod trees;

use quorate_core::time::Time;
use quorate_sim::lesson::Traffic;

use self::descent::Descent;
use self::layout::Layout;
pub(crate) use self::pair::wanted;
use super::common::drawing::{Drawing, Size};
use super::common::sheet::Sheet;
use crate::model::Model;
use crate::model::traffic;
use crate::render::area::Area;
use crate::render::draw_list::{Align, Point, Token};
use crate::render::text_box::fit;
use crate::views::cluster::Cluster;

/// The drawing of Merkle trees.
pub(crate) const DRAWING: Drawing =
    Drawing { draw, is_animated: false, layers: &layers::ALL, facts: report::facts, controls: Some(pair::selectors) };

fn draw(model: &Model, size: Size, now: Time) -> Sheet {
    let Some(view) = &model.trees else {
        let message =
            if model.view.nodes.len() == 1 { "Add a node to compare two trees." } else { "Loading the trees …" };
        return Cluster::notice(model, size, now, message);
    };
    let descent = Descent::of(model, view);
    let shows = |layer| model.focus.shows(layer);
    let cost = descent.cost().filter(|_| shows(&layers::BYTES));
    let note = report::note(model, &descent);
    let mut cluster = Cluster::new(model, size, now, report::words(model, &descent));
    let (font, mut size) = (size.font(), size);
    if size.height >= 29.0 * font {
        size.height = cluster.full_strip(size.area()).height;
    } else if size.width >= 64.0 * font {
        // The trees need all of a low canvas, but the space between their names is free.
        cluster.full_strip(Area::new(0.0, 0.0, size.width, 4.0 * font).inset(size.width / 4.0 + 5.5 * font, 0.0));
    }
    let layout = Layout::new(size, font, descent.rows.len(), cost.is_some(), note.is_some());
    trees::draw_names(&mut cluster.sheet, model, &descent, &layout);
    if shows(&layers::EXCHANGE) && descent.rows.len() > 1 {
        exchange::draw_messages(&mut cluster, &descent, &layout);
    } else if shows(&layers::GRID) {
        grid::draw(&mut cluster.sheet.list, &descent, &layout);
    }
    trees::draw(&mut cluster.sheet, &descent, &layout);
    if let Some(cost) = cost {
        exchange::draw_cost(&mut cluster.sheet.list, &cost, &layout);
    }
    if let Some(note) = note {
        let at = Point::new(size.center().x, size.height - font);
        let at = if descent.rows.len() > 1 { at } else { size.center() };
        cluster.sheet.list.label(at, fit(&note, font, 400, size.width - font), font, 400, Align::Middle, Token::Ink2);
    }
    if !cluster.is_scripted() {
        cluster.traffic(|arrow| arrow.key.is_some() || traffic::of_message(arrow.kind) == Traffic::Repair);
    }
    cluster.finish()
}
