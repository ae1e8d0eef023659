//! Runs a [divisible](crate::redis::divisible) step on strong keys in parts, because it is too large to be
//! atomic.

use bytes::Bytes;
use quorate_core::transaction::{StrongError, TransactionError};
use quorate_redis::key::strong_key;
use quorate_redis::{Access, Command, Error, Reply, Step, table};

use super::group::{Group, Label};
use super::strong;
use crate::redis::divisible;
use crate::redis::limits::GROUP_KEYS_MAX;
use crate::redis::protocol::errors;
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;

/// One key of a command.
struct Operation<'a> {
    /// The index of the command in its step.
    index: usize,
    command: &'a Command,
    key: &'a Bytes,
}

impl Operation<'_> {
    fn deletes(&self) -> bool {
        table::find(&self.command.args[0]).is_some_and(|spec| spec.access == Access::Write)
    }
}

/// Returns the response of the step.
pub(crate) async fn execute(service: &Service, session: &mut Session, step: &Step) -> Result<Bytes, Error> {
    let mut operations = Vec::new();
    for (index, command) in step.commands().enumerate() {
        operations.extend(command.args[1..].iter().map(|key| Operation { index, command, key }));
    }
    let (mut totals, mut deleted) = (vec![0; step.commands().count()], 0);
    let mut parts: Vec<_> = operations.chunks(GROUP_KEYS_MAX).rev().collect();
    while let Some(part) = parts.pop() {
        match execute_part(service, session, part).await {
            Ok(counts) => part.iter().zip(counts).for_each(|(operation, count)| {
                totals[operation.index] += count;
                deleted += count * i64::from(operation.deletes());
            }),
            // A nearly full disk takes only small deletes.
            Err(error) if part.len() > 1 && (errors::is_too_large(&error) || error == StrongError::Full) => {
                parts.extend(part.chunks(part.len().div_ceil(2)).rev());
            }
            Err(error) => {
                session.is_closing = error == StrongError::NoMajority { write: true };
                let error = errors::of_strong(&error);
                return Err(if session.is_closing { error } else { errors::after_deleting(deleted, error) });
            }
        }
    }
    let mut encoded = Vec::new();
    reply(step, &mut totals.into_iter()).encode(session.protocol, &mut encoded);
    Ok(encoded.into())
}

/// Returns the count of each operation.
async fn execute_part(
    service: &Service,
    session: &mut Session,
    part: &[Operation<'_>],
) -> Result<Vec<i64>, StrongError> {
    let (mut steps, mut label) =
        (Vec::new(), Label { writes: part.iter().any(Operation::deletes), ..Label::default() });
    for &Operation { command: &Command { database, ref args }, key, .. } in part {
        steps.push(Step::Command(Command { database, args: vec![args[0].clone(), key.clone()] }));
        label.keys.extend(strong_key(database, key));
    }
    let (mut group, mark) = (Group::of(Step::Exec { steps, is_watching: false }, label), session.account.spent());
    let response = strong::execute(service, session, &mut group, Vec::new()).await;
    // Releases the values that it has read, which cannot fail.
    let _ = session.account.resize(mark, mark).await;
    let counts: Vec<_> = divisible::counts(&response?).collect();
    if counts.len() == part.len() { Ok(counts) } else { Err(TransactionError::ReturnsTooMuch.into()) }
}

fn reply(step: &Step, totals: &mut impl Iterator<Item = i64>) -> Reply {
    match step {
        Step::Command(_) => Reply::Integer(totals.next().unwrap_or_default()),
        Step::Reply(encoded) => Reply::Encoded(encoded.clone()),
        Step::Exec { steps, .. } => Reply::Array(steps.iter().map(|step| reply(step, totals)).collect()),
    }
}
