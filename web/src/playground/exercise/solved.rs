//! The screen of a solution: how the invariant was violated, and the link to hand in.

use yew::prelude::*;

use super::attempt::{Attempt, Solution};
use super::msg::Msg;
use super::run;
use crate::playground::syllabus::{self, Kind};

pub(super) fn screen(attempt: &Attempt, solution: &Solution) -> [Html; 4] {
    let (Solution { evidence, diagram, .. }, exercise) = (solution, attempt.exercise);
    let explanation = html! {
        <section key="solved" class="exercise-page exercise-solved" aria-labelledby="verdict" tabindex="0">
            <h2 id="verdict"><small>{"Solved "}</small>{&evidence.sentence}</h2>
            {diagram.clone()}
            <ol>for moment in &evidence.moments { <li>{&moment.sentence}</li> }</ol>
            <p class="rule-wrong"><b>{"Why it happened"}</b>{&exercise.explanation}</p>
            <p class="rule-right"><b>{"Without the bug"}</b>{&evidence.without_bug}</p>
        </section>
    };
    let next = syllabus::after(Kind::Exercise, &exercise.id).map(|id| (Kind::Exercise.address(id), "Next exercise"));
    let (href, label) = next.unwrap_or_else(|| ("#demos".into(), "Course"));
    let navigation = html! {
        <div class="frame-navigation">
            {run::exits(attempt)}
            if !attempt.is_visitor { <a class="button quiet" {href}>{label}</a> }
        </div>
    };
    [explanation, html! {}, hand_in(attempt, solution), navigation]
}

fn hand_in(attempt: &Attempt, solution: &Solution) -> Html {
    let purpose = if attempt.is_visitor { "The solution of " } else { "Hand in this link as " };
    html! {
        <div class="hand-in">
            if let Some(student) = attempt.student.as_ref().filter(|student| !student.is_empty()) {
                <label><span>{purpose}<bdi>{student}</bdi></span><input readonly=true value={solution.url.clone()} /></label>
                <button class="button" aria-live="polite" onclick={attempt.dispatch.reform(|_| Msg::Copy)}>
                    {if solution.is_copied { "Copied" } else { "Copy link" }}
                </button>
            } else {
                <p>{"A practice run cannot be handed in."}</p>
                if !attempt.is_visitor { {run::button(attempt, "Enter an ID", "Solve it again under your student ID", || Msg::ShowTask)} }
            }
        </div>
    }
}
