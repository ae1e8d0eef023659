//! Configuration types and their validation.

use core::fmt;
use core::num::{NonZeroU8, NonZeroU16};
use core::str::FromStr;
use core::time::Duration;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::cluster_version::ClusterVersion;
use crate::id::{ClusterName, Key, Zone};
use crate::limits;
use crate::planted::Planted;

/// The replication factor and quorum sizes. They are cluster-wide: set at bootstrap, and changed through the layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Replication {
    /// Replicas of each key (N).
    pub n: NonZeroU8,
    /// Responses that a read waits for (R).
    pub r: NonZeroU8,
    /// Durable acknowledgements that a write waits for (W).
    pub w: NonZeroU8,
}

/// The reason why a configuration is invalid. No state changes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// N, R or W is out of range.
    #[error(
        "replication factor {n}, read quorum {r}, write quorum {w}: quorums must be 1 to the replication factor, which must be 1 to {}",
        limits::REPLICATION_MAX
    )]
    Replication {
        /// N.
        n: u8,
        /// R.
        r: u8,
        /// W.
        w: u8,
    },
    /// The placement cannot be parsed.
    #[error(
        "placement {found:?}: it must be tokens:K with K from 1 to 1024, for example tokens:150, or partitions:K with K a power \
         of two from 1 to {}, for example partitions:64",
        limits::PARTITIONS_MAX
    )]
    Placement {
        /// The input text.
        found: String,
    },
    /// There are too many strategies.
    #[error("strategies for more than {} prefixes", limits::STRATEGIES_MAX)]
    StrategyCount,
    /// A prefix is longer than any key.
    #[error("a strategy for a prefix of {length} bytes: no key is longer than {}", limits::KEY_BYTES_MAX)]
    StrategyPrefix {
        /// The prefix length in bytes.
        length: usize,
    },
    /// One prefix has two strategies.
    #[error("two strategies for the prefix {prefix:?}: specify only one")]
    StrategyTwice {
        /// The prefix.
        prefix: String,
    },
    /// A probe would time out after the next one starts.
    #[error(
        "the probe timeout ({timeout:?}) must be shorter than the probe interval ({interval:?}), and both above zero"
    )]
    Probe {
        /// The probe timeout.
        timeout: Duration,
        /// The probe interval.
        interval: Duration,
    },
}

impl Replication {
    /// Validates N, R and W against each other.
    ///
    /// # Errors
    /// Returns [`ConfigError::Replication`] if one of them is out of range.
    pub fn new(n: u8, r: u8, w: u8) -> Result<Self, ConfigError> {
        let error = ConfigError::Replication { n, r, w };
        match (NonZeroU8::new(n), NonZeroU8::new(r), NonZeroU8::new(w)) {
            (Some(n), Some(r), Some(w)) if n.get() <= limits::REPLICATION_MAX && r <= n && w <= n => {
                Ok(Self { n, r, w })
            }
            _ => Err(error),
        }
    }

    /// Returns `true` if every read quorum intersects every write quorum: R + W > N.
    #[must_use]
    pub const fn quorums_overlap(self) -> bool {
        self.r.get().saturating_add(self.w.get()) > self.n.get()
    }

    /// Returns the numbers in effect with this many owners: none exceeds it.
    #[must_use]
    pub fn among(self, owners: usize) -> Self {
        let most = NonZeroU8::new(u8::try_from(owners).unwrap_or(u8::MAX)).unwrap_or(NonZeroU8::MIN);
        Self { n: self.n.min(most), r: self.r.min(most), w: self.w.min(most) }
    }

    pub(crate) fn is_valid(self) -> bool {
        Self::new(self.n.get(), self.r.get(), self.w.get()).is_ok()
    }
}

impl fmt::Display for Replication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "N={} R={} W={}", self.n, self.r, self.w)
    }
}

impl Default for Replication {
    /// Returns N = 3, R = 2, W = 2.
    fn default() -> Self {
        Self::new(3, 2, 2).expect("3, 2, 2 is in range")
    }
}

/// The scheme that divides the ring among its owners.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Placement {
    /// Virtual nodes: each node has this many tokens per unit of weight.
    Tokens(NonZeroU16),
    /// This many equal partitions, a power of two up to `limits::PARTITIONS_MAX`. They are assigned evenly, each
    /// across as many zones as possible, and with little movement when the nodes change.
    Partitions(NonZeroU16),
}

impl Default for Placement {
    fn default() -> Self {
        Self::Tokens(NonZeroU16::new(150).expect("150 is above zero"))
    }
}

