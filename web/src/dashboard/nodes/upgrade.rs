//! The upgrade panel: the cluster version, the builds that the nodes run, and finishing a rolling upgrade.

use std::collections::BTreeMap;

use quorate_api::wording::names;
use yew::prelude::*;

use super::action::ConfirmedAction;
use crate::dashboard::health::report::Report;
use crate::dashboard::notice;
use crate::dashboard::rights::Role;
use crate::dashboard::session::Session;

pub(super) fn view(session: &Session, report: &Report, refresh: &Callback<()>) -> Html {
    let upgrade = &report.upgrade;
    let cluster_version = upgrade.level;
    let newest = upgrade.newest;
    let state = if upgrade.finished {
        format!("The cluster version is {cluster_version}, the newest that {} supports.", report.queried_through)
    } else if upgrade.waits_for.is_empty() {
        format!(
            "All nodes support cluster version {newest}, but the cluster is still at {cluster_version}. Finish the upgrade to \
             enable the new features."
        )
    } else {
        format!(
            "The cluster version is {cluster_version}. Raising it to {newest} waits for {}.",
            names(&upgrade.waits_for)
        )
    };
    let mut builds: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (name, member) in &report.nodes {
        builds.entry(member.build().unwrap_or_else(|| "unknown".into())).or_default().push(name);
    }
    let consequence = format!(
        "This raises the cluster version from {cluster_version} to {newest}. Afterwards, no node can be downgraded."
    );
    html! {
        <section class="panel upgrade-panel" aria-label="Upgrade">
            <h2>{"Upgrade"}</h2>
            <p role="status">{state}</p>
            <dl>for (build, nodes) in builds { <dt>{build}</dt><dd>{names(&nodes)}</dd> }</dl>
            if !upgrade.finished && upgrade.waits_for.is_empty() {
                <ConfirmedAction session={session.clone()} path="/api/v1/upgrade/finish" label="Finish the upgrade"
                    {consequence} on_done={refresh.clone()} />
                {notice::read_only(&session.rights, Role::Admin)}
            }
        </section>
    }
}
