//! The screen on which the student acts, or watches a replay.

use yew::prelude::*;

use super::attempt::{Attempt, Msg, Screen};
use super::task;
use crate::components::chips;
use crate::components::shortcuts::Shortcut;
use crate::components::story;
use crate::model::Selection;
use crate::model::syllabus::Kind;
use crate::playground::demo::session;
use crate::playground::practice;
use crate::text::format;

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
    let ran = exercise.runs_on.latest(&model).filter(|_| is_replay || model.pacing.can_undo);
    let ran =
        ran.map(|(node, at)| chips::text(&model, &format!("{node} ran the wrong line at {}.", format::moment(at))));
    // A narrow screen has no space for the rules.
    let aside = html! { <p class="exercise-aside">{ran.clone().filter(|_| !is_replay)}</p> };
    let own = session::stage(snapshot, dispatch.reform(Msg::View), close, theme);
    let stage = if is_replay {
        html! {
            <div key="replay" class="exercise-run exercise-both" tabindex="-1">
                <section class="exercise-rules" aria-label="Under the wrong rule">{task::wrong_rule(exercise, ran)}<div>{own}</div></section>
                <section class="exercise-rules" aria-label="Under the right rule">
                    {task::right_rule(exercise)}<div>{session::stage(&attempt.correct, Callback::noop(), None, theme)}</div>
                </section>
            </div>
        }
    } else {
        html! {
            <div key="run" class="exercise-run" tabindex="-1">
                <section class="exercise-task" aria-label="Task" tabindex="0">{task::text(exercise, ran)}</section>
                {own}
            </div>
        }
    };
    let invitation = if is_replay {
        "The same actions, under both rules."
    } else {
        "Click or tap a node, link, message or client to act."
    };
    let narration = match attempt.verdict.as_ref().filter(|_| !is_replay) {
        Some(Err(rejection)) => html! { <p class="near"><b>{"Not solved: "}</b>{rejection.to_string()}</p> },
        _ => story::narration(&model, invitation),
    };
    let near_miss = exercise.near_miss(&Vec::from_iter(model.operations.values())).map(Html::from);
    let status = practice::status(&model, html! { <div aria-live="polite">{narration}{aside}</div> }, near_miss);
    let tips = exercise.tips[..*tips].iter().map(|tip| chips::text(&model, tip)).collect();
    let goal = html! { <div class="lesson">{practice::goal(chips::text(&model, &exercise.goal), tips)}</div> };
    [stage, status, goal, navigation(attempt)]
}

fn navigation(attempt: &Attempt) -> Html {
    let model = attempt.snapshot.model.borrow();
    let on_control = attempt.dispatch.reform(Msg::Control);
    html! {
        <div class="frame-navigation practice-controls">
            if attempt.may_act() {
                {practice::controls(&model, (attempt.tips, attempt.exercise.tips.len()), &on_control)}
            } else if attempt.screen == Screen::Replay {
                {practice::playback(&model, &on_control)}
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
            {button(attempt, "Replay", "Watch the run under both rules, side by side", || Msg::Replay(true))}
        }
        if attempt.is_visitor {
            <a class="button quiet" href={Kind::Exercise.address(&attempt.exercise.id)}>{"Try it yourself"}</a>
        } else {
            {practice::start_over(&attempt.dispatch.reform(Msg::Control))}
        }
    </>}
}

pub(super) fn button(attempt: &Attempt, label: &str, title: &'static str, msg: fn() -> Msg) -> Html {
    practice::button(label, title, attempt.dispatch.reform(move |_| msg()))
}
