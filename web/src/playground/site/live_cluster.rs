//! The running cluster on the start page.

use std::rc::Rc;

use quorate_sim::Workload;
use quorate_sim::player::Command;
use yew::prelude::*;

use crate::components::story::narration;
use crate::platform::browser::media_matches;
use crate::playground::demo::control::Positions;
use crate::playground::demo::file::Demo;
use crate::playground::demo::session::{Session, SessionMsg};

/// The cluster and its first keys, as a demo of one step.
const OPENING: &str = r#"{"title": "", "setting": {"optimistic_writes": true},
    "steps": [{"view": "ring", "show": ["nodes", "keys", "requests", "links"], "say": "",
    "run": [{"stock": {"count": 60}}, {"wait_ms": 100}]}]}"#;
/// At the default speed, a little more than one request a second.
const REQUESTS_PER_SECOND: u16 = 120;

/// A simulated cluster under a light workload.
pub(super) struct LiveCluster(Session);

impl Component for LiveCluster {
    type Message = SessionMsg;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        let demo = Rc::new(Demo::read(OPENING).expect("a valid demo"));
        let mut session = Session::new(demo, context.link().callback(|msg: SessionMsg| msg));
        session.go(0, &Positions::new(), false).expect("a valid demo");
        Self(session)
    }

    fn update(&mut self, _: &Context<Self>, msg: SessionMsg) -> bool {
        let (has_changed, session) = (self.0.update(msg), &mut self.0);
        if session.presenter.is_still() {
            session.presenter.fork(&mut session.shown.model.borrow_mut());
            let workload = Workload { per_second: REQUESTS_PER_SECOND, ..Workload::default() };
            let is_paused = media_matches("(prefers-reduced-motion: reduce)");
            session.send([Command::Workload(Some(workload)), if is_paused { Command::Pause } else { Command::Play }]);
        }
        has_changed
    }

    fn view(&self, _: &Context<Self>) -> Html {
        let (session, model) = (&self.0, self.0.shown.model.borrow());
        html! {
            if let Err(failure) = &session.simulator {
                <p class="live-cluster" role="alert">{failure}</p>
            } else if session.presenter.is_forked() {
                <div class="live-cluster">
                    {session.stage(0)}
                    <div class="live-caption">
                        <div aria-live="polite">
                            if model.pacing.can_undo { {narration(&model, "")} } else { {"This cluster is running. Touch a node to crash it."} }
                        </div>
                        {session.playback_buttons()}
                    </div>
                    if let Some(run) = model.pacing.can_undo.then(|| session.sandbox_fragment()).flatten() {
                        <a href={format!("#{run}")}>{"Open in sandbox"}</a>
                    }
                </div>
            }
        }
    }
}
