//! The page of a demo: one drawing, one sentence, and the step's controls. It connects a `Session` to
//! the keyboard and the address bar.

mod input;
mod parts;

use std::rc::Rc;

use gloo::events::EventListener;
use gloo::utils::document;
use yew::prelude::*;

use self::input::Input;
use self::parts::Exits;
use super::control::Positions;
use super::file::Demo;
use super::presenter::Caption;
use super::question::{Prediction, Question};
use super::sentence::Phrase;
use super::session::{Session, SessionMsg};
use super::url::DemoLink;
use super::{address, source};
use crate::components::story;
use crate::model::pacing::Request;
use crate::model::syllabus::Kind;
use crate::platform::browser::{is_embedded, media_matches, post_to_parent, show_address, toggle_theme};
use crate::playground::frame::{Frame, notice};
use crate::playground::progress;
use crate::views::common::msg::ViewMsg;

/// The properties of the page. A link to another demo needs a new component.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The demo and the step to show.
    pub(crate) link: DemoLink,
    /// The number of address changes so far.
    pub(crate) navigations: u32,
}

/// An event of the page.
pub(crate) enum Msg {
    /// The file has been read.
    Loaded(Result<Demo, String>),
    /// An event of the session.
    Session(SessionMsg),
    /// A command of the viewer.
    Input(Input),
    /// A control's name and its new position.
    Choose((String, usize)),
    /// Toggles the definition of the phrase with this index.
    Term(usize),
}

/// The page of a demo.
#[derive(Default)]
pub(crate) struct DemoPage {
    demo: Option<(Rc<Demo>, Session)>,
    /// The reason why the file cannot be read, or why this step cannot be played with the chosen controls.
    failure: Option<String>,
    /// The index of the step; the summary follows the last one.
    step: usize,
    chosen: Positions,
    /// The step's question. While it is pending, the previous step is drawn.
    question: Option<(Question, Prediction)>,
    /// The question that belongs to the drawing on display, which lags while a step is being prepared.
    shown_question: Option<(Question, Prediction)>,
    /// Set if the viewer has moved on while a step was being prepared, with whether to animate. Requests are merged in
    /// this way so that dragging a slider builds no backlog.
    pending: Option<bool>,
    open_term: Option<usize>,
    theme: u32,
    _listeners: Vec<EventListener>,
}

impl Component for DemoPage {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let (link, source) = (context.link().clone(), context.props().link.source.clone());
        link.send_future(async move { Msg::Loaded(source::load(&source).await) });
        Self { _listeners: input::listen(&context.link().callback(Msg::Input)).into(), ..Self::default() }
    }

    fn changed(&mut self, context: &Context<Self>, _: &Props) -> bool {
        self.follow_link(context);
        true
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Loaded(Ok(demo)) => {
                document().set_title(&format!("{} · Quorate", demo.title));
                let demo = Rc::new(demo);
                self.demo = Some((Rc::clone(&demo), Session::new(demo, context.link().callback(Msg::Session))));
                self.follow_link(context);
            }
            Msg::Loaded(Err(message)) => self.failure = Some(message),
            Msg::Session(msg) => return self.update_session(context, msg),
            Msg::Input(input) => self.handle_input(context, input),
            Msg::Choose((name, position)) => {
                self.chosen.insert(name, position);
                self.question = None;
                self.present(context, false);
            }
            Msg::Term(index) => self.open_term = Some(index).filter(|_| self.open_term != Some(index)),
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let on_input = context.link().callback(Msg::Input);
        let session = self.demo.as_ref().map(|(_, session)| session);
        let handout = format!("{}&print", DemoLink::to(&context.props().link.source));
        let exits = Exits { handout, sandbox: session.and_then(Session::sandbox_fragment), is_embedded: is_embedded() };
        let title = self.demo.as_ref().map_or("Demo", |(demo, _)| &demo.title).to_owned();
        let failure = self.failure.as_ref().or_else(|| session?.simulator.as_ref().err());
        let (state, [stage, controls, sentence, navigation]) = match (failure, &self.demo) {
            (Some(message), _) => ("failed", notice("alert", message)),
            (None, Some((demo, session))) if session.shown.revision > 0 => {
                let state = if session.presenter.is_still() { "still" } else { "moving" };
                let state = if session.presenter.is_forked() { "forked" } else { state };
                (state, self.view_step(context, demo, session, &exits))
            }
            (None, _) => ("starting", notice("status", "Starting the cluster …")),
        };
        html! {
            <div class="frame demo" data-state={state} data-step={(self.step + 1).to_string()} data-asking={self.is_asking().then_some("")}>
                <Frame {title} header={parts::header(&exits, &on_input)} on_theme={on_input.reform(|()| Input::Theme)}
                    {controls} {sentence} {navigation}>{stage}</Frame>
            </div>
        }
    }
}

