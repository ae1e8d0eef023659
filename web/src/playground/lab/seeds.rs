//! The choice of the seeds with which every stage of a lab runs.

use quorate_sim::lab::Scope;
use serde::{Deserialize, Serialize};
use web_sys::HtmlInputElement;
use yew::prelude::*;

use crate::model::exercise::link::parameter;

const COUNT_MAX: u32 = 10_000;
const FIRST_MAX: u32 = 4_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seeds {
    first: u32,
    count: u32,
}

impl Default for Seeds {
    fn default() -> Self {
        Self { first: 0, count: 50 }
    }
}

impl Seeds {
    /// Reads the parameters of a URL fragment. Those that it lacks have their defaults.
    pub(super) fn of_link(fragment: &str) -> Self {
        let read = |name, max| parameter(fragment, name).parse().ok().filter(|number| *number <= max);
        let Self { first, count } = Self::default();
        Self { first: read("first_seed", FIRST_MAX).unwrap_or(first), count: read("seeds", COUNT_MAX).unwrap_or(count) }
    }

    /// Returns the parameters for a URL fragment.
    pub(crate) fn parameters(self) -> String {
        format!("&seeds={}&first_seed={}", self.count, self.first)
    }

    pub(crate) const fn count(self) -> u32 {
        self.count
    }

    pub(crate) const fn scope(self) -> Scope {
        Scope::Seeds { first: self.first, count: self.count }
    }

    /// Renders the two fields. The browser explains a number that is out of range.
    pub(crate) fn fields(self, on_change: &Callback<Self>) -> Html {
        let field = |label: &'static str, value: u32, max: u32, with: fn(Self, u32) -> Self| {
            let onchange = on_change.filter_reform(move |event: Event| {
                let input: HtmlInputElement = event.target_unchecked_into();
                let number = input.value().parse().ok().filter(|_| input.report_validity());
                number.map(|number| with(self, number))
            });
            let onchange = Callback::from(move |event| _ = onchange.emit(event));
            html! { <label>{label}<input type="number" required=true min="0" max={max.to_string()} value={value.to_string()} {onchange} /></label> }
        };
        html! {<span class="seeds">
            {field("Seeds per stage", self.count, COUNT_MAX, |seeds, count| Self { count, ..seeds })}
            {field("First seed", self.first, FIRST_MAX, |seeds, first| Self { first, ..seeds })}
        </span>}
    }
}