impl FromStr for Placement {
    type Err = ConfigError;

    fn from_str(text: &str) -> Result<Self, ConfigError> {
        let (kind, count) = text.split_once(':').unwrap_or_default();
        match (kind, count.parse::<NonZeroU16>()) {
            ("tokens", Ok(count)) if count.get() <= 1_024 => Ok(Self::Tokens(count)),
            ("partitions", Ok(count)) if count.is_power_of_two() && count.get() <= limits::PARTITIONS_MAX => {
                Ok(Self::Partitions(count))
            }
            _ => Err(ConfigError::Placement { found: text.into() }),
        }
    }
}

impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tokens(count) => write!(f, "tokens:{count}"),
            Self::Partitions(count) => write!(f, "partitions:{count}"),
        }
    }
}

impl TryFrom<String> for Placement {
    type Error = ConfigError;

    fn try_from(text: String) -> Result<Self, ConfigError> {
        text.parse()
    }
}

impl From<Placement> for String {
    fn from(placement: Placement) -> Self {
        alloc::format!("{placement}")
    }
}

/// The conflict resolution strategy for concurrent writes to a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Strategy {
    /// All concurrent writes are kept as siblings until a client that has seen them replaces them.
    #[default]
    Siblings,
    /// Last writer wins: a read returns the newest version by hybrid logical clock, and the next write replaces all of
    /// them.
    ///
    /// **Lossy.** Of two concurrent writes, one is acknowledged but never read. The coordinators' clocks decide which:
    /// a clock that is a second fast wins over concurrent writes up to a second later. A coordinator adopts timestamps
    /// that are at most `limits::CLOCK_DRIFT_MAX` ahead of its own clock. A timestamp further ahead comes from a
    /// faulty clock, and no node adopts it. It still wins over concurrent writes, but not over later ones, because
    /// every write first reads the key and replaces what it finds regardless of timestamps.
    Lww,
}

impl Strategy {
    /// Returns the strategy's name in the configuration.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Siblings => "siblings",
            Self::Lww => "lww",
        }
    }
}

/// Conflict resolution strategies by key prefix. The longest matching prefix wins, and the default is
/// [`Strategy::Siblings`]. The form is canonical: two values that agree on every key are equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "Vec<(String, Strategy)>", into = "Vec<(String, Strategy)>")]
pub struct Strategies(BTreeMap<String, Strategy>);

impl Strategies {
    /// Builds the table from entries in any order. The empty prefix matches all keys.
    ///
    /// # Errors
    /// Returns [`ConfigError`] if there are more than [`limits::STRATEGIES_MAX`] prefixes, a prefix is longer than any
    /// key, or a prefix has two different strategies.
    pub fn new(entries: impl IntoIterator<Item = (String, Strategy)>) -> Result<Self, ConfigError> {
        let mut given: BTreeMap<String, Strategy> = BTreeMap::new();
        for (prefix, strategy) in entries {
            if prefix.len() > limits::KEY_BYTES_MAX {
                return Err(ConfigError::StrategyPrefix { length: prefix.len() });
            }
            if given.get(&prefix).is_some_and(|before| *before != strategy) {
                return Err(ConfigError::StrategyTwice { prefix });
            }
            given.insert(prefix, strategy);
            if given.len() > limits::STRATEGIES_MAX {
                return Err(ConfigError::StrategyCount);
            }
        }
        // A prefix sorts before its extensions, so the entries kept so far show whether the next one is redundant.
        let mut kept = Self::default();
        for (prefix, strategy) in given {
            if kept.of_text(&prefix) != strategy {
                kept.0.insert(prefix, strategy);
            }
        }
        Ok(kept)
    }

    /// Returns a copy with the strategy of one prefix changed. Longer prefixes in the table keep theirs.
    ///
    /// # Errors
    /// Fails like [`Self::new`].
    pub(crate) fn with(&self, prefix: &str, strategy: Strategy) -> Result<Self, ConfigError> {
        let others = self.0.iter().filter(|(other, _)| *other != prefix);
        let others = others.map(|(other, strategy)| (other.clone(), *strategy));
        Self::new(others.chain([(String::from(prefix), strategy)]))
    }

