//! The subject of a demo's step: the nodes, clients and labels that its sentence is about. The other nodes and clients
//! are dimmed.

use crate::model::{Model, Selection};
use crate::render::area::Area;
use crate::render::draw_list::{Shape, Style, Token};
use crate::render::text_box::text_areas;
use crate::views::common::sheet::{Outline, Sheet, Spot};

/// The subject that stands for every node.
const ALL_NODES: &str = "nodes";
/// The opacity of the background colour over what is dimmed.
const VEIL: f64 = 0.55;

fn is_named(spot: &Spot, name: &str) -> bool {
    match &spot.selects {
        Selection::Node(node) => name == ALL_NODES || node.as_str() == name,
        Selection::Client(client) => client.eq_ignore_ascii_case(name),
        _ => false,
    }
}

/// Returns the middle of each label that shows a name which is not that of a node or client.
fn labels<'a>(sheet: &'a Sheet, model: &'a Model, name: &'a str) -> impl Iterator<Item = Area> + 'a {
    let is_node = model.view.nodes.iter().any(|node| node.node.as_str() == name);
    let is_text = !is_node && name != ALL_NODES && !sheet.spots.iter().any(|spot| is_named(spot, name));
    text_areas(&sheet.list).filter(move |(text, ..)| is_text && text.contains(name)).map(|(.., area)| area)
}

/// Returns the parts of the subject that a drawing lacks.
#[cfg(not(target_arch = "wasm32"))]
pub(crate) fn missing<'a>(sheet: &Sheet, model: &'a Model) -> Vec<&'a String> {
    let is_drawn = |name: &String| {
        sheet.spots.iter().any(|spot| is_named(spot, name)) || labels(sheet, model, name).next().is_some()
    };
    model.focus.subject.iter().filter(|name| !is_drawn(name)).collect()
}

/// Dims the other nodes if the subject has any node or anything that a node holds, and likewise the other clients.
pub(crate) fn dim_the_rest(sheet: &mut Sheet, model: &Model) {
    let subject = &model.focus.subject;
    let shown: Vec<Area> = subject.iter().flat_map(|name| labels(sheet, model, name)).collect();
    let is_subject = |spot: &&Spot| {
        subject.iter().any(|name| is_named(spot, name)) || shown.iter().any(|label| spot.contains(label.center()))
    };
    let mut veils = Vec::new();
    for is_kind in
        [|it: &Selection| matches!(it, Selection::Node(_)), |it: &Selection| matches!(it, Selection::Client(_))]
    {
        let (lit, rest): (Vec<&Spot>, Vec<&Spot>) =
            sheet.spots.iter().filter(|spot| is_kind(&spot.selects)).partition(is_subject);
        // A node that holds the subject keeps its name.
        let is_holder = |spot: &Spot| spot.outline == Outline::Disc && lit.iter().any(|it| it.selects == spot.selects);
        veils.extend(rest.into_iter().filter(|spot| !lit.is_empty() && !is_holder(spot)).filter_map(veil));
    }
    for shape in veils {
        sheet.list.push(shape, Style::fill(Token::Stage).opacity(VEIL));
    }
}

fn veil(spot: &Spot) -> Option<Shape> {
    let area = Area::new(spot.from.x, spot.from.y, spot.to.x - spot.from.x, spot.to.y - spot.from.y).inset(-1.5, -1.5);
    match spot.outline {
        Outline::Disc => Some(Shape::Disc(area.center(), area.width / 2.0)),
        Outline::Rect => Some(area.rounded(4.0)),
        Outline::Path(..) => None,
    }
}
