//! A shell command with a button that copies it.

use yew::prelude::*;

use crate::platform::browser::copy_previous;

#[derive(PartialEq, Properties)]
pub(super) struct Props {
    /// When or why to run it.
    pub(super) purpose: AttrValue,
    /// The command.
    pub(super) text: AttrValue,
}

#[component]
pub(super) fn Command(Props { purpose, text }: &Props) -> Html {
    let copied = use_state_eq(|| None::<(AttrValue, bool)>);
    let onclick = {
        let copied = copied.clone();
        let text = text.clone();
        move |event| copied.set(Some((text.clone(), copy_previous(&event))))
    };
    let label = match &*copied {
        Some((command, true)) if command == text => "Copied",
        Some((command, false)) if command == text => "Selected",
        _ => "Copy",
    };
    html! {
        <div class="shell-command">
            <span>{purpose}{":"}</span>
            <div>
                <code>{text}</code>
                <button {onclick} onblur={move |_| copied.set(None)} aria-label={format!("{label}: {text}")}>
                    {label}
                </button>
            </div>
        </div>
    }
}
