//! `quorate layout`, `join`, `leave`, `remove` and `replace`: show and change the layout. A change that moves data is
//! shown as a plan first, and applied only after confirmation.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use bytes::Bytes;
use clap::{Args, Subcommand};
use hyper::Method;
use quorate_api::{
    ErrorBody, JoinRequest, JoinResponse, LayoutChanges, LayoutForceRequest, LayoutOwner, LayoutProgress,
    LayoutReplication, LayoutResponse, LayoutRisk, LayoutVersionResponse, LeaveResponse, LivenessResponse, PlanNode,
    PlanResponse, PlanTransfer, ReplicationChange, encoded,
};
use quorate_client::transport::{Call, Response};
use quorate_core::config::Strategy;
use quorate_core::id::{NodeId, Region};
use quorate_server::config::{DurationSetting, Endpoint, parse_endpoint, parse_strategy};
use serde::Serialize;
use serde_json::json;

use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::{accepted, parsed, print_json, show};
use crate::cli::remote::table;

/// How often `--yes` plans again because the layout has changed.
const REPLANS_MAX: u32 = 5;

/// The commands that show or change ownership.
#[derive(Clone, Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process parses one command")]
pub(crate) enum OwnershipCommand {
    /// Show and change the layout, which assigns keys to nodes.
    #[command(subcommand)]
    Layout(LayoutCommand),
    /// Add the node at an address to the cluster.
    Join {
        /// The address of the node to add
        #[arg(value_name = "HOST:PORT", value_parser = parse_endpoint)]
        address: Endpoint,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Decommission the node at the first endpoint: it hands off its data, leaves permanently and exits.
    Leave {
        /// Do not ask for confirmation; required without a terminal if keys would have fewer replicas
        #[arg(long, short)]
        yes: bool,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Permanently remove a node, dead or alive, from the layout.
    Remove {
        /// The node to remove
        node: NodeId,
        /// Confirmation and connection options.
        #[command(flatten)]
        change: ChangeMode,
    },
    /// Replace a node, dead or alive, with another live member.
    Replace {
        /// The node to replace
        old: NodeId,
        /// The member that takes its place
        new: NodeId,
        /// Confirmation and connection options.
        #[command(flatten)]
        change: ChangeMode,
    },
}

/// The subcommands of `quorate layout`.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum LayoutCommand {
    /// Show the owners and the progress of rebalancing.
    Show {
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Preview the data that changes would move, without applying them.
    Plan {
        /// The changes.
        #[command(flatten)]
        changes: ChangeArguments,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Show the plan for changes, then apply them as one layout version.
    Apply {
        /// The changes.
        #[command(flatten)]
        changes: ChangeArguments,
        /// Apply only if the layout is still at this version [default: the current one]
        #[arg(long, value_name = "VERSION")]
        base: Option<u64>,
        /// Confirmation and connection options.
        #[command(flatten)]
        change: ChangeMode,
    },
    /// Revert all layout changes that are still in progress.
    Revert {
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Force out permanently lost nodes without a vote of the owners. Use it if most owners are lost, or a change is
    /// waiting for lost nodes.
    Force {
        /// The lost nodes
        #[arg(required = true, value_name = "NODE")]
        lost: Vec<NodeId>,
        /// Confirmation and connection options.
        #[command(flatten)]
        change: ChangeMode,
    },
}

/// The confirmation and connection options of a change.
#[derive(Args, Clone, Debug)]
pub(crate) struct ChangeMode {
    /// Do not ask for confirmation; required without a terminal
    #[arg(long, short)]
    pub(super) yes: bool,
    /// Connection options.
    #[command(flatten)]
    pub(super) client: ClientArguments,
}

/// Changes to the layout.
#[derive(Args, Clone, Debug, Default)]
#[group(required = true, multiple = true)]
pub(crate) struct ChangeArguments {
    /// Remove a node; repeatable
    #[arg(long, value_name = "NODE,..", value_delimiter = ',')]
    remove: Vec<NodeId>,
    /// Replace node OLD with NEW; repeatable
    #[arg(long, value_name = "OLD=NEW,..", value_delimiter = ',', value_parser = parse_pair)]
    replace: Vec<(String, String)>,
    /// Set a node's weight, its share of the data relative to other nodes; repeatable
    #[arg(long, value_name = "NODE=1..100,..", value_delimiter = ',', value_parser = parse_weight)]
    weight: Vec<(String, u16)>,
    /// Move a node to another zone; repeatable
    #[arg(long, value_name = "NODE=ZONE,..", value_delimiter = ',', value_parser = parse_pair)]
    zone: Vec<(String, String)>,
    /// Set the conflict strategy for keys with PREFIX, siblings or lww; repeatable
    #[arg(long, value_name = "PREFIX=STRATEGY,..", value_delimiter = ',', value_parser = parse_strategy)]
    strategy: Vec<(String, Strategy)>,
    /// Set the number of replicas of each key
    #[arg(long, value_name = "N")]
    replication_factor: Option<u8>,
    /// Set the number of replicas that must respond to a read
    #[arg(long, value_name = "R")]
    read_quorum: Option<u8>,
    /// Set the number of replicas that must store a write
    #[arg(long, value_name = "W")]
    write_quorum: Option<u8>,
    /// Add a region, with its live members; they copy every eventual key
    #[arg(long, value_name = "REGION")]
    add_region: Option<Region>,
    /// Remove a region; its nodes hand off their data and exit
    #[arg(long, value_name = "REGION")]
    remove_region: Option<Region>,
    /// Make a region the home region, which gets the most Raft voters and the leader
    #[arg(long, value_name = "REGION")]
    home_region: Option<Region>,
    /// Rename a region; no data moves
    #[arg(long, value_name = "OLD=NEW,..", value_delimiter = ',', value_parser = parse_pair)]
    rename_region: Vec<(String, String)>,
    /// Enable the change feed, and keep changes for this long, such as 24h; 0 disables it
    #[arg(long, value_name = "DURATION", value_parser = parse_retention)]
    feed_retention: Option<u64>,
}

impl ChangeArguments {
    /// Converts the changes to a request body.
    fn request(self, base: Option<u64>) -> LayoutChanges {
        let mut request = LayoutChanges::default();
        request.base = base;
        request.remove = self.remove.into_iter().map(String::from).collect();
        request.replace = self.replace.into_iter().collect();
        request.weight = self.weight.into_iter().collect();
        request.zone = self.zone.into_iter().collect();
        request.strategy = self.strategy.into_iter().map(|(prefix, name)| (prefix, name.as_str().into())).collect();
        request.rename_region = self.rename_region.into_iter().collect();
        [request.add_region, request.remove_region, request.home_region] =
            [self.add_region, self.remove_region, self.home_region].map(|region| region.map(String::from));
        request.replication = ReplicationChange::new(self.replication_factor, self.read_quorum, self.write_quorum);
        request.feed_retention_s = self.feed_retention;
        request
    }
}

/// Parses a duration into seconds, rounded up.
fn parse_retention(text: &str) -> Result<u64, String> {
    let DurationSetting(retention) =
        if text == "0" { "0s" } else { text }.parse().map_err(|error| format!("{error}"))?;
    Ok(retention.as_secs().saturating_add((retention.subsec_nanos() > 0).into()))
}

/// Describes the retention of the change feed. Days are the largest unit, because humantime's month has 30.44 of them.
pub(super) fn retention_text(seconds: u64) -> String {
    let text = |seconds| humantime::format_duration(Duration::from_secs(seconds));
    match (seconds / 86_400, seconds % 86_400) {
        (0, 0) => "disabled".into(),
        (0 | 1, _) => format!("retention {}", text(seconds)),
        (days, 0) => format!("retention {days}days"),
        (days, rest) => format!("retention {days}days {}", text(rest)),
    }
}

fn parse_pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() && !value.is_empty() => Ok((name.into(), value.into())),
        _ => Err("expected two names separated by =, for example node-1=node-4".into()),
    }
}

fn parse_weight(text: &str) -> Result<(String, u16), String> {
    let pair = text.split_once('=').and_then(|(node, weight)| Some((node, weight.parse().ok()?)));
    match pair {
        Some((node, weight)) if !node.is_empty() && (1..=100).contains(&weight) => Ok((node.into(), weight)),
        _ => Err("expected NODE=WEIGHT with an integer weight from 1 to 100, for example node-1=2".into()),
    }
}

/// Runs a command, and writes its output to `out`.
pub(super) async fn run(command: OwnershipCommand, out: &mut impl io::Write) -> Result<(), ClientError> {
    match command {
        OwnershipCommand::Layout(command) => run_layout(command, out).await,
        OwnershipCommand::Join { address, client } => {
            let call = post("/gossip/join", &JoinRequest::<String> { address: address.0.into(), node_id: None });
            show(send(call, &client).await?, &client, out, |JoinResponse { node_id, address, .. }| {
                format!("{node_id} at {address} is a member now\n")
            })
        }
        // After a failover, the wrong node would leave.
        OwnershipCommand::Leave { yes, client } => leave(yes, &client.without_failover(), out).await,
        OwnershipCommand::Remove { node, change } => {
            apply(ChangeArguments { remove: vec![node], ..Default::default() }.request(None), &change, out).await
        }
        OwnershipCommand::Replace { old, new, change } => {
            let replace = vec![(old.into(), new.into())];
            apply(ChangeArguments { replace, ..Default::default() }.request(None), &change, out).await
        }
    }
}

/// Names the node that the endpoint leads to, shows what its removal weakens, and decommissions exactly that node.
async fn leave(yes: bool, client: &ClientArguments, out: &mut impl io::Write) -> Result<(), ClientError> {
    let LivenessResponse { node_id, .. } = parsed(&send(Call::get("/health"), client).await?)?;
    let mut removal: LayoutChanges = LayoutChanges::default();
    removal.remove = vec![node_id.clone()];
    let mut retries = REPLANS_MAX;
    let response = loop {
        let mut target = format!("/gossip/leave?node_id={}", encoded(&node_id));
        let plan: PlanResponse = match accepted(send(post("/api/v1/layout/plan", &removal), client).await?) {
            Ok(plan) => parsed(&plan)?,
            // It owns nothing: the request resumes a handoff that was interrupted.
            Err(error) if error.is_not_found() => break send(post(&target, &json!({})), client).await?,
            Err(error) => return Err(error),
        };
        if !client.json {
            plan.warnings.iter().try_for_each(|warning| writeln!(out, "warning: {warning}"))?;
        }
        let is_routine = plan.reduces_replicas == Some(false) && !io::stdin().is_terminal();
        confirm(yes || is_routine, out, &format!("Decommission {node_id}?"))?;
        // Other nodes may be leaving at the same time, so only the plan that was judged may be applied.
        if !yes {
            target = format!("{target}&base={}", plan.base);
        }
        match send(post(&target, &json!({})), client).await.and_then(accepted) {
            Err(error) if is_routine && !yes && retries > 0 && is_conflict(&error) => retries -= 1,
            response => break response?,
        }
    };
    show(response, client, out, |LeaveResponse { node_id, layout_version, .. }| {
        format!("{node_id} is leaving with layout {layout_version}: it will hand off its data, then exit\n")
    })
}

async fn run_layout(command: LayoutCommand, out: &mut impl io::Write) -> Result<(), ClientError> {
    match command {
        LayoutCommand::Show { client } => {
            let response = send(Call::get("/api/v1/layout"), &client).await?;
            show(response, &client, out, |layout| layout_text(layout, &client))
        }
        LayoutCommand::Plan { changes, client } => {
            show(send(post("/api/v1/layout/plan", &changes.request(None)), &client).await?, &client, out, plan_text)
        }
        LayoutCommand::Apply { changes, base, change } => apply(changes.request(base), &change, out).await,
        LayoutCommand::Revert { client } => {
            show(send(post("/api/v1/layout/revert", &json!({})), &client).await?, &client, out, changed_text)
        }
        LayoutCommand::Force { lost, change } => force(lost, &change, out).await,
    }
}

/// Shows the plan, and applies exactly that plan after confirmation. With `--yes` and without `--base`, it plans again
/// if the layout has changed meanwhile, as it does by itself while a cluster bootstraps.
async fn apply(request: LayoutChanges, mode: &ChangeMode, out: &mut impl io::Write) -> Result<(), ClientError> {
    let ChangeMode { yes, client } = mode;
    let planned = async || send(post("/api/v1/layout/plan", &request), client).await;
    let mut retries = if *yes && request.base.is_none() { REPLANS_MAX } else { 0 };
    let mut plan = planned().await?;
    loop {
        let base = parsed::<PlanResponse>(&plan)?.base;
        // A script needs only the final JSON document.
        if !client.json || !yes {
            show(plan, client, out, plan_text)?;
        }
        confirm(*yes, out, "Make this change?")?;
        let mut change = request.clone();
        change.base = Some(base);
        let conflict = match send(post("/api/v1/layout/apply", &change), client).await {
            Err(error) if retries > 0 && is_conflict(&error) => error,
            response => return show(response?, client, out, changed_text),
        };
        plan = planned().await?;
        if parsed::<PlanResponse>(&plan)?.base == base {
            return Err(conflict);
        }
        retries -= 1;
    }
}

fn is_conflict(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { code, .. } if code == "conflict")
}

/// Shows the risk that the node reports, and forces the nodes out after confirmation. A command that must follow gets
/// the endpoints and the `--yes` of this one.
async fn force(lost: Vec<NodeId>, mode: &ChangeMode, out: &mut impl io::Write) -> Result<(), ClientError> {
    let ChangeMode { yes, client } = mode;
    let call = |i_know_what_is_lost| {
        post("/api/v1/layout/force", &LayoutForceRequest { lost: lost.clone(), i_know_what_is_lost })
    };
    let complete = |command: &str| at_endpoint(&format!("{command}{}", if *yes { " --yes" } else { "" }), client);
    let refusal = client.send(call(false)).await?;
    let Some(risk) = ErrorBody::parse(&refusal.body).and_then(|error| error.risk) else {
        return accepted(refusal).map(drop);
    };
    if !client.json {
        let risk: LayoutRisk =
            serde_json::from_str(risk.get()).map_err(|error| ClientError::NotUnderstood(error.to_string()))?;
        out.write_all(risk_text(&risk).as_bytes())?;
        for warning in risk.warnings {
            match &risk.remedy {
                Some(remedy) => writeln!(out, "  {}", warning.replace(remedy, &complete(remedy)))?,
                None => writeln!(out, "  {warning}")?,
            }
        }
    } else if !yes {
        print_json(risk.get().as_bytes(), out)?;
    }
    confirm(*yes, out, "Force these nodes out?")?;
    show(send(call(true), client).await?, client, out, |forced: &LayoutVersionResponse| {
        let next = |remedy| format!("the strong keys are unavailable until you run `{}`\n", complete(remedy));
        changed_text(forced) + &forced.remedy.as_deref().map(next).unwrap_or_default()
    })
}

/// Fails unless the user confirms, with `--yes` or at the terminal.
pub(super) fn confirm(yes: bool, out: &mut impl io::Write, prompt: &str) -> Result<(), ClientError> {
    if yes {
        return Ok(());
    }
    out.flush()?;
    if !io::stdin().is_terminal() {
        return Err(ClientError::NotConfirmed);
    }
    let mut terminal = io::stderr();
    write!(terminal, "{prompt} [y/N] ")?;
    terminal.flush()?;
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    match line.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(ClientError::NotConfirmed),
    }
}

