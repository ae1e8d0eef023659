//! Parsing and validation of the option objects from JavaScript. Errors name the invalid input and the valid range.

use std::ops::RangeInclusive;
use std::time::Duration;

use quorate_core::config::{Placement, Replication};
use quorate_core::limits::TTL_S_MAX;
use quorate_core::transaction::{KeyRange, ReadConsistency, Revision, StrongQuery};
use quorate_sim::{CrashEffect, Network, Setting};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

/// Maximum number of nodes in a cluster.
const NODES_MAX: u8 = 64;
/// Maximum latency, in milliseconds.
const LATENCY_MS_MAX: f64 = 60_000.0;
/// The largest integer that a JavaScript number represents exactly.
pub(crate) const SAFE_INTEGER_MAX: i64 = (1 << 53) - 1;
/// The default name of a client.
pub(crate) const CLIENT: &str = "client";

/// An options object in which every field has a default.
pub(crate) trait Options: DeserializeOwned + Default {
    /// The object's name in error messages.
    const WHAT: &'static str;
    /// The valid option names.
    const NAMES: &'static [&'static str];
}

/// Rejects unknown option names, because a typo would otherwise be silently ignored.
pub(crate) fn check_names<T: Options>(names: &[String]) -> Result<(), String> {
    match names.iter().find(|name| !T::NAMES.contains(&name.as_str())) {
        Some(name) => Err(format!("{} have no {name:?}; there are {}", T::WHAT, T::NAMES.join(", "))),
        None => Ok(()),
    }
}

/// Reads an explicit undefined or null as an invalid number. Otherwise a revision taken from a failed response would
/// turn a compare-and-swap into an unconditional write.
fn required<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    Ok(Option::deserialize(deserializer)?.or(Some(f64::NAN)))
}

/// Options for a new cluster.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct NewCluster {
    nodes: Option<f64>,
    seed: Option<u64>,
    n: Option<u8>,
    r: Option<u8>,
    w: Option<u8>,
    placement: Option<String>,
    network: Option<NetworkOptions>,
    strict: bool,
    strong: bool,
}

impl Options for NewCluster {
    const WHAT: &'static str = "the options of a cluster";
    const NAMES: &'static [&'static str] =
        &["nodes", "seed", "n", "r", "w", "placement", "network", "strict", "strong"];
}

/// Options that apply to all links.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
struct NetworkOptions {
    latency_min_ms: Option<f64>,
    latency_max_ms: Option<f64>,
    loss: f64,
}

impl NewCluster {
    /// Validates the options and converts them to a simulator setting.
    pub(crate) fn setting(&self) -> Result<Setting, String> {
        let default = Setting::sandbox().with_optimistic_writes();
        let nodes = match self.nodes {
            None => default.nodes,
            Some(nodes) => (1..=NODES_MAX)
                .find(|count| f64::from(*count) == nodes)
                .ok_or_else(|| format!("nodes must be a whole number from 1 to {NODES_MAX}, not {nodes}"))?,
        };
        let (n, r, w) = (default.replication.n.get(), default.replication.r.get(), default.replication.w.get());
        let replication = Replication::new(self.n.unwrap_or(n), self.r.unwrap_or(r), self.w.unwrap_or(w));
        let placement = match &self.placement {
            Some(text) => text.parse::<Placement>().map_err(|error| error.to_string())?,
            None => default.placement,
        };
        Ok(Setting {
            nodes,
            seed: self.seed.unwrap_or(default.seed),
            replication: replication.map_err(|error| error.to_string())?,
            placement,
            network: self.network.unwrap_or_default().network()?,
            strict: self.strict,
            strong: self.strong,
            ..default
        })
    }
}

impl NetworkOptions {
    fn network(self) -> Result<Network, String> {
        let default = Network::default();
        let duration = |given: Option<f64>, default: Duration| match given {
            None => Ok(default),
            Some(ms) if (0.0..=LATENCY_MS_MAX).contains(&ms) => Ok(Duration::from_secs_f64(ms / 1_000.0)),
            Some(ms) => Err(format!("a latency must be 0 to {LATENCY_MS_MAX} milliseconds, not {ms}")),
        };
        let latency_min = duration(self.latency_min_ms, default.latency_min)?;
        let latency_max = duration(self.latency_max_ms, default.latency_max.max(latency_min))?;
        if latency_min > latency_max {
            return Err("latency_min_ms must not be above latency_max_ms".into());
        }
        Ok(Network { latency_min, latency_max, loss_per_million: per_million(self.loss)?, ..default })
    }
}

/// Options of a client request.
#[derive(Debug, Deserialize)]
#[serde(default)]
pub(crate) struct RequestOptions {
    /// The client's name.
    pub(crate) client: String,
    /// If true, a write uses this client's last context for the key, and so replaces exactly the versions it has seen.
    pub(crate) informed: bool,
    /// Read quorum.
    pub(crate) r: Option<u8>,
    /// Write quorum.
    pub(crate) w: Option<u8>,
    /// If true, only owners count towards the quorum.
    pub(crate) strict: bool,
    /// TTL of the written value, in seconds.
    pub(crate) ttl_s: Option<f64>,
}

