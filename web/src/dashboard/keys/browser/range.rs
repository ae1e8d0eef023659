//! The fields that limit the list of eventual keys to a range.

use std::fmt::Write as _;

use quorate_api::encoded;
use web_sys::HtmlInputElement;
use yew::prelude::*;

use crate::dashboard::route::{Range, Route};
use crate::platform::browser::value_of;

impl Range {
    /// Returns true if it has all keys.
    pub(crate) fn is_open(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn contains(&self, key: &str) -> bool {
        self.from.as_str() <= key && (self.to.is_empty() || key < self.to.as_str())
    }

    /// Returns the parameters that list it in key order, each after an ampersand.
    pub(crate) fn query(&self) -> String {
        let mut query = String::from("&order=key");
        for (name, bound) in [("from", &self.from), ("to", &self.to)].into_iter().filter(|(_, bound)| !bound.is_empty())
        {
            _ = write!(query, "&{name}={}", encoded(bound));
        }
        query
    }
}

/// The fields' properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The range in the page's address.
    pub(crate) range: Range,
}

/// Renders the fields. A bound applies on Enter, or when its field loses the focus.
#[component]
pub(crate) fn RangeFields(Props { range }: &Props) -> Html {
    let from = use_field(&range.from);
    let to = use_field(&range.to);
    let field = |label: &'static str, input: NodeRef, bound: fn(&mut Range) -> &mut String| {
        let onchange = move |event: Event| {
            // The properties may still lack a change of the other bound.
            if let Route::Keys(mut route) = Route::current() {
                *bound(&mut route.range) = value_of(&event);
                Route::Keys(route.first_page()).replace();
            }
        };
        html! {
            <input ref={input} class="mono" aria-label={label} placeholder={label} {onchange} autocomplete="off"
                autocapitalize="off" spellcheck="false" />
        }
    };
    html! {
        <div class="key-range">
            {field("From key", from, |range| &mut range.from)}{field("Before key", to, |range| &mut range.to)}
        </div>
    }
}

/// Sets a field's text only when `value` changes, so that a redraw keeps what is being typed.
#[hook]
fn use_field(value: &str) -> NodeRef {
    let field = use_node_ref();
    use_effect_with((field.clone(), value.to_owned()), |(field, value)| {
        if let Some(input) = field.cast::<HtmlInputElement>() {
            input.set_value(value);
        }
    });
    field
}
