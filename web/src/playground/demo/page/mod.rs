//! The page of a demo: one drawing, one sentence, and the step's controls. It connects the `Presenter` to the simulator,
//! the keyboard and the address bar.

mod input;
mod parts;

use std::cell::RefCell;
use std::rc::Rc;

use gloo::events::EventListener;
use gloo::render::{AnimationFrame, request_animation_frame};
use gloo::utils::document;
use quorate_core::sim::Schedule;
use quorate_core::sim::player::{Command, Update};
use yew::prelude::*;

use self::input::Input;
use self::parts::Exits;
use super::control::Positions;
use super::file::Demo;
use super::presenter::Presenter;
use super::source;
use super::url::DemoLink;
use crate::model::pacing::{Request, Response};
use crate::model::{Model, Selection, Snapshot};
use crate::platform::browser::{is_embedded, media_matches, now_ms, post_to_parent, show_address, toggle_theme};
use crate::platform::worker::{self, Link};
use crate::playground::share::{self, Look, Shared};
use crate::views::catalog;
use crate::views::stage::Stage;

/// The properties of the page. A link to another demo needs a new component.
#[derive(PartialEq, Properties)]
pub struct Props {
    /// The demo and the step to show.
    pub link: DemoLink,
    /// The number of address changes so far.
    pub navigations: u32,
}

/// An event of the page.
pub enum Msg {
    /// The file has been read.
    Loaded(Result<Demo, String>),
    /// An update from the simulator; `None` if it has failed.
    Update(Option<Update>),
    /// An animation frame.
    Tick,
    /// A command of the viewer.
    Input(Input),
    /// A control's name and its new position.
    Choose((String, usize)),
    /// Toggles the definition of the phrase with this index.
    Term(usize),
}

/// The page of a demo.
pub struct DemoPage {
    demo: Option<(Rc<Demo>, Presenter)>,
    failure: Option<String>,
    /// The reason why this step cannot be played with the chosen controls. Other steps may still work.
    invalid: Option<String>,
    simulator: Option<Link>,
    model: Rc<RefCell<Model>>,
    /// The model on display. While a step is being prepared, it is a frozen copy.
    shown: Snapshot,
    /// The index of the step; the summary follows the last one.
    step: usize,
    chosen: Positions,
    /// Set if the viewer has moved on while a step was being prepared, with whether to animate. Requests are merged in
    /// this way so that dragging a slider builds no backlog.
    pending: Option<bool>,
    open_term: Option<usize>,
    theme: u32,
    frame: Option<AnimationFrame>,
    _listeners: [EventListener; 4],
}

impl Component for DemoPage {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let (link, source) = (context.link().clone(), context.props().link.source.clone());
        link.send_future(async move { Msg::Loaded(source::load(&source).await) });
        let simulator = Link::open(worker::CLUSTER, move |response: Option<Response>| {
            link.send_message(Msg::Update(response.map(|response| response.update)))
        });
        Self {
            demo: None,
            failure: simulator.as_ref().err().map(|cause| format!("The simulator could not start: {cause}")),
            invalid: None,
            simulator: simulator.ok(),
            model: Rc::default(),
            shown: Snapshot { model: Rc::default(), revision: 0 },
            step: 0,
            chosen: Positions::new(),
            pending: None,
            open_term: None,
            theme: 0,
            frame: None,
            _listeners: input::listen(&context.link().callback(Msg::Input)),
        }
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
                self.demo = Some((Rc::clone(&demo), Presenter::new(demo)));
                self.follow_link(context);
            }
            Msg::Loaded(Err(message)) => (self.failure, self.simulator) = (Some(message), None),
            Msg::Update(Some(update)) => return self.absorb(context, update),
            Msg::Update(None) => self.failure = Some("The simulator has stopped. Reload the page to continue.".into()),
            Msg::Tick => {
                let command = self.demo.as_mut().and_then(|(_, presenter)| presenter.tick(now_ms()));
                self.send(command);
                return false;
            }
            Msg::Input(input) => self.handle_input(context, input),
            Msg::Choose((name, position)) => {
                self.chosen.insert(name, position);
                self.present(context, false);
            }
            Msg::Term(index) => self.open_term = Some(index).filter(|_| self.open_term != Some(index)),
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let on_input = context.link().callback(Msg::Input);
        let exits = Exits { sandbox: self.sandbox_fragment(), is_embedded: is_embedded() };
        let title = self.demo.as_ref().map_or("Demo", |(demo, _)| &demo.title);
        let (state, content) = match (self.failure.as_ref().or(self.invalid.as_ref()), &self.demo) {
            (Some(message), _) => ("failed", html! { <p class="demo-notice" role="alert">{message}</p> }),
            (None, Some((demo, presenter))) if self.shown.revision > 0 => {
                let state = if presenter.is_still() { "still" } else { "moving" };
                (state, self.view_step(context, demo, presenter, &exits))
            }
            (None, _) => ("starting", html! { <p class="demo-notice" role="status">{"Starting the cluster …"}</p> }),
        };
        html! {
            <div class="demo" data-state={state} data-step={(self.step + 1).to_string()}>
                {parts::header(title, &exits, &on_input)}
                <main>{content}</main>
            </div>
        }
    }
}

