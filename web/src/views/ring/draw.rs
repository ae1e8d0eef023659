//! Composes the ring's picture from its layers.

use quorate_core::time::Time;

use super::layers::{KEYS, LINKS, MODULO, MOVES, NODES};
use super::layout::{BEND, Layout};
use super::ownership::{Change, Shares};
use super::{band, center, charts, facts, keys, large_cluster, modulo, nodes, regions, traffic, walk};
use crate::model::Model;
use crate::views::cluster::{Cluster, Route};
use crate::views::common::drawing::Size;
use crate::views::common::sheet::Sheet;

pub(super) fn draw(model: &Model, mut size: Size, now: Time) -> Sheet {
    // A real node reports only the ring of its own region.
    if !model.regions().is_empty() && !model.is_real && model.focus.shows(&NODES) && !model.focus.shows(&MODULO) {
        return regions::draw(model, size, now);
    }
    let (mut cluster, change) = (Cluster::new(model, size, now, facts::words(model)), Change::of(model));
    let has_nodes = model.focus.shows(&NODES) && !model.focus.shows(&MODULO);
    if !has_nodes {
        size.height = cluster.full_strip(size.area()).height;
    }
    if model.focus.shows(&MODULO) {
        modulo::draw(&mut cluster.sheet, model, size, change.as_ref(), now);
        return cluster.finish();
    }
    let ring = &model.view.ring;
    let (layout, shares) = (Layout::of(model, size), Shares::of(ring));
    let marked = change.as_ref().filter(|_| model.focus.shows(&MOVES));
    let animated = marked.map(|change| (change, change.progress(model, now)));
    cluster.route = Route::Circle(layout.center, BEND);
    cluster.labels.taken.extend(layout.charts);
    cluster.labels.rings.push((layout.center, layout.inner, layout.outer));

    // Labels get their space in the order of the calls.
    band::draw(&mut cluster, ring, &layout, animated);
    if model.focus.shows(&KEYS) {
        keys::draw(&mut cluster.sheet, model, ring, &layout, animated);
    }
    if let Some(key) = model.watched_key() {
        walk::draw(&mut cluster.sheet, &mut cluster.labels, model, Some(ring), &layout, key, now);
    }
    center::draw(&mut cluster.labels, model, &layout, marked);
    if !layout.is_labelled() {
        large_cluster::draw(&mut cluster, &layout, &shares);
    }
    if has_nodes {
        nodes::draw(&mut cluster, &layout, &shares);
        traffic::draw(&mut cluster, &layout);
    }
    if model.focus.shows(&LINKS) {
        cluster.link_all();
    }
    if let Some(area) = layout.charts {
        charts::draw(&mut cluster, area, &shares, change.as_ref());
    }
    cluster.finish()
}
