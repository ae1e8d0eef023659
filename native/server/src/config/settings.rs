//! A node's settings: the merged options, with defaults applied, validated against each other.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::num::{NonZeroU8, NonZeroU16};
use std::path::PathBuf;

use nix::ifaddrs::{InterfaceAddressIterator, getifaddrs};
use nix::sys::socket::SockaddrStorage;
use quorate_core::config::{ClusterConfig, Config, ConfigError, Repair, Replication, Strategies, Timing, Trace};
use quorate_core::id::{Address, NodeId, Region};
use quorate_core::limits;
use quorate_core::membership::Member;
use quorate_core::raft::{RaftSettings, RaftSettingsError};
use quorate_storage::{CacheSize, Durability, StorageKind};

use super::integrations::Integrations;
use super::options::{DEFAULT_LISTEN, DEFAULT_PORT, LogFormat, Options, PeerCompression, StorageCompression};
use super::pages::PageRights;
use super::units::{DurationSetting, Origin, Timeout};
use super::urls::DiscoveryService;
use crate::limits::{CLIENT_MEMORY_DEFAULT, CLIENT_MEMORY_MIN, Shares};
use crate::process::memory;

/// The memory of a machine that does not report it.
const ASSUMED_MEMORY_BYTES: usize = 2 * 1_024 * 1_024 * 1_024;

/// The member tag with which a node publishes its Redis port for strong keys.
pub(crate) const REDIS_PORT_TAG: &str = "redis_port";
/// The member tag with which a node publishes its Redis port for eventual keys.
pub(crate) const REDIS_EVENTUAL_PORT_TAG: &str = "redis_eventual_port";

/// The validated settings of a node.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The node's name.
    pub(crate) node_id: NodeId,
    /// The listen address.
    pub(crate) listen: SocketAddr,
    /// The additional listen address, from `--kv-port`.
    pub(crate) kv_listen: Option<SocketAddr>,
    /// The listen address of the Redis protocol for strong keys.
    pub(crate) redis_listen: Option<SocketAddr>,
    /// The listen address of the Redis protocol for eventual keys.
    pub(crate) redis_eventual_listen: Option<SocketAddr>,
    /// The distance from each Redis port to its standby port; 0 for none.
    pub(crate) redis_standby_offset: u16,
    /// The address advertised to peers.
    pub(crate) advertise: Address,
    /// The data directory.
    pub(crate) data_dir: PathBuf,
    /// The seed nodes to join through, excluding this node.
    pub(crate) seeds: Vec<Address>,
    /// The service for discovering more seeds. It is also listed in `seeds`.
    pub(crate) discovery: Option<DiscoveryService>,
    /// Nodes that bootstrap the cluster together. If empty, a node that finds no peer bootstraps one.
    pub(crate) initial_nodes: Vec<NodeId>,
    /// True if the process waits to be stopped after the node has left permanently.
    pub(crate) stay_when_left: bool,
    /// False for a standalone node without peers.
    pub(crate) gossip: bool,
    /// The peers whose traffic is compressed.
    pub(crate) peer_compression: PeerCompression,
    /// The storage engine.
    pub(crate) storage: StorageKind,
    /// The compression of stored rows.
    pub(crate) storage_compression: StorageCompression,
    /// True if JSON responses are compressed.
    pub(crate) response_compression: bool,
    /// The point at which a write is acknowledged.
    pub(crate) durability: Durability,
    /// The memory for the store's caches.
    pub(crate) cache_size: CacheSize,
    /// Event loops, each with one shard: 1 to 64.
    pub(crate) shards: u8,
    /// The memory limit for clients, in bytes.
    pub(crate) client_memory: usize,
    /// The TLS files; `None` disables TLS.
    pub(crate) tls: Option<TlsFiles>,
    /// The file of access tokens; `None` disables client authentication.
    pub(crate) tokens_file: Option<PathBuf>,
    /// The file with the peer secret; `None` if peers need none.
    pub(crate) peer_secret_file: Option<PathBuf>,
    /// The permissions of web pages.
    pub pages: PageRights,
    /// The format of log lines.
    pub(crate) log_format: LogFormat,
    /// File of the log; `None` for standard error.
    pub(crate) log_file: Option<PathBuf>,
    /// The file of the audit log, if there is one.
    pub(crate) audit_log: Option<PathBuf>,
    /// The settings of Raft and of the history of the strong keys.
    pub(crate) raft: RaftSettings,
    pub(crate) integrations: Integrations,
    /// The configuration of the core.
    pub(crate) core: Config,
}

