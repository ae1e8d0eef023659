//! The screen on which the student acts, or watches a replay.

use yew::prelude::*;

use super::attempt::{Attempt, Msg, Screen};
use super::task;
use crate::components::shortcuts::Shortcut;
use crate::components::story;
use crate::model::Selection;
use crate::model::syllabus::Kind;
use crate::playground::demo::session;

pub(super) fn header(attempt: &Attempt) -> Html {
    html! {<>
        if let Some(student) = attempt.student.as_deref() {
            <bdi class="exercise-student" title="Student ID">{if student.is_empty() { "Practice" } else { student }}</bdi>
        }
        if attempt.may_act() && attempt.verdict.is_none() {
            {button(attempt, "Task", "Read the task, or change the student ID", || Msg::ShowTask)}
        }
    </>}
}

pub(super) fn screen(attempt: &Attempt, theme: u32) -> [Html; 4] {
    let Attempt { exercise, snapshot, dispatch, tips, .. } = attempt;
    let (model, is_replay) = (snapshot.model.borrow(), attempt.screen == Screen::Replay);
    let close = (model.selection != Selection::Nothing).then(|| dispatch.reform(|_| Msg::Shortcut(Shortcut::Escape)));
    let stage = html! {
        <div key="run" class="exercise-run" tabindex="-1">
            <section class="exercise-task" aria-label="Task" tabindex="0">{task::text(exercise)}</section>
            {session::stage(snapshot, dispatch.reform(Msg::View), close, theme)}
        </div>
    };
    let invitation =
        if is_replay { "The replay begins." } else { "Click or tap a node, link, message or client to act." };
    let status = html! {
        <div class="exercise-status" aria-live="polite">
            if let Some(Err(rejection)) = attempt.verdict.as_ref().filter(|_| !is_replay) {
                <p class="near"><b>{"Not solved: "}</b>{rejection.to_string()}</p>
            } else {
                {story::narration(&model, invitation)}
                if !model.playback.playing { <small>{"Paused"}</small> } else if model.pacing.is_resting && !is_replay { <small>{"Your turn"}</small> }
            }
        </div>
    };
    let near_miss = exercise.near_miss(&Vec::from_iter(model.operations.values()));
    let goal = html! {
        <div class="exercise-goal">
            <p aria-live="polite"><b>{"Goal: "}</b>{&exercise.goal}if let Some(reason) = near_miss { <b>{" Not yet: "}</b>{reason} }</p>
            if *tips > 0 {
                <div class="tips" tabindex="0" role="log" aria-label="Tips">
                    <ul>for tip in &exercise.tips[..*tips] { <li>{tip}</li> }</ul>
                </div>
            }
        </div>
    };
    [stage, status, goal, navigation(attempt)]
}

fn navigation(attempt: &Attempt) -> Html {
    let (model, is_replay) = (attempt.snapshot.model.borrow(), attempt.screen == Screen::Replay);
    let limited = |label: &str, is_enabled: bool, msg: fn() -> Msg| {
        let onclick = attempt.dispatch.reform(move |_| msg());
        html! { <button class="button quiet" aria-disabled={(!is_enabled).to_string()} {onclick}>{label}</button> }
    };
    let play = if model.playback.playing { "Pause" } else { "Play" };
    html! {
        <div class="frame-navigation">
            if attempt.may_act() || is_replay {
                {button(attempt, play, "While paused, several actions happen at the same instant (Space)", || Msg::Shortcut(Shortcut::PlayOrPause))}
                {button(attempt, "Step", "Go to the next message, and pause (→)", || Msg::Shortcut(Shortcut::Step))}
            }
            if attempt.may_act() {
                {button(attempt, "Wait", "Let time pass until the next timeout, repair or election", || Msg::Wait)}
                {limited("Undo", model.pacing.can_undo, || Msg::Shortcut(Shortcut::Undo))}
                {limited("Tip", attempt.tips < attempt.exercise.tips.len(), || Msg::Tip)}
            }
            {exits(attempt)}
        </div>
    }
}

/// Renders the buttons that replay the run or leave it.
pub(super) fn exits(attempt: &Attempt) -> Html {
    html! {<>
        if attempt.screen == Screen::Replay {
            {button(attempt, "End replay", "Return to the verdict", || Msg::Replay(false))}
        } else if attempt.is_visitor || matches!(attempt.verdict, Some(Ok(_))) {
            {button(attempt, "Replay", "Watch the run from its start", || Msg::Replay(true))}
        }
        if attempt.is_visitor {
            <a class="button quiet" href={Kind::Exercise.address(&attempt.exercise.id)}>{"Try it yourself"}</a>
        } else {
            {button(attempt, "Start over", "Remove all actions", || Msg::StartOver)}
        }
    </>}
}

pub(super) fn button(attempt: &Attempt, label: &str, title: &'static str, msg: fn() -> Msg) -> Html {
    html! { <button class="button quiet" {title} onclick={attempt.dispatch.reform(move |_| msg())}>{label}</button> }
}
