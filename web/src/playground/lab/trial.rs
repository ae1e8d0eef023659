//! Runs a student's code in a sandboxed frame, and has a Worker outside it compute the verdict.

use std::cell::Cell;
use std::rc::Rc;

use gloo::events::EventListener;
use gloo::timers::callback::Interval;
use gloo::utils::{body, document, window};
use js_sys::{Array, Object, Reflect};
use quorate_sim::lab::{Job, Progress, Report, Stage};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::{JsFuture, spawn_local};
use web_sys::{Element, MessageEvent, Window};
use yew::Callback;

use crate::model::lab::{Request, Response};
use crate::platform::worker::{LAB_ENGINE, Link};

/// The files that `lab-sandbox.js` expects, in its order. The sandbox cannot load them itself.
const FILES: [&str; 4] = ["./lab-sandbox.js", "./lab-host.js", "./lab-engine.js", "./lab-engine_bg.wasm"];
/// The seconds of silence after which the code counts as stuck. They are counted, so a sleeping laptop does not add any.
const SILENCE_MAX_S: u32 = 5;
/// The same, before the first call has been judged.
const LOADING_MAX_S: u32 = 120;

pub(crate) const NOT_LOADED: &str = "The simulator could not be loaded. Check the connection, and try again.";
pub(crate) const STUCK: &str = "The code did not return within 5 s, or ran out of memory. Look for an endless loop.";

/// News of a trial. After any but `Progress`, drop it.
pub(crate) enum Update {
    Progress(Progress),
    Judged(Box<Report>),
    /// The code hangs in this stage.
    Stuck(Stage),
    NotLoaded,
}

/// What the watchdog knows.
#[derive(Default)]
struct Vitals {
    silent_s: Cell<u32>,
    /// `None` while loading.
    stage: Cell<Option<Stage>>,
    /// The messages of the sandbox that the judge has yet to replay.
    backlog: Cell<u32>,
    has_ended: Cell<bool>,
}

/// A job in progress. Dropping it ends the student's code.
pub(crate) struct Trial {
    frame: Element,
    vitals: Rc<Vitals>,
    _listeners: [EventListener; 2],
    _watchdog: Interval,
}

impl Trial {
    /// Starts a job. Returns `None` if the browser refuses.
    pub(crate) fn start(job: &Job, code: &str, on_update: Callback<Update>) -> Option<Self> {
        let job = serde_json::to_string(job).expect("a job is serialisable");
        let vitals = Rc::new(Vitals::default());
        let own = Rc::clone(&vitals);
        let on_update = Callback::from(move |update| {
            // A download may fail after the trial was dropped.
            if !own.has_ended.get() {
                on_update.emit(update);
            }
        });
        let judge = open_judge(Rc::clone(&vitals), on_update.clone())?;
        judge.say(&Request::Start(job.clone()));
        let frame = document().create_element("iframe").ok()?;
        // Without `allow-same-origin`, the frame reaches neither this document nor any storage.
        for (name, value) in [("sandbox", "allow-scripts"), ("hidden", ""), ("src", "./lab-sandbox.html")] {
            frame.set_attribute(name, value).ok()?;
        }
        body().append_child(&frame).ok()?;
        let sandbox: Window = Reflect::get(&frame, &"contentWindow".into()).ok()?.unchecked_into();
        let (target, code, on_error) = (sandbox.clone(), code.to_owned(), on_update.clone());
        let loaded = EventListener::once(&frame, "load", move |_| {
            spawn_local(async move {
                if hand_over(&target, &job, &code).await.is_err() {
                    on_error.emit(Update::NotLoaded);
                }
            });
        });
        let own = Rc::clone(&vitals);
        let relay = EventListener::new(&window(), "message", move |event| {
            let message = event.dyn_ref::<MessageEvent>();
            let message = message.filter(|it| it.source().is_some_and(|source| Object::is(&source, &sandbox)));
            if let Some(calls) = message.and_then(|message| message.data().as_string()) {
                own.silent_s.set(0);
                own.backlog.update(|backlog| backlog + 1);
                judge.say(&Request::Calls(calls));
            }
        });
        let _watchdog = watch(Rc::clone(&vitals), on_update);
        Some(Self { frame, vitals, _listeners: [loaded, relay], _watchdog })
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        self.vitals.has_ended.set(true);
        self.frame.remove();
    }
}

fn open_judge(vitals: Rc<Vitals>, on_update: Callback<Update>) -> Option<Link> {
    let receive = move |response| match response {
        Some(Response::Ready) => {}
        Some(Response::Progress(progress)) => {
            vitals.stage.set(Some(progress.stage));
            vitals.backlog.update(|backlog| backlog - 1);
            on_update.emit(Update::Progress(progress));
        }
        Some(Response::Report(report)) => on_update.emit(Update::Judged(report)),
        None => on_update.emit(Update::NotLoaded),
    };
    Link::open(LAB_ENGINE, receive).ok()
}

fn watch(vitals: Rc<Vitals>, on_update: Callback<Update>) -> Interval {
    Interval::new(1_000, move || {
        // A sandbox that has finished is silent too, while the judge catches up.
        if vitals.backlog.get() == 0 {
            vitals.silent_s.update(|silent| silent + 1);
        }
        match vitals.stage.get() {
            Some(stage) if vitals.silent_s.get() > SILENCE_MAX_S => on_update.emit(Update::Stuck(stage)),
            None if vitals.silent_s.get() > LOADING_MAX_S => on_update.emit(Update::NotLoaded),
            _ => {}
        }
    })
}

async fn hand_over(sandbox: &Window, job: &str, code: &str) -> Result<(), JsValue> {
    let files = Array::new();
    for request in FILES.map(|name| window().fetch_with_str(name)) {
        let response: web_sys::Response = JsFuture::from(request).await?.unchecked_into();
        if !response.ok() {
            return Err(response.into());
        }
        files.push(&JsFuture::from(response.blob()?).await?);
    }
    let message = Object::new();
    for (name, value) in [("files", files.into()), ("job", job.into()), ("source", code.into())] {
        Reflect::set(&message, &name.into(), &value)?;
    }
    sandbox.post_message(&message, "*")
}