impl DemoPage {
    fn view_step(&self, context: &Context<Self>, demo: &Rc<Demo>, presenter: &Presenter, exits: &Exits) -> Html {
        let (link, count) = (context.link(), demo.step_count());
        let is_summary = self.step == count;
        let model = self.shown.model.borrow();
        let takes_time = !presenter.is_still() || model.focus.step_start < Some(model.playback.now);
        html! {<>
            if is_summary {
                {parts::summary(demo, &context.props().link.source, exits)}
            } else {
                <div class="demo-stage">
                    <Stage snapshot={self.shown.clone()} theme={self.theme} tell={Callback::noop()} reduced_motion=false />
                    if presenter.is_preparing() { <p class="demo-busy">{"Simulating …"}</p> }
                    if let Some(problem) = &presenter.caption().problem {
                        <p class="demo-problem" role="alert">{format!("This step is not true of the cluster: {problem}.")}</p>
                    }
                </div>
                <div class="demo-controls">
                    {presenter.scene().map(|scene| parts::controls(demo, scene, &link.callback(Msg::Choose)))}
                </div>
            }
            <div class="demo-footer">
                if is_summary {
                    <p class="demo-sentence">{"Now break the same cluster yourself, or try a lesson."}</p>
                } else {
                    {parts::sentence(presenter.caption(), self.open_term, &link.callback(Msg::Term))}
                }
                {parts::navigation(self.step, count, takes_time && !is_summary, &link.callback(Msg::Input))}
            </div>
        </>}
    }

    fn follow_link(&mut self, context: &Context<Self>) {
        let Some((demo, _)) = &self.demo else { return };
        let link = &context.props().link;
        let position =
            |(name, label): (&String, &String)| Some((name.clone(), demo.controls.get(name)?.position_of(label)?));
        (self.step, self.chosen) =
            (link.step.min(demo.step_count()), link.controls.iter().filter_map(position).collect());
        self.present(context, false);
    }

    fn handle_input(&mut self, context: &Context<Self>, input: Input) {
        match input {
            Input::Next => self.go_to(context, self.step + 1),
            Input::Back => self.go_to(context, self.step.saturating_sub(1)),
            Input::Step(step) => self.go_to(context, step),
            Input::Replay => self.present(context, true),
            Input::FullScreen if document().fullscreen_element().is_some() => document().exit_fullscreen(),
            Input::FullScreen => drop(document().document_element().map(|root| root.request_fullscreen())),
            Input::Theme => {
                toggle_theme();
                self.theme += 1;
            }
            Input::Close => self.open_term = None,
        }
    }

