//! The sections of a handout. Questions stand apart from the essay, whose next figure would give each one away.

use yew::prelude::*;

use super::content::Panel;
use crate::playground::demo::file::Demo;
use crate::playground::demo::presenter::Caption;

/// Renders the steps and the glossary. Each figure follows the steps that lead up to it.
pub(super) fn essay(demo: &Demo, panels: &[Panel]) -> Html {
    let numbered: Vec<_> = (1_usize..).zip(panels).collect();
    let shares_figure = |(number, one): &(usize, &Panel), (_, next): &(usize, &Panel)| match demo.figures.iter().max() {
        Some(last) => number >= last || !demo.figures.contains(number),
        None => one.svg == next.svg && one.settings == next.settings,
    };
    html! {<>
        <div class="handout-panels handout-essay">
            for group in numbered.chunk_by(shares_figure) {
                <figure>
                    <figcaption>{for group.iter().map(|(number, panel)| step(*number, panel))}</figcaption>
                    {captioned_figure(group.iter().find(|(number, _)| demo.figures.contains(number)).unwrap_or(&group[0]))}
                </figure>
            }
        </div>
        if !demo.takeaways.is_empty() {
            <section class="handout-glossary">
                <h2>{"What to remember"}</h2>
                for takeaway in &demo.takeaways { <p>{takeaway}</p> }
            </section>
        }
        if !demo.terms.is_empty() {
            <section class="handout-glossary">
                <h2>{"Glossary"}</h2>
                <dl>for (term, definition) in demo.glossary() { <div><dt>{term}</dt>{" "}<dd>{definition}</dd></div> }</dl>
            </section>
        }
    </>}
}

/// A question on paper.
struct Item<'a> {
    about: &'a Panel,
    text: &'a str,
    choices: &'a [String],
    solution: Html,
}

/// Renders the questions and their solutions. A question's figure often answers the question before it, so they
/// alternate between two sheets.
pub(super) fn worksheets(demo: &Demo, panels: &[Panel]) -> Html {
    let items = items(panels);
    let sheets = [('A', 0), ('B', 1)].into_iter().take(items.len());
    let sheet = |first: usize| {
        let label = |number: usize| html! { <span class="handout-number">{format!("Q{number} ")}</span> };
        (1 + first * items.len().div_ceil(2)..).map(label).zip(items.iter().skip(first).step_by(2))
    };
    html! {<>
        for (name, first) in sheets.clone() {
            <section class="handout-questions">
                <h2>{format!("Questions, sheet {name} ")}<small>{&demo.title}</small></h2>
                <div class="handout-panels">
                    for (label, item) in sheet(first) {
                        <div>
                            <p class="handout-note">{label}{sentence(&item.about.caption)}</p>
                            {figure(item.about)}
                            <p><b>{item.text}</b></p>
                            <ol>for choice in item.choices { <li>{choice}</li> }</ol>
                        </div>
                    }
                </div>
            </section>
        }
        if !items.is_empty() {
            <section class="handout-solutions">
                <h2>{"Solutions "}<small>{&demo.title}</small></h2>
                <label><input type="checkbox" />{" Show the solutions"}</label>
                <ol>
                    for (label, item) in sheets.flat_map(|(_, first)| sheet(first)) {
                        <li><p class="handout-note">{label}{item.text}</p><p>{item.solution.clone()}</p></li>
                    }
                </ol>
            </section>
        }
    </>}
}

fn items(panels: &[Panel]) -> Vec<Item<'_>> {
    let mut items = Vec::new();
    for (index, panel) in panels.iter().enumerate() {
        if let Some(question) = &panel.step.question {
            let letter = ['a', 'b', 'c', 'd'][question.correct];
            let reason = format!(" {} See step\u{a0}{}.", question.explanation, index + 1);
            let solution = html! { <><b>{format!("({letter}) {}.", question.answer())}</b>{reason}</> };
            items.push(Item { about: &panels[index - 1], text: &question.text, choices: &question.choices, solution });
        }
        if let Some(task) = &panel.step.on_paper {
            items.push(Item { about: panel, text: &task.text, choices: &[], solution: html! { {&task.solution} } });
        }
    }
    items
}

fn step(number: usize, panel: &Panel) -> Html {
    html! {<>
        <p><span class="handout-number">{number}{" "}</span>{sentence(&panel.caption)}</p>
        if !panel.settings.is_empty() {
            <ul class="handout-note">
                <li>{format!("{}.", panel.settings.join(", "))}</li>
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

fn captioned_figure((number, panel): &(usize, &Panel)) -> Html {
    html! { <div>{figure(panel)}<p class="handout-note">{format!("The cluster at step {number}.")}</p></div> }
}

fn figure(panel: &Panel) -> Html {
    // `svg` escapes all text.
    let svg = Html::from_html_unchecked(panel.svg.clone());
    html! { <div class="handout-figure" role="img" aria-label={panel.description.clone()}>{svg}</div> }
}
