//! Alerts about the whole cluster: its keys, its Raft group and its background work.

use std::collections::BTreeMap;

use quorate_api::wording::{agree, bytes, count, duration, list, names, number, percent, short};
use quorate_api::{AffectedShare, Alert, AlertSeverity, RegionHealth};
use quorate_core::limits;

use super::alert::{Draft, quorate, shell};
use super::availability::{RaftGroup, eventual_failures};
use super::report::Report;

/// The time that tombstone GC must be blocked, as in `QuorateCollectionHeldUp`. A restart alone blocks it for minutes.
const COLLECTION_BLOCKED_MIN_S: u64 = 3_600;
/// The lag of a Raft member that raises an alert, as in `QuorateStrongReplicationLag`.
const LAG_MAX_ENTRIES: u64 = 1_000;
/// The sibling count above which a notice becomes a warning, as in `QuorateManySiblings`.
const SIBLINGS_MAX: usize = 25;
/// The fewest errors in a minute that raise an alert, so that one failure in an idle cluster does not.
const ERRORS_MIN: u64 = 10;

const LOST_VOTERS: &str = " Start the voters that are down. If they are permanently lost, force them out of the layout, \
                           and run `quorate strong force` with the surviving nodes.";

/// Looks for one kind of alert.
type Check = fn(&Report) -> Option<Draft>;

/// Returns the alerts about the cluster.
pub(super) fn all(report: &Report) -> Vec<Alert> {
    let checks: [(&str, Check); 12] = [
        ("eventual_keys", eventual_keys),
        ("other_region", other_region),
        ("strong_keys", strong_keys),
        ("raft_lag", raft_lag),
        ("errors", errors),
        ("collection", collection),
        ("disagreement", disagreement),
        ("rebalancing", rebalancing),
        ("removed", removed),
        ("upgrade", upgrade),
        ("hints", hints),
        ("siblings", siblings),
    ];
    checks.into_iter().filter_map(|(code, check)| Some(check(report)?.with_code(code))).collect()
}

fn eventual_keys(report: &Report) -> Option<Draft> {
    let failures = eventual_failures(report);
    let sentence = |(share, consequence): &(AffectedShare, &str)| {
        format!("Keys on {} of the ring {consequence}.", percent(share.ring_percent))
    };
    let affected = report.affected.as_ref()?;
    let sloppy = (affected.writes_only_sloppy, "can be written only with a sloppy quorum");
    let ways = failures.iter().chain([&sloppy]).filter(|(share, _)| share.ring_percent > 0.0);
    let mut detail = ways.map(sentence).collect::<Vec<_>>().join(" ");
    if affected.reads_refused.ring_percent + affected.reads_only_newer.ring_percent > 0.0 {
        detail.push_str(" Where an owner remains, r=1 reads its replica, which may be stale.");
    }
    let alert = if failures.is_empty() {
        Draft::new(AlertSeverity::Warning, "Writes depend on fallback nodes", detail)
    } else {
        Draft::new(AlertSeverity::Outage, format!("Eventual keys have no quorum{}", report.side()), detail)
    };
    Some(alert.step("List the nodes to bring back", quorate("members")))
}

/// The nodes of a region that is unreachable have their own alert: its clients may still be served.
fn other_region(report: &Report) -> Option<Draft> {
    let regions: Vec<&RegionHealth> = report.other_failing_regions().collect();
    let mut members = regions.iter().flat_map(|region| &region.nodes).filter_map(|name| report.nodes.get(name));
    let responding = members.find(|member| member.error.is_none())?;
    let mut sentences = Vec::new();
    for region in &regions {
        let ring = if regions.len() == 1 { "its ring".into() } else { format!("the ring of {}", region.name) };
        for (share, way) in [(region.unreadable_percent, "read"), (region.unwritable_percent, "written")] {
            let share = share.filter(|share| *share > 0.0).map(percent);
            sentences.extend(share.map(|share| format!("Keys on {share} of {ring} cannot be {way}.")));
        }
    }
    let regions: Vec<&str> = regions.iter().map(|region| region.name.as_str()).collect();
    let title =
        format!("Eventual keys are unavailable in the {} {}", agree(&regions, "region", "regions"), names(&regions));
    let alert = Draft::new(AlertSeverity::Outage, title, sentences.join(" "));
    Some(alert.step("Ask that region", quorate("status").at(&responding.address)))
}

