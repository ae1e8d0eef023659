//! Small symbols for use in text: inline SVG icons in the text's colour, and symbols for messages.

use yew::prelude::*;

/// Wraps shapes in a 20 by 20 icon.
pub(crate) fn drawing(class: &'static str, content: Html) -> Html {
    html! { <svg class={classes!("icon", class)} viewBox="0 0 20 20" aria-hidden="true">{content}</svg> }
}

/// A symbol for a kind of message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sign {
    /// A client's operation.
    Client,
    /// A request to a replica.
    Copy,
    /// A hint for another node.
    Hint,
    /// Gossip.
    Gossip,
    /// A probe.
    Probe,
    /// Repair and transfer.
    Repair,
    /// A lost message.
    Lost,
    /// A response.
    Answer,
}

impl Sign {
    /// Renders the symbol.
    pub(crate) fn icon(self) -> Html {
        let content = match self {
            Self::Client => html! { <path class="sign sign-client" d="M10 3L16.5 14.6L3.5 14.6Z" /> },
            Self::Copy => html! { <rect class="sign sign-copy" x="4.6" y="4.6" width="10.8" height="10.8" rx="1" /> },
            Self::Hint => html! { <path class="sign sign-hint" d="M10 3.4L16.6 10L10 16.6L3.4 10Z" /> },
            Self::Gossip => html! { <circle class="sign sign-gossip" cx="10" cy="10" r="3.2" /> },
            Self::Probe => {
                html! {<><circle class="sign sign-gossip" cx="10" cy="10" r="2.7" /><circle class="sign sign-probe" cx="10" cy="10" r="6" /></>}
            }
            Self::Repair => {
                html! { <polygon class="sign sign-repair" points="10,3.2 16.5,7.9 14,15.6 6,15.6 3.5,7.9" /> }
            }
            Self::Lost => html! { <path class="sign sign-lost" d="M5 5L15 15M15 5L5 15" /> },
            Self::Answer => {
                html! { <rect class="sign sign-copy hollow" x="4.6" y="4.6" width="10.8" height="10.8" rx="1" /> }
            }
        };
        drawing("legend-sign", content)
    }
}
