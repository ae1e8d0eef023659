//! The writes that failed after the user had left their key. They stay under the header until they are dismissed.

use yew::prelude::*;

/// The most failures that are kept.
const FAILURES_MAX: usize = 10;

/// A write that failed, or whose outcome is unknown.
#[derive(Clone, PartialEq)]
pub(crate) struct LateFailure {
    /// The name of the key, as it is shown.
    pub(crate) key: String,
    /// The address of its page.
    pub(crate) href: String,
    /// What happened.
    pub(crate) text: String,
}

/// Returns the callback that reports a failure, and the banners of those that were reported.
#[hook]
pub(crate) fn use_late_failures() -> (Callback<LateFailure>, Html) {
    let failures = use_mut_ref(Vec::<LateFailure>::new);
    let redraw = use_force_update();
    let report = {
        let failures = failures.clone();
        let redraw = redraw.clone();
        use_callback((), move |failure: LateFailure, ()| {
            failures.borrow_mut().insert(0, failure);
            failures.borrow_mut().truncate(FAILURES_MAX);
            redraw.force_update();
        })
    };
    let banner = |failure: &LateFailure| {
        let failures = failures.clone();
        let redraw = redraw.clone();
        let dismissed = failure.clone();
        let onclick = move |_: MouseEvent| {
            failures.borrow_mut().retain(|failure| *failure != dismissed);
            redraw.force_update();
        };
        html! {
            <p class="banner warning">
                <span><a class="mono" href={failure.href.clone()}>{&failure.key}</a>{": "}{&failure.text}</span>
                <button class="button quiet" {onclick}>{"Dismiss"}</button>
            </p>
        }
    };
    let banners: Html = failures.borrow().iter().map(banner).collect();
    (report, banners)
}
