//! Runs the steps of a batch on a snapshot.
//!
//! A step must get the response that it would get alone. So a batch that exceeds a limit has no writes, and is split
//! until one step is left, which gets the error. Steps that share a batch also keep a margin from each limit: one of
//! them could otherwise pass only because of what another has deleted or decoded.

use quorate_core::limits::{PROGRAM_BYTES_MAX, PROGRAM_RETURNED_BYTES_MAX, TRANSACTION_READ_BYTES_MAX};
use quorate_core::transaction::{Execution, Snapshot, StrongKey, Watched};

use crate::batch::{Batch, Command, Step};
use crate::budget::Excess;
use crate::collection::{DAMAGED, PageReader};
use crate::database::Database;
use crate::discovery::Discovery;
use crate::error::Error;
use crate::limits::SHARED_SCRIPT_TIME_MAX;
use crate::reply::{Reply, header};
use crate::{clock, table};

impl Batch {
    /// Runs the steps, and concatenates their responses. Scripts may use only the keys that they declare.
    ///
    /// A batch that exceeds a limit has no writes. If only one of its steps uses keys, that step gets an error.
    /// Otherwise [`Self::must_split`] is true of the result.
    #[must_use]
    pub fn run(&self, snapshot: &Snapshot) -> Execution {
        self.run_with(snapshot, &[], &[], &mut Discovery::default())
    }

    /// Makes one attempt, on a snapshot of `keys`. It notes in `discovery` what else it needs.
    pub(crate) fn run_with(
        &self,
        snapshot: &Snapshot,
        keys: &[StrongKey],
        watched: &[Watched],
        discovery: &mut Discovery,
    ) -> Execution {
        let budget = Database::budget_for(self);
        let pages = PageReader::new(snapshot, keys, &budget);
        let result = self.run_steps(Database::new(snapshot, self, &budget, &pages, discovery), snapshot, watched);
        discovery.pages = pages.finish();
        match result {
            // It has acted on pages that looked empty, so its result must never be used.
            _ if discovery.pages.is_incomplete => self.respond_with_error(&Excess::Damaged),
            Ok(execution) => execution,
            Err(excess) => self.reject(&excess),
        }
    }

    fn run_steps(&self, mut db: Database<'_>, snapshot: &Snapshot, watched: &[Watched]) -> Result<Execution, Excess> {
        let mut reply = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            // The batch's clock does not advance, which a later step must not notice.
            let is_late = |started| clock::cpu_time().saturating_sub(started) > SHARED_SCRIPT_TIME_MAX;
            if !matches!(step, Step::Reply(_)) && db.scripts_started.is_some_and(is_late) {
                db.budget.exceed(Excess::Work);
            }
            if db.budget.is_exhausted() {
                break;
            }
            db.discovery.step = index;
            db.budget.is_atomic.set(matches!(step, Step::Exec { .. }));
            let has_changed = || snapshot.has_watched_change || watched.iter().any(|one| db.has_changed(&one.key));
            match step {
                Step::Exec { is_watching: true, .. } if has_changed() => {
                    Reply::NilArray.encode(db.protocol, &mut reply);
                }
                step => run_step(&mut db, step, &mut reply),
            }
        }
        Ok(Execution { writes: db.into_writes()?, reply: reply.into() })
    }

    /// Returns the result of a batch that has exceeded a limit.
    pub(crate) fn reject(&self, excess: &Excess) -> Execution {
        if self.is_shared() || *excess == Excess::ReplyBytes && self.steps.len() > 1 {
            return Execution { writes: Vec::new(), reply: vec![0; PROGRAM_RETURNED_BYTES_MAX + 1].into() };
        }
        self.respond_with_error(excess)
    }

    fn respond_with_error(&self, excess: &Excess) -> Execution {
        let mut out = Vec::new();
        for step in &self.steps {
            match step {
                Step::Reply(encoded) => out.extend_from_slice(encoded),
                step => {
                    Reply::Error(error_of(excess, matches!(step, Step::Exec { .. }))).encode(self.protocol, &mut out);
                }
            }
        }
        Execution { writes: Vec::new(), reply: out.into() }
    }
}

