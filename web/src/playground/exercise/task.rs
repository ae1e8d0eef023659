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
            {text(exercise)}
            <p><b>{"Goal: "}</b>{&exercise.goal}{" The same actions must not violate the invariant under the right rule."}</p>
        </section>
    }
}

/// Renders the scenario, both rules with their differing lines marked, and the invariant.
pub(super) fn text(Exercise { scenario, wrong, right, invariant, .. }: &Exercise) -> Html {
    let rules = [
        ("rule-wrong", "Wrong rule, which this cluster runs", wrong, right),
        ("rule-right", "Right rule", right, wrong),
    ];
    html! {<>
        <p>{scenario}</p>
        <div class="exercise-rules">
            for (class, caption, lines, other) in rules {
                <figure {class}>
                    <figcaption>{caption}</figcaption>
                    for (index, line) in lines.iter().enumerate() {
                        <code class={differs(index, lines, other).then_some("differs")}>{line}</code>
                    }
                </figure>
            }
        </div>
        <p><b>{"Invariant: "}</b>{invariant}</p>
    </>}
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
