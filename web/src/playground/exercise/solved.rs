//! The screen of a solution: how the invariant was violated, and the link to hand in.

use yew::prelude::*;

use super::attempt::{Attempt, Msg};
use super::run;
use crate::model::exercise::Evidence;
use crate::model::syllabus::{self, Kind};
use crate::platform::browser::{address, copy_previous, page_address};
use crate::views::spacetime::counterexample::figure;

pub(super) fn screen(attempt @ Attempt { exercise, snapshot, .. }: &Attempt, evidence: &Evidence) -> [Html; 4] {
    let explanation = html! {
        <section key="solved" class="exercise-page exercise-solved" aria-labelledby="verdict" tabindex="0">
            <h2 id="verdict"><small>{"Solved "}</small>{&evidence.sentence}</h2>
            <div class="counterexample" role="img" aria-label="Space-time diagram of the listed events">{figure(&snapshot.model.borrow(), evidence)}</div>
            <ol>for moment in &evidence.moments { <li>{&moment.sentence}</li> }</ol>
            <p class="rule-wrong"><b>{"Why it happened"}</b>{&exercise.explanation}</p>
            <p class="rule-right"><b>{"Without the bug"}</b>{&evidence.without_bug}</p>
        </section>
    };
    let next = syllabus::after(Kind::Exercise, &exercise.id).filter(|_| !attempt.is_visitor);
    let navigation = html! {
        <div class="frame-navigation practice-controls">
            {run::exits(attempt)}
            if let Some(id) = next { <a class="button quiet" href={Kind::Exercise.address(id)}>{"Next exercise"}</a> }
        </div>
    };
    [explanation, html! {}, hand_in(attempt), navigation]
}

fn hand_in(attempt: &Attempt) -> Html {
    let url = page_address() + &address().unwrap_or_default();
    let onclick = attempt.dispatch.reform(|event| Msg::Copied(copy_previous(&event)));
    let purpose = if attempt.is_visitor { "The solution of " } else { "Hand in this link as " };
    html! {
        <div class="hand-in">
            if let Some(student) = attempt.student.as_ref().filter(|student| !student.is_empty()) {
                <label><span>{purpose}<bdi>{student}</bdi></span><input readonly=true value={url} /></label>
                <button class="button" aria-live="polite" {onclick}>{if attempt.is_copied { "Copied" } else { "Copy link" }}</button>
            } else {
                <p>{"A practice run cannot be handed in."}</p>
                if !attempt.is_visitor { {run::button(attempt, "Enter an ID", "Solve it again under your student ID", || Msg::ShowTask)} }
            }
        </div>
    }
}
