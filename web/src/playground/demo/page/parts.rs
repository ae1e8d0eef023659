//! The stateless parts of the demo page: header, controls, sentence, navigation and summary.

use yew::prelude::*;

use super::input::Input;
use crate::components::chips;
use crate::model::Model;
use crate::platform::browser::value_of;
use crate::playground::demo::catalog;
use crate::playground::demo::control::Control;
use crate::playground::demo::file::{Demo, Scene};
use crate::playground::demo::presenter::Caption;
use crate::playground::demo::question::{Prediction, Question};
use crate::playground::demo::sentence::Phrase;
use crate::playground::demo::url::DemoLink;
use crate::playground::lesson::catalog as lessons;
use crate::playground::lesson::url::LessonLink;

/// The links that lead out of a demo.
pub(super) struct Exits {
    /// The fragment of the sandbox with the cluster on display; `None` until there is one.
    pub(super) sandbox: Option<String>,
    /// The fragment of the handout.
    pub(super) handout: String,
    /// True in slides, where links open a new tab.
    pub(super) is_embedded: bool,
}

impl Exits {
    fn link(&self, class: &'static str, fragment: &str, content: Html) -> Html {
        // A bare `?` drops `embed=1`, and keeps the path.
        let href = format!("{}#{fragment}", if self.is_embedded { "?" } else { "" });
        html! { <a {class} {href} target={self.is_embedded.then_some("_blank")}>{content}</a> }
    }
}

pub(super) fn header(exits: &Exits, on_input: &Callback<Input>) -> Html {
    html! {<>
        {exits.link("button quiet demo-handout", &exits.handout, html! { "Handout" })}
        {exits.sandbox.as_ref().map(|run| exits.link("button quiet", run, html! { "Open in sandbox" }))}
        <button class="button quiet full-screen" onclick={on_input.reform(|_| Input::FullScreen)} title="Full screen (f)">{"Full screen"}</button>
    </>}
}

/// Renders the controls that a step offers. `on_choose` gets a control's name and its new position.
pub(super) fn controls(demo: &Demo, scene: &Scene, on_choose: &Callback<(String, usize)>) -> Html {
    let render = |name: &String| {
        let (control, position) = (&demo.controls[name], scene.positions[name]);
        let own_name = name.clone();
        let on_position = on_choose.reform(move |position| (own_name.clone(), position));
        let widget = if control.is_slider() { slider } else { buttons };
        html! { <div key={name.as_str()} class="frame-control">{widget(control, position, &on_position)}</div> }
    };
    scene.step.controls.iter().map(render).collect()
}

fn slider(control: &Control, position: usize, on_position: &Callback<usize>) -> Html {
    let label = control.options[position].label();
    let oninput = on_position.reform(|event: InputEvent| value_of(&event).parse().unwrap_or_default());
    html! {
        <label>
            <span>{&control.label}</span>
            <input type="range" min="0" max={(control.options.len() - 1).to_string()} value={position.to_string()}
                aria-label={control.label.clone()} aria-valuetext={label.clone()} {oninput} />
            <b aria-hidden="true">{label}</b>
        </label>
    }
}

fn buttons(control: &Control, position: usize, on_position: &Callback<usize>) -> Html {
    html! {
        <div role="group" aria-label={control.label.clone()}>
            <span aria-hidden="true">{&control.label}</span>
            for (index, option) in control.options.iter().enumerate() {
                <button aria-pressed={(index == position).to_string()} onclick={on_position.reform(move |_| index)}>{option.label()}</button>
            }
        </div>
    }
}

/// Renders the choices of an open question, or else the verdict.
pub(super) fn prediction(question: &Question, prediction: Prediction, on_input: &Callback<Input>) -> Html {
    let (class, verdict) = match prediction {
        Prediction::Chosen(index) if index == question.correct => ("correct", "Correct.".to_owned()),
        Prediction::Chosen(_) => ("incorrect", format!("Not quite. The answer is “{}”.", question.answer())),
        Prediction::Pending | Prediction::Skipped => ("", format!("The answer is “{}”.", question.answer())),
    };
    html! {
        if prediction == Prediction::Pending {
            <div class="demo-choices" role="group" aria-label="Your prediction">
                for (index, choice) in question.choices.iter().enumerate() {
                    <button onclick={on_input.reform(move |_| Input::Predict(index))}><kbd>{index + 1}</kbd>{" "}{choice}</button>
                }
            </div>
        } else {
            <p class={classes!("demo-verdict", class)}><b>{verdict}</b>{" "}{&question.explanation}</p>
        }
    }
}

