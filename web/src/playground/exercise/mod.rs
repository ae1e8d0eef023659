//! The page of a "Find the bug" exercise: its task, the cluster to break, and the explanation of a solution.

mod attempt;
mod run;
mod solved;
mod task;

use gloo::events::EventListener;
use gloo::utils::document;
use yew::prelude::*;

use self::attempt::{Attempt, Msg, Screen};
use super::frame::{Frame, notice};
use crate::components::key_listener::on_shortcut_if;
use crate::components::shortcuts::Shortcut;
use crate::model::exercise::link::parameter;
use crate::model::exercise::{Exercise, Rejection};
use crate::platform::browser::{address, focus_on, is_present, on_mouse_press, toggle_theme};

const SCREEN: &str = ".exercise .frame-stage > [tabindex]";

/// The page of the current address. Another address needs a new component.
pub(crate) struct ExercisePage {
    /// `None` if there is no such exercise.
    attempt: Option<Attempt>,
    screen: Option<web_sys::Element>,
    theme: u32,
    _listeners: [EventListener; 2],
}

impl Component for ExercisePage {
    type Message = Msg;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        let (fragment, dispatch) = (address().unwrap_or_default(), context.link().callback(|msg| msg));
        let exercise = Exercise::find(&parameter(&fragment, "exercise"));
        exercise.inspect(|exercise| document().set_title(&format!("{} · Quorate", exercise.title)));
        let attempt = exercise.map(|exercise| Attempt::open(exercise, &fragment, dispatch.clone()));
        // On the screens with text, the keys of playback scroll.
        let is_used = |shortcut| match shortcut {
            Shortcut::PlayOrPause | Shortcut::Step | Shortcut::Undo | Shortcut::Escape => is_present(".exercise-run"),
            other => other == Shortcut::Theme,
        };
        let keys = on_shortcut_if(is_used, move |shortcut| dispatch.emit(Msg::Shortcut(shortcut)));
        Self { attempt, screen: None, theme: 0, _listeners: [keys, on_mouse_press()] }
    }

    fn update(&mut self, _: &Context<Self>, msg: Msg) -> bool {
        if matches!(msg, Msg::Shortcut(Shortcut::Theme)) {
            toggle_theme();
            self.theme += 1;
        }
        self.attempt.as_mut().is_some_and(|attempt| attempt.update(msg))
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let attempt = self.attempt.as_ref();
        let (state, [stage, controls, sentence, navigation]) = screen(attempt, self.theme);
        let title = attempt.map_or("Exercise", |attempt| &attempt.exercise.title);
        let on_theme = context.link().callback(|()| Msg::Shortcut(Shortcut::Theme));
        html! {
            <div class="frame exercise" data-state={state}>
                <Frame {title} header={attempt.map(run::header).unwrap_or_default()} {on_theme} {controls} {sentence} {navigation}>{stage}</Frame>
            </div>
        }
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        // The focused control went with the previous screen.
        let screen = document().query_selector(SCREEN).ok().flatten();
        if std::mem::replace(&mut self.screen, screen) != self.screen {
            focus_on(SCREEN);
        }
    }
}

/// Returns the name of the state, and the stage, the controls, the sentence and the navigation.
fn screen(attempt: Option<&Attempt>, theme: u32) -> (&'static str, [Html; 4]) {
    let Some(attempt) = attempt else { return ("failed", notice("alert", &Rejection::UnknownExercise.to_string())) };
    match (&attempt.screen, &attempt.verdict) {
        (Screen::Failed(reason), _) => ("failed", notice("alert", reason)),
        (Screen::Task, _) => ("briefing", [task::page(attempt), html! {}, task::form(attempt), html! {}]),
        (Screen::Starting, _) => ("starting", notice("status", "Starting the cluster …")),
        (Screen::Run, Some(Ok(evidence))) => ("solved", solved::screen(attempt, evidence)),
        (Screen::Run | Screen::Replay, _) => ("running", run::screen(attempt, theme)),
    }
}