    /// Returns the prefixes and their strategies, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Strategy)> {
        self.0.iter().map(|(prefix, strategy)| (prefix.as_str(), *strategy))
    }

    /// Returns the strategy for a key.
    #[must_use]
    pub fn of(&self, key: &Key) -> Strategy {
        if self.0.is_empty() { Strategy::default() } else { self.of_text(key.as_str()) }
    }

    fn of_text(&self, text: &str) -> Strategy {
        let matching = self.0.iter().filter(|(prefix, _)| text.starts_with(prefix.as_str()));
        matching.max_by_key(|(prefix, _)| prefix.len()).map(|(_, strategy)| *strategy).unwrap_or_default()
    }
}

impl fmt::Display for Strategies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("=")?;
        f.write_str(self.of_text("").as_str())?;
        for (prefix, strategy) in self.0.iter().filter(|(prefix, _)| !prefix.is_empty()) {
            write!(f, ",{prefix}={}", strategy.as_str())?;
        }
        Ok(())
    }
}

impl TryFrom<Vec<(String, Strategy)>> for Strategies {
    type Error = ConfigError;

    fn try_from(entries: Vec<(String, Strategy)>) -> Result<Self, ConfigError> {
        Self::new(entries)
    }
}

impl From<Strategies> for Vec<(String, Strategy)> {
    fn from(strategies: Strategies) -> Self {
        strategies.0.into_iter().collect()
    }
}

/// The settings that must be equal on all nodes of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterConfig {
    /// The cluster's name.
    pub name: ClusterName,
    /// The replication factor and quorums.
    pub replication: Replication,
    /// The division of the ring.
    pub placement: Placement,
    /// The conflict resolution strategies.
    pub strategies: Strategies,
}

impl Default for ClusterConfig {
    fn default() -> Self {
        Self {
            name: ClusterName::new("quorate").expect("a good name"),
            replication: Replication::default(),
            placement: Placement::default(),
            strategies: Strategies::default(),
        }
    }
}

/// The timing of gossip and failure detection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// The interval between gossip rounds. Defaults to 200 ms.
    pub gossip_interval: Duration,
    /// The interval between probes. Defaults to 600 ms.
    pub probe_interval: Duration,
    /// The timeout of a direct probe, after which indirect probes are sent. Defaults to 300 ms.
    pub probe_timeout: Duration,
    /// The minimum suspicion timeout for up to a hundred members, in probe intervals. Defaults to 6.
    pub suspicion_multiplier: NonZeroU8,
    /// Transmissions of a gossip update, as a multiple of the logarithm of the cluster size. Defaults to 6.
    pub retransmit_multiplier: NonZeroU8,
    /// The interval between full member list syncs with a random member. Defaults to 30 s.
    pub push_pull_interval: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            gossip_interval: Duration::from_millis(200),
            probe_interval: Duration::from_millis(600),
            probe_timeout: Duration::from_millis(300),
            suspicion_multiplier: NonZeroU8::new(6).expect("above zero"),
            retransmit_multiplier: NonZeroU8::new(6).expect("above zero"),
            push_pull_interval: Duration::from_secs(30),
        }
    }
}

impl Timing {
    /// Checks the durations against each other.
    ///
    /// # Errors
    /// Returns [`ConfigError::Probe`] if a duration is zero or the probe timeout is not shorter than the probe
    /// interval.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.probe_timeout.is_zero() || self.probe_timeout >= self.probe_interval || self.gossip_interval.is_zero() {
            return Err(ConfigError::Probe { timeout: self.probe_timeout, interval: self.probe_interval });
        }
        Ok(())
    }
}

/// Intervals and limits of background repair. The limits keep repair from starving client requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repair {
    /// The interval between hinted handoff attempts for a member. Defaults to 1 s.
    pub hint_interval: Duration,
    /// The maximum number of hints per shard and member. Further hints are rejected and do not count as votes. Defaults
    /// to 100,000.
    pub hints_max: u32,
    /// The interval between anti-entropy rounds for a slice. Defaults to 30 s.
    pub exchange_interval: Duration,
    /// The interval between tombstone garbage collection attempts for a slice. Defaults to 60 s.
    pub collect_interval: Duration,
    /// The age at which a tombstone makes its store request a GC watermark above it. A younger one is removed too, if a
    /// watermark that was requested for another key covers it. Must exceed the duration of any request. Defaults to
    /// 10 min.
    pub collect_after: Duration,
    /// The retention of an idempotency key after its write is superseded. Defaults to 10 min.
    pub request_memory: Duration,
}

impl Repair {
    /// Returns the pause between two pages of a scrub. A million small objects take half a day.
    pub(crate) fn scrub_interval(&self) -> Duration {
        self.exchange_interval / 4
    }
}

