//! Alerts about nodes: failures, partitions, and their own warnings. Nodes with the same fault share one alert.

use std::collections::BTreeMap;

use quorate_api::wording::{agree, count, duration, names};
use quorate_api::{Alert, AlertSeverity, MemberHealth, NodeState, NodeWarning};

use super::alert::{Command, Draft, quorate, shell};
use super::availability::{RaftGroup, eventual_failures, unwritable_for_disks};
use super::report::Report;

/// The time for which a checksum mismatch raises an alert, as in `QuorateDataDamaged`.
const CORRUPTION_FOR_S: u64 = 3_600;
/// The most different messages in the alert for one kind of warning.
const MESSAGES_MAX: usize = 4;

/// The members that share a fault, of which there is at least one.
struct Group<'a> {
    report: &'a Report,
    nodes: Vec<&'a str>,
    first: &'a MemberHealth,
}

/// Builds the alert for the nodes that share a fault.
type Describe = fn(&Group<'_>) -> Draft;

/// Returns the alerts about nodes, causes before their consequences.
pub(super) fn all(report: &Report) -> Vec<Alert> {
    let faults: [(&str, Vec<&str>, Describe); 8] = [
        ("unreachable", report.in_state(NodeState::Unreachable), unreachable),
        ("dead", report.in_state(NodeState::Dead), dead),
        ("stopped", report.in_state(NodeState::Stopped), stopped),
        ("suspected", report.in_state(NodeState::Suspected), suspected),
        ("unresponsive", report.in_state(NodeState::Unresponsive), unresponsive),
        ("not_ready", not_ready_without_warning(report), not_ready),
        ("corrupt", report.names(|member| corruption(member).is_some()), corrupt),
        ("leaving", report.in_state(NodeState::Leaving), leaving),
    ];
    let alert = |(code, nodes, describe): (&str, Vec<&str>, Describe)| {
        let first = report.nodes.get(*nodes.first()?)?;
        Some(describe(&Group { report, nodes, first }).with_code(code))
    };
    faults.into_iter().filter_map(alert).chain(warnings(report)).collect()
}

/// Returns the nodes that are not ready, unless a warning of theirs has an alert that says why.
fn not_ready_without_warning(report: &Report) -> Vec<&str> {
    let causes = [NodeWarning::DISK_HUNG, NodeWarning::JOIN_FAILED];
    let mut nodes = report.in_state(NodeState::NotReady);
    nodes.retain(|name| !report.warnings.iter().any(|it| it.node_id == *name && causes.contains(&it.code.as_str())));
    nodes
}

/// Returns one alert for each kind of warning that the nodes report themselves.
fn warnings(report: &Report) -> Vec<Alert> {
    let mut by_code: BTreeMap<&str, Vec<&NodeWarning>> = BTreeMap::new();
    // The alerts about the cluster's keys say more than one node knows.
    for warning in report.warnings.iter().filter(|warning| warning.code != NodeWarning::KEYS_UNAVAILABLE) {
        by_code.entry(&warning.code).or_default().push(warning);
    }
    let alert = |(code, warnings): (&str, Vec<&NodeWarning>)| {
        let mut nodes: Vec<&str> = warnings.iter().map(|warning| warning.node_id.as_str()).collect();
        nodes.dedup();
        let first = report.nodes.get(*nodes.first()?)?;
        Some(warned(&Group { report, nodes, first }, &warnings).with_code(code))
    };
    by_code.into_iter().filter_map(alert).collect()
}

fn warned(group: &Group<'_>, warnings: &[&NodeWarning]) -> Draft {
    let code = warnings[0].code.as_str();
    let own = |one, several, state| format!("The {} of {}", group.agree(one, several), group.is(state));
    let has = |fault| format!("{} {fault}", group.subject("has", "have"));
    let title = match code {
        NodeWarning::DISK_FULL => own("disk", "disks", "full"),
        NodeWarning::DISK_HUNG => own("disk", "disks", "hung"),
        NodeWarning::DISK_LOW => group.is("low on disk space"),
        NodeWarning::CLOCK_SKEW => own("clock", "clocks", "skewed"),
        NodeWarning::REDUNDANCY_LOST => "Keys have too few replicas".into(),
        NodeWarning::FOREIGN_SEEDS => has("seeds in another cluster"),
        NodeWarning::JOIN_FAILED => group.is("unable to join the cluster"),
        NodeWarning::DUPLICATE_NODE => has("a duplicate"),
        NodeWarning::READMISSION_BLOCKED => has("too few owners to readmit a new disk"),
        NodeWarning::TRANSFER_STALLED => has("a stalled transfer"),
        NodeWarning::CATCHING_UP => has("writes to pull from other regions"),
        NodeWarning::REGION_LAGGING => has("old writes that another region lacks"),
        NodeWarning::REGION_CLOCK_SKEW => has("a clock skew to another region"),
        NodeWarning::CERTIFICATE_EXPIRING => has("a certificate that is due for renewal"),
        NodeWarning::CERTIFICATE_EXPIRED => has("a certificate that is out of date"),
        NodeWarning::SETTING_NOT_APPLIED => has("a setting that is not in effect"),
        _ => has("a warning"),
    };
    let severity = match code {
        NodeWarning::DISK_FULL | NodeWarning::DISK_HUNG if do_disks_stop_writes(group) => AlertSeverity::Outage,
        NodeWarning::JOIN_FAILED if !group.report.has_ready_node() => AlertSeverity::Outage,
        _ if warnings[0].degrades_health() => AlertSeverity::Warning,
        _ => AlertSeverity::Notice,
    };
    let alert = Draft::new(severity, title, messages(group.report, warnings));
    let node = group.nodes[0];
    match code {
        NodeWarning::DISK_FULL | NodeWarning::DISK_LOW => alert.step(format!("On the host of {node}"), shell("df -h")),
        NodeWarning::DISK_HUNG => alert.step(format!("On the host of {node}"), shell("dmesg")),
        NodeWarning::CLOCK_SKEW => alert.step(format!("On the host of {node}"), shell("date -u")),
        NodeWarning::REDUNDANCY_LOST => alert.step("List the owners", quorate("layout show")),
        _ => alert.step(format!("List the warnings of {node}"), group.query_first("status")),
    }
}

/// Quotes the different messages of some warnings, those of the querying node first.
fn messages(report: &Report, warnings: &[&NodeWarning]) -> String {
    let mut warnings = warnings.to_vec();
    warnings.sort_by_key(|warning| warning.node_id != report.queried_through);
    let is_new =
        |(at, warning): &(usize, &&NodeWarning)| warnings[..*at].iter().all(|it| it.message != warning.message);
    let different = warnings.iter().enumerate().filter(is_new).take(MESSAGES_MAX);
    different.map(|(_, it)| format!("{} reports: {}.", it.node_id, it.message)).collect::<Vec<_>>().join(" ")
}

fn do_disks_stop_writes(group: &Group<'_>) -> bool {
    let raft = RaftGroup::of(group.report);
    unwritable_for_disks(group.report).is_some()
        || group.is_in_other_failing_region()
        || raft.is_out_of_space() && !raft.lacks_quorum()
}

impl Group<'_> {
    /// Returns the names, followed by the wording for one node or for several.
    fn subject(&self, one: &str, several: &str) -> String {
        format!("{} {}", names(&self.nodes), self.agree(one, several))
    }

    fn is(&self, state: &str) -> String {
        format!("{} {state}", self.subject("is", "are"))
    }

    const fn agree<'a>(&self, one: &'a str, several: &'a str) -> &'a str {
        agree(self.nodes.as_slice(), one, several)
    }

    fn members(&self) -> impl Iterator<Item = (&str, &MemberHealth)> {
        self.nodes.iter().filter_map(|name| Some((*name, self.report.nodes.get(*name)?)))
    }

    /// Returns the time that all of them have been in their state.
    fn duration(&self) -> Option<String> {
        let shortest = duration(self.members().map(|(_, member)| member.status_for_s).min()??);
        let is_exact = self.nodes.len() == 1 && !self.report.was_down_at_start(self.first);
        Some(if is_exact { shortest } else { format!("at least {shortest}") })
    }

    /// Returns a command that asks the first node itself. The querying node may advertise a wrong address.
    fn query_first(&self, subcommand: &str) -> Command {
        let command = quorate(subcommand);
        if self.nodes[0] == self.report.queried_through { command } else { command.at(&self.first.address) }
    }

    fn is_in_other_failing_region(&self) -> bool {
        let mut members = self.report.other_failing_regions().flat_map(|region| &region.nodes);
        members.any(|name| self.nodes.contains(&name.as_str()))
    }

    /// Names the other nodes that see the first one as alive.
    fn witnesses(&self) -> Option<String> {
        let others: Vec<_> =
            self.first.seen_alive_by.iter().filter(|node| **node != self.report.queried_through).collect();
        (!others.is_empty())
            .then(|| format!("{} still {} {} as alive", names(&others), agree(&others, "sees", "see"), self.nodes[0]))
    }

    /// Nodes that are down rank with an outage that they cause, so that the cause is listed first.
    fn severity(&self) -> AlertSeverity {
        let is_outage = !eventual_failures(self.report).is_empty()
            || RaftGroup::of(self.report).lacks_quorum()
            || self.is_in_other_failing_region();
        if is_outage { AlertSeverity::Outage } else { AlertSeverity::Warning }
    }

    fn restart_advice(&self) -> String {
        let hints: u64 = self.members().map(|(_, member)| member.lag.hints_for_it).sum();
        let restart = self.agree("Restart it, and it catches up", "Restart them, and they catch up");
        if hints == 0 { format!("{restart}.") } else { format!("{restart} from {}.", count(hints, "hint")) }
    }

    /// Adds the first step for nodes that are down.
    fn with_restart(&self, alert: Draft) -> Draft {
        let purpose = match self.nodes[..] {
            [node] => format!("Start {node} if it does not run, and check it"),
            _ => format!("Start those that do not run, and check {}", self.nodes[0]),
        };
        alert.step(purpose, self.query_first("status"))
    }

    /// Adds the way to give up the nodes. A layout change needs a majority, and enough replicas to pull from.
    fn with_removal(&self, alert: Draft) -> Draft {
        let report = self.report;
        let down = report.names(|member| member.status == "dead");
        let lost = self.agree("If it is permanently lost", "If they are permanently lost");
        // A region's outboxes are lost with it, and no other node knows what they hold.
        let loses_region = report.regions.iter().any(|region| region.alive == 0);
        let has_majority = 2 * down.len() < report.members && !loses_region;
        match down.as_slice() {
            _ if down.len() > self.nodes.len() => alert,
            [node] if has_majority => alert.step(lost, quorate("remove").on(&[node])),
            _ if has_majority && report.affected.is_none() => {
                alert.step(lost, quorate(&format!("layout apply --remove={}", down.join(","))))
            }
            _ if loses_region => alert.step(
                format!("{lost} (loses an unknown number of writes that only {} had)", self.agree("it", "they")),
                quorate("layout force").on(&down),
            ),
            _ => alert.step(format!("{lost} (may lose data)"), quorate("layout force").on(&down)),
        }
    }
}