/// The files for TLS, each in the PEM format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TlsFiles {
    /// The node's certificate and any intermediate certificates.
    pub(crate) certificate: PathBuf,
    /// The private key of the certificate.
    pub(crate) key: PathBuf,
    /// The certificate authorities trusted for peers; `None` for a standalone node.
    pub(crate) authority: Option<PathBuf>,
    /// The DNS name of the discovery service, if any.
    pub(crate) service: Option<String>,
}

/// An invalid combination of options. Nothing was started.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The core rejects the configuration.
    #[error(transparent)]
    Core(#[from] ConfigError),
    /// The node would be reachable over the network without authentication.
    #[error(
        "--listen {0} would let anyone who can reach this host read and write: add --tokens-file FILE to require \
         authentication, add --insecure if that is intended, or listen on 127.0.0.1"
    )]
    Exposed(IpAddr),
    /// There is no address to advertise to peers.
    #[error("--listen {0} cannot be advertised to peers: add --advertise HOST:PORT, where they reach this node")]
    NoAdvertise(IpAddr),
    /// The largest value is out of range.
    #[error("--max-value-size must be 1 to {max} bytes (16MiB), not {given}", max = limits::VALUE_BYTES_MAX)]
    ValueSize {
        /// The configured size, in bytes.
        given: usize,
    },
    /// The memory for clients is too small.
    #[error("--client-memory must be at least {CLIENT_MEMORY_MIN} bytes (32MiB), not {0}")]
    ClientMemory(usize),
    /// The cache would not fit into memory.
    #[error("--cache-size is {given} bytes, but the machine or container has only {memory}; choose a smaller size")]
    CacheAboveMemory {
        /// The size in bytes.
        given: usize,
        /// The memory in bytes.
        memory: usize,
    },
    /// The cache is too small.
    #[error("--cache-size must be at least {} bytes (16MiB), not {given}", CacheSize::MIN.bytes())]
    CacheSize {
        /// The size in bytes.
        given: usize,
    },
    /// The tags are too many or too long.
    #[error(
        "at most {} tags with names and values of at most {} bytes are allowed",
        limits::TAGS_MAX,
        limits::TAG_BYTES_MAX
    )]
    Tags,
    /// The tag of the region was given directly.
    #[error("the tag {} is reserved: use --region", Member::REGION_TAG)]
    RegionTag,
    /// Seeds were given to a standalone node.
    #[error("--gossip false runs a standalone node: remove either it or --seed-node and --discovery-service")]
    SeedsWithoutGossip,
    /// A TLS file is missing.
    #[error(
        "TLS needs --tls-cert, --tls-key and, to verify peers, --tls-ca (optional with --gossip false): {0} is missing"
    )]
    TlsIncomplete(&'static str),
    /// The host name is not a valid node id.
    #[error("cannot derive a node id from the host name: set --node-id NAME, 1 to 64 of A-Z a-z 0-9 . _ -")]
    NoName,
    /// A Redis port is also given for something else.
    #[error(
        "--redis-port, --redis-eventual-port and their standbys each need a port of their own, but {0} is given twice"
    )]
    SharedPort(u16),
    /// A standby port has no valid number.
    #[error("the standby of the Redis port {0} would be above 65535: lower --redis-standby-offset")]
    StandbyPort(u16),
    /// A setting of Raft is out of range.
    #[error("{0} is out of range: {1}")]
    Raft(&'static str, RaftSettingsError),
    /// A setting for another system is invalid.
    #[error("{0}")]
    Integration(String),
}

