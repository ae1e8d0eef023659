//! The Overview page, and the cluster's health.

use yew::prelude::*;

use super::live::Live;
use super::session::Session;
use super::verdict::{Level, Verdict};

/// The cluster's health, as of the last poll.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health;

/// Polls the cluster's health.
#[hook]
pub fn use_health(_session: &Session, _live: &Live) -> Health {
    Health
}

/// Summarises the cluster's health.
#[must_use]
pub fn verdict(_health: &Health, _live: &Live) -> Verdict {
    Verdict { level: Level::Unknown, label: "Unknown".into() }
}

/// The page's properties.
#[derive(PartialEq, Properties)]
pub struct Props {
    /// The session.
    pub session: Session,
    /// The stream's state.
    pub live: Live,
    /// The cluster's health.
    pub health: Health,
}

/// Renders the page.
#[component]
pub fn OverviewPage(_props: &Props) -> Html {
    Html::default()
}