impl Default for RequestOptions {
    fn default() -> Self {
        Self { client: CLIENT.into(), informed: false, r: None, w: None, strict: false, ttl_s: None }
    }
}

impl Options for RequestOptions {
    const WHAT: &'static str = "the options of a request";
    const NAMES: &'static [&'static str] = &["client", "informed", "r", "w", "strict", "ttl_s"];
}

/// Options of a listing of eventual keys.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ListOptions {
    pub(crate) prefix: Option<String>,
    pub(crate) values: bool,
}

impl Options for ListOptions {
    const WHAT: &'static str = "the options of list";
    const NAMES: &'static [&'static str] = &["prefix", "values"];
}

/// Options of a transaction.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ClientOptions {
    pub(crate) client: Option<String>,
}

impl Options for ClientOptions {
    const WHAT: &'static str = "the options of strongTransaction";
    const NAMES: &'static [&'static str] = &["client"];
}

/// Options of a read of a strong key.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct StrongGetOptions {
    pub(crate) client: Option<String>,
    pub(crate) at: Option<f64>,
    pub(crate) stale: bool,
}

impl Options for StrongGetOptions {
    const WHAT: &'static str = "the options of strongGet";
    const NAMES: &'static [&'static str] = &["client", "at", "stale"];
}

/// Options of a write of a strong key.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct StrongPutOptions {
    pub(crate) client: Option<String>,
    #[serde(deserialize_with = "required")]
    pub(crate) if_revision: Option<f64>,
    pub(crate) ttl_s: Option<f64>,
}

impl Options for StrongPutOptions {
    const WHAT: &'static str = "the options of strongPut";
    const NAMES: &'static [&'static str] = &["client", "if_revision", "ttl_s"];
}

/// Options of a delete of a strong key.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct StrongDeleteOptions {
    pub(crate) client: Option<String>,
    #[serde(deserialize_with = "required")]
    pub(crate) if_revision: Option<f64>,
}

impl Options for StrongDeleteOptions {
    const WHAT: &'static str = "the options of strongDelete";
    const NAMES: &'static [&'static str] = &["client", "if_revision"];
}

/// Options of a watch.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct WatchOptions {
    pub(crate) client: Option<String>,
    pub(crate) prefix: Option<String>,
    pub(crate) since: Option<f64>,
}

impl Options for WatchOptions {
    const WHAT: &'static str = "the options of strongWatch";
    const NAMES: &'static [&'static str] = &["client", "prefix", "since"];
}

/// Options of a listing of strong keys.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct StrongListOptions {
    pub(crate) client: Option<String>,
    prefix: Option<String>,
    from: Option<String>,
    limit: Option<f64>,
    at: Option<f64>,
    stale: bool,
}

impl Options for StrongListOptions {
    const WHAT: &'static str = "the options of strongList";
    const NAMES: &'static [&'static str] = &["client", "prefix", "from", "limit", "at", "stale"];
}

impl StrongListOptions {
    /// Validates the options and converts them to a request. The limit and its default are those of the HTTP API.
    pub(crate) fn query(&self) -> Result<StrongQuery, String> {
        let range = KeyRange::with_prefix(self.prefix.clone().unwrap_or_default().into());
        let range = KeyRange { from: range.from.max(self.from.clone().unwrap_or_default().into()), to: range.to };
        let limit = whole("limit", self.limit.unwrap_or(1_000.0), 1..=10_000)?;
        Ok(StrongQuery::List { range, at: moment(self.at, self.stale)?, limit: limit.try_into().unwrap_or(u32::MAX) })
    }
}

/// Options of a crash.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct CrashOptions {
    /// The effect on the node's disk.
    pub(crate) disk: CrashEffect,
}

impl Options for CrashOptions {
    const WHAT: &'static str = "the options of a crash";
    const NAMES: &'static [&'static str] = &["disk"];
}

/// Options of a link.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct LinkOptions {
    /// If true, all messages are dropped.
    pub(crate) down: bool,
    /// Fraction of messages that are lost.
    pub(crate) loss: f64,
    /// Additional latency, in milliseconds.
    pub(crate) latency: f64,
}

impl Options for LinkOptions {
    const WHAT: &'static str = "the options of a link";
    const NAMES: &'static [&'static str] = &["down", "loss", "latency"];
}

/// Validates an additional latency, given in milliseconds.
pub(crate) fn latency(ms: f64) -> Result<Duration, String> {
    if !(0.0..=LATENCY_MS_MAX).contains(&ms) {
        return Err(format!("latency must be 0 to {LATENCY_MS_MAX} milliseconds, not {ms}"));
    }
    Ok(Duration::from_secs_f64(ms / 1_000.0))
}