impl DemoPage {
    /// Renders the stage, the controls, the sentence and the navigation.
    fn view_step(&self, context: &Context<Self>, demo: &Rc<Demo>, session: &Session, exits: &Exits) -> [Html; 4] {
        let (link, count, presenter) = (context.link(), demo.step_count(), &session.presenter);
        let model = session.shown.model.borrow();
        let time = if presenter.is_forked() {
            session.playback_buttons()
        } else {
            let on_drag = link.callback(|position| Msg::Session(SessionMsg::Drag(position)));
            parts::time_slider(presenter.position().filter(|_| self.step < count), &on_drag)
        };
        let navigation = parts::navigation(self.step, count, presenter.is_forked(), time, &link.callback(Msg::Input));
        if self.step == count {
            let sentence = html! { <p class="sentence demo-sentence">{"Go on with the course, or break the same cluster yourself."}</p> };
            return [parts::summary(demo, &context.props().link.source, exits), html! {}, sentence, navigation];
        }
        let stage = html! {<>
            {session.stage(self.theme)}
            <p class="demo-skipped">{story::skipped(presenter.animation().and_then(|(animation, at_ms)| animation.skipped(at_ms)))}</p>
            if presenter.is_preparing() { <p class="demo-busy">{"Simulating …"}</p> }
            if let Some(problem) = &presenter.caption().problem {
                <p class="demo-problem" role="alert">{format!("This step is not true of the cluster: {problem}.")}</p>
            }
        </>};
        if presenter.is_forked() {
            let narration = story::narration(&model, "Touch a node to crash it, or a client to send a request.");
            let sentence = html! { <div class="sentence demo-sentence" aria-live="polite">{narration}</div> };
            let hint = html! { <p class="demo-hint">{"This is your own run. Back or Next returns to the demo."}</p> };
            return [stage, hint, sentence, navigation];
        }
        let caption = match &self.shown_question {
            Some((question, Prediction::Pending)) => {
                &Caption { phrases: vec![Phrase { text: question.text.clone(), definition: None }], problem: None }
            }
            _ => presenter.caption(),
        };
        let sentence = parts::sentence(&model, caption, self.open_term, &link.callback(Msg::Term));
        [stage, self.view_controls(context, demo, session), sentence, navigation]
    }

    /// Renders what the viewer can do in this step.
    fn view_controls(&self, context: &Context<Self>, demo: &Demo, session: &Session) -> Html {
        let link = context.link();
        let scene = session.presenter.scene().filter(|_| !self.is_asking());
        let task = scene.and_then(|scene| scene.step.task.as_ref());
        let controls = scene.filter(|scene| !scene.step.controls.is_empty());
        // Some steps draw no node or client to act on, but a fork draws them all.
        let onclick = link.callback(|_| Msg::Session(SessionMsg::View(ViewMsg::Do(Vec::new()))));
        html! {<>
            <div class="demo-prompt" aria-live="polite">
                if let Some((question, prediction)) = &self.shown_question {
                    {parts::prediction(question, *prediction, &link.callback(Msg::Input))}
                }
                if let Some(task) = task { <p class="demo-task">{task}</p> }
            </div>
            if let Some(scene) = controls {
                {parts::controls(demo, scene, &link.callback(Msg::Choose))}
            } else if task.is_none() && self.shown_question.is_none() {
                <p class="demo-hint">{"Touch anything, draw a partition, or "}<button {onclick}>{"take over from here"}</button></p>
            }
        </>}
    }

    const fn is_asking(&self) -> bool {
        matches!(self.question, Some((_, Prediction::Pending)))
    }

    fn is_forked(&self) -> bool {
        self.demo.as_ref().is_some_and(|(_, session)| session.presenter.is_forked())
    }

    fn follow_link(&mut self, context: &Context<Self>) {
        let Some((demo, _)) = &self.demo else { return };
        let link = &context.props().link;
        let position =
            |(name, label): (&String, &String)| Some((name.clone(), demo.controls.get(name)?.position_of(label)?));
        let (step, asks) = address::resolve(demo, link);
        (self.step, self.chosen) = (step, link.controls.iter().filter_map(position).collect());
        let prediction = if asks { Prediction::Pending } else { Prediction::Skipped };
        // An answer holds for the default controls only.
        self.question = demo.question(step).filter(|_| self.chosen.is_empty()).map(|question| (question, prediction));
        self.present(context, false);
    }

