//! The state of the latest trial, and its sentence.

use std::rc::Rc;

use quorate_sim::lab::{Progress, Report, Stage};
use yew::prelude::*;

use super::trial::{NOT_LOADED, STUCK};

#[derive(Clone, Default, PartialEq)]
pub(super) enum Status {
    #[default]
    Idle,
    Loading,
    Running(Progress),
    Stopped,
    NotLoaded,
    Stuck(Stage),
    Judged(Rc<Report>),
}

impl Status {
    pub(super) fn report(&self) -> Option<&Rc<Report>> {
        if let Self::Judged(report) = self { Some(report) } else { None }
    }

    /// Returns its name, and the stage at which it stands.
    pub(super) fn state(&self) -> (&'static str, Option<Stage>) {
        match self {
            Self::Idle | Self::Stopped | Self::NotLoaded => ("idle", None),
            Self::Loading => ("running", Some(Stage::NoFaults)),
            Self::Running(progress) => ("running", Some(progress.stage)),
            Self::Stuck(stage) => ("failed", Some(*stage)),
            Self::Judged(report) => report.failure.as_ref().map_or(("passed", None), |it| ("failed", Some(it.stage))),
        }
    }
}

/// Renders the stages and the sentence. A rerun says nothing about the stages.
pub(super) fn view(status: &Status, is_rerun: bool) -> Html {
    let (state, current) = status.state();
    let stage = |stage: Stage| {
        let state = match current {
            Some(current) if stage < current => "passed",
            Some(current) if stage > current => "idle",
            _ => state,
        };
        html! { <li data-stage={state}>{stage.name()}<span class="spoken">{": "}{state}</span></li> }
    };
    html! {<>
        if !is_rerun { <ol class="lab-stages" aria-label="Stages">{for Stage::ALL.map(stage)}</ol> }
        <p class="lab-verdict" role="status">{sentence(status, is_rerun)}</p>
        if let Status::Running(Progress { done, total, has_failed: false, .. }) = status {
            <progress aria-label="Runs" max={total.to_string()} value={done.to_string()} />
        }
    </>}
}

fn sentence(status: &Status, is_rerun: bool) -> Html {
    let report = match status {
        Status::Idle => return "Choose “Run” to test your code. The first failure opens here.".into(),
        Status::Running(progress) if progress.has_failed => {
            return "A run has failed. Removing the faults and requests that it does not need …".into();
        }
        Status::Loading | Status::Running(_) => return "Running …".into(),
        Status::Stopped => return "Stopped.".into(),
        Status::NotLoaded => return NOT_LOADED.into(),
        Status::Stuck(_) => return html! { <><b>{"Failed. "}</b>{STUCK}</> },
        Status::Judged(report) => report,
    };
    match &report.failure {
        Some(failure) => {
            let heading = match failure.seed {
                _ if is_rerun => "This run still fails. ".into(),
                Some(seed) => format!("Failed with seed {seed}. "),
                None => "Failed. ".into(),
            };
            html! { <><b>{heading}</b>{&failure.reason}</> }
        }
        None if is_rerun => html! { <><b>{"This run passes now. "}</b>{"Choose “Run” to test all stages."}</> },
        None => {
            let cost = report.messages as f64 / report.operations.max(1) as f64;
            html! { <><b>{format!("Passed all {} runs", report.runs)}</b>{format!(", with {cost:.1} messages per request.")}</> }
        }
    }
}
