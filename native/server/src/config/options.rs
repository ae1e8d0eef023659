//! The options of `quorate serve`. Flags, environment variables and the configuration file share one parser, and so the
//! same rules and error messages. Defaults are applied in `settings`.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use quorate_core::config::{Placement, Strategy};
use quorate_core::id::{ClusterName, EventName, NodeId, Region, Zone};
use quorate_storage::{Durability, StorageKind};

use super::otel::Otel;
use super::units::{
    DurationSetting, Endpoint, Origin, Size, Timeout, parse_bool, parse_durability, parse_endpoint, parse_interval,
    parse_ip, parse_ratio, parse_strategy, parse_tag,
};
use super::urls::{DiscoveryService, HttpUrl, parse_query_handler};

pub(super) const DEFAULT_LISTEN: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
pub(super) const DEFAULT_PORT: u16 = 8080;

/// Returns the parser of `--storage`, which also describes each value in the help.
fn storage_kinds() -> impl TypedValueParser<Value = StorageKind> {
    const KINDS: [(StorageKind, &str); 3] = [
        (StorageKind::Lsm, "On disk, in a log-structured merge tree"),
        (StorageKind::Btree, "On disk, in one file of copy-on-write B-trees"),
        (StorageKind::Memory, "In memory only: data is lost on restart"),
    ];
    let values = KINDS.map(|(kind, help)| PossibleValue::new(kind.as_str()).help(help));
    PossibleValuesParser::new(values).map(|name| {
        let found = KINDS.into_iter().find(|(kind, _)| name.eq_ignore_ascii_case(kind.as_str()));
        found.expect("the parser admits only these names").0
    })
}

/// The peers whose traffic is compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum PeerCompression {
    /// Those in other regions.
    #[default]
    Regions,
    /// All.
    All,
    /// None.
    Off,
}

/// The compression of stored rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum StorageCompression {
    /// Rows are stored as they are.
    #[default]
    None,
    /// LZ4, for each row by itself.
    Lz4,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// The flags of `quorate serve`. Each can also be set as QUORATE_FLAG in the environment (upper case, _ for -) or as a