impl Default for Repair {
    fn default() -> Self {
        Self {
            hint_interval: Duration::from_secs(1),
            hints_max: 100_000,
            exchange_interval: Duration::from_secs(30),
            collect_interval: Duration::from_secs(60),
            collect_after: Duration::from_secs(600),
            request_memory: Duration::from_secs(600),
        }
    }
}

/// The level of trace events that a state machine emits. It does not affect behaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Trace {
    /// No events.
    Off,
    /// Outcomes only, which are enough to check a run.
    Outcomes,
    /// Outcomes, which a server logs, plus every step of sampled (followed) operations. These are local operations, at
    /// the rate set by [`crate::node::Node::follow_events`] and [`crate::shard::Shard::follow_events`], and operations
    /// that another node has sampled and in which this node takes part. Messages of unsampled operations carry no event
    /// id.
    Followed,
    /// Every step, including each message and each vote. The web UI draws these.
    Steps,
}

/// The default of [`Config::busy_from`].
pub const BUSY_FROM: u32 = 2;

/// The startup configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config {
    /// The cluster-wide settings.
    pub cluster: ClusterConfig,
    /// Failure domain. Defaults to `default`.
    pub zone: Zone,
    /// Share of the ring, relative to the others. Defaults to 1.
    pub weight: NonZeroU16,
    /// Labels for operators and for selecting the recipients of queries.
    pub tags: BTreeMap<String, String>,
    /// Membership timing.
    pub timing: Timing,
    /// Background repair.
    pub repair: Repair,
    /// The request timeout if the client sets none. Defaults to 5 s.
    pub request_timeout: Duration,
    /// The time that a response waits after the write quorum, so that it can list the remaining replicas, if they have
    /// recently been that fast. Defaults to 1 ms.
    pub linger: Duration,
    /// The number of in-flight requests per shard above which the node saves work: reads contact only as many owners as
    /// they need, and responses do not wait to list slower replicas. Defaults to 2.
    pub busy_from: u32,
    /// True if a write without a context is proposed without a read where that is safe, which usually saves a round
    /// trip. Off by default; the server turns it on.
    pub optimistic_writes: bool,
    /// The time for which startup waits for unresponsive members that are not considered dead, once one member has
    /// confirmed the store. Defaults to 2 s.
    pub confirm_timeout: Duration,
    /// Largest value accepted, in bytes. Defaults to 1 MiB.
    pub value_bytes_max: usize,
    /// The trace events to emit. Defaults to all.
    pub trace: Trace,
    /// The time after which a dead owner is evicted from the layout; `None` disables eviction. Defaults to a day.
    pub evict_after: Option<Duration>,
    /// The delay from the last node upgrade until the cluster version is raised automatically; `None` disables that.
    /// Defaults to a day, during which a rollback to the previous release is possible.
    pub raise_after: Option<Duration>,
    /// Set if the cluster bootstraps a Raft group for strong keys once its cluster version allows it. Defaults to true;
    /// only simulations disable it.
    pub strong_keys: bool,
    /// The highest cluster version that this binary supports. Defaults to the newest; only the simulator emulates older
    /// releases.
    #[serde(rename = "speaks")]
    pub max_version: ClusterVersion,
    /// A deliberately injected bug. Defaults to none.
    #[cfg(feature = "planted")]
    pub planted: Option<crate::planted::PlantedBug>,
}

impl Config {
    /// Returns the planted bug, if any.
    pub(crate) const fn planted_bug(&self) -> Planted {
        #[cfg(feature = "planted")]
        return Planted(self.planted);
        #[cfg(not(feature = "planted"))]
        return Planted();
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            cluster: ClusterConfig::default(),
            zone: Zone::new("default").expect("a good name"),
            weight: NonZeroU16::MIN,
            tags: BTreeMap::new(),
            timing: Timing::default(),
            repair: Repair::default(),
            request_timeout: Duration::from_secs(5),
            linger: Duration::from_millis(1),
            busy_from: BUSY_FROM,
            optimistic_writes: false,
            confirm_timeout: Duration::from_secs(2),
            value_bytes_max: limits::VALUE_BYTES_DEFAULT,
            trace: Trace::Steps,
            evict_after: Some(Duration::from_secs(24 * 60 * 60)),
            raise_after: Some(Duration::from_secs(24 * 60 * 60)),
            strong_keys: true,
            max_version: ClusterVersion::NEWEST,
            #[cfg(feature = "planted")]
            planted: None,
        }
    }
}
