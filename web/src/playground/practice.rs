//! What lessons and exercises share within the frame: the narration, the goal with its tips, and the controls.

use yew::prelude::*;

use crate::model::Model;
use crate::text::format;

/// A press of one of the controls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    PlayOrPause,
    Step,
    Wait,
    Undo,
    Tip,
    StartOver,
}

/// Renders the row under the stage: what has just happened, why that is not the goal yet, and whether time is paused.
pub(crate) fn status(model: &Model, narration: Html, not_yet: Option<Html>) -> Html {
    html! {
        <div class="exercise-status" data-now={model.playback.now.as_ms().to_string()}>
            <div>
                {narration}
                if let Some(reason) = not_yet { <p class="near" role="status"><b>{"Not yet: "}</b>{reason}</p> }
            </div>
            if !model.pacing.is_auto { <small class="pace" title="Speed ([, ] and =)">{format::ratio(model.playback.speed)}</small> }
            if !model.playback.playing {
                <small>{"Paused"}</small>
            } else if model.pacing.is_resting && model.focus.tools.as_ref().is_some_and(|tools| !tools.is_empty()) {
                <small>{"Your turn"}</small>
            }
        </div>
    }
}

/// Renders the goal, and the tips that the student has asked for.
pub(crate) fn goal(goal: Html, tips: Vec<Html>) -> Html {
    html! {<>
        <p class="goals lesson-line"><span class="now"><i></i></span><span><b>{"Goal:"}</b>{" "}{goal}</span></p>
        if !tips.is_empty() {
            <div class="tips" tabindex="0" role="log" aria-label="Tips"><ul>for tip in tips { <li>{tip}</li> }</ul></div>
        }
    </>}
}

pub(crate) fn button(label: &str, title: &'static str, onclick: Callback<MouseEvent>) -> Html {
    html! { <button class="button quiet" {title} {onclick}>{label}</button> }
}

/// Renders the controls that only move time.
pub(crate) fn playback(model: &Model, on: &Callback<Control>) -> Html {
    let play = if model.playback.playing { "Pause" } else { "Play" };
    html! {<>
        {button(play, "While paused, several actions happen at the same instant (Space)", on.reform(|_| Control::PlayOrPause))}
        {button("Step", "Go to the next message, and pause (→)", on.reform(|_| Control::Step))}
    </>}
}

/// Renders the controls of a student who may act. The tip is offered until all `(shown, total)` are shown.
pub(crate) fn controls(model: &Model, (shown, total): (usize, usize), on: &Callback<Control>) -> Html {
    html! {<>
        {playback(model, on)}
        {button("Wait", "Let time pass until the next timeout, repair or election", on.reform(|_| Control::Wait))}
        <button class="button quiet" aria-disabled={(!model.pacing.can_undo).to_string()}
            title="Undo the last action (Ctrl-Z)" onclick={on.reform(|_| Control::Undo)}>{"Undo"}</button>
        if shown < total { {button(&format!("Tip {} of {total}", shown + 1), "Show the next tip", on.reform(|_| Control::Tip))} }
    </>}
}

pub(crate) fn start_over(on: &Callback<Control>) -> Html {
    button("Start over", "Remove all actions", on.reform(|_| Control::StartOver))
}