    fn go_to(&mut self, context: &Context<Self>, step: usize) {
        let Some((demo, _)) = &self.demo else { return };
        let (step, count) = (step.min(demo.step_count()), demo.step_count());
        if step == self.step {
            return;
        }
        // A choice lasts for as long as the steps offer its control.
        if step.min(self.step) < count - 1 || step.abs_diff(self.step) > 1 {
            self.chosen.retain(|name, _| demo.continues(step, name));
        }
        let is_next = step == self.step + 1 && step < count;
        self.step = step;
        self.present(context, is_next && !media_matches("(prefers-reduced-motion: reduce)"));
    }

    /// Shows the current step with the chosen controls, and puts both into the address.
    fn present(&mut self, context: &Context<Self>, animate: bool) {
        let Some((demo, presenter)) = &mut self.demo else { return };
        self.open_term = None;
        if presenter.is_preparing() {
            self.pending = Some(animate);
            return;
        }
        let still = self.shown.model.borrow().clone();
        self.shown.model = Rc::new(RefCell::new(still));
        // The canvas keeps its old properties unless the revision changes.
        self.shown.revision += u64::from(self.shown.revision > 0);
        let commands = presenter.go(self.step, &self.chosen, animate);
        let shown = presenter.scene().filter(|_| commands.is_ok()).map(|scene| &scene.positions);
        let label = |name: &String| Some((name.clone(), demo.controls[name].options[shown?[name]].label()));
        let offered = presenter.scene().iter().flat_map(|scene| &scene.step.controls).collect::<Vec<_>>();
        let controls = self.chosen.keys().filter(|name| offered.contains(name)).filter_map(label).collect();
        show_address(&DemoLink { source: context.props().link.source.clone(), step: self.step, controls }.to_string());
        if is_embedded() {
            let (number, count) = (self.step + 1, demo.step_count());
            post_to_parent(&if number > count {
                "quorate end".into()
            } else {
                format!("quorate step {number} of {count}")
            });
        }
        self.invalid = commands
            .as_ref()
            .err()
            .map(|cause| format!("This demo file is invalid: {cause}. Fix the file and open it again."));
        self.send(commands.unwrap_or_default());
    }

    /// Handles an update from the simulator. Returns true if it is to be shown.
    fn absorb(&mut self, context: &Context<Self>, update: Update) -> bool {
        let Some((_, presenter)) = &mut self.demo else { return false };
        let commands = presenter.absorb(update, &mut self.model.borrow_mut(), now_ms());
        let (is_preparing, is_still) = (presenter.is_preparing(), presenter.is_still());
        self.send(commands);
        if is_preparing {
            return false;
        }
        if !is_still {
            let link = context.link().clone();
            self.frame = Some(request_animation_frame(move |_| link.send_message(Msg::Tick)));
        }
        // The canvas repaints by itself while time moves, so the frames of an animation need no rendering.
        if !is_still && Rc::ptr_eq(&self.shown.model, &self.model) && self.is_drawing_animated() {
            return false;
        }
        self.shown = Snapshot { model: Rc::clone(&self.model), revision: self.shown.revision + 1 };
        if let Some(animate) = self.pending.take() {
            self.present(context, animate);
        }
        true
    }

    fn is_drawing_animated(&self) -> bool {
        catalog::drawing(self.model.borrow().stage).is_some_and(|drawing| drawing.is_animated)
    }

    fn send(&self, commands: impl IntoIterator<Item = Command>) {
        if let Some(simulator) = &self.simulator {
            commands.into_iter().for_each(|command| simulator.say(&Request::from(command)));
        }
    }

    /// Returns the URL fragment of the sandbox with the cluster as it is at the end of the step.
    fn sandbox_fragment(&self) -> Option<String> {
        let end = self.demo.as_ref()?.1.end()?;
        let model = self.shown.model.borrow();
        let steps = model.record.steps.iter().take_while(|step| step.at <= end).cloned().collect();
        let look =
            Look { view: model.stage, selection: model.topic.clone().map_or(Selection::Nothing, Selection::Key) };
        let schedule = Schedule { setting: model.setting.clone(), steps };
        Some(share::encode(&Shared { schedule, moment: end, hash: None, look, bookmarks: Vec::new() }))
    }
}
