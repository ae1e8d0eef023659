//! The vector clocks of a key: its versions as a graph, two of them compared entry by entry, and the replicas and
//! clients that hold them. It uses only observed writes and the replicas' contents, and infers no other writes.

mod cells;
mod comparison;
mod contents;
mod controls;
mod description;
mod graph;
mod history;
mod key_choice;
mod layers;
mod outcomes;
mod replicas;
mod table;
#[cfg(test)]
mod tests;

use quorate_core::time::Time;

use self::comparison::Comparison;
use self::history::History;
use self::layers::{CLUSTER, COMPARISON, CONTENTS, CONTEXTS, OUTCOMES, VECTORS, WALL_CLOCKS};
use super::common::drawing::{Drawing, Size};
use super::common::sheet::Sheet;
use crate::model::Model;
use crate::render::draw_list::{Style, Token};
use crate::views::cluster::Cluster;

/// The drawing of vector clocks.
pub const DRAWING: Drawing = Drawing {
    draw,
    is_animated: false,
    layers: &[VECTORS, COMPARISON, CONTEXTS, CLUSTER, WALL_CLOCKS, CONTENTS, OUTCOMES],
    facts: description::facts,
    controls: Some(controls::render),
};

fn draw(model: &Model, size: Size, now: Time) -> Sheet {
    let (font, shows) = (size.font(), |layer| model.focus.shows(layer));
    let canvas = size.area().inset(if size.is_narrow() { 8.0 } else { 1.25 * font }, 4.0);
    let is_stacked = size.is_narrow() || size.width < size.height;
    let mut cluster = Cluster::new(model, size, now, Vec::new());
    let Some(key) = model.watched_key().filter(|_| !shows(&OUTCOMES)) else {
        let area = cluster.full_strip(canvas);
        match model.key_to_watch() {
            _ if shows(&OUTCOMES) => outcomes::draw(&mut cluster.sheet, model, area, is_stacked, font),
            Some(_) => return Cluster::notice(model, size, now, "Loading the key …"),
            None => key_choice::draw(&mut cluster.sheet, model, area, font),
        }
        return cluster.finish();
    };
    let history = History::of(model, key);
    let rows = replicas::shown(&history);
    let canvas = if shows(&CLUSTER) {
        cluster.strip(canvas, &[], |node| !rows.contains(&node))
    } else {
        cluster.full_strip(canvas)
    };
    let comparison = Comparison::chosen(model, &history).filter(|_| shows(&COMPARISON) && !shows(&CLUSTER));
    let sheet = &mut cluster.sheet;
    sheet.words = description::words(&history, comparison.as_ref());
    let (main, side) = match (shows(&CLUSTER) || comparison.is_some(), is_stacked) {
        (false, _) => (canvas, canvas),
        (true, true) => canvas.split_rows(0.47_f64.max(17.0 * font / canvas.height).min(0.52), 0.0),
        (true, false) => {
            let (main, side) = canvas.split_columns(if shows(&CONTENTS) { 0.46 } else { 0.595 }, 2.25 * font);
            let x = side.left - 1.125 * font;
            sheet.list.line(side.at(x, 0.06), side.at(x, 0.94), Style::stroke(Token::Fainter, 1.0));
            (main, side)
        }
    };
    if shows(&CONTENTS) || history.has_parts() {
        contents::draw(sheet, model, &history, (main, font));
    } else {
        graph::draw(&mut cluster, &history, comparison.as_ref(), main);
    }
    if shows(&CLUSTER) {
        replicas::draw(&mut cluster, &history, side);
    } else if let Some(comparison) = &comparison {
        table::draw(&mut cluster.sheet, model, comparison, side, font);
    }
    if !cluster.is_scripted() {
        cluster.traffic(|arrow| arrow.key.as_ref() == Some(&key.key));
    }
    cluster.finish()
}
