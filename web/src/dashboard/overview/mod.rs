//! The Overview page: the verdict with its alerts, the state of the keys, the charts and the node table.

mod affected_ranges;
mod banner;
mod command;
mod regions;

use quorate_api::{Diagnosis, Finding};
use yew::prelude::*;

use super::charts::Charts;
use super::health::Health;
use super::health::report::Report;
use super::nodes::stale_notice;
use super::nodes::table::NodeTable;
use super::session::Session;

/// The page's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The session.
    pub(crate) session: Session,
    /// The cluster's health.
    pub(crate) health: Health,
}

/// Renders the page.
#[component]
pub(crate) fn OverviewPage(Props { session, health }: &Props) -> Html {
    let report = health.report.value.as_deref();
    html! {<>
        {banner::view(health, session)}
        if let Some((report, diagnosis)) = report.zip(health.diagnosis().ok()) {
            {findings(report, diagnosis)}
            {regions::view(report)}
        }
        <Charts session={session.clone()} nodes={report.map_or(1, |report| report.members)}
            failure_ages_s={report.map(Report::failure_ages_s).unwrap_or_default()} />
        {stale_notice(health)}
        <NodeTable report={health.report.clone()} />
    </>}
}

fn findings(report: &Report, diagnosis: &Diagnosis) -> Html {
    let finding = |name: &'static str, tone: &'static str, finding: &Finding| {
        let tone = finding.affected.map_or(Some("is-unknown"), |is_affected| is_affected.then_some(tone));
        html! {
            <div class={tone}>
                <dt>{name}</dt>
                <dd><b>{&finding.amount}</b>{" "}<span class="muted">{&finding.detail}</span></dd>
            </div>
        }
    };
    html! {
        <div class="panel key-findings">
            <dl>
                {finding("Unavailable eventual keys", "is-critical", &diagnosis.eventual_unavailable)}
                {finding("Under-replicated eventual keys", "is-warning", &diagnosis.eventual_under_replicated)}
                {finding("Unavailable strong keys", "is-critical", &diagnosis.strong_unavailable)}
                {finding("Under-replicated strong keys", "is-warning", &diagnosis.strong_under_replicated)}
            </dl>
            if diagnosis.may_be_minority {
                <p class="muted">
                    {format!("As {} sees them. Beyond a partition, keys may still be available.", report.queried_through)}
                </p>
            }
            if let Some(affected) = &report.affected { {affected_ranges::view(affected)} }
        </div>
    }
}
