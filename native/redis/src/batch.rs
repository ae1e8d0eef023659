//! The commands of one request. A batch travels from the client's node to the leader as the code of a
//! program, so its encoding may only gain variants.

use bytes::Bytes;
use quorate_core::limits::PROGRAM_RETURNED_BYTES_MAX;
use quorate_core::transaction::Execution;
use serde::{Deserialize, Serialize};

use crate::cost::Cost;
use crate::reply::Protocol;

/// One command of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The selected database.
    pub database: u8,
    /// Its name and arguments.
    pub args: Vec<Bytes>,
}

/// A part of a batch, which gets one response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// A command on keys.
    Command(Command),
    /// An encoded response that depends on no key, such as that of `MULTI` or `PING`.
    Reply(Bytes),
    /// The `EXEC` of these steps.
    Exec {
        /// The queued steps.
        steps: Vec<Self>,
        /// True if the program's watched keys are its condition.
        is_watching: bool,
    },
}

impl Step {
    /// Returns its command on keys, or those of its transaction.
    pub fn commands(&self) -> impl Iterator<Item = &Command> {
        let steps = if let Self::Exec { steps, .. } = self { steps } else { std::slice::from_ref(self) };
        steps.iter().filter_map(|step| if let Self::Command(command) = step { Some(command) } else { None })
    }
}

/// Consecutive commands of one connection. They are evaluated atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The protocol of the responses.
    pub protocol: Protocol,
    /// The largest string that a command may create.
    pub string_bytes_max: usize,
    /// The seed for commands that choose at random.
    pub seed: u64,
    /// The steps.
    pub steps: Vec<Step>,
}

impl Batch {
    /// Returns how long its evaluation may take.
    #[must_use]
    pub fn cost(&self) -> Cost {
        Cost::of(self.steps.iter().flat_map(Step::commands).map(|command| &command.args[..]))
    }

    /// Returns whether several of its steps use keys.
    pub(crate) fn is_shared(&self) -> bool {
        self.steps.iter().filter(|step| !matches!(step, Step::Reply(_))).nth(1).is_some()
    }

    /// Returns the code of its program. The last byte is its cost, which the leader needs before it decodes the rest.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        postcard::to_allocvec(&(self, self.cost() as u8)).expect("every batch serialises").into()
    }

    /// Returns whether a batch did not run, because its steps must run apart. The core rejects such a result as
    /// returning too much.
    #[must_use]
    pub const fn must_split(execution: &Execution) -> bool {
        execution.reply.len() > PROGRAM_RETURNED_BYTES_MAX
    }
}