fn error_of(excess: &Excess, is_transaction: bool) -> Error {
    let reason = match excess {
        Excess::Rejected(error) if is_transaction => return error.discarding_transaction(),
        Excess::Rejected(error) => return Error(format!("{}; the script's writes were discarded", error.0).into()),
        Excess::Damaged if is_transaction => return DAMAGED.discarding_transaction(),
        Excess::Damaged => return DAMAGED,
        Excess::ReadBytes => format!("would read more than {TRANSACTION_READ_BYTES_MAX} bytes of large collections"),
        Excess::Work => "needs too much CPU time".to_owned(),
        Excess::WrittenBytes => format!("would write more than {PROGRAM_BYTES_MAX} bytes"),
        Excess::ReplyBytes => format!("would return more than {PROGRAM_RETURNED_BYTES_MAX} bytes"),
    };
    let subject = if is_transaction { "EXECABORT the transaction" } else { "ERR the command" };
    Error(format!("{subject} {reason}: split it. Nothing was changed").into())
}

fn run_step(db: &mut Database<'_>, step: &Step, out: &mut Vec<u8>) {
    match step {
        _ if db.budget.is_exhausted() => {}
        Step::Command(command) => {
            Reply::from(run_command(db, command)).encode_within(db.protocol, out, PROGRAM_RETURNED_BYTES_MAX);
        }
        Step::Reply(encoded) => out.extend_from_slice(encoded),
        Step::Exec { steps, .. } => {
            header(out, '*', steps.len());
            steps.iter().for_each(|step| run_step(db, step, out));
        }
    }
    if out.len() > PROGRAM_RETURNED_BYTES_MAX {
        db.budget.exceed(Excess::ReplyBytes);
    }
}

fn run_command(db: &mut Database<'_>, Command { database, args }: &Command) -> Result<Reply, Error> {
    const UNKNOWN: Error = Error::fixed("ERR the leader runs a release without this command: finish the upgrade");
    let spec = args.first().and_then(|name| table::find(name)).ok_or_else(|| db.budget.reject(UNKNOWN))?;
    spec.check_arity(args.len())?;
    db.selected = *database;
    db.declare(spec.keys_of(*database, args))?;
    (spec.run)(db, args)
}

#[cfg(test)]
mod tests {
    use quorate_core::transaction::{Revision, Write};

    use super::*;
    use crate::key::strong_key;
    use crate::transcript::{apply, batch, command};

    fn run(steps: Vec<Step>) -> Execution {
        batch(steps).run(&Snapshot::default())
    }

    fn exec(steps: Vec<Step>) -> Step {
        Step::Exec { steps, is_watching: true }
    }

    #[test]
    fn a_batch_that_exceeds_a_limit_has_no_writes() {
        let cases = [
            ("COPY a #", 4, "would write more than 4194304 bytes"),
            ("GET a", 9, "would return more than 8388608 bytes"),
            ("APPEND a x", 2_000, "needs too much CPU time"),
        ];
        for (line, count, reason) in cases {
            let mut steps = vec![command("SETRANGE a 999999 x")];
            steps.extend((0..count).map(|number| command(&line.replace('#', &number.to_string()))));
            let pipeline = run(steps.clone());
            assert!(pipeline.writes.is_empty() && Batch::must_split(&pipeline), "{line}");
            let transaction = apply(batch(vec![Step::Reply("+OK\r\n".into()), exec(steps)]), &mut Snapshot::default());
            let reply = format!("+OK\r\n-EXECABORT the transaction {reason}: split it. Nothing was changed\r\n");
            assert_eq!(transaction, Execution { writes: Vec::new(), reply: reply.into() });
        }
    }

    #[test]
    fn only_the_last_value_of_a_key_counts_as_written() {
        let lines = ["SETRANGE a 999999 x", "APPEND a y", "RENAME a b", "DEL b", "SETRANGE c 999999 x"];
        let writes = run(lines.map(command).into()).writes;
        let size = |write: &Write| match write {
            Write::Put(item) => Some(item.value.bytes.len()),
            Write::Delete => None,
            Write::Expire(_) => panic!("no TTL was changed"),
        };
        let sizes: Vec<_> = writes.iter().map(|(_, write)| size(write)).collect();
        assert_eq!(sizes, [Some(0), None, Some(0), None, Some(1_000_000)]);
    }

    #[test]
    fn an_earlier_step_that_changes_a_watched_key_aborts_the_transaction() {
        let watched = vec![Watched { key: strong_key(0, b"a").unwrap(), at: Revision(1), version: None }];
        for (line, expected) in [("SET a 1", "+OK\r\n*-1\r\n"), ("SET b 1", "+OK\r\n*1\r\n:1\r\n")] {
            let batch = batch(vec![command(line), exec(vec![command("INCR a")])]);
            assert_eq!(batch.run_with(&Snapshot::default(), &[], &watched, &mut Discovery::default()).reply, expected);
        }
    }
}
