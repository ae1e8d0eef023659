//! The Gossip view: how the cluster detects that one node has failed (SWIM), and how the news spreads.
//!
//! `subject`, `probe` and `rumour` read the model; the other modules draw what they find.

mod arrows;
mod chart;
mod circle;
mod heatmap;
mod matrix;
mod probe;
mod rumour;
mod subject;
#[cfg(test)]
mod tests;
mod words;

use std::time::Duration;

use quorate_core::time::Time;

use self::probe::Probe;
use self::subject::Subject;
use super::common::drawing::{Drawing, Size};
use super::common::sheet::Sheet;
use crate::model::Model;
use crate::model::focus::Layer;
use crate::render::area::Area;
use crate::views::cluster::Cluster;

const NODES: Layer = Layer { name: "nodes", label: Some("Nodes"), is_default: true };
const PROBES: Layer = Layer { name: "probes", label: Some("Probes"), is_default: true };
const RUMOUR: Layer = Layer { name: "rumour", label: Some("Gossip messages"), is_default: true };
const INCARNATIONS: Layer = Layer { name: "incarnations", label: Some("Incarnations"), is_default: true };
const MATRIX: Layer = Layer { name: "matrix", label: Some("Membership matrix"), is_default: true };
const ROUNDS: Layer = Layer { name: "rounds", label: Some("Spread per round"), is_default: true };

/// How long the arrows of a rumour replace those of probes, after it last reached a node.
const RUMOUR_SHOWN_FOR: Duration = Duration::from_secs(2);

/// The drawing of gossip and failure detection.
pub const DRAWING: Drawing = Drawing {
    draw,
    is_animated: true,
    layers: &[NODES, PROBES, RUMOUR, INCARNATIONS, MATRIX, ROUNDS],
    facts: words::facts,
    controls: None,
};

fn draw(model: &Model, size: Size, now: Time) -> Sheet {
    let Some(subject) = Subject::of(model) else { return Sheet::only_words("There are no nodes yet.") };
    let (focus, font) = (&model.focus, size.font());
    let rumour = subject.rumour.as_ref().filter(|rumour| {
        focus.shows(&RUMOUR) && (!focus.shows(&PROBES) || now.since(rumour.last_at()) < RUMOUR_SHOWN_FOR)
    });
    let probe = (focus.shows(&PROBES) && rumour.is_none()).then(|| Probe::current(model, subject.name())).flatten();
    let mut cluster = Cluster::new(model, size, now, words::lines(&subject, probe.as_ref()));
    let [circle, matrix, chart] = areas(&mut cluster, size);
    if let Some(area) = circle {
        circle::draw(&mut cluster, &subject, area, focus.shows(&INCARNATIONS));
        if let Some(rumour) = rumour {
            arrows::add_rumour(&mut cluster, &subject, rumour);
        } else if let Some(probe) = &probe {
            arrows::add_probe(&mut cluster, probe);
        }
        if !cluster.is_scripted() || !focus.shows(&PROBES) && !focus.shows(&RUMOUR) {
            cluster.link_all();
        }
    }
    if let Some(area) = matrix {
        matrix::draw(&mut cluster.sheet, &subject, area, font);
    }
    if let Some(area) = chart {
        chart::draw(&mut cluster.sheet.list, &subject, area, font);
    }
    cluster.finish()
}

/// Returns the areas of the circle, the matrix and the chart, if they are chosen and fit.
fn areas(cluster: &mut Cluster<'_>, size: Size) -> [Option<Area>; 3] {
    let (font, focus) = (size.font(), &cluster.model.focus);
    let all = size.area().inset(font * 0.5, font * 0.5);
    let (mut has_matrix, mut has_chart) = (focus.shows(&MATRIX), focus.shows(&ROUNDS));
    let has_circle = [NODES, PROBES, RUMOUR].iter().any(|layer| focus.shows(layer)) || !(has_matrix || has_chart);
    if has_circle && size.is_narrow() {
        has_matrix &= size.height >= 500.0;
        has_chart &= size.height >= 420.0;
    } else if has_circle && has_matrix {
        has_chart &= size.height >= 280.0;
    }
    let (circle, rest) = match (has_circle, has_matrix || has_chart) {
        (false, _) => (None, cluster.full_strip(all)),
        (true, false) => (Some(all), all),
        (true, true) if size.is_narrow() => {
            let (top, bottom) = all.split_rows(if has_matrix { 0.64 } else { 0.68 }, font * 0.5);
            (Some(top), bottom)
        }
        (true, true) => {
            let (left, right) = all.split_columns(0.66, font);
            (Some(left), right.inset(font * 0.5, 0.0))
        }
    };
    let (matrix, chart) = match (has_matrix && has_chart, rest.width > rest.height * 1.5) {
        (false, _) => (rest, rest),
        (true, true) => rest.split_columns(0.5, font),
        (true, false) => rest.split_rows(0.56, font),
    };
    [circle, has_matrix.then_some(matrix), has_chart.then_some(chart)]
}
