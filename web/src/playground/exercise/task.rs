//! The task of an exercise, and the form that starts it.

use yew::prelude::*;

use super::attempt::{Attempt, Msg, solution_key};
use crate::model::exercise::Exercise;
use crate::model::exercise::link::student_id;
use crate::platform::browser::{kept, value_of};

pub(super) fn page(Attempt { exercise, .. }: &Attempt) -> Html {
    html! {
        <section key="task" class="exercise-page exercise-task" aria-label="Task" tabindex="0">
            <h2><small>{"Find the bug · "}{&exercise.level}</small>{&exercise.title}</h2>
            {text(exercise, None)}
            <p><b>{"Goal: "}</b>{&exercise.goal}{" The same actions must not violate the invariant under the right rule."}</p>
        </section>
    }
}

/// Renders the scenario, both rules and the invariant. `ran` says who has just executed the wrong one.
pub(super) fn text(exercise: &Exercise, ran: Option<Html>) -> Html {
    html! {<>
        <p>{&exercise.scenario}</p>
        <div class="exercise-rules">{wrong_rule(exercise, ran)}{right_rule(exercise)}</div>
        <p><b>{"Invariant: "}</b>{&exercise.invariant}</p>
    </>}
}

pub(super) fn wrong_rule(Exercise { wrong, right, .. }: &Exercise, ran: Option<Html>) -> Html {
    html! {
        <figure class={classes!("rule-wrong", ran.is_some().then_some("is-running"))}>
            <figcaption>{"Wrong rule, which this cluster runs"}</figcaption>
            {lines(wrong, right)}
            <p class="exercise-ran">{ran}</p>
        </figure>
    }
}

pub(super) fn right_rule(Exercise { wrong, right, .. }: &Exercise) -> Html {
    html! { <figure class="rule-right"><figcaption>{"Right rule"}</figcaption>{lines(right, wrong)}</figure> }
}

/// Renders a rule with its differing lines marked. One that only omits a line has its last line marked.
fn lines(rule: &[String], other: &[String]) -> Html {
    let only_omits = (0..rule.len()).all(|index| !differs(index, rule, other));
    let is_marked = |index| differs(index, rule, other) || only_omits && index + 1 == rule.len();
    html! { for (index, line) in rule.iter().enumerate() { <code class={is_marked(index).then_some("differs")}>{line}</code> } }
}

/// Returns true if the other rule lacks a line. If it has the same lines, their order is the difference.
fn differs(index: usize, lines: &[String], other: &[String]) -> bool {
    let has_same_lines = lines.len() == other.len() && lines.iter().all(|line| other.contains(line));
    if has_same_lines { other[index] != lines[index] } else { !other.contains(&lines[index]) }
}

pub(super) fn form(Attempt { exercise, typed, student, dispatch, .. }: &Attempt) -> Html {
    let id = student_id(typed);
    let continues = |id: &str| student.as_deref() == Some(id);
    let onsubmit = dispatch.reform(|event: SubmitEvent| {
        event.prevent_default();
        Msg::Start(true)
    });
    html! {
        <form class="exercise-start" {onsubmit}>
            <label>{"Student ID"}
                <input value={typed.clone()} required=true pattern=".*\\S.*" maxlength="100" autocapitalize="off" spellcheck="false"
                    oninput={dispatch.reform(|event: InputEvent| Msg::Typed(value_of(&event)))} />
            </label>
            <button class="button">{if continues(&id) && !id.is_empty() { "Continue" } else { "Start" }}</button>
            <button class="button quiet" type="button" onclick={dispatch.reform(|_| Msg::Start(false))}>
                {if continues("") { "Continue practising" } else { "Practise without an ID" }}
            </button>
            if let Some(link) = kept(&solution_key(&exercise.id, &id)) {
                <p>{"You have solved this exercise. "}<a href={format!("#{link}")}>{"Open your solution"}</a></p>
            } else {
                <p>{"A solution counts only for this ID. A practice run cannot be handed in."}</p>
            }
        </form>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_exercise_marks_a_line() {
        for Exercise { id, wrong, right, .. } in Exercise::all() {
            let marks = |lines: &[String], other| (0..lines.len()).any(|index| differs(index, lines, other));
            assert!(marks(wrong, right) || marks(right, wrong), "{id}");
        }
    }
}
