//! The menus that choose the view on the stage, and the optional layers of its drawing.

use std::collections::BTreeSet;

use yew::prelude::*;

use super::menu::{item, menu as dropdown};
use crate::model::focus::{Focus, Layer};
use crate::model::{Model, StageView};
use crate::views::catalog;
use crate::views::common::msg::{Dispatch, ViewMsg};

/// Renders the “Show” menu, or nothing if the view has no layer with a label.
pub(crate) fn menu(model: &Model, dispatch: &Dispatch) -> Html {
    layers(model, dispatch).map(|layers| dropdown("layer-menu", html! { "Show" }, layers)).unwrap_or_default()
}

/// Renders the “View” menu: all views, and the layers of the current one.
pub(crate) fn with_views(model: &Model, dispatch: &Dispatch) -> Html {
    let view = |view: StageView| {
        let item = item(view.label(), subject(view), dispatch.reform(move |_| ViewMsg::Show(view)));
        html! { <li aria-current={(view == model.stage).then_some("true")}>{item}</li> }
    };
    let content = html! { <><ul>{for StageView::of(model.is_real).map(view)}</ul>{layers(model, dispatch)}</> };
    dropdown("view-menu", html! { <><span>{"View: "}</span><b>{model.stage.label()}</b></> }, content)
}

const fn subject(view: StageView) -> &'static str {
    match view {
        StageView::Ring => "consistent hashing",
        StageView::Quorum => "replicas of a key",
        StageView::Gossip => "failure detection",
        StageView::Versions => "versions of a key",
        StageView::Merkle => "anti-entropy",
        StageView::Causality => "order of events",
        StageView::History | StageView::Linearization => "requests by client",
        StageView::Metrics => "latency and traffic",
        StageView::Raft => "elections and logs",
    }
}

fn layers(model: &Model, dispatch: &Dispatch) -> Option<Html> {
    let layers = catalog::drawing(model.stage).map_or(&[][..], |drawing| drawing.layers);
    let item = |layer: &Layer| {
        let (label, names) = (layer.label?, toggled(&model.focus, layers, layer));
        let onchange = dispatch.reform(move |_: Event| ViewMsg::Layers(names.clone()));
        Some(html! {
            <label class="menu-item" key={layer.name}><input type="checkbox" checked={model.focus.shows(layer)} {onchange} />{label}</label>
        })
    };
    let items: Vec<_> = layers.iter().filter_map(item).collect();
    (!items.is_empty()).then(|| html! { <div role="group" aria-label="Layers of the drawing">{for items}</div> })
}

/// Returns the names of the layers that are shown once `changed` has been switched.
fn toggled(focus: &Focus, layers: &[Layer], changed: &Layer) -> BTreeSet<String> {
    let is_shown = |layer: &&Layer| focus.shows(layer) != (*layer == changed);
    layers.iter().filter(is_shown).map(|layer| layer.name.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn switching_a_layer_leaves_the_others_as_they_are() {
        let layer = |name, is_default| Layer { name, label: None, is_default };
        let layers = [layer("keys", true), layer("shares", true), layer("tokens", false)];
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
        for (chosen, index, expected) in [
            (None, 0, names(&["shares"])),
            (None, 2, names(&["keys", "shares", "tokens"])),
            (Some(names(&["tokens"])), 0, names(&["keys", "tokens"])),
            (Some(names(&["tokens"])), 2, names(&[])),
        ] {
            let focus = Focus { layers: chosen, ..Focus::default() };
            assert_eq!(toggled(&focus, &layers, &layers[index]), expected);
        }
    }
}