/// Builds a POST with a JSON body.
pub(super) fn post(target: &str, body: &impl Serialize) -> Call {
    let headers = vec![("content-type", "application/json".to_owned())];
    let body = Bytes::from(serde_json::to_vec(body).expect("requests have string keys"));
    Call { method: Method::POST, headers, body, ..Call::get(target) }
}

/// Sends a call, and returns its successful response. A command that an error suggests gets this command's endpoints.
pub(super) async fn send(call: Call, client: &ClientArguments) -> Result<Response, ClientError> {
    let response = client.send(call).await?;
    match ErrorBody::parse(&response.body) {
        Some(ErrorBody { code, message, remedy: Some(remedy), .. }) => {
            Err(ClientError::Refused { code, message: message.replace(&remedy, &at_endpoint(&remedy, client)) })
        }
        _ => accepted(response),
    }
}

fn changed_text(LayoutVersionResponse { version, .. }: &LayoutVersionResponse) -> String {
    format!("the layout is at version {version} now: run `quorate layout show` for the progress of rebalancing\n")
}

fn layout_text(layout: &LayoutResponse, client: &ClientArguments) -> String {
    let LayoutResponse { owners, replication, home_region, feed_retention_s, .. } = layout;
    let LayoutProgress { slices, read, passed, .. } = layout.progress;
    // Scripts read the columns of a cluster without regions by position.
    let has_regions = owners.iter().flat_map(|owner| &owner.region).any(|name| name != Region::default().as_str());
    let row = |LayoutOwner { node_id, zone, weight, place, slices_synced, region }| {
        let cells = [node_id, zone, weight.to_string(), place, format!("{slices_synced} of {slices}")];
        cells.into_iter().chain(region.filter(|_| has_regions)).collect()
    };
    let rows: Vec<Vec<String>> = owners.iter().cloned().map(row).collect();
    let head = ["NODE", "ZONE", "WEIGHT", "PLACE", "SYNCED", "REGION"];
    let mut shown = table::render(&head[..head.len() - usize::from(!has_regions)], &rows);
    shown.extend(home_region.as_ref().filter(|_| has_regions).map(|home| format!("home region: {home}\n")));
    shown += &format!(
        "layout {} (epoch {}, hash {}), cluster version {}\n",
        layout.version, layout.epoch, layout.hash, layout.level
    );
    let older = if layout.active_versions.len() > 1 { "; the quorums of older active versions apply too" } else { "" };
    shown.extend(replication.map(|replication| format!("replication: {}{older}\n", replication_text(replication))));
    shown.extend(feed_retention_s.filter(|it| *it > 0).map(|it| format!("change feed: {}\n", retention_text(it))));
    let strategies: Vec<_> = layout.strategies.iter().map(|(prefix, name)| format!("{prefix}={name}")).collect();
    shown += &format!("strategies: {}\n", listed(&strategies).as_deref().unwrap_or("=siblings"));
    let active: Vec<String> = layout.active_versions.iter().map(u64::to_string).collect();
    if active.len() > 1 {
        shown += &format!(
            "a change is in progress: versions {} are active; of {slices} slices, {read} are read under the newest \
             and {passed} are fully rebalanced\n",
            active.join(", "),
        );
    }
    if let Some(waiting) = waiting_text(&layout.waits_for, layout.remedy.as_deref(), client) {
        shown += &format!("rebalancing {waiting}\n");
    }
    if let Some(reason) = &layout.not_ready {
        shown += &format!("this node is not ready: {reason}\n");
    }
    shown
}

