//! The commands of one request, and their evaluation. A batch travels from the client's node to the leader as the code of a
//! program, so its encoding may only gain variants.

use bytes::Bytes;
use quorate_core::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_RETURNED_BYTES_MAX};
use quorate_core::transaction::{Execution, Program, Snapshot};
use serde::{Deserialize, Serialize};

use crate::database::Database;
use crate::key::strong_key;
use crate::reply::{Error, Protocol, Reply, header};
use crate::table;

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
    /// Returns the code of its program.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        postcard::to_allocvec(self).expect("every batch serialises").into()
    }

    /// Runs the steps, and concatenates their responses. It stops early once the writes or the responses exceed what the
    /// core accepts.
    #[must_use]
    pub fn run(&self, snapshot: &Snapshot) -> Execution {
        let mut db = Database::new(snapshot, self.protocol, self.string_bytes_max, self.seed);
        let mut reply = Vec::new();
        run_steps(&mut db, snapshot.has_watched_change, &self.steps, &mut reply);
        Execution { writes: db.into_writes(), reply: reply.into() }
    }
}

/// Evaluates a program whose code is a [`Batch`]. Returns `None` if it is not.
#[must_use]
pub fn evaluate(program: &Program, snapshot: &Snapshot) -> Option<Execution> {
    Some(postcard::from_bytes::<Batch>(&program.code).ok()?.run(snapshot))
}

fn run_steps(db: &mut Database<'_>, has_watched_change: bool, steps: &[Step], out: &mut Vec<u8>) {
    for step in steps {
        if out.len() > TRANSACTION_RETURNED_BYTES_MAX || db.written_bytes() > TRANSACTION_BYTES_MAX {
            return;
        }
        match step {
            Step::Command(command) => {
                Reply::from(run_command(db, command)).encode_within(db.protocol, out, TRANSACTION_RETURNED_BYTES_MAX);
            }
            Step::Reply(encoded) => out.extend_from_slice(encoded),
            Step::Exec { is_watching: true, .. } if has_watched_change => Reply::NilArray.encode(db.protocol, out),
            Step::Exec { steps, .. } => {
                header(out, '*', steps.len());
                run_steps(db, has_watched_change, steps, out);
            }
        }
    }
}

fn run_command(db: &mut Database<'_>, Command { database, args }: &Command) -> Result<Reply, Error> {
    let spec = args.first().and_then(|name| table::find(name));
    let spec = spec.ok_or(Error::fixed("ERR the leader runs a release without this command: finish the upgrade"))?;
    spec.check_arity(args.len())?;
    let keys = spec.keys_of(*database, args).map(|(database, key)| strong_key(database, key));
    (db.selected, db.declared) = (*database, keys.collect::<Result<_, _>>()?);
    db.declared.sort_unstable();
    (spec.run)(db, args)
}