impl Settings {
    /// Applies the defaults and validates the options.
    ///
    /// # Errors
    /// [`SettingsError`], which names the option to change.
    pub fn new(options: Options) -> Result<Self, SettingsError> {
        let port = options.port.unwrap_or(DEFAULT_PORT);
        let ip = options.listen.unwrap_or(DEFAULT_LISTEN);
        if !ip.is_loopback() && options.tokens_file.is_none() && options.insecure != Some(true) {
            return Err(SettingsError::Exposed(ip));
        }
        let listen = SocketAddr::new(ip, port);
        // Ignore a second port that equals the first.
        let kv_listen = options.kv_port.filter(|second| *second != port).map(|port| SocketAddr::new(ip, port));
        check_redis_ports(&options, port)?;
        let advertise = match &options.advertise {
            Some(endpoint) => endpoint.0.clone(),
            None if ip.is_unspecified() => return Err(SettingsError::NoAdvertise(ip)),
            None => Address::new(&listen.to_string()).expect("a socket address is a good address"),
        };
        let node_id = match &options.node_id {
            Some(node_id) => node_id.clone(),
            None => default_node_id(port)?,
        };
        let gossip = options.gossip.unwrap_or(true);
        let given = options.seed_node.clone().unwrap_or_default();
        // An explicitly empty seed list also disables discovery.
        let discovery = options.discovery_service.clone().filter(|_| options.seed_node != Some(Vec::new()));
        let discovery = discovery.map(|service| service.with_default_port(port));
        if !gossip && (!given.is_empty() || discovery.is_some()) {
            return Err(SettingsError::SeedsWithoutGossip);
        }
        let seeds = given.into_iter().map(|seed| seed.0).filter(|seed| !is_self(seed, &advertise, listen)).collect();
        Ok(Self {
            data_dir: options.data_dir.clone().unwrap_or_else(|| PathBuf::from("data").join(node_id.as_str())),
            peer_compression: options.peer_compression.unwrap_or_default(),
            storage: options.storage.unwrap_or(StorageKind::Lsm),
            storage_compression: options.storage_compression.unwrap_or_default(),
            response_compression: options.response_compression.unwrap_or(false),
            raft: raft_settings(&options)?,
            integrations: Integrations::new(&options, discovery.as_ref()).map_err(SettingsError::Integration)?,
            durability: options.durability.unwrap_or(Durability::Sync),
            shards: options.shards.unwrap_or_else(default_shards),
            cache_size: cache_size(&options)?,
            client_memory: client_memory(&options)?,
            tls: tls_files(&options, gossip)?,
            initial_nodes: options.initial_nodes.clone().unwrap_or_default(),
            stay_when_left: options.stay_when_left.unwrap_or(false),
            tokens_file: options.tokens_file.clone(),
            peer_secret_file: options.peer_secret_file.clone(),
            pages: PageRights::new(
                options.allow_origin.clone().unwrap_or_default(),
                options.dashboard_write.unwrap_or(false),
            ),
            log_format: options.log_format.unwrap_or(LogFormat::Text),
            log_file: options.log_file.clone(),
            audit_log: options.audit_log.clone(),
            redis_listen: options.redis_port.map(|port| SocketAddr::new(ip, port)),
            redis_eventual_listen: options.redis_eventual_port.map(|port| SocketAddr::new(ip, port)),
            redis_standby_offset: options.redis_standby_offset.unwrap_or(0),
            core: core_config(options)?,
            node_id,
            kv_listen,
            listen,
            advertise,
            seeds,
            discovery,
            gossip,
        })
    }

    /// Returns these settings with the log on standard error.
    #[must_use]
    pub fn without_log_file(&self) -> Self {
        Self { log_file: None, ..self.clone() }
    }

    /// Returns the shares of the client memory.
    pub(crate) const fn memory_shares(&self) -> Shares {
        Shares::of(self.client_memory, self.tls.is_some())
    }
}

fn check_redis_ports(options: &Options, http_port: u16) -> Result<(), SettingsError> {
    let offset = options.redis_standby_offset.unwrap_or(0);
    let mut redis_ports = options.redis_port.into_iter().chain(options.redis_eventual_port);
    if let Some(port) = redis_ports.find(|port| port.checked_add(offset).is_none()) {
        return Err(SettingsError::StandbyPort(port));
    }
    let redis = [options.redis_port, options.redis_eventual_port];
    let standby = redis.map(|port| port.filter(|_| offset > 0).map(|port| port + offset));
    let all = [[Some(http_port), options.kv_port], redis, standby].concat();
    let shared = (2..all.len()).find_map(|index| all[index].filter(|port| all[..index].contains(&Some(*port))));
    shared.map_or(Ok(()), |port| Err(SettingsError::SharedPort(port)))
}