/// key in --config FILE.
#[derive(Args, Clone, Debug, Default)]
pub struct Options {
    /// Stable name of this node: 1 to 64 of A-Z a-z 0-9 . _ - [default: host name and port]
    #[arg(long, value_name = "NAME")]
    pub(crate) node_id: Option<NodeId>,
    /// Port for clients, peers and the web UI [default: 8080]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) port: Option<u16>,
    /// Additional port that serves the same routes as --port
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) kv_port: Option<u16>,
    /// Port for the Redis protocol on strong keys [default: none]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) redis_port: Option<u16>,
    /// Port for the Redis protocol on eventual keys [default: none]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) redis_eventual_port: Option<u16>,
    /// Distance from each Redis port to its standby port, through which phpredis fails over; 0 opens none [default: 0]
    #[arg(long, value_name = "N")]
    pub(crate) redis_standby_offset: Option<u16>,
    /// IP address to listen on [default: 127.0.0.1]
    #[arg(long, value_name = "IP", value_parser = parse_ip)]
    pub(crate) listen: Option<IpAddr>,
    /// Address at which peers reach this node [default: the listen address and port]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_endpoint)]
    pub(crate) advertise: Option<Endpoint>,
    /// Data directory, locked while the node runs [default: ./data/NODE-ID]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Addresses of live members of the cluster to join. Without seeds, the node rejoins the cluster in its data
    /// directory, or bootstraps a new one
    #[arg(long, alias = "seed-nodes", value_name = "HOST:PORT,..", value_delimiter = ',', value_parser = parse_endpoint)]
    pub(crate) seed_node: Option<Vec<Endpoint>>,
    /// Where to look up the members of the cluster: dns://NAME:PORT, where PORT defaults to --port, or a registry in
    /// which nodes register themselves, consul://HOST:PORT/NAME or etcd://HOST:PORT/NAME
    #[arg(long, value_name = "URL")]
    pub(crate) discovery_service: Option<DiscoveryService>,
    /// File with the registry's credentials: an ACL token for Consul; USER:PASSWORD or a token for etcd
    #[arg(long, value_name = "FILE")]
    pub(crate) discovery_token_file: Option<PathBuf>,
    /// Certificate authority of the registry (PEM); enables HTTPS for it
    #[arg(long, value_name = "FILE")]
    pub(crate) discovery_tls_ca: Option<PathBuf>,
    /// Nodes that bootstrap the cluster together; the same list on every node. Only the first one bootstraps, once all
    /// the others have responded and none belongs to a cluster [default: a node that finds no peer bootstraps a
    /// cluster]
    #[arg(long, value_name = "NAME,..", value_delimiter = ',')]
    pub(crate) initial_nodes: Option<Vec<NodeId>>,
    /// Name of the cluster; nodes with another cluster name are rejected [default: quorate]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<ClusterName>,
    /// Number of replicas of each key, N, 1 to 16; the same on every node until `layout apply` changes it [default: 3]
    #[arg(long, value_name = "N")]
    pub(crate) replication_factor: Option<u8>,
    /// Replicas that must respond to a read, R; the same on every node until `layout apply` changes it
    /// [default: 2, or N if that is less]
    #[arg(long, value_name = "R")]
    pub(crate) read_quorum: Option<u8>,
    /// Replicas that must durably store a write, W; the same on every node until `layout apply` changes it
    /// [default: 2, or N if that is less]
    #[arg(long, value_name = "W")]
    pub(crate) write_quorum: Option<u8>,
    /// Placement of nodes on the hash ring, tokens:K or partitions:K, with K from 1 to 1024 and a power of two for
    /// partitions; the same on every node [default: tokens:150]
    #[arg(long)]
    pub(crate) placement: Option<Placement>,
    /// Conflict resolution for keys that start with PREFIX: siblings, or lww (last write wins; concurrent writes are
    /// lost). Repeatable, and the longest prefix applies; the same on every node [default: =siblings]
    #[arg(long, value_name = "PREFIX=STRATEGY,..", value_delimiter = ',', value_parser = parse_strategy)]
    pub(crate) strategy: Option<Vec<(String, Strategy)>>,
    /// Region of this node, such as its datacenter. Each region has a ring and stores every eventual key; nodes of a new
    /// one wait for `layout apply --add-region` [default: default]
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<Region>,

    /// Peers whose traffic is compressed with LZ4 [default: regions]
    #[arg(long, value_enum, ignore_case = true)]
    pub(crate) peer_compression: Option<PeerCompression>,

    /// Failure domain; a key's replicas are placed in distinct zones where possible [default: default]
    #[arg(long)]
    pub(crate) zone: Option<Zone>,
    /// Share of the ring relative to the other nodes, 1 to 100 [default: 1]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub(crate) weight: Option<u16>,
    /// Label of this node, for operators and queries; repeatable
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_tag)]
    pub(crate) tag: Option<Vec<(String, String)>>,
    /// Set to false to run a standalone node without peers [default: true]
    #[arg(long, value_name = "BOOL", value_parser = parse_bool)]
    pub(crate) gossip: Option<bool>,
    /// Interval between gossip rounds [default: 200ms]
    #[arg(long, value_name = "DURATION", value_parser = parse_interval)]
    pub(crate) gossip_interval: Option<DurationSetting>,
    /// Interval between probes of the failure detector [default: 600ms]
    #[arg(long, value_name = "DURATION")]
    pub(crate) probe_interval: Option<DurationSetting>,
    /// Timeout of a direct probe, after which other members probe indirectly; shorter than --probe-interval
    /// [default: 300ms]
    #[arg(long, value_name = "DURATION")]
    pub(crate) probe_timeout: Option<DurationSetting>,
    /// Minimum suspicion timeout, in probe intervals, for clusters of up to 100 members; 1 to 100 [default: 6]
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u8).range(1..=100))]
    pub(crate) suspicion_multiplier: Option<u8>,
    /// Time after which a dead node is removed from the layout, if there are more owners than replicas: a duration, 0s
    /// for immediately, or never [default: 24h]
    #[arg(long, value_name = "DURATION")]
    pub(crate) evict_after: Option<Timeout>,
    /// After leaving the cluster permanently, wait to be stopped instead of exiting. Otherwise an orchestrator would
    /// restart the node, and it would rejoin
    #[arg(value_parser = parse_bool)]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub(crate) stay_when_left: Option<bool>,
    /// Interval between the heartbeats of the Raft leader, 10ms to 5s [default: 100ms]
    #[arg(long, value_name = "DURATION")]
    pub(crate) raft_heartbeat_interval: Option<DurationSetting>,
    /// Time without a heartbeat after which a voter starts an election, two heartbeat intervals to 10s; each wait is up
    /// to twice as long [default: 500ms]
    #[arg(long, value_name = "DURATION")]
    pub(crate) raft_election_timeout: Option<DurationSetting>,
    /// Size of the Raft log beyond which lagging followers get a snapshot, 1MiB to 1GiB [default: 32MiB]
    #[arg(long, value_name = "SIZE")]
    pub(crate) raft_log_size: Option<Size>,
    /// Time for which old revisions of strong keys can be read and watched, 1s to 7d [default: 10m]
    #[arg(long, value_name = "DURATION")]
    pub(crate) strong_history: Option<DurationSetting>,
    /// Maximum hints per shard for one unreachable node. Beyond that, writes rely on other nodes, and anti-entropy
    /// repairs what was not stored [default: 100000]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) hints_max: Option<u32>,
    /// Point at which a write is acknowledged. sync: after an fsync, shared by concurrent writes. interval:DURATION:
    /// once the operating system has it, with an fsync at that interval. os: once the operating system has it, with no
    /// fsync until shutdown [default: sync]
    #[arg(long, value_name = "sync|interval:DURATION|os", value_parser = parse_durability)]
    pub(crate) durability: Option<Durability>,
    /// Storage engine [default: lsm]
    #[arg(long, value_parser = storage_kinds(), ignore_case = true)]
    pub(crate) storage: Option<StorageKind>,
    /// Compression of stored rows of 512 bytes or more; can be changed on existing data [default: none]
    #[arg(long, value_enum, ignore_case = true)]
    pub(crate) storage_compression: Option<StorageCompression>,
    /// Compress JSON responses of 1KiB or more with gzip, for clients that accept it
    #[arg(value_parser = parse_bool)]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub(crate) response_compression: Option<bool>,
    /// Memory for caching stored data, at least 16MiB [default: 1/16 of the machine's or container's memory, at most 1GiB]
    #[arg(long, value_name = "SIZE")]
    pub(crate) cache_size: Option<Size>,
    /// Number of event loops, each with one shard, 1 to 64; can be changed on existing data [default: one less than the CPU cores, at most 32]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=64))]
    pub(crate) shards: Option<u8>,
    /// Largest value accepted, at most 16MiB [default: 1MiB]
    #[arg(long, value_name = "SIZE")]
    pub(crate) max_value_size: Option<Size>,
    /// Memory limit for clients' connections, requests, responses and events; at least 32MiB [default: 640MiB]
    #[arg(long, value_name = "SIZE")]
    pub(crate) client_memory: Option<Size>,
    /// TLS certificate of this node (PEM); enables TLS for clients and peers. Requires --tls-key and --tls-ca
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key of the TLS certificate (PEM)
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Certificate authority of the cluster (PEM); any certificate that it has signed is trusted as a node's
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// File of access tokens; every client must then send one. Each line is `read TOKEN`, `write TOKEN` or
    /// `admin TOKEN`, optionally followed by `name=NAME` and `prefix=PREFIX` (limits it to those keys). Reloaded on
    /// change
    #[arg(long, value_name = "FILE")]
    pub(crate) tokens_file: Option<PathBuf>,
    /// JSON Web Key Set with the public keys of a token issuer, whose JWTs clients may then send. Requires
    /// --jwt-issuer, --jwt-audience and --tokens-file. Reloaded on change
    #[arg(long, value_name = "FILE")]
    pub(crate) jwt_keys_file: Option<PathBuf>,
    /// Value that the iss claim of a JWT must have
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) jwt_issuer: Option<String>,
    /// Value that the aud claim of a JWT must have or contain
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) jwt_audience: Option<String>,
    /// File with the shared secret that nodes need to join and communicate; the same on every node
    #[arg(long, value_name = "FILE")]
    pub(crate) peer_secret_file: Option<PathBuf>,
    /// Allow listening on a non-loopback address without access tokens
    #[arg(value_parser = parse_bool)]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub(crate) insecure: Option<bool>,
    /// Origins whose web pages get the same access as other clients (CORS); repeatable [default: none]
    #[arg(long, value_name = "ORIGIN,..", value_delimiter = ',')]
    pub(crate) allow_origin: Option<Vec<Origin>>,
    /// Allow writes from the dashboard served by members of the cluster
    #[arg(value_parser = parse_bool)]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub(crate) dashboard_write: Option<bool>,
    /// Log format; RUST_LOG sets the filter [default: text]
    #[arg(long, value_enum, ignore_case = true)]
    pub(crate) log_format: Option<LogFormat>,
    /// Log file; reopened automatically after rotation [default: standard error]
    #[arg(long, value_name = "FILE")]
    pub(crate) log_file: Option<PathBuf>,
    /// File for the audit log: one JSON line for each change and admin action through this node [default: none]
    #[arg(long, value_name = "FILE")]
    pub(crate) audit_log: Option<PathBuf>,
    /// Link the lines of the audit log by their SHA-256, for `quorate audit verify`
    #[arg(value_parser = parse_bool)]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub(crate) audit_chain: Option<bool>,
    /// OpenTelemetry collector; traces are posted to URL/v1/traces as protobuf [default: none]
    #[arg(long, value_name = "URL")]
    pub(crate) otlp_endpoint: Option<HttpUrl>,
    /// Share of the requests without a traceparent header that are traced, 0 to 1 [default: 0.01]
    #[arg(long, value_name = "RATIO", value_parser = parse_ratio)]
    pub(crate) trace_sample_ratio: Option<f64>,
    /// Application to which the payload of the query NAME is posted; its JSON body is this node's response. Repeatable
    #[arg(long, value_name = "NAME=URL", value_parser = parse_query_handler)]
    pub(crate) query_handler: Option<Vec<(EventName, HttpUrl)>>,
    /// The `OTEL_` variables, which have no flags.
    #[arg(skip)]
    pub(crate) otel: Option<Otel>,
}