fn strong_keys(report: &Report) -> Option<Draft> {
    let raft = RaftGroup::of(report);
    let live = raft.live_voters.len();
    let voters = raft.voters.len();
    let alert = if raft.unavailable().affected == Some(true) && (raft.lacks_quorum() || !raft.is_out_of_space()) {
        let lack = if raft.leader.is_none() { "Raft leader" } else { "Raft quorum" };
        let votes = if voters == 0 { String::new() } else { format!(": {}", raft.voters_up()) };
        let remedy = match raft.lacks_quorum() {
            true if raft.needs_recovery() => " The other voters have new disks, or were removed.",
            true => LOST_VOTERS,
            false => "",
        };
        let detail = format!("They cannot be read or written, and locks cannot be renewed{votes}.{remedy}");
        Draft::new(AlertSeverity::Outage, format!("Strong keys have no {lack}{}", report.side()), detail)
    } else if live < voters && live <= raft.majority() {
        let detail =
            format!("{}: one more failure stops the strong keys. Do not stop another voter.", raft.voters_up());
        Draft::new(AlertSeverity::Warning, "The Raft quorum is at risk", detail)
    } else if voters > 0 && voters < raft.voters_wanted() {
        let title = format!("The strong keys have {voters} of {} Raft voters", raft.voters_wanted());
        Draft::new(AlertSeverity::Warning, title, "They tolerate fewer failures until the new voters have caught up.")
    } else {
        return None;
    };
    let alert = alert.step("List the voters", quorate("strong status"));
    if !raft.needs_recovery() {
        return Some(alert);
    }
    let running = report.names(|member| member.error.is_none());
    Some(alert.step("Recover from the running nodes (may lose recent writes)", quorate("strong force").on(&running)))
}

fn raft_lag(report: &Report) -> Option<Draft> {
    let leader = report.nodes.get(RaftGroup::of(report).leader?)?;
    let is_up = |name: &str| report.nodes.get(name).is_some_and(|member| member.status != "dead");
    let members = leader.strong_keys.iter().flat_map(|view| &view.members).filter(|member| is_up(&member.node_id));
    let (lag, node) = members.filter_map(|member| Some((member.lag?, &member.node_id))).max()?;
    (lag > LAG_MAX_ENTRIES).then(|| {
        let title = format!("{node} is {} Raft log entries behind the leader", number(lag));
        Draft::new(
            AlertSeverity::Warning,
            title,
            "Its replica of the strong keys is stale: it is catching up, or its disk is slow or full.",
        )
        .step("Follow the lag", quorate("strong status").at(&leader.address))
    })
}

fn errors(report: &Report) -> Option<Draft> {
    let recent = report.last_minute.as_ref()?;
    let requests = recent.requests.values().sum::<u64>();
    let errors = recent.errors.values().sum::<u64>();
    (errors >= ERRORS_MIN && errors * 100 > requests).then(|| {
        let title =
            format!("{} of requests failed in the last minute", percent(100.0 * errors as f64 / requests as f64));
        let sources: Vec<_> =
            recent.errors.iter().map(|(source, errors)| format!("{} {source}", number(*errors))).collect();
        let detail = format!("Clients got status 429 or 5xx for {} requests.", list(&sources));
        Draft::new(AlertSeverity::Warning, title, detail).step("Try a quorum read of each kind", quorate("health"))
    })
}

fn collection(report: &Report) -> Option<Draft> {
    let views = || report.nodes.values().filter_map(|member| member.collection.as_ref());
    let blocker = views().filter_map(|view| view.held_up.as_ref()).max_by_key(|blocker| blocker.for_s)?;
    (blocker.for_s >= COLLECTION_BLOCKED_MIN_S).then(|| {
        let title = format!("{} has blocked tombstone garbage collection for {}", blocker.by, duration(blocker.for_s));
        let detail = format!(
            "Deleted keys and {} of expired values keep their disk space. Restart the node, correct its clock, or \
             remove it.",
            bytes(views().map(|view| view.ended_bytes).sum()),
        );
        Draft::new(AlertSeverity::Warning, title, detail).step("See whether it is down", quorate("members"))
    })
}

/// Member counts and layout versions differ briefly after every change, so only lasting differences are alerts.
fn disagreement(report: &Report) -> Option<Draft> {
    // The layout carries the replication factor.
    let has_one_layout = report.disagreements.iter().all(|found| found.about != "layout_version");
    let (found, subject) = report.disagreements.iter().find_map(|found| match found.about.as_str() {
        "cluster_id" if !found.views.contains_key("null") => Some((found, "the cluster's id")),
        "replication" if has_one_layout => Some((found, "the replication factor")),
        _ => None,
    })?;
    let views: Vec<_> = found.views.iter().map(|(value, nodes)| format!("{value} on {}", names(nodes))).collect();
    let fewest = found.views.values().min_by_key(|nodes| nodes.len())?.first()?;
    let alert = Draft::new(
        AlertSeverity::Warning,
        format!("Nodes disagree about {subject}"),
        format!("It is {}.", views.join("; ")),
    );
    Some(alert.step(format!("Check {fewest}"), quorate("status").at(&report.nodes.get(fewest)?.address)))
}