fn unreachable(group: &Group<'_>) -> Draft {
    let via = &group.report.queried_through;
    let detail = group.witnesses().map_or_else(
        || {
            format!(
                "{} down, or {via} is cut off by a network partition, and the other side may still serve requests.",
                group.agree("It is", "They are")
            )
        },
        |witnesses| format!("{witnesses}: it has just returned, or is partitioned from {via}."),
    );
    let alert = Draft::new(group.severity(), format!("{via} cannot reach {}", names(&group.nodes)), detail);
    let alert = group.with_restart(alert);
    if group.first.seen_alive_by.is_empty() { group.with_removal(alert) } else { alert }
}

fn dead(group: &Group<'_>) -> Draft {
    let title = group.duration().map_or_else(
        || group.subject("is dead", "are dead"),
        |time| format!("{} been dead for {time}", group.subject("has", "have")),
    );
    let detail =
        format!("{} down, or cut off from the majority. {}", group.agree("It is", "They are"), group.restart_advice());
    let alert = Draft::new(group.severity(), title, detail);
    group.with_removal(group.with_restart(alert))
}

fn stopped(group: &Group<'_>) -> Draft {
    let title = group.subject("was shut down gracefully", "were shut down gracefully");
    let keeps = group.agree("It keeps its share of the ring.", "They keep their shares of the ring.");
    let alert = Draft::new(group.severity(), title, format!("{keeps} {}", group.restart_advice()));
    group.with_removal(group.with_restart(alert))
}

