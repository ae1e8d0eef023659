//! Composes the ring's picture from its layers.

use quorate_core::time::Time;

use super::labels::Labels;
use super::layers::{KEYS, MODULO, MOVES, NODES};
use super::layout::Layout;
use super::ownership::{Change, Shares};
use super::positions::Places;
use super::{band, center, charts, keys, large_cluster, links, modulo, nodes, traffic, walk};
use crate::model::Model;
use crate::render::draw_list::DrawList;
use crate::views::common::canvas::CanvasContent;
use crate::views::common::drawing::Size;

/// Draws the ring as it is at `now`.
#[must_use]
pub fn canvas_content(model: &Model, size: Size, now: Time) -> CanvasContent {
    let (mut list, change) = (DrawList::default(), Change::of(model));
    if model.focus.shows(&MODULO) {
        modulo::draw(&mut list, model, size, change.as_ref(), now);
        return CanvasContent { list, flow: false };
    }
    let (layout, shares) = (Layout::of(model, size), Shares::of(&model.view.ring));
    let marked = change.as_ref().filter(|_| model.focus.shows(&MOVES));
    let animated = marked.map(|change| (change, change.progress(model, now)));
    let (places, discs) = (Places::new(&layout, model), nodes::discs(model, &layout, &shares));

    // Labels get their space in the order of the calls.
    let mut labels = Labels::new(layout.area, (layout.center, layout.inner, layout.outer));
    discs.iter().for_each(|disc| labels.reserve_disc(disc.at, disc.radius + layout.font * 0.5));
    layout.clients.iter().for_each(|client| labels.reserve(*client));

    links::draw_idle(&mut list, model, &places);
    band::draw(&mut list, &mut labels, model, &layout, animated);
    if model.focus.shows(&KEYS) {
        keys::draw(&mut list, model, &layout, animated);
    }
    // The walk and the nodes are painted above the links.
    let mut above = DrawList::default();
    if let Some(key) = model.watched_key() {
        walk::draw(&mut above, &mut labels, model, &layout, key, now);
    }
    center::draw(&mut labels, model, &layout, marked);
    if !layout.is_labelled() {
        large_cluster::draw(&mut list, &mut labels, model, &layout, &shares);
    }
    for disc in &discs {
        nodes::draw(&mut above, model, layout.font, disc);
        nodes::caption(&mut labels, &layout, disc);
    }
    links::draw_faulty(&mut list, &mut labels, model, &places);
    nodes::clients(&mut above, &mut labels, model, &layout, now);
    let mut messages = DrawList::default();
    let flow = model.focus.shows(&NODES) && traffic::draw((&mut list, &mut messages), &mut labels, model, &places, now);
    list.marks.extend([above, labels.list, messages].into_iter().flat_map(|layer| layer.marks));
    if let Some(area) = layout.charts {
        charts::draw(&mut list, model, area, layout.font, &shares, change.as_ref());
    }
    CanvasContent { list, flow }
}
