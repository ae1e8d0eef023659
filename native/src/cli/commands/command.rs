//! The client commands, and the output of `quorate members` and `ring`. Reads and writes are in `keys`, events in
//! `events`, and layout changes in `ownership`.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use clap::Subcommand;
use quorate_api::{
    ClusterHealthResponse, GossipMember, GossipMembersResponse, LayoutResponse, NodeState, RingOwner, RingResponse,
};
use quorate_client::transport::Call;
use quorate_client::{Quorum, WriteOptions};
use quorate_core::id::Region;
use quorate_core::membership::Member;
use quorate_server::config::DurationSetting;
use serde_json::json;

use super::crdts::{self, CrdtCommand};
use super::events::{self, EventsArguments};
use super::health::{self, HealthArguments};
use super::keys::parse_quorum;
use super::ownership::{self, OwnershipCommand};
use super::record::{self, RecordArguments};
use super::selection::Selection;
use super::strong_keys::{self, StrongCommand};
use super::upgrade::{self, UpgradeCommand};
use super::{keys, list, status};
use crate::cli::backup;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::{encoded, parsed, show};
use crate::cli::remote::table;

/// The commands that send requests to a cluster.
#[derive(Clone, Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process parses one command")]
pub(crate) enum ClientCommand {
    /// Read a key: a plain value, or a counter, set or map as JSON.
    Get {
        /// The key
        key: String,
        /// Print only what `put` was given: a JSON string as its text, and any other value as it is stored
        #[arg(long, conflicts_with = "json")]
        raw: bool,
        /// Read quorum: the number of replicas that must respond, or all [default: the cluster's]
        #[arg(long, value_name = "R", value_parser = parse_quorum)]
        r: Option<Quorum>,
        /// Require a strict quorum in every region, not only in the node's own
        #[arg(long)]
        all_regions: bool,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Write a key.
    Put {
        /// The key
        key: String,
        /// The value, as JSON or plain text; - reads it from standard input, which may be binary
        #[arg(allow_hyphen_values = true)]
        value: String,
        /// Store the bytes as they are, not as JSON
        #[arg(long)]
        raw: bool,
        /// Expire the value after this time, in whole seconds, for example 30m [default: no expiry]
        #[arg(long, value_name = "DURATION")]
        ttl: Option<DurationSetting>,
        /// Causal context from a read: replace exactly the values that it returned
        #[arg(long, value_name = "TOKEN")]
        context: Option<String>,
        /// Write quorum: the number of replicas that must store the write durably, or all [default: the cluster's]
        #[arg(long, value_name = "W", value_parser = parse_quorum)]
        w: Option<Quorum>,
        /// Require a strict quorum in every region, not only in the node's own
        #[arg(long)]
        all_regions: bool,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Delete a key. Succeeds even if the key does not exist.
    Delete {
        /// The key
        #[arg(required_unless_present = "many", conflicts_with = "many")]
        key: Option<String>,
        /// The keys, instead of one.
        #[command(flatten)]
        many: Selection,
        /// Causal context from a read: delete exactly the values that it returned
        #[arg(long, value_name = "TOKEN", conflicts_with = "many")]
        context: Option<String>,
        /// Write quorum: the number of replicas that must store the delete durably, or all [default: the cluster's]
        #[arg(long, value_name = "W", value_parser = parse_quorum, conflicts_with = "many")]
        w: Option<Quorum>,
        /// Require a strict quorum in every region, not only in the node's own
        #[arg(long, conflicts_with = "many")]
        all_regions: bool,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Change counters, sets, maps and TTLs.
    #[command(flatten)]
    Crdt(CrdtCommand),
    /// List keys, one per line; in no particular order unless sorted.
    Keys {
        /// Only keys with this prefix
        #[arg(long, value_name = "P", default_value = "", hide_default_value = true)]
        prefix: String,
        /// Sort the keys by their UTF-8 bytes
        #[arg(long)]
        sorted: bool,
        /// Only keys from this one on, inclusive; implies --sorted
        #[arg(long, value_name = "KEY")]
        from: Option<String>,
        /// Only keys before this one, exclusive; implies --sorted
        #[arg(long, value_name = "KEY")]
        to: Option<String>,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Back up all keys and values of a running cluster to a file.
    ///
    /// If some keys cannot be read, they are reported, the rest is saved, and the exit code is 1. An incomplete backup
    /// does not replace an existing FILE: it is saved as FILE.incomplete.
    Backup {
        /// The file, which is replaced atomically; - is standard output, or standard input with --verify
        file: PathBuf,
        /// Check that FILE is intact and complete; needs no cluster
        #[arg(long, conflicts_with = "prefix")]
        verify: bool,
        /// Only keys with this prefix
        #[arg(long, value_name = "P", default_value = "", hide_default_value = true)]
        prefix: String,
        /// The interval and the retention.
        #[command(flatten)]
        schedule: backup::Schedule,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Restore missing keys from a backup. Safe to run again.
    ///
    /// If the cluster rejects some keys, they are reported, the rest is restored, and the exit code is 1. The revision
    /// of the strong keys is advanced first, so that fencing tokens keep increasing; this needs the admin role.
    Restore(backup::RestoreArguments),
    /// Check for a quorum: exit code 0 if an endpoint can serve eventual and strong keys, else 1.
    Health(HealthArguments),
    /// Show the cluster's status as one node sees it. Succeeds even without a quorum: see `health`.
    Status {
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// List the members and their status.
    Members {
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Show the hash ring and its owners.
    Ring {
        /// Also show the owners of this key
        #[arg(long)]
        key: Option<String>,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Show cluster events, such as node failures, layout changes, conflicts and user events.
    Events(EventsArguments),
    /// Record the cluster's activity to a file for replay in the playground.
    Record(RecordArguments),
    /// Use strong keys: linearizable keys for locks, counters and configuration.
    #[command(subcommand)]
    Strong(StrongCommand),
    /// Show and change the layout.
    #[command(flatten)]
    Ownership(OwnershipCommand),
    /// Check or finish a rolling upgrade.
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
}

impl ClientCommand {
    /// True if it only lists or follows something, so it can stop once its output is closed.
    pub(crate) const fn is_listing(&self) -> bool {
        matches!(
            self,
            Self::Keys { .. }
                | Self::Events(_)
                | Self::Strong(StrongCommand::List { .. } | StrongCommand::Watch { .. })
        )
    }
}

/// Runs a command, and writes its output to `out`.
pub(crate) async fn run(command: ClientCommand, out: &mut impl io::Write) -> Result<(), ClientError> {
    match command {
        ClientCommand::Get { key, raw, r, all_regions, client } => {
            keys::get(&client.in_regions(all_regions), key, raw, r, out).await?;
        }
        ClientCommand::Put { key, value, raw, ttl, context, w, all_regions, client } => {
            let options = WriteOptions { context: context.map(Into::into), w, ..WriteOptions::default() };
            let ttl = ttl.map(|DurationSetting(ttl)| ttl);
            keys::write(&client.in_regions(all_regions), &key, Some(keys::value_of(value, raw)?), ttl, options, out)
                .await?;
        }
        ClientCommand::Crdt(command) => crdts::run(command, out).await?,
        ClientCommand::Keys { prefix, sorted, from, to, client } => {
            let range = (sorted || from.is_some() || to.is_some()).then_some((from.as_deref(), to.as_deref()));
            list::keys(&client, &prefix, range, out).await?;
        }
        ClientCommand::Backup { file, verify: true, client, .. } => backup::verify(&file, client.json, out)?,
        ClientCommand::Backup { file, prefix, schedule, client, .. } => match schedule.every {
            Some(every) => backup::schedule(&client, &prefix, &file, (every, schedule.keep), out).await?,
            None => backup::save(&client, &prefix, &file, out).await?,
        },
        ClientCommand::Restore(arguments) => backup::restore(&arguments, out).await?,
        ClientCommand::Delete { key: None, many, client, .. } => list::delete(&client, &many, out).await?,
        ClientCommand::Delete { key: Some(key), context, w, all_regions, client, .. } => {
            let options = WriteOptions { context: context.map(Into::into), w, ..WriteOptions::default() };
            keys::write(&client.in_regions(all_regions), &key, None, None, options, out).await?;
        }
        ClientCommand::Health(arguments) => health::run(&arguments, out).await?,
        ClientCommand::Status { client } => status::run(&client, out).await?,
        ClientCommand::Members { client } => members(&client, out).await?,
        ClientCommand::Ring { key, client } => {
            let query = key.map(|key| format!("?key={}", encoded(&key))).unwrap_or_default();
            show(client.send(Call::get(format!("/api/v1/ring{query}"))).await?, &client, out, ring_text)?;
        }
        ClientCommand::Events(arguments) => events::run(arguments, out).await?,
        ClientCommand::Record(arguments) => record::run(arguments, out).await?,
        ClientCommand::Strong(command) => strong_keys::run(command, out).await?,
        ClientCommand::Ownership(command) => ownership::run(command, out).await?,
        ClientCommand::Upgrade(command) => upgrade::run(command, out).await?,
    }
    out.flush()?;
    Ok(())
}

async fn members(client: &ClientArguments, out: &mut impl io::Write) -> Result<(), ClientError> {
    let response = client.send(Call::get("/gossip/members")).await?;
    let has_dead = |all: GossipMembersResponse| all.cluster_members.values().any(|member| member.status == "dead");
    let needs_health = !client.json && parsed(&response).is_ok_and(has_dead);
    let health = if needs_health { status::health(client).await.ok() } else { None };
    let regions = if client.json { BTreeMap::new() } else { member_regions(parsed(&response).ok(), client).await };
    show(response, client, out, |members| members_text(members, health.as_ref(), &regions))
}

/// Returns each member's region, or nothing if none has announced one. The layout overrides what an owner announces.
async fn member_regions(members: Option<GossipMembersResponse>, client: &ClientArguments) -> BTreeMap<String, String> {
    let members = members.into_iter().flat_map(|all| all.cluster_members);
    let mut regions: BTreeMap<_, _> =
        members.filter_map(|(id, mut it)| Some((id, it.tags.remove(Member::REGION_TAG)?))).collect();
    if !regions.is_empty()
        && let Ok(LayoutResponse { owners, .. }) =
            client.send(Call::get("/api/v1/layout")).await.and_then(|it| parsed(&it))
    {
        regions.extend(owners.into_iter().filter_map(|owner| Some((owner.node_id, owner.region?))));
    }
    regions
}

fn members_text(
    members: &GossipMembersResponse,
    health: Option<&ClusterHealthResponse>,
    regions: &BTreeMap<String, String>,
) -> String {
    let row = |member: &GossipMember| {
        let GossipMember { node_id, address, status, stopped, incarnation, zone, last_seen, .. } = member.clone();
        let state = health.and_then(|health| health.nodes.get(&node_id)?.state);
        let status = match state.filter(|state| state.has_failed()) {
            Some(state) => state.label().into(),
            None if stopped => NodeState::Stopped.label().into(),
            None if status == "dead" => NodeState::Unreachable.label().into(),
            None => status,
        };
        let region = regions.get(&node_id).cloned().unwrap_or_else(|| Region::default().to_string());
        let cells = [node_id, address, status, incarnation.to_string(), zone, last_seen];
        cells.into_iter().chain((!regions.is_empty()).then_some(region)).collect()
    };
    let rows: Vec<Vec<String>> = members.cluster_members.values().map(row).collect();
    let head = ["NODE", "ADDRESS", "STATUS", "INCARNATION", "ZONE", "LAST SEEN", "REGION"];
    table::render(&head[..head.len() - usize::from(regions.is_empty())], &rows)
}

fn ring_text(ring: &RingResponse) -> String {
    let row = |RingOwner { node_id, address, zone, weight, tokens }| {
        vec![node_id, address.unwrap_or_default(), zone, weight.to_string(), tokens.to_string()]
    };
    let rows: Vec<_> = ring.nodes.iter().cloned().map(row).collect();
    let mut shown = table::render(&["NODE", "ADDRESS", "ZONE", "WEIGHT", "TOKENS"], &rows);
    shown += &format!("layout {}, {} virtual nodes\n", ring.layout_version, ring.virtual_nodes);
    if let (Some(hash), Some(replicas)) = (ring.hash, &ring.replicas) {
        shown += &format!("{} hashes to {hash} and is owned by {}\n", json!(ring.key), replicas.join(", "));
    }
    shown
}
