//! The logo and the icons of buttons.

use yew::prelude::*;

use super::shortcuts::Shortcut;
use crate::model::fault_tools::Tool;
use crate::views::common::icon::drawing;

/// Renders the Quorate logo: a ring of three arcs, two of which form a quorum.
pub fn logo() -> Html {
    drawing(
        "logo-mark",
        html! {<>
            <path d="M10 2.2A7.8 7.8 0 0 1 17.4 12.4" />
            <path d="M15.5 15.5A7.8 7.8 0 0 1 4 14.9" />
            <path class="third" d="M2.4 11.7A7.8 7.8 0 0 1 7 2.8" />
        </>},
    )
}

/// Renders a tool's icon.
pub fn tool(tool: Tool) -> Html {
    let ends = html! {<><circle cx="4" cy="10" r="2.2" /><circle cx="16" cy="10" r="2.2" /></>};
    let disc = html! { <circle cx="10" cy="10" r="6.6" /> };
    let content = match tool {
        Tool::Crash => html! {<>{disc}<path class="warm" d="M7.8 7.8l4.4 4.4M12.2 7.8l-4.4 4.4" /></>},
        Tool::LoseDisk => html! {<>
            <ellipse cx="10" cy="5.4" rx="5.4" ry="2.2" /><path d="M4.6 5.4v9.2c0 1.2 2.4 2.2 5.4 2.2M15.4 5.4v4" />
            <path class="warm" d="M12.6 12.8l4 4M16.6 12.8l-4 4" />
        </>},
        Tool::Stop => html! {<>{disc}<rect x="7.6" y="7.6" width="4.8" height="4.8" rx=".6" /></>},
        Tool::Restart => html! {<><path d="M15.8 7.2A6.6 6.6 0 1 0 16.6 10.6" /><path d="M16.4 3.6v3.8h-3.8" /></>},
        Tool::Cut => {
            html! {<>{ends}<path d="M6.2 10h1.6M12.2 10h1.6" /><path class="warm" d="M8.6 6.8v6.4M11.4 6.8v6.4" /></>}
        }
        Tool::Lossy => html! {<>{ends}<path class="warm" stroke-width="2" d="M7.6 10h.1M10 10h.1M12.4 10h.1" /></>},
        Tool::Split => html! {<>
            <circle cx="5" cy="6" r="2.2" /><circle cx="5" cy="14" r="2.2" />
            <circle cx="15" cy="6" r="2.2" /><circle cx="15" cy="14" r="2.2" />
            <path class="warm" stroke-dasharray="2.2 2.6" d="M10 3v14" />
        </>},
        Tool::Pause => html! {<>{disc}<path d="M8.4 7.4v5.2M11.6 7.4v5.2" /></>},
        Tool::Resume => html! {<>{disc}<path class="filled" d="M8.4 7l4.8 3-4.8 3z" /></>},
        Tool::Slow => html! {<><path d="M3.4 13.4a6.6 6.6 0 1 1 13.2 0" /><path class="warm" d="M10 13.4L5.8 11" /></>},
        Tool::ClockAhead => html! {<>{disc}<path d="M10 6.2V10" /><path class="warm" d="M10 10l3 1.8" /></>},
        Tool::ClockBehind => html! {<>{disc}<path d="M10 6.2V10" /><path class="warm" d="M10 10l-3 1.8" /></>},
        Tool::CopyDisk => html! {<>
            <ellipse cx="8" cy="5" rx="4.4" ry="1.8" /><path d="M3.6 5v6c0 1 2 1.8 4.4 1.8M12.4 5v2" />
            <ellipse cx="12.4" cy="9.8" rx="4.2" ry="1.7" /><path d="M8.2 9.8v5.4c0 1 1.9 1.7 4.2 1.7s4.2-.7 4.2-1.7V9.8" />
        </>},
        Tool::OldDisk => html! {<>
            <ellipse cx="10" cy="5.4" rx="5.4" ry="2.2" /><path d="M4.6 5.4v9.2c0 1.2 2.4 2.2 5.4 2.2s5.4-1 5.4-2.2V5.4" />
            <path class="warm" d="M12.4 11.4H7.6M9.4 9.4l-2 2 2 2" />
        </>},
        Tool::CutOneWay => {
            html! {<>{ends}<path d="M6.2 10h1.6" /><path class="warm" d="M9.4 6.8v6.4M13.6 7.6L11.4 10l2.2 2.4" /></>}
        }
        Tool::SlowLink => {
            html! {<>{ends}<path class="warm" d="M6.6 10c.8-1.8 1.6-1.8 2.3 0s1.5 1.8 2.2 0 1.5-1.8 2.3 0" /></>}
        }
        Tool::Heal => html! {<>{ends}<path d="M6.2 10h7.6" /></>},
        Tool::Elect => html! {<>{disc}<path d="M7 10.2l2.2 2.2 4-4.6" /></>},
        Tool::Leave => html! {<>{disc}<path d="M7.2 10h5.6" /></>},
        Tool::Add => html! {<>{disc}<path d="M10 7.2v5.6M7.2 10h5.6" /></>},
    };
    drawing("line", content)
}

/// Renders the icon of a playback or header button.
pub fn button(shortcut: Shortcut, playing: bool) -> Html {
    match shortcut {
        Shortcut::PlayOrPause if playing => drawing("solid", html! { <path d="M5.6 4h3v12h-3zM11.4 4h3v12h-3z" /> }),
        Shortcut::PlayOrPause => drawing("solid", html! { <path d="M6 3.8v12.4l10-6.2z" /> }),
        Shortcut::Step => drawing("solid", html! { <path d="M5 4.5v11l8-5.5zM13.8 4.5h1.8v11h-1.8z" /> }),
        Shortcut::StepBack => drawing("solid", html! { <path d="M15 4.5v11L7 10zM4.4 4.5h1.8v11H4.4z" /> }),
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
