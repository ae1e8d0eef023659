//! The “Show” menu, which switches the optional layers of the drawing on the stage.

use std::collections::BTreeSet;

use web_sys::Element;
use yew::prelude::*;

use crate::model::Model;
use crate::model::focus::{Focus, Layer};
use crate::platform::browser::focus_on;
use crate::views::catalog;
use crate::views::common::msg::{Dispatch, ViewMsg};

/// Renders the menu, or nothing if the view has no layer with a label.
pub fn menu(model: &Model, dispatch: &Dispatch) -> Html {
    let layers = catalog::drawing(model.stage).map_or(&[][..], |drawing| drawing.layers);
    let item = |layer: &Layer| {
        let (label, names) = (layer.label?, toggled(&model.focus, layers, layer));
        let onchange = dispatch.reform(move |_: Event| ViewMsg::Layers(names.clone()));
        Some(html! {
            <label key={layer.name}><input type="checkbox" checked={model.focus.shows(layer)} {onchange} />{label}</label>
        })
    };
    let items: Vec<_> = layers.iter().filter_map(item).collect();
    if items.is_empty() {
        return html! {};
    }
    html! {
        <details class="layer-menu" onkeydown={|event: KeyboardEvent| close_on_escape(&event)}>
            <summary>{"Show"}</summary>
            <div role="group" aria-label="Layers of the drawing">{for items}</div>
        </details>
    }
}

/// Returns the names of the layers that are shown once `changed` has been switched.
fn toggled(focus: &Focus, layers: &[Layer], changed: &Layer) -> BTreeSet<String> {
    let is_shown = |layer: &&Layer| focus.shows(layer) != (*layer == changed);
    layers.iter().filter(is_shown).map(|layer| layer.name.to_owned()).collect()
}

fn close_on_escape(event: &KeyboardEvent) {
    let menu = event.target_dyn_into::<Element>().and_then(|target| target.closest("details[open]").ok()?);
    if let Some(menu) = menu.filter(|_| event.key() == "Escape") {
        // Otherwise Escape would also clear the selection.
        event.prevent_default();
        drop(menu.remove_attribute("open"));
        focus_on(".layer-menu summary");
    }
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
