//! The commands of one request, and their evaluation. A batch travels from the client's node to the leader as the code of a
//! program, so its encoding may only gain variants.

use bytes::Bytes;
use quorate_core::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_RETURNED_BYTES_MAX};
use quorate_core::transaction::{Execution, Program, Snapshot, Watched};
use serde::{Deserialize, Serialize};

use crate::clock;
use crate::cost::Cost;
use crate::database::{Database, Excess};
use crate::error::Error;
use crate::key::strong_key;
use crate::reply::{Protocol, Reply, header};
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
    /// Returns how long its evaluation may take.
    #[must_use]
    pub fn cost(&self) -> Cost {
        let steps = self.steps.iter().flat_map(|step| match step {
            Step::Exec { steps, .. } => steps,
            other => std::slice::from_ref(other),
        });
        Cost::of(
            steps.filter_map(|step| if let Step::Command(command) = step { Some(&command.args[..]) } else { None }),
        )
    }

    /// Returns the code of its program. The last byte is its cost, which the leader needs before it decodes the rest.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        postcard::to_allocvec(&(self, self.cost() as u8)).expect("every batch serialises").into()
    }

    /// Runs the steps, and concatenates their responses.
    ///
    /// A batch that exceeds the limit on its writes, responses or work has no writes. If only one of its steps uses keys,
    /// that step gets an error. Otherwise [`Self::must_split`] is true of the result.
    #[must_use]
    pub fn run(&self, snapshot: &Snapshot) -> Execution {
        self.run_watching(snapshot, &[])
    }

    /// Returns whether a batch did not run, because it exceeds a limit that its parts may meet. The core rejects such a
    /// result as returning too much.
    #[must_use]
    pub const fn must_split(execution: &Execution) -> bool {
        execution.reply.len() > TRANSACTION_RETURNED_BYTES_MAX
    }

    fn run_watching(&self, snapshot: &Snapshot, watched: &[Watched]) -> Execution {
        let mut db = Database::new(snapshot, self.protocol, self.string_bytes_max, self.seed);
        let has_watched_change = |db: &Database<'_>| {
            snapshot.has_watched_change || watched.iter().any(|watched| db.has_changed(&watched.key))
        };
        let mut reply = Vec::new();
        run_steps(&mut db, &has_watched_change, &self.steps, &mut reply);
        match db.into_writes() {
            Ok(writes) => Execution { writes, reply: reply.into() },
            Err(excess) => Execution { writes: Vec::new(), reply: self.rejection(excess).into() },
        }
    }

    /// Returns the responses of a batch that has exceeded a limit.
    fn rejection(&self, excess: Excess) -> Vec<u8> {
        if self.steps.iter().filter(|step| !matches!(step, Step::Reply(_))).count() > 1 {
            return vec![0; TRANSACTION_RETURNED_BYTES_MAX + 1];
        }
        let reason = match excess {
            Excess::Work => "needs too much CPU time".to_owned(),
            Excess::WrittenBytes => format!("would write more than {TRANSACTION_BYTES_MAX} bytes"),
            Excess::ReplyBytes => format!("would return more than {TRANSACTION_RETURNED_BYTES_MAX} bytes"),
        };
        let mut out = Vec::new();
        for step in &self.steps {
            let subject = match step {
                Step::Reply(encoded) => {
                    out.extend_from_slice(encoded);
                    continue;
                }
                Step::Command(_) => "ERR the command",
                Step::Exec { .. } => "EXECABORT the transaction",
            };
            let error = Error(format!("{subject} {reason}: split it. Nothing was changed").into());
            Reply::Error(error).encode(self.protocol, &mut out);
        }
        out
    }
}

/// Evaluates a program whose code is a [`Batch`]. Returns `None` if it is not.
#[must_use]
pub fn evaluate(program: &Program, snapshot: &Snapshot) -> Option<Execution> {
    clock::observe(snapshot);
    Some(postcard::from_bytes::<Batch>(&program.code).ok()?.run_watching(snapshot, &program.watched))
}

/// Runs steps until they end, or the database is exhausted.
fn run_steps(
    db: &mut Database<'_>,
    has_watched_change: &impl Fn(&Database<'_>) -> bool,
    steps: &[Step],
    out: &mut Vec<u8>,
) {
    for step in steps {
        match step {
            Step::Command(command) => {
                Reply::from(run_command(db, command)).encode_within(db.protocol, out, TRANSACTION_RETURNED_BYTES_MAX);
            }
            Step::Reply(encoded) => out.extend_from_slice(encoded),
            Step::Exec { is_watching: true, .. } if has_watched_change(db) => Reply::NilArray.encode(db.protocol, out),
            Step::Exec { steps, .. } => {
                header(out, '*', steps.len());
                run_steps(db, has_watched_change, steps, out);
            }
        }
        if out.len() > TRANSACTION_RETURNED_BYTES_MAX {
            db.exceed(Excess::ReplyBytes);
        }
        if db.is_exhausted() {
            return;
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

#[cfg(test)]
mod tests {
    use quorate_core::transaction::{Revision, Write};

    use super::*;
    use crate::transcript::{batch, command};

    fn run(steps: Vec<Step>) -> Execution {
        batch(steps).run(&Snapshot::default())
    }

    fn exec(steps: Vec<Step>) -> Step {
        Step::Exec { steps, is_watching: true }
    }

    #[test]
    fn a_batch_that_exceeds_a_limit_has_no_writes() {
        let cases = [
            ("SETRANGE b 999999 x", 1, "would write more than 1114112 bytes"),
            ("GET a", 5, "would return more than 4194304 bytes"),
            ("APPEND a x", 2_000, "needs too much CPU time"),
        ];
        for (line, count, reason) in cases {
            let mut steps = vec![command("SETRANGE a 999999 x")];
            steps.extend(vec![command(line); count]);
            let pipeline = run(steps.clone());
            assert!(pipeline.writes.is_empty() && Batch::must_split(&pipeline), "{line}");
            let transaction = run(vec![Step::Reply("+OK\r\n".into()), exec(steps)]);
            let reply = format!("+OK\r\n-EXECABORT the transaction {reason}: split it. Nothing was changed\r\n");
            assert_eq!(transaction, Execution { writes: Vec::new(), reply: reply.into() });
        }
    }

    #[test]
    fn only_the_last_value_of_a_key_counts_as_written() {
        let lines = ["SETRANGE a 999999 x", "APPEND a y", "RENAME a b", "DEL b", "SETRANGE c 999999 x"];
        let writes = run(lines.map(command).into()).writes;
        assert!(matches!(&writes[..], [(_, Write::Delete), (_, Write::Delete), (_, Write::Put(_))]));
    }

    #[test]
    fn an_earlier_step_that_changes_a_watched_key_aborts_the_transaction() {
        let watched = vec![Watched { key: strong_key(0, b"a").unwrap(), at: Revision(1), version: None }];
        for (line, expected) in [("SET a 1", "+OK\r\n*-1\r\n"), ("SET b 1", "+OK\r\n*1\r\n:1\r\n")] {
            let code = batch(vec![command(line), exec(vec![command("INCR a")])]).encode();
            let program = Program { keys: Vec::new(), watched: watched.clone(), code };
            assert_eq!(evaluate(&program, &Snapshot::default()).unwrap().reply, expected);
        }
    }
}