    fn handle_input(&mut self, context: &Context<Self>, input: Input) {
        match input {
            Input::Next if self.is_asking() => self.reveal(context, Prediction::Skipped),
            Input::Next => self.go_to(context, self.step + 1, Prediction::Pending),
            Input::NextOutcome => self.go_to(context, self.step + 1, Prediction::Skipped),
            Input::Predict(index) => {
                let exists = self.question.as_ref().is_some_and(|(question, _)| index < question.choices.len());
                if exists && self.is_asking() && !self.is_forked() {
                    self.reveal(context, Prediction::Chosen(index));
                }
            }
            Input::Back if self.is_forked() => self.present(context, false),
            Input::Back => self.go_to(context, self.step.saturating_sub(1), Prediction::Skipped),
            Input::Step(step) => self.go_to(context, step, Prediction::Skipped),
            Input::Replay => self.present(context, true),
            Input::FullScreen if document().fullscreen_element().is_some() => document().exit_fullscreen(),
            Input::FullScreen => drop(document().document_element().map(|root| root.request_fullscreen())),
            Input::Theme => {
                toggle_theme();
                self.theme += 1;
            }
            Input::Close => {
                self.open_term = None;
                self.update_session(context, SessionMsg::Close);
            }
            Input::Undo => _ = self.update_session(context, SessionMsg::Send(Request::Undo)),
        }
    }

    /// Closes the question, and plays its step.
    fn reveal(&mut self, context: &Context<Self>, prediction: Prediction) {
        self.question = self.question.take().map(|(question, _)| (question, prediction));
        self.present(context, !media_matches("(prefers-reduced-motion: reduce)"));
    }

    fn go_to(&mut self, context: &Context<Self>, step: usize, prediction: Prediction) {
        let Some((demo, _)) = &self.demo else { return };
        let (step, count) = (step.min(demo.step_count()), demo.step_count());
        if step == self.step && !self.is_forked() && !self.is_asking() {
            return;
        }
        // A choice lasts for as long as the steps offer its control.
        if step != self.step && step.min(self.step) < count - 1 || step.abs_diff(self.step) > 1 {
            self.chosen.retain(|name, _| demo.continues(step, name));
        }
        self.question = demo.question(step).map(|question| (question, prediction));
        if self.question.is_some() {
            self.chosen.clear();
        }
        let is_next = step == self.step + 1 && step < count && !self.is_asking();
        self.step = step;
        self.present(context, is_next && !media_matches("(prefers-reduced-motion: reduce)"));
    }

    /// Shows the current step with the chosen controls, and puts both into the address.
    fn present(&mut self, context: &Context<Self>, animate: bool) {
        let (drawn, id) = (self.step - usize::from(self.is_asking()), &context.props().link.source);
        let Some((demo, session)) = &mut self.demo else { return };
        self.open_term = None;
        if session.presenter.is_preparing() {
            self.pending = Some(animate);
            return;
        }
        session.presenter.is_asking = drawn != self.step;
        let (result, presenter) = (session.go(drawn, &self.chosen, animate), &session.presenter);
        let shown = presenter.scene().filter(|_| result.is_ok()).map(|scene| &scene.positions);
        let label = |name: &String| Some((name.clone(), demo.controls[name].options[shown?[name]].label()));
        let offered = presenter.scene().iter().flat_map(|scene| &scene.step.controls).collect::<Vec<_>>();
        let controls = self.chosen.keys().filter(|name| offered.contains(name)).filter_map(label).collect();
        show_address(&address::fragment(demo, &DemoLink { source: id.clone(), step: self.step, controls }));
        if self.step == demo.step_count() {
            progress::complete(Kind::Demo, id);
        }
        if is_embedded() {
            let (number, count) = (self.step + 1, demo.step_count());
            let position = if number > count { "end".into() } else { format!("step {number} of {count}") };
            post_to_parent(&format!("quorate {position}"));
        }
        self.failure = result.err().map(|cause| source::invalid(&cause));
    }

    fn update_session(&mut self, context: &Context<Self>, msg: SessionMsg) -> bool {
        let Some((_, session)) = &mut self.demo else { return false };
        let could_undo = session.presenter.is_forked() && session.shown.model.borrow().pacing.can_undo;
        let has_changed = session.update(msg);
        // Undoing the first action of a fork returns to the script.
        let is_undone = could_undo && !session.shown.model.borrow().pacing.can_undo;
        if let Some(animate) = self.pending.take_if(|_| has_changed).or_else(|| is_undone.then_some(false)) {
            self.present(context, animate);
        } else if has_changed {
            self.shown_question.clone_from(&self.question);
        }
        has_changed
    }
}
