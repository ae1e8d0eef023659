//! Consecutive commands of a connection that are executed together.

use quorate_core::transaction::StrongKey;
use quorate_redis::Step;

use crate::redis::limits::{
    ARGUMENT_OVERHEAD_BYTES, GROUP_BYTES_MAX, GROUP_KEYS_MAX, GROUP_SCRIPTS_MAX, GROUP_STEPS_MAX,
};
use crate::redis::protocol::parser::{charge_of, memory_of};

/// What is known about a step before it runs.
#[derive(Debug, Default)]
pub(crate) struct Label {
    /// The command's name; `None` for the response `QUEUED`.
    pub(crate) name: Option<&'static str>,
    /// The stored names of its keys.
    pub(crate) keys: Vec<StrongKey>,
    /// True if it needs more than the read role.
    pub(crate) writes: bool,
    /// The commands of an `EXEC`.
    pub(crate) queued: Vec<Self>,
}

impl Label {
    pub(crate) fn named(name: &'static str) -> Self {
        Self { name: Some(name), ..Self::default() }
    }

    /// Returns itself and the commands of its transaction.
    fn commands(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.queued)
    }

    fn is_script(&self) -> bool {
        self.name.is_some_and(|name| name.starts_with("eval"))
    }
}

/// The amounts that bound a group.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Size {
    pub(crate) bytes: usize,
    commands: usize,
    keys: usize,
    scripts: usize,
}

impl Size {
    pub(crate) fn of(step: &Step, label: &Label) -> Self {
        Self {
            bytes: bytes_of(step),
            commands: 1 + label.queued.len(),
            keys: label.commands().map(|label| label.keys.len()).sum(),
            scripts: label.commands().filter(|label| label.is_script()).count(),
        }
    }

    /// Returns the memory that the commands hold until they have run.
    pub(crate) const fn charge(self) -> usize {
        charge_of(self.bytes, self.commands)
    }

    const fn plus(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            commands: self.commands + other.commands,
            keys: self.keys + other.keys,
            scripts: self.scripts + other.scripts,
        }
    }
}

fn bytes_of(step: &Step) -> usize {
    match step {
        Step::Command(command) => memory_of(&command.args),
        Step::Reply(encoded) => encoded.len() + ARGUMENT_OVERHEAD_BYTES,
        Step::Exec { steps, .. } => steps.iter().map(bytes_of).sum(),
    }
}

/// Steps with their labels.
#[derive(Debug, Default)]
pub(crate) struct Group {
    pub(crate) steps: Vec<Step>,
    pub(crate) labels: Vec<Label>,
    /// An upper bound.
    pub(crate) size: Size,
}

impl Group {
    pub(crate) const fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Returns true if a step of this size may join. An empty group takes any.
    pub(crate) const fn has_capacity_for(&self, size: Size) -> bool {
        let Size { bytes, keys, scripts, .. } = self.size.plus(size);
        let fits = bytes <= GROUP_BYTES_MAX && keys <= GROUP_KEYS_MAX && scripts <= GROUP_SCRIPTS_MAX;
        self.is_empty() || fits && self.steps.len() < GROUP_STEPS_MAX
    }

    pub(crate) fn push(&mut self, step: Step, label: Label, size: Size) {
        self.steps.push(step);
        self.labels.push(label);
        self.size = self.size.plus(size);
    }

    /// Creates a group of one step.
    pub(crate) fn of(step: Step, label: Label) -> Self {
        Self { size: Size::of(&step, &label), steps: vec![step], labels: vec![label] }
    }

    /// Removes the second half of the steps that use keys, and returns it. The last such step is split from the
    /// responses around it.
    pub(crate) fn split(&mut self) -> Self {
        let with_keys: Vec<_> = (0..self.steps.len()).filter(|at| !matches!(self.steps[*at], Step::Reply(_))).collect();
        let half = with_keys.get(with_keys.len() / 2).map_or(1, |at| 1.max(*at));
        Self { steps: self.steps.split_off(half), labels: self.labels.split_off(half), size: self.size }
    }

    fn commands(&self) -> impl Iterator<Item = &Label> {
        self.labels.iter().flat_map(Label::commands)
    }

    /// Returns the distinct keys, in order.
    pub(crate) fn keys(&self) -> Vec<StrongKey> {
        let mut keys: Vec<_> = self.commands().flat_map(|label| &label.keys).cloned().collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// Returns true if a command may change a key.
    pub(crate) fn writes(&self) -> bool {
        self.commands().any(|label| label.writes && (label.is_script() || !label.keys.is_empty()))
    }

    pub(crate) fn has_script(&self) -> bool {
        self.commands().any(Label::is_script)
    }

    /// Adds the undeclared keys that the scripts of some steps have written to their labels, for the audit log.
    pub(crate) fn add_script_keys(&mut self, keys: Vec<(usize, StrongKey)>) {
        for (step, key) in keys {
            let Some(label) = self.labels.get_mut(step) else { continue };
            match label.queued.iter_mut().find(|queued| queued.is_script() && queued.writes) {
                Some(script) => script.keys.push(key),
                None => label.keys.push(key),
            }
        }
    }

    /// Returns true if a command converts an expiry time to Unix time. Only the leader's wall clock gives the time back that
    /// a client has set.
    pub(crate) fn needs_leader_clock(&self) -> bool {
        self.commands().any(|label| matches!(label.name, Some("expiretime" | "pexpiretime")))
    }

    /// Returns true if a command can take long even on small values.
    pub(crate) fn may_be_slow(&self) -> bool {
        self.commands().any(|label| label.is_script() || label.name == Some("lcs"))
    }
}