/// Validates a TTL, which must be whole seconds.
pub(crate) fn ttl(ttl_s: Option<f64>, is_write: bool) -> Result<Option<u64>, String> {
    let Some(given) = ttl_s else { return Ok(None) };
    if !is_write {
        return Err("ttl_s is for put and changes: a get or delete writes no value that could expire".into());
    }
    Ok(Some(whole("ttl_s", given, 1..=TTL_S_MAX.cast_signed())?.unsigned_abs()))
}

/// Validates the amount of an increment.
pub(crate) fn amount(given: f64) -> Result<i64, String> {
    whole("the amount", given, -SAFE_INTEGER_MAX..=SAFE_INTEGER_MAX)
}

/// Validates a revision.
pub(crate) fn revision(name: &str, given: f64) -> Result<Revision, String> {
    Ok(Revision(whole(name, given, 0..=SAFE_INTEGER_MAX)?.unsigned_abs()))
}

/// Returns the point in time at which strong keys are read.
pub(crate) fn moment(at: Option<f64>, stale: bool) -> Result<ReadConsistency, String> {
    match (at, stale) {
        (None, false) => Ok(ReadConsistency::Now),
        (None, true) => Ok(ReadConsistency::Stale),
        (Some(at), false) => revision("at", at).map(ReadConsistency::At),
        (Some(_), true) => Err("at and stale cannot be combined: pass only one".into()),
    }
}

/// Validates a whole number.
pub(crate) fn whole(name: &str, given: f64, range: RangeInclusive<i64>) -> Result<i64, String> {
    #[expect(clippy::cast_possible_truncation, reason = "the cast saturates, and the range is checked")]
    let number = given as i64;
    if given.fract() != 0.0 || !range.contains(&number) {
        return Err(format!("{name} must be a whole number from {} to {}, not {given}", range.start(), range.end()));
    }
    Ok(number)
}

/// Converts a fraction from 0 to 1 to parts per million.
pub(crate) fn per_million(fraction: f64) -> Result<u32, String> {
    if !(0.0..=1.0).contains(&fraction) {
        return Err(format!("loss is the fraction of messages lost, 0 to 1, not {fraction}"));
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "from 0 to a million")]
    let rounded = (fraction * 1_000_000.0).round() as u32;
    Ok(rounded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_default_to_the_sandbox_setting_and_can_be_overridden() {
        assert_eq!(NewCluster::default().setting(), Ok(Setting::sandbox().with_optimistic_writes()));
        let chosen = NewCluster { nodes: Some(7.0), seed: Some(9), r: Some(1), ..NewCluster::default() };
        let setting = chosen.setting().expect("in range");
        assert_eq!((setting.nodes, setting.seed, setting.replication.r.get()), (7, 9, 1));
    }

    #[test]
    fn errors_name_the_invalid_input_and_the_valid_range() {
        let network = |latency_min_ms, latency_max_ms, loss| NewCluster {
            network: Some(NetworkOptions { latency_min_ms, latency_max_ms, loss }),
            ..NewCluster::default()
        };
        for (options, part) in [
            (NewCluster { nodes: Some(65.0), ..NewCluster::default() }, "from 1 to 64, not 65"),
            (NewCluster { nodes: Some(2.5), ..NewCluster::default() }, "not 2.5"),
            (NewCluster { w: Some(4), ..NewCluster::default() }, "quorums must be 1 to the replication factor"),
            (NewCluster { placement: Some("slices".into()), ..NewCluster::default() }, "tokens:150"),
            (network(Some(9.0), Some(2.0), 0.0), "must not be above"),
            (network(Some(-1.0), None, 0.0), "0 to 60000 milliseconds"),
            (network(None, None, f64::NAN), "0 to 1"),
        ] {
            let error = options.setting().expect_err(part);
            assert!(error.contains(part), "{error}");
        }
        let error = check_names::<LinkOptions>(&["delay".into()]).expect_err("there is no such option");
        assert_eq!(error, "the options of a link have no \"delay\"; there are down, loss, latency");
    }

    #[test]
    fn ttl_is_whole_seconds_and_only_valid_for_put() {
        assert_eq!((ttl(None, false), ttl(Some(10.0), true)), (Ok(None), Ok(Some(10))));
        for given in [0.0, 0.5, -1.0, 315_360_001.0, f64::NAN, f64::INFINITY] {
            assert!(ttl(Some(given), true).expect_err("out of range").contains("from 1 to 315360000"), "{given}");
        }
        assert!(ttl(Some(10.0), false).expect_err("a get").contains("is for put"));
    }

    #[test]
    fn link_latency_must_be_in_range() {
        assert_eq!(latency(1.5), Ok(Duration::from_micros(1_500)));
        assert!(latency(-1.0).is_err() && latency(f64::NAN).is_err() && latency(60_001.0).is_err());
    }

    #[test]
    fn fractions_convert_to_parts_per_million() {
        for (fraction, expected) in
            [(0.0, Some(0)), (0.3, Some(300_000)), (1.0, Some(1_000_000)), (1.1, None), (-0.1, None)]
        {
            assert_eq!(per_million(fraction).ok(), expected, "{fraction}");
        }
    }
}