impl Options {
    /// Describes each option that the others leave without effect.
    pub(crate) fn without_effect(&self) -> impl Iterator<Item = String> {
        let in_memory = (self.storage == Some(StorageKind::Memory), "with --storage memory");
        let standalone = (self.gossip == Some(false), "with --gossip false");
        let unseeded = self.seed_node.as_ref().map_or_else(|| self.discovery_service.is_none(), Vec::is_empty);
        let rules = [
            ("data-dir", self.data_dir.is_some(), in_memory),
            ("durability", self.durability.is_some(), in_memory),
            ("cache-size", self.cache_size.is_some(), in_memory),
            ("storage-compression", self.storage_compression.is_some(), in_memory),
            ("peer-secret-file", self.peer_secret_file.is_some(), standalone),
            ("peer-compression", self.peer_compression.is_some(), standalone),
            ("initial-nodes", self.initial_nodes.is_some(), (unseeded, "without --seed-node or --discovery-service")),
            ("discovery-service", self.discovery_service.is_some(), (unseeded, "with BOOTSTRAP or an empty seed list")),
            ("insecure", self.insecure == Some(true), (self.tokens_file.is_some(), "with --tokens-file")),
        ];
        let ignored = rules.into_iter().filter(|(_, is_given, (holds, _))| *is_given && *holds);
        let otel = self
            .otel
            .as_ref()
            .map(|otel| otel.warnings(self.otlp_endpoint.is_some(), self.trace_sample_ratio.is_some()));
        ignored
            .map(|(flag, _, (_, condition))| format!("--{flag} has no effect {condition}"))
            .chain(otel.unwrap_or_default())
    }
}

