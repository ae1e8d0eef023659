//! The menus that choose the two versions to compare.

use quorate_core::causality::Dot;
use yew::prelude::*;

use super::comparison::Comparison;
use super::history::{History, Version};
use crate::model::Model;
use crate::platform::browser::value_of;
use crate::text::format;
use crate::views::common::msg::{Dispatch, ViewMsg};

pub(super) fn render(model: &Model, dispatch: &Dispatch) -> Html {
    let Some(key) = model.watched_key() else { return html! {} };
    let history = History::of(model, key);
    let Some(comparison) = Comparison::chosen(model, &history) else { return html! {} };
    let pair = [comparison.left.dot, comparison.right.dot];
    let menu = |side: usize, label: &'static str| {
        let (key, dots): (_, Vec<Dot>) =
            (key.key.clone(), history.versions.iter().map(|version| version.dot).collect());
        let onchange = dispatch.reform(move |event: Event| {
            let (mut pair, chosen) = (pair, value_of(&event));
            let Some(dot) = dots.iter().find(|dot| dot.to_string() == chosen) else { return ViewMsg::Versions(None) };
            pair[side] = *dot;
            ViewMsg::Versions(Some((key.clone(), pair)))
        });
        let option = |version: &Version| {
            let text = format!("{} {}", version.name(), format::short(&version.label(), 16));
            let (value, selected) = (version.dot.to_string(), version.dot == pair[side]);
            // A browser ignores `selected` on an option that the user has touched, so a change needs a new element.
            html! { <option key={format!("{value} {selected}")} value={value.clone()} {selected}>{text}</option> }
        };
        html! {
            <label>{label}
                <select {onchange}>
                    <>{for history.versions.iter().rev().map(option)}</>
                    if model.versions_chosen.is_some() { <option>{"Follow the newest pair"}</option> }
                </select>
            </label>
        }
    };
    html! { <div class="sheet-choice">{menu(0, "Compare")}{menu(1, "with")}</div> }
}