/// Renders the sentence. `open` is the index of the phrase whose definition is shown.
pub(super) fn sentence(model: &Model, caption: &Caption, open: Option<usize>, on_term: &Callback<usize>) -> Html {
    // A line may break after any button, so the punctuation that follows a term is kept with it.
    let split = |index: usize| {
        let text = caption.phrases.get(index).map_or("", |phrase| &phrase.text);
        text.split_at(text.len() - text.trim_start_matches(['.', ',', ':', ';', '?', '!']).len())
    };
    let phrase = |(index, phrase): (usize, &Phrase)| match phrase.definition {
        Some(_) => html! {
            <span class="demo-unbroken">
                <button class="demo-term" aria-expanded={(open == Some(index)).to_string()} onclick={on_term.reform(move |_| index)}>{&phrase.text}</button>
                {split(index + 1).0}
            </span>
        },
        None if index > 0 && caption.phrases[index - 1].definition.is_some() => chips::text(model, split(index).1),
        None => chips::text(model, &phrase.text),
    };
    html! {
        <div class="demo-caption" aria-live="polite">
            <p class="sentence demo-sentence">{for caption.phrases.iter().enumerate().map(phrase)}</p>
            if let Some(Phrase { text, definition: Some(definition) }) = open.and_then(|index| caption.phrases.get(index)) {
                <p class="demo-definition">
                    <b>{text}</b>{" "}{definition}{" "}<a href="./manual/docs/glossary.html" target="_blank">{"Glossary"}</a>
                </p>
            }
        </div>
    }
}

/// Renders the slider through the time of a step. `position` is from 0 to 1, or `None` if the step takes no time.
pub(super) fn time_slider(position: Option<f64>, on_drag: &Callback<f64>) -> Html {
    let oninput = on_drag.reform(|event: InputEvent| value_of(&event).parse().unwrap_or(1.0));
    html! {
        <input class="demo-time" type="range" min="0" max="1" step="0.01" value={position.unwrap_or(1.0).to_string()}
            disabled={position.is_none()} aria-label="Time in this step" title="Drag through this step, or replay it (r)" {oninput} />
    }
}

/// Renders the position, the controls for time, and the buttons. `step` equals `count` on the summary.
pub(super) fn navigation(step: usize, count: usize, is_forked: bool, time: Html, on_input: &Callback<Input>) -> Html {
    let emits = |input| on_input.reform(move |_: MouseEvent| input);
    html! {
        <nav class="frame-navigation" aria-label="Steps">
            <div class="demo-progress" style={format!("width: {}%", (step + 1).min(count) * 100 / count)}></div>
            <span class="demo-position">{if step < count { format!("{} of {count}", step + 1) } else { "End".into() }}</span>
            {time}
            <button class="button quiet" onclick={emits(Input::Back)} aria-disabled={(step == 0 && !is_forked).to_string()}><span aria-hidden="true">{"← "}</span>{"Back"}</button>
            <button class="button" onclick={emits(Input::Next)} aria-disabled={(step == count).to_string()}>{"Next"}<span aria-hidden="true">{" →"}</span></button>
        </nav>
    }
}

/// Renders the screen after the last step: what to remember, and where to go next.
pub(super) fn summary(demo: &Demo, source: &str, exits: &Exits) -> Html {
    let card = |fragment: &str, kind: &str, title: &str| {
        html! { <li>{exits.link("card", fragment, html! { <><span>{kind}</span><b>{title}</b></> })}</li> }
    };
    let lessons = demo.lessons.iter().filter_map(|id| lessons::all().find(|lesson| lesson.id == id));
    html! {
        <div class="demo-summary" tabindex="0" role="region" aria-label="Summary">
            if !demo.takeaways.is_empty() {
                <section>
                    <h2>{"What to remember"}</h2>
                    <ol>for takeaway in &demo.takeaways { <li>{takeaway}</li> }</ol>
                </section>
            }
            <section>
                <h2>{"What next"}</h2>
                <ul>
                    if let Some((id, next)) = catalog::after(source) {
                        {card(&DemoLink::to(id).to_string(), "Next demo", &next.title)}
                    }
                    {exits.sandbox.as_ref().map(|run| card(run, "Sandbox", "Keep going with this cluster"))}
                    for lesson in lessons {
                        {card(&LessonLink::to(lesson.id).to_string(), &format!("Lesson · {} min", lesson.minutes), lesson.title)}
                    }
                    {card(&exits.handout, "Handout", "Read or print this demo")}
                </ul>
            </section>
        </div>
    }
}
