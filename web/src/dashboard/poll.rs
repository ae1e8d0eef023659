//! A timer for polling that pauses while the tab is hidden.

use std::rc::Rc;

use gloo::events::EventListener;
use gloo::timers::callback::Interval;
use yew::prelude::*;

use super::live::is_hidden;

/// Calls `poll` now, every `interval_ms` while the tab is visible, and when it becomes visible. Starts again with the
/// current `poll` when `dependencies` or the interval change.
#[hook]
pub(crate) fn use_poll<D, F>(dependencies: D, interval_ms: u32, poll: F)
where
    D: PartialEq + 'static,
    F: Fn() + 'static,
{
    use_effect_with((dependencies, interval_ms), move |_| {
        poll();
        let on_timer = Rc::new(move || {
            if !is_hidden() {
                poll();
            }
        });
        let on_visible = Rc::clone(&on_timer);
        let listener = EventListener::new(&gloo::utils::document(), "visibilitychange", move |_| on_visible());
        let interval = Interval::new(interval_ms, move || on_timer());
        move || drop((listener, interval))
    });
}
