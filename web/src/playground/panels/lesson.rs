//! The lesson panel. It shows the task, the goal and the tips, and once solved the takeaway and the quiz. Where the panel
//! is hidden, as on a phone, a strip above the stage shows the task and opens a sheet with the rest.

use quorate_core::sim::lesson::ReachedView;
use web_sys::Element;
use yew::prelude::*;

use crate::components::shortcuts::Shortcut;
use crate::playground::lesson::catalog;
use crate::playground::lesson::course::{ActionSource, Course};
use crate::playground::lesson::handout::{Handout, Question};
use crate::playground::lesson::progress::Progress;
use crate::playground::msg::{Dialog, Dispatch, LessonMsg, Msg};

/// The lesson panel's properties.
#[derive(Clone, PartialEq, Properties)]
pub struct Props {
    /// The lesson.
    pub course: Course,
    /// The solved lessons.
    pub progress: Progress,
    /// True if it is rendered in the sheet on a phone.
    #[prop_or_default]
    pub in_sheet: bool,
    /// The callback for user actions.
    pub tell: Dispatch,
}

/// Renders the lesson panel.
#[component]
pub fn LessonPanel(props: &Props) -> Html {
    let Props { course, progress, in_sheet, tell: dispatch } = props;
    let close = if *in_sheet {
        let onclick = dispatch.reform(|_: MouseEvent| Msg::Close(Dialog::Lesson));
        html! { <button class="guide-close" {onclick} aria-label="Back to the cluster" title="Close (Esc)">{"×"}</button> }
    } else {
        let onclick = on_click(dispatch, LessonMsg::Leave);
        html! { <button class="guide-close" {onclick} aria-label="Leave the lesson" title="Leave the lesson">{"×"}</button> }
    };
    let (heading, content) = match course.reached() {
        Some(reached) => (&course.handout.solved, solved(course, reached, dispatch)),
        None => (&course.handout.task, task(course, dispatch)),
    };
    let section = use_node_ref();
    // A new task or its result is read from the top, wherever the learner had scrolled to.
    use_effect_with((heading.clone(), section.clone()), |(_, section)| {
        if let Some(column) = section.cast::<Element>().and_then(|section| section.parent_element()) {
            column.set_scroll_top(0);
        }
    });
    let leave = in_sheet.then(|| {
        html! { <button class="beside" onclick={on_click(dispatch, LessonMsg::Leave)}>{"Leave the lesson"}</button> }
    });
    html! {
        <section class="guide lesson" ref={section} aria-label="Lesson" aria-busy={course.is_loading().to_string()}>
            <div class="lesson-head">
                <p class="eyebrow"><span>{&course.handout.title}</span>{close}</p>
                {bars(course, progress)}
                <h2>{rich(heading)}</h2>
                {feedback(course)}
            </div>
            <div class="lesson-body">{content}{leave}</div>
        </section>
    }
}

/// Renders the task or its completion on one line, with the feedback on a mistake.
#[component]
pub fn LessonStrip(props: &Props) -> Html {
    let Props { course, tell: dispatch, .. } = props;
    let (state, above, text, word) = match course.reached() {
        Some(_) => ("done", course.cost(), &course.handout.solved, "Takeaway"),
        None => ("now", course.handout.title.clone(), &course.handout.task, "Tip"),
    };
    let first_tip = course.reached().is_none() && course.tips == 0 && !course.invitation.without_tips;
    let more = {
        let dispatch = dispatch.clone();
        Callback::from(move |_: MouseEvent| {
            if first_tip {
                dispatch.emit(Msg::Lesson(LessonMsg::Tip));
            }
            dispatch.emit(Msg::Lesson(LessonMsg::Open));
        })
    };
    let word = if course.invitation.without_tips && course.reached().is_none() { "Task" } else { word };
    let quiet = course.reached().is_none().then_some("quiet");
    html! {
        <section class="lesson-strip" aria-label="Lesson">
            <button class="goals lesson-line" onclick={on_click(dispatch, LessonMsg::Open)}>
                <span class={state}><i></i></span><span><small>{above}</small><b>{rich(text)}</b></span>
            </button>
            {feedback(course)}
            <button class={classes!("button", quiet)} onclick={more}>{word}</button>
        </section>
    }
}

fn on_click(dispatch: &Dispatch, msg: LessonMsg) -> Callback<MouseEvent> {
    dispatch.reform(move |_| Msg::Lesson(msg.clone()))
}

fn button(dispatch: &Dispatch, class: &'static str, text: impl Into<AttrValue>, msg: LessonMsg) -> Html {
    html! { <button class={classes!("button", class)} onclick={on_click(dispatch, msg)}>{text.into()}</button> }
}

/// Renders text, with backquoted parts as code and `**terms**` in bold.
fn rich(text: &str) -> Html {
    let term =
        |(at, part): (usize, &str)| html! { if at % 2 == 1 { <b>{part}</b> } else { {keep_formulas_together(part)} } };
    let code = |(at, part): (usize, &str)| {
        html! { if at % 2 == 1 { <code>{part}</code> } else { {for part.split("**").enumerate().map(term)} } }
    };
    html! { {for text.split('`').enumerate().map(code)} }
}

