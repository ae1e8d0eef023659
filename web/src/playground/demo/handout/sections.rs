//! The sections of a handout. Questions stand apart from the essay, whose next figure would give each one away.

use yew::prelude::*;

use super::content::Panel;
use crate::playground::demo::file::Demo;
use crate::playground::demo::presenter::Caption;

/// Renders the steps and the glossary. Consecutive steps with the same drawing share a figure.
pub(super) fn essay(demo: &Demo, panels: &[Panel]) -> Html {
    let numbered: Vec<_> = (1_usize..).zip(panels).collect();
    html! {<>
        <div class="handout-panels handout-essay">
            for group in numbered.chunk_by(|(_, a), (_, b)| a.svg == b.svg && a.settings == b.settings) {
                <figure class={classes!(group.iter().any(|(_, panel)| !panel.outcomes.is_empty()).then_some("has-outcomes"))}>
                    <figcaption>{for group.iter().map(|(number, panel)| step(*number, panel))}</figcaption>
                    {figure(group[0].1)}
                </figure>
            }
        </div>
        if !demo.terms.is_empty() {
            <section class="handout-glossary">
                <h2>{"Glossary"}</h2>
                <dl>for (term, definition) in &demo.terms { <div><dt>{term}</dt>{" "}<dd>{definition}</dd></div> }</dl>
            </section>
        }
    </>}
}

/// Renders the questions, each with the figure that it is about, and then their solutions.
pub(super) fn worksheet(demo: &Demo, panels: &[Panel]) -> Html {
    let (mut questions, mut solutions) = (Vec::new(), Vec::new());
    let mut add = |about: &Panel, text: &str, choices: &[String], solution: Html| {
        let label = html! { <span class="handout-number">{format!("Q{} ", questions.len() + 1)}</span> };
        solutions.push(html! { <li><p class="handout-note">{label.clone()}{text}</p><p>{solution}</p></li> });
        questions.push(html! {
            <div>
                <p class="handout-note">{label}{sentence(&about.caption)}</p>
                {figure(about)}
                <p><b>{text}</b></p>
                <ol>for choice in choices { <li>{choice}</li> }</ol>
            </div>
        });
    };
    for (index, panel) in panels.iter().enumerate() {
        if let Some(question) = &panel.step.question {
            let letter = ['a', 'b', 'c', 'd'][question.correct];
            let reason = format!(" {} See step {}.", question.explanation, index + 1);
            let solution = html! { <><b>{format!("({letter}) {}.", question.answer())}</b>{reason}</> };
            add(&panels[index - 1], &question.text, &question.choices, solution);
        }
        if let Some(task) = &panel.step.on_paper {
            add(panel, &task.text, &[], html! { {&task.solution} });
        }
    }
    html! {
        if !questions.is_empty() {
            <section class="handout-questions">
                <h2>{"Questions "}<small>{&demo.title}</small></h2>
                <div class="handout-panels">{for questions}</div>
            </section>
            <section class="handout-solutions">
                <h2>{"Solutions "}<small>{&demo.title}</small></h2>
                <label><input type="checkbox" />{" Show the solutions"}</label>
                <ol>{for solutions}</ol>
            </section>
        }
    }
}

fn step(number: usize, panel: &Panel) -> Html {
    html! {<>
        <p><span class="handout-number">{number}{" "}</span>{sentence(&panel.caption)}</p>
        if !panel.settings.is_empty() {
            <ul class="handout-note">
                <li>{format!("In the figure, {}.", panel.settings.join(", "))}</li>
                for (settings, caption) in &panel.outcomes { <li><i>{settings}{". "}</i>{sentence(caption)}</li> }
            </ul>
        }
    </>}
}

fn sentence(caption: &Caption) -> Html {
    html! {<>
        for phrase in &caption.phrases {
            if phrase.definition.is_some() { <dfn>{&phrase.text}</dfn> } else { {&phrase.text} }
        }
        if let Some(problem) = &caption.problem {
            <span role="alert">{format!(" This step is not true of the cluster: {problem}.")}</span>
        }
    </>}
}

fn figure(panel: &Panel) -> Html {
    // `svg` escapes all text.
    let svg = Html::from_html_unchecked(panel.svg.clone());
    html! { <div class="handout-figure" role="img" aria-label={panel.description.clone()}>{svg}</div> }
}
