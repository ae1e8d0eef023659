//! The replicas of a key, and the quorums of its requests. `scene` collects what is known, with `holdings`, `sets` and
//! `messages`; `layout` places it; `nodes`, `clients`, `wires` and `bands` draw it; `words` and `facts` state it.

mod bands;
mod clients;
mod facts;
mod holdings;
mod layout;
mod messages;
mod nodes;
mod scene;
mod sets;
#[cfg(test)]
mod tests;
mod wires;
mod words;

use quorate_core::time::Time;

use self::layout::Layout;
use self::messages::Request;
use self::scene::Scene;
use crate::model::Model;
use crate::model::faults::{self, Fault};
use crate::model::focus::Layer;
use crate::render::draw_list::{Align, DrawList, Token};
use crate::render::text_box::{best_fit, fit, text_width};
use crate::text::format;
use crate::views::cluster::{Cluster, idle_clients};
use crate::views::common::drawing::{Drawing, Size};
use crate::views::common::sheet::Sheet;

const CLIENTS: Layer = Layer { name: "clients", label: Some("Clients"), is_default: true };
const WRITES: Layer = Layer { name: "writes", label: Some("Writes and hints"), is_default: true };
const READS: Layer = Layer { name: "reads", label: Some("Reads and repairs"), is_default: true };
const SETS: Layer = Layer { name: "sets", label: Some("Read and write sets"), is_default: true };
const OVERLAP: Layer = Layer { name: "overlap", label: Some("R + W against N"), is_default: true };
/// Each replica in memory and on disk. Only an exercise knows the difference.
const DISKS: Layer = Layer { name: "disks", label: None, is_default: false };
const LINKS: Layer = Layer { name: "links", label: None, is_default: true };

/// The drawing of quorums.
pub(crate) const DRAWING: Drawing = Drawing {
    draw,
    is_animated: true,
    layers: &[CLIENTS, WRITES, READS, SETS, OVERLAP, DISKS, LINKS],
    facts: facts::of,
    controls: None,
};

fn draw(model: &Model, size: Size, now: Time) -> Sheet {
    let scene = Scene::of(model, now);
    let mut cluster = Cluster::new(model, size, now, words::all(model, &scene));
    let layout = Layout::of(&mut cluster, &scene, size);
    let shows = |layer| model.focus.shows(layer);
    let faults = faults::of_links(&model.view.nodes, &model.view.links);
    draw_header(&mut cluster.sheet.list, &scene, &layout, if shows(&LINKS) { &faults } else { &[] });
    if shows(&SETS) && shows(&OVERLAP) {
        bands::draw_overlap(&mut cluster.sheet.list, &scene, &layout);
    }
    nodes::draw_columns(&mut cluster, &scene, &layout, &faults);
    if shows(&CLIENTS) || !idle_clients(model).is_empty() {
        clients::draw(&mut cluster, &scene, &layout);
    }
    let is_shown = |request: &&Request<'_>| shows(if request.purpose.is_of_write() { &WRITES } else { &READS });
    let requests: Vec<_> = scene.requests.iter().filter(is_shown).collect();
    wires::draw(&mut cluster, &scene, &requests, &layout, if shows(&LINKS) { &model.view.links } else { &[] });
    if !cluster.is_scripted() && shows(&WRITES) && shows(&READS) {
        // Messages that have no lane take the direct way.
        cluster.traffic(|arrow| scene.key.is_some() && arrow.key.as_ref() == scene.key);
    }
    if shows(&SETS) && scene.sets().next().is_some() {
        bands::draw_sets(&mut cluster.sheet, model, &scene, &layout);
    } else {
        bands::draw_bracket(&mut cluster.sheet.list, &scene, &layout);
    }
    draw_summary(&mut cluster.sheet.list, model, &scene, &layout);
    cluster.finish()
}

/// Draws the key on the left, and the faults of the network on the right.
fn draw_header(list: &mut DrawList, scene: &Scene<'_>, layout: &Layout<'_>, faults: &[Fault]) {
    let (font, width) = (layout.font, layout.right - layout.left);
    let title = scene.title().map(|title| fit(&title, font, 600, width / 2.0)).unwrap_or_default();
    let free = width - text_width(&title, font, 600) - font;
    list.label(layout.header.at(layout.left, 0.5), title, font, 600, Align::Start, Token::Ink2);
    if !faults.is_empty() {
        let titles: Vec<_> = faults.iter().take(8).map(Fault::title).collect();
        let text = fit(&titles.join(", "), font, 600, free);
        list.label(layout.header.at(layout.right, 0.5), text, font, 600, Align::End, Token::Lost);
    }
}

fn draw_summary(list: &mut DrawList, model: &Model, scene: &Scene<'_>, layout: &Layout<'_>) {
    let (wordings, ink, row) = if scene.key.is_none() {
        (words::NO_KEY.map(String::from).to_vec(), Token::Ink2, layout.cards)
    } else if model.focus.shows(&OVERLAP) {
        let ink = scene.overlap().map_or(Token::Ink2, |nodes| if nodes.is_empty() { Token::Lost } else { Token::Ink });
        (words::rule(model, scene).to_vec(), ink, layout.summary)
    } else {
        (words::freshness(model, scene).map(|text| format::sentence(&text)).to_vec(), Token::Ink2, layout.summary)
    };
    let width = layout.right - layout.left;
    let size = if width < 45.0 * layout.font { layout.font + 1.0 } else { (1.25 * layout.font).round() };
    list.label(row.at(layout.center(), 0.5), best_fit(&wordings, size, 700, width), size, 700, Align::Middle, ink);
}
