//! The diagnosis of a cluster: what works for clients, what is wrong, and what to do. The server computes it, and the
//! command line and the dashboard present it.

use serde::{Deserialize, Serialize};

/// The diagnosis of a cluster, from the side of the node that queried its members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Diagnosis {
    /// The cluster's health in one word.
    pub verdict: HealthVerdict,
    /// The state of the nodes and the keys, in a sentence or two.
    pub headline: String,
    /// The alerts: the most severe first, and causes before their consequences.
    pub alerts: Vec<Alert>,
    /// The eventual keys that cannot be read or written in the querying node's region.
    pub eventual_unavailable: Finding,
    /// The eventual keys with an owner that is down, in that region.
    pub eventual_under_replicated: Finding,
    /// Whether the strong keys cannot be read or written.
    pub strong_unavailable: Finding,
    /// Whether a Raft voter is down or missing.
    pub strong_under_replicated: Finding,
    /// True if the members that responded are no majority. The others may be serving requests beyond a partition.
    pub may_be_minority: bool,
}

/// The health of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HealthVerdict {
    /// Nothing needs attention.
    Healthy,
    /// No key is known to be unavailable, but something needs attention.
    Degraded,
    /// Some keys cannot be read or written.
    Unavailable,
}

/// A finding about one kind of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    /// Whether any keys are affected; null if that is unknown.
    pub affected: Option<bool>,
    /// The amount, for people: `0`, a percentage, `all` or `unknown`.
    pub amount: String,
    /// The consequence or the evidence.
    pub detail: String,
}

/// The severity of an alert, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AlertSeverity {
    /// Keys cannot be read or written.
    Outage,
    /// The cluster needs attention.
    Warning,
    /// Normal operation that an operator should know about.
    Notice,
}

impl AlertSeverity {
    /// Returns its name.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Outage => "outage",
            Self::Warning => "warning",
            Self::Notice => "notice",
        }
    }
}

/// A condition that an operator should know about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Alert {
    /// Its kind, such as `dead`, `eventual_keys` or the code of a warning. Later releases may add codes.
    pub code: String,
    /// Its severity.
    pub severity: AlertSeverity,
    /// What is wrong, as a sentence without a full stop.
    pub title: String,
    /// What it affects.
    pub detail: String,
    /// The commands to run, the safest first.
    pub steps: Vec<AlertStep>,
}

/// A command, and when or why to run it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AlertStep {
    /// The words before the command.
    pub purpose: String,
    /// The command, without its operands and its endpoint.
    pub command: String,
    /// Its operands, not quoted.
    pub operands: Vec<String>,
    /// The address of the node to run it against; null if any node will do.
    pub address: Option<String>,
}

impl AlertStep {
    /// Returns the command line for a shell that reaches the cluster at `endpoint`. Operands are quoted, and never taken
    /// for flags.
    #[must_use]
    pub fn command_line(&self, endpoint: &str) -> String {
        let Self { command, operands, address, .. } = self;
        if !command.starts_with("quorate ") {
            return command.clone();
        }
        let scheme = if endpoint.starts_with("https://") { "https://" } else { "" };
        let endpoint =
            quoted(&address.as_ref().map_or_else(|| endpoint.into(), |address| format!("{scheme}{address}")));
        let words: String = operands.iter().flat_map(|operand| [" ".into(), quoted(operand)]).collect();
        if operands.iter().any(|operand| operand.starts_with('-')) {
            format!("{command} --endpoint {endpoint} --{words}")
        } else {
            format!("{command}{words} --endpoint {endpoint}")
        }
    }
}

/// Quotes a word for a shell. The result has no control characters.
#[must_use]
pub fn quoted(word: &str) -> String {
    if word.contains(char::is_control) {
        let escaped = |byte: u8| match byte {
            b'\'' | b'\\' => format!("\\{}", char::from(byte)),
            b' '..=b'~' => char::from(byte).into(),
            _ => format!("\\x{byte:02x}"),
        };
        return format!("$'{}'", word.bytes().map(escaped).collect::<String>());
    }
    let is_plain =
        !word.is_empty() && word.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-:/,".contains(letter));
    if is_plain { word.into() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
