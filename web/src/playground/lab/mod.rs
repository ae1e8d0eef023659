//! The page of a lab: a student writes a node, runs it against seeded faults, and steps through its first failure.

pub(super) mod catalog;
mod editor;
mod guide;
mod hand_in;
mod page;
mod replay;
pub(super) mod seeds;
pub(super) mod trial;
mod verdict;
mod workspace;

use gloo::utils::document;
use yew::prelude::*;

use self::catalog::Assignment;
use self::page::Page;
use self::workspace::Workspace;
use crate::components::icon;
use crate::components::shortcuts::Shortcut;
use crate::model::exercise::link::parameter;
use crate::platform::browser::toggle_theme;

#[derive(PartialEq, Properties)]
pub(super) struct Props {
    pub(super) fragment: AttrValue,
}

/// The page of an address. Another address needs a new component.
#[component]
pub(super) fn LabPage(Props { fragment }: &Props) -> Html {
    let assignment = Assignment::find(&parameter(fragment, "lab"));
    let next = assignment.as_ref().and_then(Assignment::next);
    let title =
        assignment.as_ref().map_or_else(|| "Lab".into(), |assignment| format!("Lab: {}", assignment.text.title));
    document().set_title(&format!("{title} · Quorate"));
    let page =
        assignment.ok_or_else(|| "This site has no such lab. Check the link.".to_owned()).and_then(|assignment| {
            let workspace = Workspace::open(&assignment, fragment).map_err(|rejection| rejection.to_string())?;
            Ok(html! { <Page {assignment} {workspace} fragment={fragment.clone()} /> })
        });
    html! {
        <div class="frame lab">
            <header class="site-header">
                <a class="site-name" href="#" aria-label="Quorate: start page">{icon::logo()}<span>{"Quorate"}</span></a>
                <nav aria-label="Site">
                    <a href="#demos">{"Course"}</a><a href="./manual/docs/labs.html">{"Help"}</a>
                    if let Some(id) = next { <a href={format!("#lab={id}")}>{"Next lab"}</a> }
                </nav>
                <h1>{title}</h1>
                <button class="icon-button" onclick={|_| toggle_theme()} aria-label="Light or dark">{icon::button(Shortcut::Theme, false)}</button>
            </header>
            {page.unwrap_or_else(|reason| html! { <main><p class="demo-notice" role="alert">{reason}</p></main> })}
        </div>
    }
}
