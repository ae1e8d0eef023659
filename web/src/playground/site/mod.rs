//! The root of the playground's binary. It routes each address to the start page, a demo or the sandbox. The start
//! page's text is in `index.html`, so that it is readable before any WebAssembly has loaded.

mod challenge;
mod course_progress;
mod live_cluster;

use gloo::events::{EventListener, EventListenerOptions};
use gloo::utils::{document, window};
use wasm_bindgen::JsCast;
use yew::prelude::*;

use self::course_progress::{CourseProgress, portal};
use self::live_cluster::LiveCluster;
use super::app::App;
use super::demo::address::redirect;
use super::demo::handout::Handout;
use super::demo::page::DemoPage;
use super::demo::source;
use super::demo::url::{DemoLink, is_handout};
use super::exercise::ExercisePage;
use super::own_file::Kind;
use crate::platform::browser::{address, follow_fragment, is_embedded, read};

/// The page that an address leads to. `boot.js` has the same rules for the start page and for coursework.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Route {
    Start,
    /// A lab or the grading page, which another binary shows.
    Coursework,
    Demo(DemoLink),
    Handout(String),
    Exercise,
    /// The sandbox, with any run or lesson that the address names.
    Sandbox,
}

impl Route {
    fn of(fragment: &str, is_embedded: bool) -> Self {
        match DemoLink::read(fragment) {
            Some(link) if is_handout(fragment) => Self::Handout(redirect(&link).source),
            Some(link) => Self::Demo(redirect(&link)),
            None if fragment.starts_with("#exercise=") => Self::Exercise,
            None if !is_embedded && ["", "#demos"].contains(&fragment) => Self::Start,
            None if fragment == "#grade" || fragment.starts_with("#lab=") => Self::Coursework,
            None => Self::Sandbox,
        }
    }
}

/// An event of the site.
pub enum Msg {
    /// The address changed.
    Navigated,
    /// The user opened a file with this text.
    File(String),
}

/// The root component.
pub struct Site {
    route: Route,
    /// The number of address changes. A demo rewrites its address silently, so an equal route may still be news.
    navigations: u32,
    /// The number of demo files opened.
    files: u32,
    /// The text of another kind of file that was dropped outside the sandbox.
    dropped: Option<AttrValue>,
    _listeners: [EventListener; 3],
}

impl Component for Site {
    type Message = Msg;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        let link = context.link().clone();
        let navigated = EventListener::new(&window(), "hashchange", move |_| link.send_message(Msg::Navigated));
        let options = EventListenerOptions::enable_prevent_default();
        let dragged = EventListener::new_with_options(&window(), "dragover", options, Event::prevent_default);
        let link = context.link().clone();
        let dropped = EventListener::new_with_options(&window(), "drop", options, move |event| {
            let files = event.dyn_ref::<DragEvent>().and_then(DragEvent::data_transfer).and_then(|data| data.files());
            let page_opens_files = matches!(current_route(), Route::Sandbox | Route::Coursework);
            if let Some(file) = files.and_then(|files| files.get(0)).filter(|_| !page_opens_files) {
                event.prevent_default();
                let link = link.clone();
                read(&file, move |text| link.send_message(Msg::File(text.unwrap_or_default())));
            }
        });
        Self {
            route: current_route(),
            navigations: 0,
            files: 0,
            dropped: None,
            _listeners: [navigated, dragged, dropped],
        }
    }

    fn update(&mut self, _: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::File(text) if Kind::of(&text) == Ok(Kind::Demo) => {
                self.files += 1;
                follow_fragment(&source::keep_local(&text).to_string());
            }
            Msg::File(text) => {
                // The sandbox opens it, once the address has changed.
                self.dropped = Some(text.into());
                follow_fragment("sandbox");
                return false;
            }
            Msg::Navigated if self.route == Route::Sandbox => self.dropped = None,
            Msg::Navigated => {}
        }
        self.route = current_route();
        self.navigations += 1;
        if !matches!(self.route, Route::Demo(_) | Route::Coursework) {
            document().set_title("Quorate");
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        match &self.route {
            Route::Start => html! { <>{portal("#live-cluster", html! { <LiveCluster /> })}<CourseProgress /></> },
            Route::Handout(source) => html! { <Handout key={source.as_str()} source={source.clone()} /> },
            Route::Demo(link) => html! {
                <DemoPage key={format!("{} {}", link.source, self.files)} link={link.clone()} navigations={self.navigations} />
            },
            Route::Exercise => html! { <ExercisePage key={self.navigations} /> },
            Route::Coursework => Html::default(),
            Route::Sandbox => {
                html! { <App on_demo={context.link().callback(Msg::File)} file={self.dropped.clone()} /> }
            }
        }
    }
}

fn current_route() -> Route {
    Route::of(&address().unwrap_or_default(), is_embedded())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bare_address_leads_to_the_start_page() {
        for (fragment, is_embedded, route) in [
            ("", false, Route::Start),
            ("#demos", false, Route::Start),
            ("", true, Route::Sandbox),
            ("#sandbox", false, Route::Sandbox),
            ("#lesson=old-news", false, Route::Sandbox),
            ("#exercise=early-ack&student=1&solution=", true, Route::Exercise),
            ("#lab=counter", false, Route::Coursework),
            ("#seed=42&at=100", false, Route::Sandbox),
            ("#3AQEAAA", false, Route::Sandbox),
            ("#demo=raft", true, Route::Demo(DemoLink::to("raft-elections"))),
            ("#demo=cap&print", false, Route::Handout("cap".into())),
        ] {
            assert_eq!(Route::of(fragment, is_embedded), route, "{fragment}");
        }
    }
}