fn rebalancing(report: &Report) -> Option<Draft> {
    let layout = &report.layout;
    if layout.active_versions.len() <= 1 {
        return None;
    }
    let moved = format!(
        "{} of {} slices have moved to layout {}",
        layout.progress.passed, layout.progress.slices, layout.version
    );
    // After the removal of a dead node, keys lack a replica until they have moved.
    let lacks_replicas = report.under_replicated.as_ref().is_some_and(|keys| keys.ring_percent > 0.0);
    let severity = if lacks_replicas { AlertSeverity::Warning } else { AlertSeverity::Notice };
    let is_stuck = |name: &&String| {
        report.cannot_store(name) || report.nodes.get(*name).is_some_and(|member| member.error.is_some())
    };
    let stuck: Vec<&String> = layout.waits_for.iter().filter(is_stuck).collect();
    let follow = |alert: Draft| alert.step("Follow the progress", quorate("layout show"));
    Some(if let Some(remedy) = &layout.remedy {
        let title = format!("Rebalancing is blocked by {}", names(&layout.waits_for));
        let back = agree(&layout.waits_for, "it is", "they are");
        let lost = agree(&layout.waits_for, "If it is", "If they are");
        Draft::new(AlertSeverity::Warning, title, format!("{moved}. It resumes when {back} back."))
            .step(format!("Start {}, and follow the progress", names(&layout.waits_for)), quorate("layout show"))
            .step(format!("{lost} permanently lost"), shell(remedy))
    } else if stuck.is_empty() {
        let waiting = (!layout.waits_for.is_empty()).then(|| format!(" It waits for {}.", names(&layout.waits_for)));
        let detail = format!("{moved}.{} Reads and writes continue.", waiting.unwrap_or_default());
        follow(Draft::new(severity, "Rebalancing is in progress", detail))
    } else {
        let detail = format!("{moved}. It resumes once {} repaired or stopped.", agree(&stuck, "that is", "they are"));
        follow(Draft::new(AlertSeverity::Warning, format!("Rebalancing is stalled by {}", names(&stuck)), detail))
    })
}

fn removed(report: &Report) -> Option<Draft> {
    let nodes = &report.removed;
    (!nodes.is_empty()).then(|| {
        let title = format!("{} {} unreachable, and no longer in the layout", names(nodes), agree(nodes, "is", "are"));
        Draft::new(AlertSeverity::Notice, title, "A removed node joins as a new member if it is restarted.")
            .step("List the owners", quorate("layout show"))
    })
}

fn upgrade(report: &Report) -> Option<Draft> {
    let mut builds: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (name, build) in report.nodes.iter().filter_map(|(name, member)| Some((name, member.build()?))) {
        builds.entry(build).or_default().push(name);
    }
    let running: Vec<_> = builds.iter().map(|(build, nodes)| format!("{build} on {}", names(nodes))).collect();
    let upgrade = &report.upgrade;
    Some(match upgrade.finished {
        // A node that has not joined knows no cluster version.
        _ if report.layout.owners.is_empty() => return None,
        false if upgrade.waits_for.is_empty() => {
            let detail = format!(
                "New features stay disabled, and nodes can be downgraded, until the cluster version is raised from {} \
                 to {}.",
                upgrade.level, upgrade.newest
            );
            Draft::new(AlertSeverity::Notice, "All nodes are upgraded, but the upgrade is not finished", detail)
                .step("Finish it", quorate("upgrade finish"))
        }
        false => {
            let title = format!("An unfinished upgrade waits for {}", names(&upgrade.waits_for));
            let detail =
                format!("Running: {}. New features stay disabled. Upgrade one node at a time.", running.join("; "));
            Draft::new(AlertSeverity::Notice, title, detail).step("Follow the upgrade", quorate("upgrade status"))
        }
        true if builds.len() > 1 => {
            Draft::new(AlertSeverity::Notice, "Nodes run different builds", format!("Running: {}.", running.join("; ")))
                .step("Check the cluster version", quorate("upgrade status"))
        }
        true => return None,
    })
}

/// The hints for a node that is down are part of that node's alert.
fn hints(report: &Report) -> Option<Draft> {
    let targets = report.names(|member| member.lag.hints_for_it > 0 && member.status != "dead");
    let first = report.nodes.get(*targets.first()?)?;
    let hints = targets.iter().filter_map(|name| report.nodes.get(*name)).map(|member| member.lag.hints_for_it).sum();
    let title = format!("{} pending for {}", count(hints, "hint"), names(&targets));
    let alert = Draft::new(
        AlertSeverity::Notice,
        title,
        "These replicas lack recent writes until hinted handoff has delivered them.",
    );
    Some(alert.step(format!("If the number does not fall, check {}", targets[0]), quorate("status").at(&first.address)))
}

fn siblings(report: &Report) -> Option<Draft> {
    let worst = report.siblings.first()?;
    let severity = if worst.siblings > SIBLINGS_MAX { AlertSeverity::Warning } else { AlertSeverity::Notice };
    let title = format!("{} had {} siblings {} ago", short(&worst.key, 40), worst.siblings, duration(worst.seen_s_ago));
    let detail = format!(
        "Concurrent writes left several values. From {}, writes that add one are rejected. To resolve them, write the \
         merged value with the context of a read. Other keys may have siblings too.",
        limits::SIBLINGS_MAX
    );
    Some(Draft::new(severity, title, detail).step("Read the values", quorate("get").on(&[&worst.key])))
}
