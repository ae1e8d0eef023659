//! The command palette: a search field and its matches. Arrow keys move through the matches and Enter runs one. The
//! focus stays in the field, as in a combobox.

use web_sys::HtmlInputElement;
use yew::prelude::*;

use crate::platform::browser::value_of;
use crate::playground::msg::Msg;
use crate::playground::palette::{self, Offer};
use crate::playground::panels::props::PanelProps;

/// Renders the command palette.
#[component]
pub fn Palette(props: &PanelProps) -> Html {
    let typed = use_state(String::new);
    let at = use_state(|| 0_usize);
    let offers = palette::find(&typed, &props.snapshot.model.borrow());
    let chosen = (*at).min(offers.len().saturating_sub(1));
    let oninput = {
        let (typed, at) = (typed.clone(), at.clone());
        Callback::from(move |event: InputEvent| {
            typed.set(value_of(&event));
            at.set(0);
        })
    };
    let onkeydown = {
        let (at, count) = (at.clone(), offers.len().max(1));
        Callback::from(move |event: KeyboardEvent| {
            let goal = match event.key().as_str() {
                "ArrowDown" => (chosen + 1) % count,
                "ArrowUp" => (chosen + count - 1) % count,
                _ => return,
            };
            event.prevent_default();
            at.set(goal);
        })
    };
    let field = use_node_ref();
    let onsubmit = {
        let (field, typed, props) = (field.clone(), typed.clone(), props.clone());
        Callback::from(move |event: SubmitEvent| {
            event.prevent_default();
            // Search again: a fast typist can press Enter before the matches for the last letters are rendered.
            let text = field.cast::<HtmlInputElement>().map(|field| field.value()).unwrap_or_default();
            let at = if text == *typed { chosen } else { 0 };
            let offer = palette::find(&text, &props.snapshot.model.borrow()).into_iter().nth(at);
            if let Some(offer) = offer {
                props.tell.emit(Msg::Taken(offer.taken));
            }
        })
    };
    let row = |(index, offer): (usize, &Offer)| {
        let taken = offer.taken.clone();
        let onclick = props.tell.reform(move |_: MouseEvent| Msg::Taken(taken.clone()));
        let keys = offer.keys.split("  ").filter(|key| !key.is_empty()).map(|key| html! { <kbd>{key}</kbd> });
        html! {
            <li role="option" id={format!("offer-{index}")} aria-selected={(index == chosen).to_string()} {onclick}>
                <span>{&offer.title}</span><span>{for keys}</span>
            </li>
        }
    };
    html! {
        <form class="palette" {onsubmit}>
            <input ref={field} role="combobox" aria-label="Find a command, or type one" aria-expanded="true" aria-controls="offers"
                aria-activedescendant={(!offers.is_empty()).then(|| format!("offer-{chosen}"))} autofocus={true}
                placeholder="crash B, demo, light …" value={(*typed).clone()} {oninput} {onkeydown}
                autocomplete="off" autocapitalize="off" spellcheck="false" />
            <ul id="offers" role="listbox" aria-label="Commands">{for offers.iter().enumerate().map(row)}</ul>
            if offers.is_empty() { <p class="quiet-text" role="status">{"No matches."}</p> }
        </form>
    }
}