/// Generates the methods that visit every option.
macro_rules! every_option {
    ($($name:ident),* $(,)?) => {
        impl Options {
            /// Returns these options, with unset ones taken from `weaker`.
            #[must_use]
            pub(crate) fn or(self, weaker: Self) -> Self {
                Self { $($name: self.$name.or(weaker.$name),)* }
            }

            /// Returns the flag names of the options that differ, without leading dashes.
            #[must_use]
            pub(crate) fn differences(&self, other: &Self) -> Vec<String> {
                let all = [$((stringify!($name), self.$name != other.$name),)*];
                all.into_iter().filter(|(_, differ)| *differ).map(|(name, _)| name.replace('_', "-")).collect()
            }
        }
    };
}

every_option! {
    node_id, port, kv_port, listen, advertise, data_dir, seed_node, discovery_service, initial_nodes, cluster,
    replication_factor, read_quorum, write_quorum, placement, strategy, zone, weight, tag, gossip, gossip_interval,
    probe_interval, probe_timeout, suspicion_multiplier, evict_after, stay_when_left, durability, storage, shards,
    hints_max, max_value_size, client_memory, tls_cert, tls_key, tls_ca, tokens_file, peer_secret_file, insecure,
    allow_origin, dashboard_write, log_format, log_file, audit_log, redis_port, redis_eventual_port, cache_size,
    redis_standby_offset, region, peer_compression, discovery_token_file, discovery_tls_ca, raft_heartbeat_interval,
    raft_election_timeout, raft_log_size, strong_history, storage_compression, response_compression, jwt_keys_file,
    jwt_issuer, jwt_audience, audit_chain, otlp_endpoint, trace_sample_ratio, query_handler, otel,
}