fn raft_settings(options: &Options) -> Result<RaftSettings, SettingsError> {
    let mut raft = RaftSettings::default();
    let or = |given: Option<DurationSetting>, default| given.map_or(default, |duration| duration.0);
    raft.heartbeat_interval = or(options.raft_heartbeat_interval, raft.heartbeat_interval);
    raft.election_timeout = or(options.raft_election_timeout, raft.election_timeout);
    raft.history = or(options.strong_history, raft.history);
    raft.log_bytes = options.raft_log_size.map_or(raft.log_bytes, |size| size.0);
    raft.validate().map(|()| raft).map_err(|error| {
        let flag = match error {
            RaftSettingsError::HeartbeatInterval(_) => "--raft-heartbeat-interval",
            RaftSettingsError::ElectionTimeout(_) => "--raft-election-timeout",
            RaftSettingsError::LogBytes(_) => "--raft-log-size",
            _ => "--strong-history",
        };
        SettingsError::Raft(flag, error)
    })
}

fn client_memory(options: &Options) -> Result<usize, SettingsError> {
    let bytes = options.client_memory.map_or(CLIENT_MEMORY_DEFAULT, |size| size.0);
    if bytes < CLIENT_MEMORY_MIN { Err(SettingsError::ClientMemory(bytes)) } else { Ok(bytes) }
}

fn cache_size(options: &Options) -> Result<CacheSize, SettingsError> {
    match (options.cache_size, memory::limit()) {
        (Some(size), Some(memory)) if size.0 > memory => Err(SettingsError::CacheAboveMemory { given: size.0, memory }),
        (Some(size), _) => CacheSize::new(size.0).ok_or(SettingsError::CacheSize { given: size.0 }),
        (None, memory) => Ok(CacheSize::for_memory(memory.unwrap_or(ASSUMED_MEMORY_BYTES))),
    }
}

/// Returns the number of shards, each of which has an event loop. One core is left for fsyncs, compactions and the
/// control plane. More than 32 shards would gain nothing, because some would still have two of the 64 slices.
fn default_shards() -> u8 {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    u8::try_from((cores - 1).clamp(1, 32)).expect("at most 32")
}

fn tls_files(options: &Options, gossip: bool) -> Result<Option<TlsFiles>, SettingsError> {
    let Options { tls_cert, tls_key, tls_ca, discovery_service, .. } = options.clone();
    if tls_cert.is_none() && tls_key.is_none() && tls_ca.is_none() {
        return Ok(None);
    }
    let certificate = tls_cert.ok_or(SettingsError::TlsIncomplete("--tls-cert"))?;
    let key = tls_key.ok_or(SettingsError::TlsIncomplete("--tls-key"))?;
    if gossip && tls_ca.is_none() {
        return Err(SettingsError::TlsIncomplete("--tls-ca"));
    }
    let service =
        discovery_service.and_then(|service| Origin::of(true, service.dns_address()?)).map(|origin| origin.host);
    Ok(Some(TlsFiles { certificate, key, authority: tls_ca, service }))
}

fn tags(options: &Options) -> Result<BTreeMap<String, String>, SettingsError> {
    let ports = [(REDIS_PORT_TAG, options.redis_port), (REDIS_EVENTUAL_PORT_TAG, options.redis_eventual_port)];
    let ports = ports.into_iter().filter_map(|(name, port)| Some((name.to_owned(), port?.to_string())));
    // An operator's tag takes precedence: clients may reach the port under another number.
    let mut tags: BTreeMap<_, _> = ports.chain(options.tag.clone().unwrap_or_default()).collect();
    if tags.contains_key(Member::REGION_TAG) {
        return Err(SettingsError::RegionTag);
    }
    let region = options.region.as_ref().filter(|region| **region != Region::default());
    tags.extend(region.map(|region| (Member::REGION_TAG.into(), region.to_string())));
    let too_long = |text: &String| text.len() > limits::TAG_BYTES_MAX;
    if tags.len() > limits::TAGS_MAX || tags.iter().any(|(name, value)| too_long(name) || too_long(value)) {
        return Err(SettingsError::Tags);
    }
    Ok(tags)
}

