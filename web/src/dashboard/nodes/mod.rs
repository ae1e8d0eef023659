//! The Nodes page: the node table, the layout and the upgrade, or the details of one node.

mod action;
mod columns;
mod details;
mod edits;
mod join;
mod layout;
mod plan;
pub(crate) mod table;
mod upgrade;

use yew::prelude::*;

use self::layout::LayoutPanel;
use self::table::NodeTable;
use super::health::Health;
use super::session::Session;

/// The page's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The session.
    pub(crate) session: Session,
    /// The cluster's health.
    pub(crate) health: Health,
    /// The node to show; `None` for all.
    pub(crate) node: Option<String>,
}

/// Renders the page.
#[component]
pub(crate) fn NodesPage(Props { session, health, node }: &Props) -> Html {
    let Some(report) = &health.report.value else {
        return html! { <p class="callout" role="status">{health.diagnosis().err()}</p> };
    };
    html! {<>
        {stale_notice(health)}
        if let Some(node) = node {
            {details::view(session, health, report, node)}
        } else {
            <NodeTable report={health.report.clone()} />
            <div class="cluster-changes">
                <LayoutPanel session={session.clone()} report={health.report.clone()} />
                <div class="side-panels">
                    {join::view(report)}
                    {upgrade::view(session, report, &health.report.refresh)}
                </div>
            </div>
        }
    </>}
}

/// Warns that the nodes are shown as of an earlier report. Empty while the report is current.
pub(crate) fn stale_notice(health: &Health) -> Html {
    html! {
        if let (Some(_), Some(error)) = (&health.report.value, &health.report.error) {
            <p class="callout warning" role="status"><b>{"The nodes' states below are stale: "}</b>{error}{"."}</p>
        }
    }
}
