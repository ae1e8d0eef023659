//! The prefix field: it filters the list as the user types, and Enter opens the key with exactly that name.

use gloo::timers::callback::Timeout;
use yew::prelude::*;

use crate::dashboard::route::{KeysRoute, Route};
use crate::platform::browser::{focus_on, value_of};

/// The pause in typing after which the list follows.
const DEBOUNCE_MS: u32 = 200;

/// The field's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The page's address.
    pub(crate) route: KeysRoute,
    /// The listed prefix, which a prefix-limited token supplies if the address has none.
    pub(crate) listed: String,
}

/// A message to the field.
pub(crate) enum Msg {
    /// The text changed.
    Typed(String),
    /// List the keys with the typed prefix.
    Filter,
    /// Open the key with the typed name.
    Open,
}

/// The field.
pub(crate) struct Search {
    typed: String,
    /// The prefix that this field last put into the address.
    applied: String,
    debounce: Option<Timeout>,
}

impl Component for Search {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let Props { route, listed } = context.props();
        Self { typed: listed.clone(), applied: route.prefix.clone(), debounce: None }
    }

    fn changed(&mut self, context: &Context<Self>, old: &Props) -> bool {
        let prefix = &context.props().route.prefix;
        if *prefix != old.route.prefix && *prefix != self.applied {
            *self = <Self as Component>::create(context);
        }
        true
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        let Props { route, listed } = context.props();
        let route = if self.typed == *listed { route.clone() } else { route.first_page() };
        let route = KeysRoute { prefix: self.typed.clone(), ..route };
        self.debounce = None;
        match msg {
            Msg::Typed(typed) => {
                let link = context.link().clone();
                self.typed = typed;
                self.debounce = Some(Timeout::new(DEBOUNCE_MS, move || link.send_message(Msg::Filter)));
                return true;
            }
            Msg::Open if !self.typed.is_empty() => {
                Route::Keys(KeysRoute { key: Some(self.typed.clone()), ..route }).go();
            }
            Msg::Filter | Msg::Open => Route::Keys(route).replace(),
        }
        self.applied.clone_from(&self.typed);
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let oninput = context.link().callback(|event: InputEvent| Msg::Typed(value_of(&event)));
        let onsubmit = context.link().callback(|event: SubmitEvent| {
            event.prevent_default();
            Msg::Open
        });
        let onkeydown = |event: KeyboardEvent| {
            if event.key() == "ArrowDown" {
                focus_on(".key-rows a");
            }
        };
        html! {
            <form class="key-search" role="search" {onsubmit}>
                <input id="key-prefix" class="mono" aria-label="Prefix or exact name" placeholder="Prefix or exact name"
                    value={self.typed.clone()} {oninput} {onkeydown} autocomplete="off" autocapitalize="off"
                    spellcheck="false" aria-keyshortcuts="/" />
                <button class="button quiet" disabled={self.typed.is_empty()}
                    title="Open the key with exactly this name">
                    {"Open"}
                </button>
            </form>
        }
    }
}
