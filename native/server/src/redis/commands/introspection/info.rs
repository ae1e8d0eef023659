//! `INFO`, `ROLE` and `WAIT`: the state of this node and of its replication, in Redis's terms.

use std::fmt::{Display, Write as _};
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_core::hash::Slice;
use quorate_core::layout::{Active, Rings};
use quorate_redis::number::integer;
use quorate_redis::{Error, REDIS_VERSION, Reply};

use crate::build;
use crate::process::memory::resident_bytes;
use crate::redis::commands::command::Call;
use crate::redis::commands::keyspace::count_keys;
use crate::redis::port::Port;
use crate::redis::state::key_counts::Count;
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;
use crate::redis::state::statistics::Calls;

/// How long a plain `INFO` waits for the key counts. Clients send it when they connect.
const DEFAULT_WAIT: Duration = Duration::from_millis(500);
/// How long it waits if it names its sections.
const NAMED_WAIT: Duration = Duration::from_secs(2);

/// Returns the lines of a section.
type Section = fn(&Service, &Session) -> String;

/// Every node takes writes, so each is a `master`.
const SECTIONS: [(&str, Section); 10] = [
    ("Server", server),
    ("Clients", clients),
    ("Memory", |_, _| memory()),
    ("Persistence", |_, _| lines([("loading", 0)])),
    ("Stats", stats),
    ("Replication", |_, _| lines([("role", "master"), ("connected_slaves", "0")])),
    ("CPU", |_, _| cpu().unwrap_or_default()),
    ("Commandstats", command_stats),
    ("Errorstats", error_stats),
    ("Cluster", cluster),
];

pub(super) async fn run(Call { service, session, args, .. }: Call<'_>) -> Result<Reply, Error> {
    let is_named = |name: &str| args[1..].iter().any(|argument| argument.eq_ignore_ascii_case(name.as_bytes()));
    let (wants_default, wants_all) =
        (args.len() == 1 || is_named("default"), is_named("all") || is_named("everything"));
    let is_wanted = |name: &str| wants_all || is_named(name) || wants_default && name != "Commandstats";
    let wanted = SECTIONS.iter().filter(|(name, _)| is_wanted(name));
    let mut sections: Vec<_> =
        wanted.map(|(name, section)| format!("# {name}\r\n{}", section(service, session))).collect();
    if is_wanted("Keyspace") {
        let databases = count_keys(service, session, if wants_default { DEFAULT_WAIT } else { NAMED_WAIT }).await;
        sections.push(format!("# Keyspace\r\n{}", lines(databases.into_iter().map(database))));
    }
    Ok(Reply::Verbatim(sections.join("\r\n").into()))
}

fn lines(fields: impl IntoIterator<Item = (impl Display, impl Display)>) -> String {
    fields.into_iter().fold(String::new(), |mut text, (name, value)| {
        write!(text, "{name}:{value}\r\n").expect("a string grows");
        text
    })
}

/// The mode is `standalone`, because a node has several databases and no slot limits a command. Cluster clients look at
/// `cluster_enabled`.
fn server(service: &Service, session: &Session) -> String {
    let uptime_s = service.runtime.uptime().as_secs();
    lines([
        ("redis_version", REDIS_VERSION.into()),
        ("redis_mode", "standalone".into()),
        ("quorate_version", build::RELEASE.into()),
        ("quorate_node_id", service.settings.node_id.to_string()),
        ("quorate_keys", session.port.name().into()),
        ("arch_bits", usize::BITS.to_string()),
        ("process_id", std::process::id().to_string()),
        ("run_id", format!("{:040x}", service.runtime.instance())),
        ("tcp_port", session.client.local_address.port().to_string()),
        ("uptime_in_seconds", uptime_s.to_string()),
        ("uptime_in_days", (uptime_s / 86_400).to_string()),
    ])
}

/// Some tools switch to cluster mode when they see this, which has only database 0. A connection that has selected
/// another one is no cluster client.
fn cluster(_: &Service, session: &Session) -> String {
    lines([("cluster_enabled", u8::from(session.database == 0))])
}

fn clients(service: &Service, session: &Session) -> String {
    let (open, _) = service.metrics.redis.connections(session.port.name());
    lines([("connected_clients", open), ("blocked_clients", 0)])
}

