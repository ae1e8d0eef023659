//! The vector clocks of a key: its versions as a graph, two of them compared entry by entry, and the replicas and
//! clients that hold them. It uses only observed writes and the replicas' contents, and infers no other writes.

mod area;
mod cells;
mod cluster;
mod comparison;
mod contents;
mod controls;
mod description;
mod graph;
mod history;
mod key_choice;
mod outcomes;
mod table;
#[cfg(test)]
mod tests;

use quorate_core::time::Time;

use self::area::Area;
use self::comparison::Comparison;
use self::history::History;
use super::common::drawing::{Drawing, Size};
use super::common::sheet::Sheet;
use crate::model::Model;
use crate::model::focus::Layer;
use crate::render::draw_list::{Point, Style, Token};

const VECTORS: Layer = Layer { name: "vectors", label: None, is_default: true };
const COMPARISON: Layer = Layer { name: "comparison", label: Some("Comparison"), is_default: true };
const CONTEXTS: Layer = Layer { name: "contexts", label: Some("Causal contexts"), is_default: true };
const CLUSTER: Layer = Layer { name: "cluster", label: None, is_default: false };
const WALL_CLOCKS: Layer = Layer { name: "wall_clocks", label: None, is_default: false };
const CONTENTS: Layer = Layer { name: "contents", label: None, is_default: false };
const OUTCOMES: Layer = Layer { name: "outcomes", label: None, is_default: false };

/// The drawing of vector clocks.
pub const DRAWING: Drawing = Drawing {
    draw,
    is_animated: false,
    layers: &[VECTORS, COMPARISON, CONTEXTS, CLUSTER, WALL_CLOCKS, CONTENTS, OUTCOMES],
    facts: description::facts,
    controls: Some(controls::render),
};

fn draw(model: &Model, size: Size, now: Time) -> Sheet {
    let (font, canvas) = (size.font(), Area::of(size));
    let is_stacked = size.is_narrow() || size.width < size.height;
    if model.focus.shows(&OUTCOMES) {
        return outcomes::draw(model, canvas, is_stacked, font);
    }
    let Some(key) = model.watched_key() else {
        let is_loading = model.key_to_watch().is_some();
        return if is_loading {
            Sheet::only_words("Loading the key …")
        } else {
            key_choice::draw(model, canvas, font)
        };
    };
    let history = History::of(model, key);
    let shows = |layer| model.focus.shows(layer);
    let comparison = Comparison::chosen(model, &history).filter(|_| shows(&COMPARISON) && !shows(&CLUSTER));
    let mut sheet = Sheet { words: description::words(&history, comparison.as_ref()), ..Sheet::default() };
    let (main, side) = match (shows(&CLUSTER) || comparison.is_some(), is_stacked) {
        (false, _) => (canvas, canvas),
        (true, true) => canvas.split_rows(0.47),
        (true, false) => {
            let (main, side) = canvas.split_columns(if shows(&CONTENTS) { 0.46 } else { 0.595 }, 2.25 * font);
            let at = |share: f64| Point::new(side.left - 1.125 * font, side.top + share * side.height);
            sheet.list.line(at(0.06), at(0.94), Style::stroke(Token::Fainter, 1.0));
            (main, side)
        }
    };
    let layers = graph::Layers {
        vectors: shows(&VECTORS),
        contexts: shows(&CONTEXTS) && !shows(&CLUSTER),
        wall_clocks: shows(&WALL_CLOCKS),
    };
    if shows(&CONTENTS) || history.has_parts() {
        contents::draw(&mut sheet, model, &history, (main, font));
    } else {
        graph::draw(&mut sheet, model, &history, comparison.as_ref(), layers, (main, font));
    }
    if shows(&CLUSTER) {
        let layers = cluster::Layers {
            contexts: shows(&CONTEXTS),
            wall_clocks: shows(&WALL_CLOCKS),
            long_values: shows(&CONTENTS),
        };
        cluster::draw(&mut sheet.list, model, &history, layers, (side, font), now);
    } else if let Some(comparison) = &comparison {
        table::draw(&mut sheet.list, model, comparison, side, font);
    }
    sheet
}
