//! The component of an open lab: the editor with its buttons, and the tabs beside it.

use std::rc::Rc;

use gloo::events::EventListener;
use gloo::utils::window;
use quorate_sim::lab::{Case, Job, Scope};
use web_sys::{File, HtmlInputElement};
use yew::prelude::*;

use super::catalog::Assignment;
use super::editor::Editor;
use super::guide;
use super::hand_in::HandIn;
use super::replay::ReplayView;
use super::seeds::Seeds;
use super::trial::{Trial, Update};
use super::verdict::{self, Status};
use super::workspace::{Workspace, check_size};
use crate::model::syllabus::Kind;
use crate::platform::text_file::{self, Unreadable};
use crate::playground::progress;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tab {
    Task,
    Reference,
    Result,
    HandIn,
}

pub(super) enum Msg {
    Edit(String),
    /// Another tab has changed the storage.
    Stored,
    Open(Option<File>),
    Opened(Result<String, Unreadable>),
    Save,
    Reset,
    Seeds(Seeds),
    Run,
    Rerun,
    Stop,
    Trial(Update),
    Tab(Tab),
    Tip,
}

#[derive(PartialEq, Properties)]
pub(super) struct Props {
    pub(super) assignment: Assignment,
    /// The code with which the page opens.
    pub(super) workspace: Workspace,
    pub(super) fragment: AttrValue,
}

pub(super) struct Page {
    workspace: Workspace,
    seeds: Seeds,
    tab: Tab,
    tips: usize,
    error: &'static str,
    trial: Option<Trial>,
    status: Status,
    /// The code that the status is about.
    tested: String,
    is_rerun: bool,
    /// The latest failure, minimised.
    case: Option<Case>,
    _listener: EventListener,
}

impl Page {
    fn start(&mut self, context: &Context<Self>, scope: Scope) {
        if let Err(error) = check_size(&self.workspace.code) {
            return self.error = error;
        }
        self.is_rerun = matches!(scope, Scope::Case(_));
        let job = Job { lab: context.props().assignment.lab, scope, explain: true };
        self.trial = Trial::start(&job, &self.workspace.code, context.link().callback(Msg::Trial));
        self.status = if self.trial.is_some() { Status::Loading } else { Status::NotLoaded };
        self.tested.clone_from(&self.workspace.code);
        self.tab = Tab::Result;
    }

    fn receive(&mut self, context: &Context<Self>, update: Update) {
        self.status = match update {
            Update::Progress(progress) => return self.status = Status::Running(progress),
            Update::Judged(report) => Status::Judged(Rc::from(report)),
            Update::Stuck(stage) => Status::Stuck(stage),
            Update::NotLoaded => Status::NotLoaded,
        };
        self.trial = None;
        if let Some(report) = self.status.report() {
            self.case = report.replay.as_ref().map(|replay| replay.case.clone());
        }
        if self.status.state().0 == "passed" && !self.is_rerun && self.workspace.link.is_none() {
            progress::complete(Kind::Lab, context.props().assignment.id);
        }
    }

    fn open(&mut self, text: Result<String, Unreadable>) -> Result<(), &'static str> {
        let code = text.map_err(|cause| match cause {
            Unreadable::TooLarge => "The file is too large to be the code of a lab.",
            Unreadable::Failed => "The browser cannot read this file. Choose it again.",
            Unreadable::Malformed => "This file is not UTF-8 text. Save it as UTF-8, and open it again.",
        })?;
        check_size(&code)?;
        self.workspace.replace(&code);
        Ok(())
    }

    fn toolbar(&self, context: &Context<Self>) -> Html {
        let link = context.link();
        let choose = link.callback(|event: Event| {
            Msg::Open(event.target_unchecked_into::<HtmlInputElement>().files().and_then(|files| files.get(0)))
        });
        // Otherwise, choosing the same file again would fire no event.
        let reset = |event: MouseEvent| event.target_unchecked_into::<HtmlInputElement>().set_value("");
        let is_running = self.trial.is_some();
        html! {<div class="lab-bar">
            <button class="button" title="Test all stages (Ctrl-Enter)" onclick={link.callback(move |_| if is_running { Msg::Stop } else { Msg::Run })}>
                {if is_running { "Stop" } else { "Run" }}
            </button>
            if self.case.is_some() {
                <button class="button quiet" title="Run only the latest failure, with the code as it is now" onclick={link.callback(|_| Msg::Rerun)}>{"Rerun this failure"}</button>
            }
            <span class="space"></span>
            <label class="button quiet">{"Open …"}<input class="spoken" type="file" onclick={reset} onchange={choose} /></label>
            <button class="button quiet" onclick={link.callback(|_| Msg::Save)}>{"Save"}</button>
            <button class="button quiet" title="Return to the starter code" onclick={link.callback(|_| Msg::Reset)}>{"Reset"}</button>
        </div>}
    }

    fn panel(&self, context: &Context<Self>) -> Html {
        let (assignment, link) = (&context.props().assignment, context.link());
        match self.tab {
            Tab::Task => guide::task(&assignment.text, self.tips, link.callback(|_| Msg::Tip)),
            Tab::Reference => guide::reference(),
            Tab::HandIn => {
                html! { <HandIn lab={assignment.id} code={self.workspace.code.clone()} /> }
            }
            Tab::Result => Html::default(),
        }
    }

    fn result(&self) -> Html {
        html! {<>
            {verdict::view(&self.status, self.is_rerun)}
            if self.status.state().0 != "idle" && self.tested != self.workspace.code {
                <p class="lab-stale">{"The code has changed since this run."}</p>
            }
            if let Some(report) = self.status.report().filter(|report| report.replay.is_some()) {
                <ReplayView report={Rc::clone(report)} />
            }
        </>}
    }
}