fn core_config(options: Options) -> Result<Config, SettingsError> {
    let (default, tags) = (Config::default(), tags(&options)?);
    let defaults = default.cluster.replication;
    let n = options.replication_factor.unwrap_or_else(|| defaults.n.get());
    let r = options.read_quorum.unwrap_or_else(|| defaults.r.get().min(n));
    let w = options.write_quorum.unwrap_or_else(|| defaults.w.get().min(n));
    let cluster = ClusterConfig {
        name: options.cluster.unwrap_or(default.cluster.name),
        replication: Replication::new(n, r, w)?,
        placement: options.placement.unwrap_or(default.cluster.placement),
        strategies: Strategies::new(options.strategy.unwrap_or_default())?,
    };
    let defaults = default.timing;
    let timing = Timing {
        gossip_interval: options.gossip_interval.map_or(defaults.gossip_interval, |duration| duration.0),
        probe_interval: options.probe_interval.map_or(defaults.probe_interval, |duration| duration.0),
        probe_timeout: options.probe_timeout.map_or(defaults.probe_timeout, |duration| duration.0),
        suspicion_multiplier: options
            .suspicion_multiplier
            .and_then(NonZeroU8::new)
            .unwrap_or(defaults.suspicion_multiplier),
        ..defaults
    };
    timing.validate()?;
    let value_bytes_max = options.max_value_size.map_or(default.value_bytes_max, |size| size.0);
    if value_bytes_max == 0 || value_bytes_max > limits::VALUE_BYTES_MAX {
        return Err(SettingsError::ValueSize { given: value_bytes_max });
    }
    let hints_max = options.hints_max.unwrap_or(default.repair.hints_max);
    Ok(Config {
        cluster,
        zone: options.zone.unwrap_or(default.zone),
        weight: options.weight.and_then(NonZeroU16::new).unwrap_or(default.weight),
        tags,
        timing,
        repair: Repair { hints_max, ..default.repair },
        value_bytes_max,
        optimistic_writes: true,
        trace: Trace::Followed,
        evict_after: options.evict_after.map_or(default.evict_after, |Timeout(duration)| duration),
        #[cfg(feature = "planted")]
        planted: std::env::var("PLANTED_BUG")
            .ok()
            .map(|name| serde_json::from_value(name.into()).expect("PLANTED_BUG names a bug")),
        ..default
    })
}

/// Returns the host name and port, with invalid characters replaced by dashes.
fn default_node_id(port: u16) -> Result<NodeId, SettingsError> {
    let system = rustix::system::uname();
    let host = system.nodename().to_string_lossy();
    let suffix = format!("-{port}");
    let allowed = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-') { c } else { '-' };
    let host: String = host.chars().map(allowed).take(limits::NODE_ID_BYTES_MAX - suffix.len()).collect();
    NodeId::new(&format!("{host}{suffix}")).map_err(|_| SettingsError::NoName)
}

/// Returns true if a seed is this node: it equals the advertised address, or resolves to this host and port. A seed
/// that does not resolve counts as another node, since it may resolve later.
pub(crate) fn is_self(seed: &Address, advertise: &Address, listen: SocketAddr) -> bool {
    if seed == advertise {
        return true;
    }
    let same_port = seed.as_str().rsplit_once(':').is_some_and(|(_, port)| port.parse() == Ok(listen.port()));
    let leads_here = |address: SocketAddr| {
        address.ip() == listen.ip() || listen.ip().is_unspecified() && is_of_this_machine(address.ip())
    };
    same_port && seed.as_str().to_socket_addrs().is_ok_and(|mut found| found.any(leads_here))
}

/// Returns true if a local interface has this address. Binding it would prove nothing: load balancer hosts may bind any
/// address.
fn is_of_this_machine(ip: IpAddr) -> bool {
    let of_interface = |found: SockaddrStorage| {
        let v4 = found.as_sockaddr_in().map(|address| IpAddr::V4(address.ip()));
        v4.or_else(|| found.as_sockaddr_in6().map(|address| IpAddr::V6(address.ip())))
    };
    let has_it = |mut all: InterfaceAddressIterator| all.any(|found| found.address.and_then(of_interface) == Some(ip));
    ip.is_loopback() || getifaddrs().is_ok_and(has_it)
}

