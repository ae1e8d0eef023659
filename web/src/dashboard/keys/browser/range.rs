//! The fields that limit the list of eventual keys to a range.

use std::fmt::Write as _;

use quorate_api::encoded;
use yew::prelude::*;

use crate::platform::browser::value_of;

/// A range of keys. An empty bound is open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Range {
    from: String,
    to: String,
}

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

/// Renders the fields. A bound applies on Enter, or when its field loses the focus.
pub(crate) fn fields(range: &UseStateHandle<Range>) -> Html {
    let field = |label: &'static str, bound: fn(&mut Range) -> &mut String| {
        let (range, value) = (range.clone(), bound(&mut (**range).clone()).clone());
        let onchange = move |event: Event| {
            let mut next = (*range).clone();
            *bound(&mut next) = value_of(&event);
            range.set(next);
        };
        html! {
            <input class="mono" aria-label={label} placeholder={label} ~defaultValue={value} {onchange} autocomplete="off"
                autocapitalize="off" spellcheck="false" />
        }
    };
    html! {
        <div class="key-range">
            {field("From key", |range| &mut range.from)}{field("Before key", |range| &mut range.to)}
        </div>
    }
}