fn suspected(group: &Group<'_>) -> Draft {
    let detail = format!(
        "{} missed probes, and will be declared dead unless a response arrives soon. Requests for {} keys may be slow.",
        group.agree("It has", "They have"),
        group.agree("its", "their"),
    );
    Draft::new(AlertSeverity::Warning, group.subject("is suspected", "are suspected"), detail)
        .step(format!("Check whether {} runs", group.nodes[0]), group.query_first("status"))
}

fn unresponsive(group: &Group<'_>) -> Draft {
    let via = &group.report.queried_through;
    let node = group.nodes[0];
    let view = group.witnesses().unwrap_or_else(|| format!("{node} has not been declared dead"));
    let error = group.first.error.as_deref().unwrap_or_default();
    let detail = format!(
        "The error: {error}. {view}: unless that names the cause, it has just failed, is overloaded, or is partitioned from {via}."
    );
    Draft::new(AlertSeverity::Warning, format!("{} not respond to {via}", group.subject("does", "do")), detail)
        .step(format!("Ask {node} for its view"), group.query_first("members"))
}

fn not_ready(group: &Group<'_>) -> Draft {
    let reason = group.first.not_ready_reason.clone().flatten().unwrap_or_else(|| "no reason given".into());
    let detail = format!("{} reports: {reason}.", group.nodes[0]);
    let severity = if group.report.has_ready_node() { AlertSeverity::Warning } else { AlertSeverity::Outage };
    Draft::new(severity, group.subject("is not ready", "are not ready"), detail)
        .step("See what it waits for", group.query_first("status"))
}