/// Describes the nodes that rebalancing waits for, and the remedy if they are down. Returns `None` if there are none.
pub(super) fn waiting_text(waits_for: &[String], remedy: Option<&str>, client: &ClientArguments) -> Option<String> {
    let nodes = listed(waits_for)?;
    Some(match remedy {
        Some(remedy) => format!(
            "waits for {nodes} (down or unreachable): start them; if they are permanently lost, run `{}`{}",
            at_endpoint(remedy, client),
            if remedy.contains(" force ") { ", which may lose data" } else { "" }
        ),
        None => format!("waits for {nodes}"),
    })
}

/// Joins items with commas, or returns `None` if there are none.
fn listed(items: &[String]) -> Option<String> {
    (!items.is_empty()).then(|| items.join(", "))
}

/// Appends this command's endpoints to a command that a node suggests.
fn at_endpoint(command: &str, client: &ClientArguments) -> String {
    format!("{command} --endpoint {}", client.endpoints_text())
}

pub(super) fn replication_text(LayoutReplication { n, r, w, .. }: LayoutReplication) -> String {
    format!("n={n} r={r} w={w}")
}

fn plan_text(plan: &PlanResponse) -> String {
    let PlanResponse { replication, feed_retention_s, warnings, .. } = plan;
    let transfer = |PlanTransfer { percent, ranges, bytes }| match bytes {
        _ if ranges == 0 => "nothing".to_owned(),
        Some(bytes) => format!("{percent:.2}% in {ranges} ranges, about {bytes} bytes"),
        None => format!("{percent:.2}% in {ranges} ranges"),
    };
    let row = |node: PlanNode| {
        let [before, after] = [node.share_before_percent, node.share_after_percent].map(|share| format!("{share:.2}%"));
        vec![node.node_id, before, after, transfer(node.takes), transfer(node.gives)]
    };
    let rows: Vec<_> = plan.nodes.iter().cloned().map(row).collect();
    let mut shown = table::render(&["NODE", "BEFORE", "AFTER", "TAKES", "GIVES"], &rows);
    shown += &format!("planned for layout {}, which would become {}\n", plan.base, plan.version);
    shown
        .extend(replication.map(|replication| format!("replication would become {}\n", replication_text(replication))));
    shown.extend(feed_retention_s.map(|it| format!("change feed afterwards: {}\n", retention_text(it))));
    shown.extend(warnings.iter().map(|warning| format!("warning: {warning}\n")));
    if let Some(nodes) = listed(&plan.waits_for) {
        shown += &format!("it cannot complete without {nodes} (down or unreachable)\n");
    }
    shown
}

