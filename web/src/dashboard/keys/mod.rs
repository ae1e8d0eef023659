//! The Keys page.

use yew::prelude::*;

use super::live::Live;
use super::route::KeysRoute;
use super::session::Session;

/// The page's properties.
#[derive(PartialEq, Properties)]
pub struct Props {
    /// The session.
    pub session: Session,
    /// The stream's state.
    pub live: Live,
    /// The keys to list, and the key to open.
    pub route: KeysRoute,
}

/// Renders the page.
#[component]
pub fn KeysPage(_props: &Props) -> Html {
    Html::default()
}
