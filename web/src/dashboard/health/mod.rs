//! The cluster's health: polls it through the serving node, which has diagnosed it.

pub(crate) mod fetch;
pub(crate) mod report;

use gloo::timers::callback::Timeout;
use quorate_api::{Diagnosis, HealthVerdict, RegionHealth};
use quorate_core::id::{NodeId, Region};
use quorate_core::membership::State;
use yew::prelude::*;

use self::fetch::{Fetched, use_fetch};
use self::report::Report;
use super::live::Live;
use super::session::Session;
use super::verdict::{Level, Verdict};
use crate::model::node_status::Failures;
use crate::model::regions::RegionState;

/// The delays of the polls after a node's state has changed, in milliseconds. They keep the title of a hidden tab
/// current: at once, after an election, and after the errors of the last minute have passed.
const FOLLOW_UPS_MS: [u32; 3] = [300, 8_000, 75_000];

/// The cluster's health, as of the last poll.
#[derive(Clone, PartialEq)]
pub(crate) struct Health {
    /// The last report, and the error of any later poll.
    pub(crate) report: Fetched<Report>,
}

impl Health {
    /// Returns the diagnosis, or why there is no current one.
    pub(crate) fn diagnosis(&self) -> Result<&Diagnosis, String> {
        match (&self.report.value, &self.report.error) {
            (_, Some(error)) => Err(format!("The cluster's health is unknown: {error}.")),
            (Some(report), None) => report.diagnosis.as_ref().ok_or_else(|| {
                format!("The cluster's health is unknown: {} runs an older release.", report.queried_through)
            }),
            (None, None) => Err("Checking the cluster's health…".into()),
        }
    }

    /// Returns the severity of the verdict.
    pub(crate) fn level(&self) -> Level {
        match self.diagnosis().map(|diagnosis| diagnosis.verdict) {
            Ok(HealthVerdict::Healthy) => Level::Healthy,
            Ok(HealthVerdict::Degraded) => Level::Degraded,
            Ok(HealthVerdict::Unavailable) => Level::Critical,
            Err(_) => Level::Unknown,
        }
    }

    /// Returns the state of each node that has failed. A stale report confirms none.
    pub(super) fn failures(&self) -> Failures {
        let report = self.report.value.iter().filter(|_| self.report.error.is_none());
        let states = report.flat_map(|report| &report.nodes).filter_map(|(name, member)| Some((name, member.state?)));
        let failed = states.filter(|(_, state)| state.has_failed());
        failed.map(|(name, state)| (name.clone(), state)).collect()
    }

    /// Returns the name and the members of each region, if there are several.
    pub(super) fn regions(&self) -> Vec<RegionState> {
        let describe = |region: &RegionHealth| {
            let nodes = region.nodes.iter().filter_map(|node| NodeId::new(node).ok()).collect();
            let mut state = RegionState { nodes, ..RegionState::default() };
            state.view.name = Region::new(&region.name).ok()?;
            Some(state)
        };
        self.report.value.iter().flat_map(|report| &report.regions).filter_map(describe).collect()
    }

    /// Returns the verdict for the header and the tab's title.
    #[must_use]
    pub(crate) fn verdict(&self) -> Verdict {
        let level = self.level();
        let label = match level {
            Level::Unknown => "Unknown",
            Level::Healthy => "Healthy",
            Level::Degraded => "Degraded",
            Level::Critical => "Unavailable",
        };
        Verdict { level, label: label.into() }
    }
}

/// Polls the cluster's health. Each poll queries every member, so larger clusters are polled less often.
#[hook]
pub(crate) fn use_health(session: &Session, live: &Live) -> Health {
    let (size, troubled) = membership(live);
    let is_permitted = live.served_by.is_some() && !session.rights.is_limited();
    let path = is_permitted.then(|| "/api/v1/cluster/health".to_owned());
    let report = use_fetch::<Report>(session, path, (100 * size).max(2_000));
    let refresh = report.refresh.clone();
    use_effect_with((size, troubled, refresh), |(.., refresh)| {
        let timers = FOLLOW_UPS_MS.map(|delay| {
            let refresh = refresh.clone();
            Timeout::new(delay, move || refresh.emit(()))
        });
        move || drop(timers)
    });
    Health { report }
}

/// Returns the number of nodes on the event stream, and those that the serving node does not see as alive.
fn membership(live: &Live) -> (u32, Vec<(NodeId, State)>) {
    let model = live.snapshot.model.borrow();
    let serving = model.view.nodes.iter().filter(|node| live.served_by.as_deref() == Some(node.node.as_str()));
    let troubled = serving.flat_map(|node| &node.members).filter(|member| member.state != State::Alive);
    let size = u32::try_from(model.view.nodes.len()).unwrap_or(u32::MAX).min(1_000);
    (size, troubled.map(|member| (member.node.clone(), member.state)).collect())
}