fn risk_text(risk: &LayoutRisk) -> String {
    let also_down = listed(&risk.also_down).map_or_else(String::new, |nodes| {
        format!(
            "  also down, and not named: {nodes}; keys may stay unavailable until these are back or forced out too\n"
        )
    });
    format!(
        "Nodes to force out: {}\n  {:?}% of all keys have no replica left: they are lost\n  {:?}% of all keys may have \
         lost their last acknowledged writes\n  if one of these nodes is still alive, it is overruled, and data that \
         only it holds is lost\n{also_down}",
        risk.lost.join(", "),
        risk.no_copy_left_percent,
        risk.last_writes_at_risk_percent
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retention_is_shown_in_days_at_most() {
        for (flag, expected) in [
            ("0", "disabled"),
            ("90m", "retention 1h 30m"),
            ("36h", "retention 1day 12h"),
            ("90d", "retention 90days"),
            ("1000h", "retention 41days 16h"),
            ("365d", "retention 365days"),
        ] {
            assert_eq!(parse_retention(flag).map(retention_text).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn pairs_have_two_names_and_weights_a_range() {
        assert_eq!(parse_pair("a=b"), Ok(("a".into(), "b".into())));
        assert!(["a", "=b", "a="].into_iter().all(|text| parse_pair(text).is_err()));
        assert_eq!(parse_weight("a=100"), Ok(("a".into(), 100)));
        assert!(["a", "=1", "a=0", "a=101", "a=x"].into_iter().all(|text| parse_weight(text).is_err()));
    }

    #[test]
    fn a_plan_shows_the_data_that_each_node_gains_and_loses() {
        let node = PlanNode {
            node_id: "a".into(),
            share_before_percent: 25.0,
            share_after_percent: 33.333,
            takes: PlanTransfer { percent: 8.333, ranges: 7, bytes: Some(100) },
            gives: PlanTransfer::default(),
        };
        let plan = PlanResponse { base: 4, version: 5, nodes: vec![node], ..PlanResponse::default() };
        let expected = "NODE  BEFORE  AFTER   TAKES                               GIVES\n\
                        a     25.00%  33.33%  8.33% in 7 ranges, about 100 bytes  nothing\n\
                        planned for layout 4, which would become 5\n";
        assert_eq!(plan_text(&plan), expected);
    }
}
