//! The ways to move through a demo besides its buttons: keys, a clicker, and messages from embedding slides.

use gloo::events::{EventListener, EventListenerOptions};
use gloo::utils::{document, window};
use wasm_bindgen::JsCast;
use web_sys::{Element, KeyboardEvent, MessageEvent};
use yew::{Callback, TargetCast};

use crate::platform::browser::{blur_field, is_embedded, on_mouse_press};
use crate::views::menu::is_within;

/// A command of the viewer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    /// The answer to the open question, or else the next step.
    Next,
    /// The outcome of the next step, without stopping at a question. Slides count on one step a message.
    NextOutcome,
    /// The choice with this index, for the open question.
    Predict(usize),
    /// The previous step.
    Back,
    /// The step with this index, or the summary if there is none.
    Step(usize),
    /// The animation of this step, once more.
    Replay,
    /// Enters or leaves full screen.
    FullScreen,
    /// Switches between light and dark.
    Theme,
    /// Closes the definition of a term, and the inspector.
    Close,
    /// Undoes the latest action of a fork.
    Undo,
}

impl Input {
    /// Returns the command of a key, given the tag of the focused element. Clickers send Page Down and Page Up, which
    /// therefore work everywhere.
    fn of_key(key: &str, focused: &str) -> Option<Self> {
        Some(match (key, focused) {
            ("PageDown", _) => Self::Next,
            ("PageUp", _) => Self::Back,
            ("Escape", _) => Self::Close,
            ("r", _) => Self::Replay,
            ("f", _) => Self::FullScreen,
            ("t", _) => Self::Theme,
            (_, "INPUT") | (" ", "BUTTON") => return None,
            ("ArrowRight" | "ArrowDown" | " ", _) => Self::Next,
            ("ArrowLeft" | "ArrowUp", _) => Self::Back,
            ("1" | "2" | "3" | "4", _) => Self::Predict(index(key)?),
            ("Home", _) => Self::Step(0),
            ("End", _) => Self::Step(usize::MAX),
            _ => return None,
        })
    }

    fn of_message(line: &str) -> Option<Self> {
        match line.strip_prefix("quorate ")? {
            "next" => Some(Self::NextOutcome),
            "advance" => Some(Self::Next),
            "back" => Some(Self::Back),
            other => match other.split_once(' ')? {
                ("step", number) => index(number).map(Self::Step),
                ("choose", number) => index(number).map(Self::Predict),
                _ => None,
            },
        }
    }
}

/// Parses a number that counts from 1.
fn index(number: &str) -> Option<usize> {
    Some(number.parse::<usize>().ok()?.saturating_sub(1))
}

/// Returns the listeners that report the viewer's commands, until they are dropped.
pub(super) fn listen(on_input: &Callback<Input>) -> [EventListener; 4] {
    let (on_key, on_message) = (on_input.clone(), on_input.clone());
    let options = EventListenerOptions::enable_prevent_default();
    let keys = EventListener::new_with_options(&document(), "keydown", options, move |event| {
        let Some(event) = event.dyn_ref::<KeyboardEvent>() else { return };
        let focused = event.target_dyn_into::<Element>().map(|element| element.tag_name()).unwrap_or_default();
        let is_plain = !(event.ctrl_key() || event.meta_key() || event.alt_key());
        let input =
            if is_plain { Input::of_key(&event.key(), &focused) } else { (event.key() == "z").then_some(Input::Undo) };
        if let Some(input) = input.filter(|_| !event.default_prevented() && !is_within(event, ".spot-menu label")) {
            event.prevent_default();
            on_key.emit(input);
        }
    });
    let messages = EventListener::new(&window(), "message", move |event| {
        let line = event.dyn_ref::<MessageEvent>().and_then(|message| message.data().as_string());
        line.filter(|_| is_embedded())
            .and_then(|line| Input::of_message(&line))
            .into_iter()
            .for_each(|input| on_message.emit(input));
    });
    // After a slider was dragged, the arrow keys move between steps again.
    let released =
        EventListener::new(&document(), "click", |event| _ = (!is_within(event, ".spot-menu")).then(blur_field));
    [keys, messages, released, on_mouse_press()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clicker_always_works_and_focused_controls_keep_their_keys() {
        for (key, focused, input) in [
            ("ArrowRight", "BODY", Some(Input::Next)),
            ("ArrowLeft", "BUTTON", Some(Input::Back)),
            (" ", "BODY", Some(Input::Next)),
            (" ", "BUTTON", None),
            ("ArrowRight", "INPUT", None),
            ("PageDown", "INPUT", Some(Input::Next)),
            ("PageUp", "INPUT", Some(Input::Back)),
            ("2", "BUTTON", Some(Input::Predict(1))),
            ("x", "BODY", None),
        ] {
            assert_eq!(Input::of_key(key, focused), input, "{key} on {focused}");
        }
    }
}