#[cfg(test)]
mod tests {
    use super::super::units::{Endpoint, Size};
    use super::*;
    use std::time::Duration;

    fn settings(change: impl FnOnce(&mut Options)) -> Result<Settings, String> {
        let mut options = Options { node_id: Some(NodeId::new("n").expect("good")), ..Options::default() };
        change(&mut options);
        Settings::new(options).map_err(|error| error.to_string())
    }

    fn endpoint(text: &str) -> Endpoint {
        text.parse().expect("an endpoint")
    }

    #[test]
    fn defaults_match_the_documentation() {
        let settings = Settings::new(Options::default()).expect("good");
        assert_eq!(settings.listen.to_string(), "127.0.0.1:8080");
        assert_eq!(settings.advertise.as_str(), "127.0.0.1:8080");
        assert!(settings.node_id.as_str().ends_with("-8080"), "{}", settings.node_id);
        assert_eq!(settings.data_dir, PathBuf::from("data").join(settings.node_id.as_str()));
        assert_eq!((settings.storage, settings.durability), (StorageKind::Lsm, Durability::Sync));
        let expected = Config { trace: Trace::Followed, optimistic_writes: true, ..Config::default() };
        assert_eq!(settings.core, expected, "a server logs outcomes, not every step");
    }

    #[test]
    fn a_non_loopback_address_needs_tokens_or_insecure() {
        let open = |options: &mut Options| options.listen = "0.0.0.0".parse().ok();
        let message = settings(open).expect_err("refused");
        assert!(message.contains("--insecure") && message.contains("--tokens-file"), "{message}");
        let guarded = settings(|options| {
            open(options);
            options.advertise = Some(endpoint("node-1:8080"));
            options.tokens_file = Some("tokens".into());
        });
        assert_eq!(guarded.expect("good").tokens_file, Some("tokens".into()));
        let insecure = |options: &mut Options| {
            open(options);
            options.insecure = Some(true);
        };
        assert!(settings(insecure).expect_err("refused").contains("--advertise"));
        let advertised = settings(|options| {
            insecure(options);
            options.advertise = Some(endpoint("node-1:8080"));
        });
        assert_eq!(advertised.expect("good").advertise.as_str(), "node-1:8080");
    }

    #[test]
    fn a_seed_that_is_the_node_itself_is_left_out() {
        let seeds = ["127.0.0.1:8080", "localhost:8080", "127.0.0.1:8081", "nowhere.invalid:8080", "me:9"];
        let settings = settings(|options| {
            options.advertise = Some(endpoint("me:9"));
            options.seed_node = Some(seeds.map(endpoint).into());
        });
        let left: Vec<_> = settings.expect("good").seeds.iter().map(ToString::to_string).collect();
        assert_eq!(left, ["127.0.0.1:8081", "nowhere.invalid:8080"]);
    }

    #[test]
    fn only_loopback_and_interface_addresses_are_local() {
        // 192.0.2.1 is reserved for documentation, so no host has it.
        for (ip, expected) in [("127.0.0.1", true), ("127.0.0.9", true), ("::1", true), ("192.0.2.1", false)] {
            assert_eq!(is_of_this_machine(ip.parse().expect("an address")), expected, "{ip}");
        }
        let own = getifaddrs().expect("interfaces").filter_map(|found| found.address);
        for address in own.filter_map(|address| address.as_sockaddr_in().map(|address| IpAddr::V4(address.ip()))) {
            assert!(is_of_this_machine(address), "{address}");
        }
    }

    #[test]
    fn the_discovery_service_is_a_seed_unless_seeds_are_disabled() {
        let service = || "dns://localhost:8080".parse().ok();
        let found = settings(|options| options.discovery_service = service()).expect("good");
        assert_eq!(found.discovery, service());
        let without_port = settings(|options| {
            options.discovery_service = "dns://localhost".parse().ok();
            options.port = Some(81);
        });
        assert_eq!(without_port.expect("good").discovery.expect("is set").address().as_str(), "localhost:81");
        let bootstrap = settings(|options| {
            options.discovery_service = service();
            options.seed_node = Some(Vec::new());
        });
        let bootstrap = bootstrap.expect("good");
        assert!(bootstrap.seeds.is_empty() && bootstrap.discovery.is_none());
    }