impl Component for Page {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let Props { workspace, fragment, .. } = context.props();
        let link = context.link().clone();
        // The grading page links to a run, not only to code.
        if workspace.link.is_some() && fragment.contains("&first_seed=") {
            link.send_message(Msg::Run);
        }
        Self {
            workspace: workspace.clone(),
            seeds: Seeds::of_link(fragment),
            tab: Tab::Task,
            tips: 0,
            error: "",
            trial: None,
            status: Status::Idle,
            tested: String::new(),
            is_rerun: false,
            case: None,
            _listener: EventListener::new(&window(), "storage", move |_| link.send_message(Msg::Stored)),
        }
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        if !matches!(msg, Msg::Trial(_) | Msg::Stored) {
            self.error = "";
        }
        match msg {
            Msg::Edit(code) => self.workspace.edit(code),
            Msg::Stored => return self.workspace.follow_storage(),
            Msg::Open(None) => {}
            Msg::Open(Some(file)) => {
                context.link().send_future(async move { Msg::Opened(text_file::read(&file, "utf-8").await) });
            }
            Msg::Opened(text) => self.error = self.open(text).err().unwrap_or_default(),
            Msg::Save => self.workspace.save(),
            Msg::Reset => self.workspace.replace(context.props().assignment.starter),
            Msg::Seeds(seeds) => self.seeds = seeds,
            Msg::Run => self.start(context, self.seeds.scope()),
            Msg::Rerun => self.case.clone().into_iter().for_each(|case| self.start(context, Scope::Case(case.into()))),
            Msg::Stop => (self.trial, self.status) = (None, Status::Stopped),
            Msg::Trial(update) => self.receive(context, update),
            Msg::Tab(tab) => self.tab = tab,
            Msg::Tip => self.tips = context.props().assignment.text.tips.len().min(self.tips + 1),
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let link = context.link();
        let failure = self.status.report().and_then(|report| report.failure.as_ref());
        let error_line = failure
            .and_then(|failure| failure.line)
            .filter(|_| self.tested == self.workspace.code)
            .map(|line| line as usize);
        let tab = |(tab, label): (Tab, &str)| {
            html! { <button aria-pressed={(tab == self.tab).to_string()} onclick={link.callback(move |_| Msg::Tab(tab))}>{label}</button> }
        };
        let onkeydown = link.batch_callback(|event: KeyboardEvent| {
            let msg = match event.key().as_str() {
                "Enter" => Msg::Run,
                "s" => Msg::Save,
                _ => return None,
            };
            (event.ctrl_key() || event.meta_key()).then(|| event.prevent_default()).map(|()| msg)
        });
        let ondrop = link.batch_callback(|event: DragEvent| {
            let file = event.data_transfer()?.files()?.get(0)?;
            event.prevent_default();
            Some(Msg::Open(Some(file)))
        });
        html! {
            <main data-state={self.status.state().0} {onkeydown} {ondrop}>
                <section class="lab-code" aria-label="Your code">
                    {self.toolbar(context)}
                    <p class="bad" role="alert">{self.error}</p>
                    if let Some((student, _)) = &self.workspace.link {
                        <p>{"This code is from a link of "}<bdi>{student}</bdi>{". Your own code is not affected."}</p>
                    }
                    <Editor code={self.workspace.code.clone()} {error_line} on_input={link.callback(Msg::Edit)} />
                    {self.seeds.fields(&link.callback(Msg::Seeds))}
                </section>
                <section class="lab-side" aria-label="Task and result">
                    <div class="lab-tabs">
                        {for [(Tab::Task, "Task"), (Tab::Reference, "Reference"), (Tab::Result, "Result"), (Tab::HandIn, "Hand in")].map(tab)}
                    </div>
                    if self.tab != Tab::Result { <div class="lab-text" tabindex="0">{self.panel(context)}</div> }
                    // It stays mounted, and so keeps its selected event.
                    <div class="lab-result" hidden={self.tab != Tab::Result}>{self.result()}</div>
                </section>
            </main>
        }
    }
}
