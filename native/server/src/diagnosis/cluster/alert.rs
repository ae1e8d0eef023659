//! Builds alerts and their commands.

use quorate_api::{Alert, AlertSeverity, AlertStep};

/// An alert whose code is not known yet.
pub(super) struct Draft(Alert);

impl Draft {
    pub(super) fn new(severity: AlertSeverity, title: impl Into<String>, detail: impl Into<String>) -> Self {
        Self(Alert { code: String::new(), severity, title: title.into(), detail: detail.into(), steps: Vec::new() })
    }

    pub(super) fn step(mut self, purpose: impl Into<String>, Command(step): Command) -> Self {
        self.0.steps.push(AlertStep { purpose: purpose.into(), ..step });
        self
    }

    pub(super) fn with_code(self, code: &str) -> Alert {
        Alert { code: code.into(), ..self.0 }
    }
}

/// The command of a step.
pub(super) struct Command(AlertStep);

impl Command {
    pub(super) fn on(self, operands: &[&str]) -> Self {
        Self(AlertStep { operands: operands.iter().map(ToString::to_string).collect(), ..self.0 })
    }

    /// Sends it to one node.
    pub(super) fn at(self, address: &str) -> Self {
        Self(AlertStep { address: Some(address.into()), ..self.0 })
    }
}

pub(super) fn shell(command: &str) -> Command {
    Command(AlertStep { command: command.into(), ..AlertStep::default() })
}

pub(super) fn quorate(subcommand: &str) -> Command {
    shell(&format!("quorate {subcommand}"))
}