    #[test]
    fn evict_after_defaults_to_a_day_and_can_be_overridden() {
        let evict_after = |text: Option<&str>| {
            let timeout = text.map(|text| text.parse().expect("good"));
            settings(|options| options.evict_after = timeout).expect("good").core.evict_after
        };
        assert_eq!(evict_after(None), Some(Duration::from_secs(86_400)));
        assert_eq!(evict_after(Some("0s")), Some(Duration::ZERO));
        assert_eq!(evict_after(Some("never")), None);
    }

    #[test]
    fn only_default_quorums_shrink_with_the_replication_factor() {
        let one = settings(|options| options.replication_factor = Some(1)).expect("good");
        let replication = one.core.cluster.replication;
        assert_eq!((replication.n.get(), replication.r.get(), replication.w.get()), (1, 1, 1));
        let explicit = settings(|options| {
            options.replication_factor = Some(1);
            options.write_quorum = Some(2);
        });
        assert!(explicit.expect_err("refused").contains("write quorum 2"));
    }

    #[test]
    fn strategies_are_checked_together() {
        use quorate_core::config::Strategy::{self, Lww, Siblings};
        use quorate_core::id::Key;
        let with = |entries: &[(&str, Strategy)]| {
            let entries = entries.iter().map(|(prefix, strategy)| ((*prefix).to_owned(), *strategy)).collect();
            settings(|options| options.strategy = Some(entries)).map(|settings| settings.core.cluster.strategies)
        };
        let key = |name: &str| Key::new(name).expect("a good key");
        let strategies = with(&[("session/", Lww), ("session/kept/", Siblings)]).expect("good");
        assert_eq!((strategies.of(&key("session/1")), strategies.of(&key("session/kept/1"))), (Lww, Siblings));
        let message = with(&[("a", Lww), ("a", Siblings)]).expect_err("refused");
        assert!(message.contains("two strategies for the prefix \"a\""), "{message}");
    }

    #[test]
    fn tls_needs_all_of_its_files() {
        let with = |certificate: bool, key: bool, authority: bool, gossip: bool| {
            settings(|options| {
                options.tls_cert = certificate.then(|| "cert".into());
                options.tls_key = key.then(|| "key".into());
                options.tls_ca = authority.then(|| "ca".into());
                options.gossip = Some(gossip);
            })
            .map(|settings| settings.tls.is_some())
        };
        assert_eq!(with(false, false, false, true), Ok(false));
        assert_eq!((with(true, true, true, true), with(true, true, false, false)), (Ok(true), Ok(true)));
        assert!(with(true, true, false, true).expect_err("refused").contains("--tls-ca is missing"));
        assert!(with(true, false, true, true).expect_err("refused").contains("--tls-key is missing"));
        assert!(with(false, false, true, true).expect_err("refused").contains("--tls-cert is missing"));
    }

    #[test]
    fn values_out_of_range_are_refused_with_the_range() {
        let size = settings(|options| options.max_value_size = Some(Size(17 << 20)));
        assert!(size.expect_err("refused").contains("16MiB"));
        let cache = settings(|options| options.cache_size = Some(Size(1 << 20)));
        assert!(cache.expect_err("refused").contains("--cache-size must be at least"));
        #[cfg(target_os = "linux")]
        assert!(
            settings(|options| options.cache_size = Some(Size(1 << 60))).expect_err("refused").contains("has only")
        );
        let probe = settings(|options| options.probe_timeout = Some(DurationSetting(Duration::from_secs(2))));
        assert!(probe.expect_err("refused").contains("shorter than the probe interval"));
        let lonely = settings(|options| {
            options.gossip = Some(false);
            options.seed_node = Some(vec![endpoint("a:1")]);
        });
        assert!(lonely.expect_err("refused").contains("--seed-node"));
        let tags = settings(|options| options.tag = Some(vec![("t".into(), "v".repeat(129))]));
        assert!(tags.expect_err("refused").contains("128"));
    }
}
