//! The frame of demos, lessons, exercises and the sandbox: a header, the stage, a row of controls, and a sentence.

use yew::prelude::*;

use crate::components::icon;
use crate::components::shortcuts::Shortcut;
use crate::platform::browser::is_embedded;

#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    pub(crate) title: AttrValue,
    /// The buttons beside the title.
    pub(crate) header: Html,
    /// The stage.
    pub(crate) children: Html,
    /// The row under the stage.
    pub(crate) controls: Html,
    pub(crate) sentence: Html,
    /// The controls of time, beside the sentence.
    pub(crate) navigation: Html,
    pub(crate) on_theme: Callback<()>,
    /// Intercepts the link to the lessons, on a page that can list them without losing its address.
    #[prop_or_default]
    pub(crate) on_lessons: Callback<MouseEvent>,
}

/// Returns the stage, the controls, the sentence and the navigation of a page that has only a message.
pub(crate) fn notice(role: &'static str, text: &str) -> [Html; 4] {
    [html! { <p class="demo-notice" {role}>{text}</p> }, html! {}, html! {}, html! {}]
}

/// Renders the frame. Its parent element needs the class `frame`.
#[component]
pub(crate) fn Frame(props: &Props) -> Html {
    html! {<>
        <header class="site-header">
            if !is_embedded() {
                <a class="site-name" href="#" aria-label="Quorate: start page">{icon::logo()}<span>{"Quorate"}</span></a>
                <nav aria-label="Site">
                    <a href="#demos">{"Course"}</a>
                    <a href="#lessons" onclick={&props.on_lessons}>{"Lessons"}</a>
                    <a href="./manual/index.html">{"Docs"}</a>
                </nav>
            }
            <h1>{props.title.clone()}</h1>
            {props.header.clone()}
            <button class="icon-button" onclick={props.on_theme.reform(|_| ())} aria-label="Light or dark" title="Light or dark (t)">
                {icon::button(Shortcut::Theme, false)}
            </button>
        </header>
        <main>
            <div class="frame-stage">{props.children.clone()}</div>
            <div class="frame-controls">{props.controls.clone()}</div>
            <div class="frame-footer">{props.sentence.clone()}{props.navigation.clone()}</div>
        </main>
    </>}
}