fn leaving(group: &Group<'_>) -> Draft {
    let detail = group.agree(
        "It hands off its data and then exits; do not stop it.",
        "They hand off their data and then exit; do not stop them.",
    );
    Draft::new(AlertSeverity::Notice, group.subject("is being decommissioned", "are being decommissioned"), detail)
        .step("Follow the progress", quorate("layout show"))
}

fn corruption(member: &MemberHealth) -> Option<String> {
    let strong = member.strong_keys.as_ref().and_then(|strong| strong.corruption.as_ref());
    let recent = member.storage()?.corruption_s_ago.filter(|ago| *ago <= CORRUPTION_FOR_S);
    let eventual = recent.map(|ago| format!("found a checksum mismatch {} ago", duration(ago)));
    strong.map(|corruption| format!("reports for its strong keys: {corruption}")).or(eventual)
}

fn corrupt(group: &Group<'_>) -> Draft {
    let node = group.nodes[0];
    let found = corruption(group.first).unwrap_or_default();
    let detail = format!(
        "{node} {found}. Corrupt data is restored from other replicas, if they have it. Check the node's log, and \
         replace its disk."
    );
    let is_strong = group.first.strong_keys.as_ref().is_some_and(|strong| strong.corruption.is_some());
    Draft::new(AlertSeverity::Warning, group.subject("has detected corrupt data", "have detected corrupt data"), detail)
        .step("Follow the repair", group.query_first(if is_strong { "strong status" } else { "status --json" }))
}
