//! The running cluster on the start page.

use std::cell::RefCell;
use std::rc::Rc;

use quorate_core::sim::Workload;
use quorate_core::sim::player::{Command, Update};
use yew::prelude::*;

use crate::model::pacing::{Request, Response};
use crate::model::{Model, Snapshot};
use crate::platform::browser::{media_matches, now_ms};
use crate::platform::worker::{self, Link};
use crate::playground::demo::control::Positions;
use crate::playground::demo::file::Demo;
use crate::playground::demo::presenter::Presenter;
use crate::views::common::canvas::{Canvas, Subject};
use crate::views::ring;

/// The cluster and its first keys, as a demo of one step.
const OPENING: &str = r#"{"title": "", "setting": {"optimistic_writes": true},
    "steps": [{"view": "ring", "show": ["nodes", "keys", "requests"], "say": "",
    "run": [{"stock": {"count": 60}}, {"wait_ms": 100}]}]}"#;
/// At the default speed, a little more than one request a second.
const REQUESTS_PER_SECOND: u16 = 120;

/// An event of the live cluster.
pub(super) enum Msg {
    /// An update from the simulator; `None` if it has failed.
    Update(Option<Update>),
    /// Play or pause.
    Toggle,
}

/// A simulated cluster under a light workload.
pub(super) struct LiveCluster {
    model: Rc<RefCell<Model>>,
    presenter: Presenter,
    simulator: Option<Link>,
    is_ready: bool,
    is_playing: bool,
}

impl Component for LiveCluster {
    type Message = Msg;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        let link = context.link().clone();
        let simulator = Link::open(worker::CLUSTER, move |response: Option<Response>| {
            link.send_message(Msg::Update(response.map(|response| response.update)))
        })
        .ok();
        let mut presenter = Presenter::new(Rc::new(Demo::read(OPENING).expect("a valid demo")));
        let commands = presenter.go(0, &Positions::new(), false).expect("a valid demo");
        let is_playing = !media_matches("(prefers-reduced-motion: reduce)");
        let cluster = Self { model: Rc::default(), presenter, simulator, is_ready: false, is_playing };
        cluster.send(commands);
        cluster
    }

    fn update(&mut self, _: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Update(Some(update)) => {
                let commands = self.presenter.absorb(update, &mut self.model.borrow_mut(), now_ms());
                self.send(commands);
                if self.is_ready || !self.presenter.is_still() {
                    return false;
                }
                self.is_ready = true;
                self.model.borrow_mut().focus.step_start = None;
                let workload = Workload { per_second: REQUESTS_PER_SECOND, ..Workload::default() };
                self.send([Command::Workload(Some(workload))]);
            }
            Msg::Update(None) => self.simulator = None,
            Msg::Toggle => self.is_playing = !self.is_playing,
        }
        self.send([if self.is_playing { Command::Play } else { Command::Pause }]);
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        if self.simulator.is_none() {
            return html! { <p class="live-cluster" role="alert">{"The simulator could not start. Reload the page."}</p> };
        }
        let snapshot = Snapshot { model: Rc::clone(&self.model), revision: 0 };
        html! {
            if self.is_ready {
                <div class="live-cluster">
                    <div role="img" aria-label="Five simulated nodes on a hash ring, serving reads and writes">
                        <Canvas subject={Subject::Sheet(&ring::DRAWING)} {snapshot} theme={0} reduced_motion={false} on_size={Callback::noop()} />
                    </div>
                    <button class="button quiet" onclick={context.link().callback(|_| Msg::Toggle)}>
                        {if self.is_playing { "Pause" } else { "Play" }}
                    </button>
                </div>
            }
        }
    }
}

impl LiveCluster {
    fn send(&self, commands: impl IntoIterator<Item = Command>) {
        if let Some(simulator) = &self.simulator {
            commands.into_iter().for_each(|command| simulator.say(&Request::from(command)));
        }
    }
}
