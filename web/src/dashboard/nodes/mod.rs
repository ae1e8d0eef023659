//! The Nodes page.

use yew::prelude::*;

use super::live::Live;
use super::overview::Health;
use super::session::Session;

/// The page's properties.
#[derive(PartialEq, Properties)]
pub struct Props {
    /// The session.
    pub session: Session,
    /// The stream's state.
    pub live: Live,
    /// The cluster's health.
    pub health: Health,
    /// The node to show; `None` for all.
    pub node: Option<String>,
}

/// Renders the page.
#[component]
pub fn NodesPage(_props: &Props) -> Html {
    Html::default()
}
