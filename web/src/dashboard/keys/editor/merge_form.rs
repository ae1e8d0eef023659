//! Asks the user to decide each difference between siblings. Nothing is preselected.

use std::rc::Rc;

use yew::prelude::*;

use crate::dashboard::keys::model::merge::{Alternative, Difference, Merge};
use crate::dashboard::keys::model::value::visible;
use crate::text::format;

/// The form's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The merge. The form must be unmounted before it changes.
    pub(crate) merge: Rc<Merge>,
    /// Receives the merged JSON, or `None` if the user cancels.
    pub(crate) on_close: Callback<Option<String>>,
}

/// Renders the form.
#[component]
pub(crate) fn MergeForm(Props { merge, on_close }: &Props) -> Html {
    let choices = use_mut_ref(|| vec![None; merge.differences.len()]);
    let redraw = use_force_update();
    let difference = |(index, difference): (usize, &Difference)| {
        let option = |(choice, alternative): (usize, &Alternative)| {
            let checked = choices.borrow()[index] == Some(choice);
            let choices = choices.clone();
            let redraw = redraw.clone();
            let onchange = move |_: Event| {
                choices.borrow_mut()[index] = Some(choice);
                redraw.force_update();
            };
            let id = format!("merge-{index}-{choice}");
            html! {
                <div>
                    <label>
                        <input type="radio" name={format!("merge-{index}")} aria-describedby={id.clone()} {checked}
                            {onchange} />
                        {source(alternative)}
                    </label>
                    if let Some(json) = &alternative.json {
                        <pre {id} class="key-preview mono" tabindex="0">{json}</pre>
                    } else {
                        <p {id} class="key-preview key-note">{"no such field"}</p>
                    }
                </div>
            }
        };
        html! {
            <fieldset>
                <legend class="mono">{place(difference)}</legend>
                {for difference.alternatives.iter().enumerate().map(option)}
            </fieldset>
        }
    };
    let undecided = choices.borrow().iter().filter(|choice| choice.is_none()).count();
    let finish = {
        let merge = merge.clone();
        let choices = choices.clone();
        on_close.reform(move |_: MouseEvent| merge.text(&choices.borrow()))
    };
    html! {
        <div class="key-merge" role="group" aria-label="Merge" tabindex="-1">
            <p>{"Choose what to keep where the siblings differ. Any of them may hold the latest change."}</p>
            {for merge.differences.iter().enumerate().map(difference)}
            <div class="key-buttons">
                <button class="button" disabled={undecided > 0} onclick={finish}>{"Continue"}</button>
                <button class="button quiet" onclick={on_close.reform(|_: MouseEvent| None)}>{"Cancel"}</button>
                <span class="key-note" role="status">{format::count(undecided, "difference")}{" undecided"}</span>
            </div>
        </div>
    }
}

fn place(difference: &Difference) -> String {
    if difference.path.is_empty() { "The whole value".into() } else { visible(&difference.path.join(" › ")) }
}

fn source(alternative: &Alternative) -> String {
    let numbers: Vec<usize> = alternative.siblings.iter().map(|index| index + 1).collect();
    match numbers.len() {
        0 => "All items, even those that a writer removed".into(),
        1 => format!("Sibling {}", numbers[0]),
        _ => format!("Siblings {}", format::list(&numbers)),
    }
}
