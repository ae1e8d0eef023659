//! The keyboard listener, which maps key presses to the shortcuts defined in `shortcuts`.

use gloo::events::{EventListener, EventListenerOptions};
use gloo::utils::document;
use wasm_bindgen::JsCast;
use web_sys::{Element, KeyboardEvent};

use crate::components::menu;
use crate::components::shortcuts::{self, Focus, Held, Shortcut};
use crate::platform::browser::{blur_field, is_present, try_focus};

/// Returns a listener that calls `then` with the shortcut of each key press, until it is dropped. An element that
/// handles a key itself must prevent the default in its callback. Doing so in a component message may be too late,
/// because the browser keeps dispatching while the UI renders.
pub(crate) fn on_shortcut(then: impl Fn(Shortcut) + 'static) -> EventListener {
    on_shortcut_if(|_| true, then)
}

/// Like [`on_shortcut`], but leaves the keys of unused shortcuts to the browser.
pub(crate) fn on_shortcut_if(is_used: fn(Shortcut) -> bool, then: impl Fn(Shortcut) + 'static) -> EventListener {
    let options = EventListenerOptions::enable_prevent_default();
    EventListener::new_with_options(&document(), "keydown", options, move |event| {
        if let Some(shortcut) = event.dyn_ref::<KeyboardEvent>().and_then(shortcut_of).filter(|it| is_used(*it)) {
            event.prevent_default();
            if !move_focus(shortcut) {
                then(shortcut);
            }
        }
    })
}

/// Moves the focus, and returns true if that completes the shortcut. The focus decides whether the next key is text or
/// a shortcut, so this cannot wait for a component message, which a busy page postpones.
fn move_focus(shortcut: Shortcut) -> bool {
    match shortcut {
        Shortcut::Escape if menu::close(true) => true,
        Shortcut::Escape => {
            blur_field();
            false
        }
        Shortcut::Console => try_focus("input[aria-keyshortcuts='/']"),
        _ => false,
    }
}

/// Returns the shortcut of a key press, or `None` while a dialog is open and receives all keys.
fn shortcut_of(event: &KeyboardEvent) -> Option<Shortcut> {
    if is_present("dialog[open]") || event.default_prevented() {
        return None;
    }
    let element = event.target().and_then(|target| target.dyn_into::<Element>().ok());
    let is_slider = |element: &Element| element.get_attribute("type").is_some_and(|kind| kind == "range");
    let focus = match element.as_ref().map(Element::tag_name).as_deref() {
        Some("INPUT") if element.as_ref().is_some_and(is_slider) => Focus::Slider,
        Some("INPUT" | "SELECT" | "TEXTAREA") => Focus::Field,
        Some("BUTTON" | "A" | "SUMMARY") => Focus::Button,
        _ => Focus::Page,
    };
    let held = Held { control: event.ctrl_key() || event.meta_key(), alt: event.alt_key(), shift: event.shift_key() };
    shortcuts::shortcut(&event.key(), held, focus)
}