/// Replaces the spaces in formulas such as `R + W > N` with non-breaking ones.
fn keep_formulas_together(text: &str) -> String {
    let join = |text: String, sign: char| text.replace(&format!(" {sign} "), &format!("\u{a0}{sign}\u{a0}"));
    "=+−>≤".chars().fold(text.replace(" %", "\u{a0}%"), join)
}

/// Renders the feedback on the learner's latest mistake.
fn feedback(course: &Course) -> Html {
    let near = course.view.as_ref().and_then(|view| view.near.as_deref());
    html! { if let Some(near) = near { <p class="near"><b>{"Not yet: "}</b>{rich(near)}</p> } }
}

/// Returns true if the lesson is shown as one of the built-in lessons, with links to the others and to its demo.
fn is_in_catalog(course: &Course) -> bool {
    !course.invitation.alone && course.handout.source.is_none()
}

fn demo_link(course: &Course) -> Html {
    let Some(group) = catalog::group_of(&course.handout.id).filter(|_| is_in_catalog(course)) else { return html! {} };
    html! { <a class="beside" href={group.demo_address()} title={format!("Guided demo: {}", group.title)}>{"Demo"}</a> }
}

/// Renders a progress bar segment for each lesson.
fn bars(course: &Course, progress: &Progress) -> Html {
    if !is_in_catalog(course) {
        return html! {};
    }
    let bar = |entry: &catalog::Entry| {
        let is_this = entry.id == course.handout.id;
        html! { <i class={classes!(is_this.then_some("this"), progress.actions(entry.id).map(|_| "solved"))}></i> }
    };
    html! { <div class="bars" aria-hidden="true">{for catalog::all().map(bar)}</div> }
}

fn task(course: &Course, dispatch: &Dispatch) -> Html {
    let Handout { told: description, goal, tips, .. } = &*course.handout;
    let help = if course.invitation.without_tips {
        html! {}
    } else if course.tips < tips.len() {
        button(dispatch, "quiet", format!("Tip {} of {}", course.tips + 1, tips.len()), LessonMsg::Tip)
    } else {
        button(dispatch, "quiet", "Show me", LessonMsg::ShowMe)
    };
    let again = if course.source == ActionSource::Own { "Start again" } else { "Try it yourself" };
    html! {<>
        <p class="told">{rich(description)}</p>
        <p class="goals lesson-line"><span class="now"><i></i></span><span><b>{"Goal:"}</b>{" "}{rich(goal)}</span></p>
        <ul class="tips">{for tips.iter().take(course.tips).map(|tip| html! { <li>{rich(tip)}</li> })}</ul>
        <div class="actions">{help}{button(dispatch, "quiet", again, LessonMsg::Again)}{demo_link(course)}</div>
    </>}
}

fn solved(course: &Course, reached: &ReachedView, dispatch: &Dispatch) -> Html {
    let Handout { id, insight, bet: quiz, .. } = &*course.handout;
    let again = if course.source == ActionSource::Own { "Start again" } else { "Try it yourself" };
    let next = catalog::place(id).and_then(|place| catalog::all().nth(place + 1)).filter(|_| !course.invitation.alone);
    let next_button = match next {
        Some(next) => {
            let onclick = on_click(dispatch, LessonMsg::Begin(next.id));
            html! { <button class="button" title={next.title} {onclick}>{"Next lesson"}</button> }
        }
        None if course.invitation.alone => html! {},
        None => {
            let onclick = dispatch.reform(|_: MouseEvent| Msg::Shortcut(Shortcut::Lessons));
            html! { <button class="button" {onclick}>{"Choose another lesson"}</button> }
        }
    };
    html! {<>
        <p class="goals lesson-line">
            <span class="done"><i></i></span><span>{rich(&reached.said)}<small>{course.cost()}</small></span>
        </p>
        <p class="told">{rich(insight)}</p>
        {for quiz.iter().map(|quiz| question(course, quiz, dispatch))}
        <div class="actions">{next_button}{button(dispatch, "quiet", again, LessonMsg::Again)}{demo_link(course)}</div>
    </>}
}

/// Renders the quiz, with the answer for the selected choice.
fn question(course: &Course, quiz: &Question, dispatch: &Dispatch) -> Html {
    let choice = |(at, choice): (usize, &crate::playground::lesson::handout::Choice)| {
        let pressed = (course.choice == Some(at)).to_string();
        html! { <button onclick={on_click(dispatch, LessonMsg::Bet(at))} aria-pressed={pressed}>{&choice.label}</button> }
    };
    let chosen = course.choice.and_then(|at| quiz.choices.get(at));
    let answer = chosen.map(|chosen| match (course.answer(), chosen.is_played()) {
        (None, true) => html! { {"Replaying your actions …"} },
        (played, _) => html! {<>
            if let Some(played) = played.filter(|played| !played.response.is_empty()) { {"In the replay, "}{rich(&played.response)}{" "} }
            {rich(&chosen.answer)}
            if played.is_some() { {" "}<button class="beside" onclick={on_click(dispatch, LessonMsg::Beside)}>{"Side by side"}</button> }
        </>},
    });
    html! {
        <div class="bet">
            <h3>{rich(&quiz.ask)}</h3>
            <div class="segmented" role="group" aria-label={quiz.ask.clone()}>{for quiz.choices.iter().enumerate().map(choice)}</div>
            <p class="told" role="status">{answer}</p>
        </div>
    }
}
