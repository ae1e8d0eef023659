//! A demo as one page to read or print. It plays every step on the simulator, and keeps the figures.

mod content;
mod sections;

use std::collections::VecDeque;
use std::rc::Rc;

use gloo::utils::{document, window};
use yew::prelude::*;

use self::content::Panel;
use super::control::Positions;
use super::file::Demo;
use super::session::{Session, SessionMsg};
use super::source;
use super::url::DemoLink;
use crate::platform::browser::{page_address, toggle_theme};
use crate::playground::frame::Frame;

/// Another source needs a new component.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    pub(crate) source: String,
}

pub(crate) enum Msg {
    Loaded(Result<Demo, String>),
    Session(SessionMsg),
}

#[derive(Default)]
pub(crate) struct Handout {
    demo: Option<Rc<Demo>>,
    /// Dropped once the plan has been played.
    session: Option<Session>,
    plan: VecDeque<(usize, Positions)>,
    panels: Vec<Panel>,
    failure: Option<String>,
}

impl Component for Handout {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let source = context.props().source.clone();
        context.link().send_future(async move { Msg::Loaded(source::load(&source).await) });
        Self::default()
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        self.advance(context, msg).unwrap_or_else(|message| {
            (self.failure, self.session) = (Some(message), None);
            true
        })
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let demo = self.demo.as_ref().filter(|_| self.failure.is_none());
        let is_ready = demo.is_some() && self.session.is_none();
        let href = format!("#{}", DemoLink::to(&context.props().source));
        let header = html! {<>
            <a class="button quiet" href={href.clone()}>{"Open the demo"}</a>
            <button class="button quiet" disabled={!is_ready} onclick={|_| print("essay")}>{"Print"}</button>
            <button class="button quiet" disabled={!is_ready} onclick={|_| print("questions")}>{"Print questions"}</button>
        </>};
        html! {
            <div class="frame handout" data-ready={is_ready.then_some("")}>
                <Frame title="Handout" {header} on_theme={|()| toggle_theme()} controls={html! {}} sentence={html! {}} navigation={html! {}}>
                    <article>
                        if let Some(demo) = demo {
                            <hgroup><h2>{&demo.title}</h2><p>{&demo.summary}</p><p class="handout-address">{page_address() + &href}</p></hgroup>
                            {sections::essay(demo, &self.panels)}
                            {sections::worksheets(demo, &self.panels)}
                        }
                        if let Some(message) = &self.failure {
                            <p class="demo-notice" role="alert">{message}</p>
                        } else if !is_ready {
                            <p class="demo-busy" role="status">{"Simulating …"}</p>
                        }
                    </article>
                </Frame>
            </div>
        }
    }
}

impl Handout {
    /// Records the scene that has been played, if any, and starts the next. Returns true if the page has changed.
    fn advance(&mut self, context: &Context<Self>, msg: Msg) -> Result<bool, String> {
        match msg {
            Msg::Loaded(demo) => {
                let demo = self.demo.insert(Rc::new(demo?));
                document().set_title(&format!("{} · Handout · Quorate", demo.title));
                self.plan = content::plan(demo).map_err(|cause| source::invalid(&cause))?;
                self.session = Some(Session::new(Rc::clone(demo), context.link().callback(Msg::Session)));
            }
            Msg::Session(msg) => _ = self.session.as_mut().map(|session| session.update(msg)),
        }
        let (Some(demo), Some(session)) = (&self.demo, &mut self.session) else { return Ok(false) };
        session.simulator.as_ref()?;
        if !session.presenter.is_still() {
            return Ok(false);
        }
        content::record(&mut self.panels, demo, &session.presenter, &session.shown.model.borrow());
        match self.plan.pop_front() {
            Some((index, chosen)) => session.go(index, &chosen, false).map_err(|cause| source::invalid(&cause))?,
            None => self.session = None,
        }
        Ok(true)
    }
}

/// Prints one part alone, because the essay answers the questions.
fn print(part: &str) {
    let page = gloo::utils::document_element();
    drop(page.set_attribute("data-print", part));
    drop(window().print());
    drop(page.remove_attribute("data-print"));
}
