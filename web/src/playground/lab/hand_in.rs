//! The link that hands in a student's code.

use yew::prelude::*;

use crate::model::exercise::link::{LINK_BYTES_MAX, student_id};
use crate::model::lab::link::Solution;
use crate::platform::browser::{self, copy_previous, page_address, value_of};
use crate::playground::progress::STUDENT_KEY;

#[derive(PartialEq, Properties)]
pub(super) struct Props {
    pub(super) lab: &'static str,
    pub(super) code: AttrValue,
}

#[component]
pub(super) fn HandIn(props: &Props) -> Html {
    let typed = use_state(|| browser::kept(STUDENT_KEY).unwrap_or_default());
    let copied = use_state(String::new);
    let student = student_id(&typed);
    let link = Solution { lab: props.lab.into(), student: student.clone(), code: props.code.to_string() }.link();
    let url = format!("{}#{link}", page_address());
    let set_typed = typed.setter();
    let oninput = move |event: InputEvent| {
        browser::keep(STUDENT_KEY, &value_of(&event));
        set_typed.set(value_of(&event));
    };
    let (set_copied, own) = (copied.setter(), url.clone());
    let onclick = move |event| set_copied.set(if copy_previous(&event) { own.clone() } else { String::new() });
    html! {<>
        <p>{"The link contains your code as it is now. Your teacher runs it again, perhaps with other seeds, so try more of them first."}</p>
        <div class="hand-in"><label>{"Student ID"}<input value={(*typed).clone()} {oninput} autocomplete="off" /></label></div>
        if link.len() >= LINK_BYTES_MAX {
            <p class="bad" role="alert">{format!("The link would have {} characters, and may have {LINK_BYTES_MAX}. Shorten the code.", link.len())}</p>
        } else if !student.is_empty() {
            <div class="hand-in">
                <label>{"Hand in this link"}<input readonly=true value={url.clone()} /></label>
                <button class="button" aria-live="polite" {onclick}>{if *copied == url { "Copied" } else { "Copy link" }}</button>
            </div>
        }
    </>}
}
