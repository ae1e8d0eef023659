//! A lesson's parts of the frame: the scenario, the goal and the tips, and once it is solved the takeaway and the quiz.

use quorate_sim::lesson::{LessonTool, ReachedView};
use yew::prelude::*;

use super::controls::cluster;
use super::controls::sliders::Choosing;
use crate::components::chips;
use crate::components::menu;
use crate::components::panes::Pane;
use crate::components::shortcuts::Shortcut;
use crate::model::{Model, Selection};
use crate::playground::lesson::catalog;
use crate::playground::lesson::course::Course;
use crate::playground::lesson::handout::{Choice, Handout, Question};
use crate::playground::msg::{Dispatch, LessonMsg, Msg, shortcut_item};
use crate::playground::practice::{self, Control};
use crate::views::common::msg::ViewMsg;

/// Renders the link to the lesson's demo, and the menu of everything that solving it does not need.
pub(crate) fn header(course: &Course, dispatch: &Dispatch) -> Html {
    let is_in_catalog = !course.invitation.alone && course.handout.source.is_none();
    let items = html! {<>
        {shortcut_item("Share", Shortcut::Share, dispatch)}
        {for Pane::CLOSABLE.map(|pane| shortcut_item(pane.label(), Shortcut::Pane(pane), dispatch))}
        {shortcut_item("Help", Shortcut::Help, dispatch)}
        if !course.invitation.alone { {shortcut_item("All lessons", Shortcut::Lessons, dispatch)} }
        {menu::item("Leave the lesson", "", on_click(dispatch, LessonMsg::Leave))}
    </>};
    html! {<>
        if let Some(group) = catalog::group_of(&course.handout.id).filter(|_| is_in_catalog) {
            <a class="button quiet" href={group.demo_address()} title={format!("Guided demo: {}", group.title)}>{"Demo"}</a>
        }
        {menu::menu("lesson-menu", html! { "More" }, items)}
    </>}
}

/// Says what to touch, until the learner has acted.
pub(crate) fn invitation(handout: &Handout) -> &'static str {
    use LessonTool::{Add, Heal, HealLink, Quorums, Read, Tokens, Write};
    let has_faults =
        handout.tools.iter().any(|tool| ![Read, Write, HealLink, Add, Heal, Quorums, Tokens].contains(tool));
    match (has_faults, handout.allows(Read) || handout.allows(Write)) {
        (true, true) => "Click or tap a node or a client to act.",
        (true, false) => "Click or tap a node to act.",
        (false, true) => "Click or tap a client to send a request.",
        (false, false) if handout.allows(HealLink) => "Click or tap a cut link to heal it.",
        (false, false) if handout.allows(Quorums) || handout.allows(Tokens) => "Slide, then press “Try this”.",
        (false, false) => "",
    }
}

/// Renders the lesson's tools that have nothing on the stage to touch.
pub(crate) fn tools(course: &Course, model: &Model, dispatch: &Dispatch) -> Html {
    let allowed = &course.handout.tools;
    html! {<>
        <Choosing setting={model.setting.clone()} tools={allowed.clone()} dispatch={dispatch} />
        for tool in cluster::TOOLS.into_iter().filter(|tool| tool.is_in(allowed)) {
            <button class="button quiet" title={tool.hint()} onclick={dispatch.reform(move |_| Msg::Shortcut(Shortcut::Tool(tool)))}>
                {tool.label()}
            </button>
        }
    </>}
}

/// Renders the text under the stage.
pub(crate) fn text(course: &Course, model: &Model, dispatch: &Dispatch) -> Html {
    html! {
        <section class="lesson" aria-label="Lesson" aria-busy={course.is_loading().to_string()} tabindex="0">
            {course.reached().map_or_else(|| task(course, model), |reached| solved(course, reached, dispatch))}
        </section>
    }
}

