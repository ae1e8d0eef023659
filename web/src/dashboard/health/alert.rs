//! An alert: what is wrong, what it affects, and the commands to run next.

use crate::dashboard::route::Route;

/// The severity of an alert, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    /// Keys cannot be read or written.
    Outage,
    /// The cluster needs attention.
    Warning,
    /// Normal operation that an operator should know about.
    Notice,
}

/// An alert.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Alert {
    /// Its severity.
    pub(crate) severity: Severity,
    /// What is wrong, as a sentence without a full stop.
    pub(crate) title: String,
    /// What it affects.
    pub(crate) detail: String,
    /// The commands to run, in order.
    pub(crate) steps: Vec<Step>,
    /// Pages with more, each with the text of its link.
    pub(crate) links: Vec<(String, Route)>,
}

/// A command, and when or why to run it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    /// The words before the command.
    pub(crate) purpose: String,
    /// The command line.
    pub(crate) command: String,
}

impl Alert {
    pub(super) fn new(severity: Severity, title: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { severity, title: title.into(), detail: detail.into(), steps: Vec::new(), links: Vec::new() }
    }

    pub(super) fn step(mut self, purpose: impl Into<String>, command: impl Into<String>) -> Self {
        self.steps.push(Step { purpose: purpose.into(), command: command.into() });
        self
    }

    pub(super) fn link(mut self, text: impl Into<String>, route: Route) -> Self {
        self.links.push((text.into(), route));
        self
    }
}

/// Builds `quorate` commands for one endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cli {
    endpoint: String,
}

impl Cli {
    /// Addresses the node at the base URL that the browser uses, which the operator's shell can reach too.
    #[must_use]
    pub(crate) fn new(base: &str) -> Self {
        let base = base.trim_end_matches('/');
        let has_port = base.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let (endpoint, port) = base.strip_prefix("http://").map_or((base, 443), |address| (address, 80));
        Self { endpoint: if has_port { endpoint.into() } else { format!("{endpoint}:{port}") } }
    }

    /// Addresses another node, with the same scheme.
    #[must_use]
    pub(crate) fn at(&self, address: &str) -> Self {
        let scheme = if self.endpoint.starts_with("https://") { "https://" } else { "" };
        Self { endpoint: format!("{scheme}{address}") }
    }

    /// Returns a command without operands.
    #[must_use]
    pub(crate) fn run(&self, subcommand: &str) -> String {
        self.run_on(subcommand, &[])
    }

    /// Returns a command with operands, which are shell-quoted and never taken for flags.
    #[must_use]
    pub(crate) fn run_on(&self, subcommand: &str, operands: &[&str]) -> String {
        let endpoint = quoted(&self.endpoint);
        let words: String = operands.iter().flat_map(|operand| [" ".into(), quoted(operand)]).collect();
        if operands.iter().any(|operand| operand.starts_with('-')) {
            format!("quorate {subcommand} --endpoint {endpoint} --{words}")
        } else {
            format!("quorate {subcommand}{words} --endpoint {endpoint}")
        }
    }
}

fn quoted(word: &str) -> String {
    let is_plain =
        !word.is_empty() && word.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-:/,".contains(letter));
    if is_plain { word.into() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