fn memory() -> String {
    let used = resident_bytes().into_iter().flat_map(|bytes| {
        [
            ("used_memory", bytes.to_string()),
            ("used_memory_human", format!("{}M", bytes >> 20)),
            ("used_memory_rss", bytes.to_string()),
        ]
    });
    lines(used.chain([("maxmemory", "0".into()), ("maxmemory_policy", "noeviction".into())]))
}

/// Only Linux has this file. Its 14th and 15th fields are the times, in hundredths of a second.
fn cpu() -> Option<String> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let ticks = stat.rsplit_once(')')?.1.split_whitespace().skip(11).map_while(|field| field.parse::<u64>().ok());
    let seconds = ticks.map(|ticks| format!("{}.{:02}", ticks / 100, ticks % 100));
    Some(lines(["used_cpu_user", "used_cpu_sys"].into_iter().zip(seconds)))
}

fn stats(service: &Service, session: &Session) -> String {
    let (_, accepted) = service.metrics.redis.connections(session.port.name());
    let statistics = &service.port(session.port).statistics;
    let counts = statistics.counts().clone();
    lines([
        ("total_connections_received", accepted),
        ("total_commands_processed", counts.commands.values().map(|calls| calls.executed).sum()),
        ("total_net_input_bytes", statistics.input_bytes.load(Ordering::Relaxed) as u64),
        ("total_net_output_bytes", statistics.output_bytes.load(Ordering::Relaxed) as u64),
        ("evicted_keys", 0),
        ("keyspace_hits", counts.hits as u64),
        ("keyspace_misses", counts.misses as u64),
        ("total_error_replies", counts.errors),
    ])
}

fn command_stats(service: &Service, session: &Session) -> String {
    let commands = service.port(session.port).statistics.counts().commands.clone();
    lines(commands.into_iter().map(|(name, Calls { executed, failed, rejected, time })| {
        let mean_ns = time.as_nanos() / u128::from(executed.max(1));
        let times = format!("usec={},usec_per_call={}.{:02}", time.as_micros(), mean_ns / 1_000, mean_ns % 1_000 / 10);
        (format!("cmdstat_{name}"), format!("calls={executed},{times},rejected_calls={rejected},failed_calls={failed}"))
    }))
}

fn error_stats(service: &Service, session: &Session) -> String {
    let codes = service.port(session.port).statistics.counts().error_codes.clone();
    lines(codes.into_iter().map(|(code, count)| (format!("errorstat_{code}"), format!("count={count}"))))
}

fn database((number, Count { keys, expires, ttl_sum_ms }): (u8, Count)) -> (String, String) {
    (
        format!("db{number}"),
        format!("keys={keys},expires={expires},avg_ttl={}", ttl_sum_ms / u128::from(expires.max(1))),
    )
}

/// Describes a primary that has never had a replica in Redis's sense.
pub(super) fn role() -> Reply {
    Reply::Array(vec![Reply::text("master"), Reply::Integer(0), Reply::Array(Vec::new())])
}

/// Returns the number of nodes, beyond the first, that store a write before it is acknowledged. More may have it, but no
/// node keeps track of that, so waiting could not raise the number.
pub(super) async fn wait(Call { service, session, args, .. }: Call<'_>) -> Result<Reply, Error> {
    integer(&args[1])?;
    if integer(&args[2]).map_err(|_| Error::fixed("ERR timeout is not an integer or out of range"))? < 0 {
        return Err(Error::fixed("ERR timeout is negative"));
    }
    let quorum = match session.port {
        Port::Strong => service
            .runtime
            .strong_status()
            .await
            .map(|status| status.members.iter().filter(|member| member.votes).count() / 2 + 1),
        Port::Eventual => {
            // A write has the quorums of all active layouts, but perhaps not that of the newest if it preceded it.
            let quorum = |active: &Active| active.ring.owners().len().min(active.replication().w.get().into());
            let least = move |rings: &Rings| Slice::all().map(|slice| quorum(rings.reading(slice))).min().unwrap_or(0);
            service.runtime.node(move |node| least(node.rings())).await
        }
    };
    Ok(Reply::count(quorum.map_err(Error::new)?.saturating_sub(1)))
}