/// Renders the controls, and the buttons that lead on: to the solution, another attempt or the next lesson.
pub(crate) fn navigation(course: &Course, model: &Model, dispatch: &Dispatch) -> Html {
    let (link, is_solved) = (&course.invitation, course.reached().is_some());
    let tips = if link.without_tips || is_solved { 0 } else { course.handout.tips.len() };
    let next = catalog::place(&course.handout.id).and_then(|place| catalog::all().nth(place + 1));
    let onwards = match next {
        _ if !is_solved && (link.without_tips || course.tips < tips) => None,
        _ if !is_solved => Some(("Show me", on_click(dispatch, LessonMsg::ShowMe))),
        _ if link.alone => None,
        Some(next) => Some(("Next lesson", on_click(dispatch, LessonMsg::Begin(next.id)))),
        None => Some(("All lessons", dispatch.reform(|_| Msg::Shortcut(Shortcut::Lessons)))),
    };
    let on_control = dispatch.reform(|control| match control {
        Control::PlayOrPause => Msg::Shortcut(Shortcut::PlayOrPause),
        Control::Step => Msg::Shortcut(Shortcut::Step),
        Control::Undo => Msg::Shortcut(Shortcut::Undo),
        Control::Wait => Msg::Lesson(LessonMsg::Wait),
        Control::Tip => Msg::Lesson(LessonMsg::Tip),
        Control::StartOver => Msg::Lesson(LessonMsg::Again),
    });
    html! {
        <div class="frame-navigation practice-controls">
            if is_solved {
                {practice::playback(model, &on_control)}
            } else {
                {practice::controls(model, (course.tips, tips), &on_control)}
            }
            if let Some((label, onclick)) = onwards {
                <button class={classes!("button", (!is_solved).then_some("quiet"))} {onclick}>{label}</button>
            }
            {practice::start_over(&on_control)}
        </div>
    }
}

fn on_click(dispatch: &Dispatch, msg: LessonMsg) -> Callback<MouseEvent> {
    dispatch.reform(move |_| Msg::Lesson(msg.clone()))
}

/// Renders text, with backquoted parts as code and `**terms**` in bold.
fn rich(text: &str) -> Html {
    marked_up(text, &|part, is_code| html! { if is_code { <code>{part}</code> } else { {part} } })
}

/// Splits a text at its markup. `render` gets each part that is not bold, and whether it is code.
fn marked_up(text: &str, render: &dyn Fn(&str, bool) -> Html) -> Html {
    let term = |(at, part): (usize, &str)| {
        if at % 2 == 1 {
            html! { <b>{part}</b> }
        } else {
            render(&keep_formulas_together(part), false)
        }
    };
    let code = |(at, part): (usize, &str)| {
        if at % 2 == 1 { render(part, true) } else { part.split("**").enumerate().map(term).collect() }
    };
    text.split('`').enumerate().map(code).collect()
}

/// Replaces the spaces in formulas such as `R + W > N` with non-breaking ones.
fn keep_formulas_together(text: &str) -> String {
    let join = |text: String, sign: char| text.replace(&format!(" {sign} "), &format!("\u{a0}{sign}\u{a0}"));
    "=+−>≤".chars().fold(text.replace(" %", "\u{a0}%"), join)
}

/// Renders the feedback on the learner's latest mistake.
pub(crate) fn feedback(course: &Course) -> Option<Html> {
    course.view.as_ref()?.near.as_deref().map(rich)
}

/// Like [`rich`], with nodes and values as they look on the stage.
fn with_chips(model: &Model, text: &str) -> Html {
    let is_value = |part: &str| model.operations.values().any(|operation| operation.value.as_deref() == Some(part));
    marked_up(text, &|part, is_code| match is_code {
        true if !is_value(part) => html! { <code>{part}</code> },
        _ => chips::text(model, part),
    })
}

fn task(course: &Course, model: &Model) -> Html {
    let Handout { task, scenario, goal, tips, .. } = &*course.handout;
    let tips = tips.iter().take(course.tips).map(|tip| with_chips(model, tip)).collect();
    html! {<>
        <h2>{rich(task)}</h2>
        <p class="told">{with_chips(model, scenario)}</p>
        {practice::goal(with_chips(model, goal), tips)}
    </>}
}

fn solved(course: &Course, reached: &ReachedView, dispatch: &Dispatch) -> Html {
    let Handout { solved, insight, bet: quiz, .. } = &*course.handout;
    let why = reached.operation.map(|id| {
        let onclick = dispatch.reform(move |_| Msg::View(ViewMsg::Inspect(Selection::Operation(id))));
        html! { <button class="beside" {onclick}>{"Why?"}</button> }
    });
    html! {<>
        <h2>{rich(solved)}{" "}<small>{course.cost()}</small></h2>
        <p class="goals lesson-line"><span class="done"><i></i></span><span>{rich(&reached.said)}{" "}{why}</span></p>
        <p class="told">{rich(insight)}</p>
        {for quiz.iter().map(|quiz| question(course, quiz, dispatch))}
    </>}
}

/// Renders the quiz, with the answer for the selected choice.
fn question(course: &Course, quiz: &Question, dispatch: &Dispatch) -> Html {
    let choice = |(at, choice): (usize, &Choice)| {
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
