//! The logo and the icons of buttons.

use yew::prelude::*;

use super::shortcuts::Shortcut;
use crate::views::common::icon::drawing;

/// Renders the Quorate logo: a ring of three arcs, two of which form a quorum.
pub(crate) fn logo() -> Html {
    drawing(
        "logo-mark",
        html! {<>
            <path d="M10 2.2A7.8 7.8 0 0 1 17.4 12.4" />
            <path d="M15.5 15.5A7.8 7.8 0 0 1 4 14.9" />
            <path class="third" d="M2.4 11.7A7.8 7.8 0 0 1 7 2.8" />
        </>},
    )
}

/// Renders the icon of a playback or header button.
pub(crate) fn button(shortcut: Shortcut, playing: bool) -> Html {
    match shortcut {
        Shortcut::PlayOrPause if playing => drawing("solid", html! { <path d="M5.6 4h3v12h-3zM11.4 4h3v12h-3z" /> }),
        Shortcut::PlayOrPause => drawing("solid", html! { <path d="M6 3.8v12.4l10-6.2z" /> }),
        Shortcut::Theme => drawing(
            "line",
            html! {<><circle cx="10" cy="10" r="6.6" /><path class="filled" d="M10 3.4a6.6 6.6 0 0 1 0 13.2z" /></>},
        ),
        _ => drawing(
            "line",
            html! {<>
                <path d="M7.6 7.6a2.4 2.4 0 1 1 3.6 2.1c-.8.5-1.2 1-1.2 1.9" /><path stroke-width="2" d="M10 14.4h.01" />
            </>},
        ),
    }
}
