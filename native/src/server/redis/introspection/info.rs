//! `INFO` and `WAIT`: the state of this node and of its replication, in Redis's terms.

use std::fmt::Write as _;

use quorate_redis::number::integer;
use quorate_redis::{Error, REDIS_VERSION, Reply};

use crate::server::process::memory::resident_bytes;
use crate::server::redis::command::Call;
use crate::server::redis::service::{Port, Service};
use crate::server::redis::session::Session;
use crate::version;

type Section = (&'static str, Vec<(&'static str, String)>);

pub(super) fn run(Call { service, session, args, .. }: Call<'_>) -> Result<Reply, Error> {
    let is_named = |name: &str| args[1..].iter().any(|argument| argument.eq_ignore_ascii_case(name.as_bytes()));
    let wants_all = args.len() == 1 || ["all", "default", "everything"].into_iter().any(is_named);
    let format = |(name, fields): Section| {
        fields.into_iter().fold(format!("# {name}\r\n"), |mut text, (name, value)| {
            write!(text, "{name}:{value}\r\n").expect("a string grows");
            text
        })
    };
    let wanted = sections(service, session).into_iter().filter(|(name, _)| wants_all || is_named(name));
    Ok(Reply::Verbatim(wanted.map(format).collect::<Vec<_>>().join("\r\n").into()))
}

/// Every node takes writes, so each is a `master`. Its mode is `standalone`, because it has several databases and no
/// slot limits a command; cluster clients look at `cluster_enabled`.
fn sections(service: &Service, session: &Session) -> [Section; 8] {
    let (uptime_s, resident) = (service.runtime.uptime().as_secs(), resident_bytes().unwrap_or_default());
    let server = vec![
        ("redis_version", REDIS_VERSION.into()),
        ("redis_mode", "standalone".into()),
        ("quorate_version", version::RELEASE.into()),
        ("quorate_node_id", service.settings.node_id.to_string()),
        ("quorate_keys", session.port.name().into()),
        ("arch_bits", usize::BITS.to_string()),
        ("process_id", std::process::id().to_string()),
        ("tcp_port", session.client.local_address.port().to_string()),
        ("uptime_in_seconds", uptime_s.to_string()),
        ("uptime_in_days", (uptime_s / 86_400).to_string()),
    ];
    let memory = vec![
        ("used_memory", resident.to_string()),
        ("used_memory_human", format!("{}M", resident >> 20)),
        ("used_memory_rss", resident.to_string()),
        ("maxmemory", "0".into()),
        ("maxmemory_policy", "noeviction".into()),
    ];
    let stats =
        vec![("total_connections_received", service.clients.accepted().to_string()), ("evicted_keys", "0".into())];
    [
        ("Server", server),
        ("Clients", vec![("connected_clients", service.clients.count().to_string()), ("blocked_clients", "0".into())]),
        ("Memory", memory),
        ("Persistence", vec![("loading", "0".into())]),
        ("Stats", stats),
        ("Replication", vec![("role", "master".into()), ("connected_slaves", "0".into())]),
        ("Cluster", vec![("cluster_enabled", "1".into())]),
        // Counting the keys would read them all.
        ("Keyspace", Vec::new()),
    ]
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
            .map(|status| status.seats.iter().filter(|member| member.votes).count() / 2 + 1),
        Port::Eventual => {
            let owners = service.runtime.node(|node| node.rings().layout().len()).await;
            owners.map(|owners| owners.min(service.settings.core.cluster.replication.w.get().into()))
        }
    };
    Ok(Reply::count(quorum.map_err(Error::new)?.saturating_sub(1)))
}
