//! The root of the labs' binary, which shows the labs and the grading page. `boot.js` loads it on demand.

use gloo::events::{EventListener, EventListenerOptions};
use gloo::utils::window;
use yew::prelude::*;

use super::grade::page::GradePage;
use super::lab::LabPage;
use crate::platform::browser::address;

/// The root component. It is empty on the playground's own pages.
#[component]
pub fn Coursework() -> Html {
    let update = use_force_update();
    use_memo((), |()| EventListener::new(&window(), "hashchange", move |_| update.force_update()));
    // Without this, the browser allows no drop.
    let options = EventListenerOptions::enable_prevent_default();
    use_memo((), |()| EventListener::new_with_options(&window(), "dragover", options, Event::prevent_default));
    let fragment = address().unwrap_or_default();
    let (style, page) = if fragment == "#grade" {
        ("./grade.css", html! { <GradePage /> })
    } else if fragment.starts_with("#lab=") {
        ("./lab.css", html! { <LabPage key={fragment.as_str()} fragment={fragment.clone()} /> })
    } else {
        return Html::default();
    };
    html! { <><link rel="stylesheet" href={style} /><>{page}</></> }
}
