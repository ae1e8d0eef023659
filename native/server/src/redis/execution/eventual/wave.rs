//! Executes commands that share no key: all their reads at once, and then all their writes.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::config::Strategies;
use quorate_core::error::RequestError;
use quorate_core::shard::{Reply, Request, Success};
use quorate_core::transaction::Execution;
use quorate_redis::{Error, Task};

use super::command::KeyCommand;
use super::kind::Kind;
use super::requests::Response;
use crate::epoch;
use crate::memory::Account;
use crate::redis::limits::EVENTUAL_READ_BYTES_MAX;
use crate::redis::port::Port;
use crate::redis::protocol::errors;
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;
use crate::runtime::ReplyBudget;

/// The result of one command.
pub(super) enum Outcome {
    /// Its encoded response.
    Done(Bytes),
    /// It failed, and none of its writes can still take effect.
    Failed(Error),
    /// One of its writes may still take effect.
    Unknown(Error),
    /// It changed nothing, and must run again on its own: the other commands took the memory for its values.
    Deferred,
    /// It changed nothing, and must run in parts: its values exceed the limit.
    TooLarge,
}

pub(super) struct Wave<'a> {
    service: &'a Service,
    session: &'a Session,
    budget: ReplyBudget,
}

impl<'a> Wave<'a> {
    pub(super) fn new(service: &'a Service, session: &'a Session) -> Self {
        Self { service, session, budget: budget(&session.account) }
    }

    /// Returns the outcome of each command.
    pub(super) async fn execute(mut self, commands: &[KeyCommand]) -> Vec<Outcome> {
        let read = async { Ok::<_, Error>((self.strategies(commands).await?, self.read(commands).await?)) };
        let (strategies, reads) = match read.await {
            Ok(read) => read,
            Err(error) => return commands.iter().map(|_| Outcome::Failed(error.clone())).collect(),
        };
        let (mut reads, mut writes, mut evaluated) = (reads.into_iter(), Vec::new(), Vec::new());
        for command in commands {
            let reads: Vec<Reply> = reads.by_ref().take(command.read_keys().len()).collect();
            let result = match command.check_strategy(&strategies) {
                Ok(()) => self.evaluate(command, reads.into_iter().collect(), commands.len() == 1).await,
                Err(error) => Err(Outcome::Failed(error)),
            };
            evaluated.push(result.map(|(response, requests)| {
                let first = writes.len();
                writes.extend(requests);
                (response, first..writes.len())
            }));
        }
        let written = self.service.eventual(writes, &self.budget).await;
        let conclude = |result: Result<(Response, Range<usize>), Outcome>| match result {
            Ok((response, range)) => self.conclude(response, &written[range]),
            Err(outcome) => outcome,
        };
        evaluated.into_iter().map(conclude).collect()
    }

    /// Returns the cluster's strategies, if a command depends on them.
    async fn strategies(&self, commands: &[KeyCommand]) -> Result<Strategies, Error> {
        if commands.iter().all(|command| command.kind != Kind::ReadModifyWrite) {
            return Ok(Strategies::default());
        }
        self.service.runtime.node(|node| node.cluster_config().strategies).await.map_err(Error::new)
    }

    /// Reads the keys of all commands. A lone command waits for the memory that its values need.
    async fn read(&mut self, commands: &[KeyCommand]) -> Result<Vec<Reply>, Error> {
        let account = &self.session.account;
        let mark = account.spent();
        loop {
            let requests = commands.iter().flat_map(KeyCommand::read_keys).cloned().map(Request::get).collect();
            let replies = self.service.eventual(requests, &self.budget).await;
            if commands.len() > 1 || commands[0].is_divisible() || !account.is_refused() {
                return Ok(replies);
            }
            drop(replies);
            account.prepare_retry(mark).await.map_err(errors::of_memory)?;
            self.budget = budget(account);
        }
    }

    /// Returns the response of a command and the writes on which it depends, or its outcome if it cannot run.
    async fn evaluate(
        &self,
        command: &KeyCommand,
        reads: Result<Vec<Success>, RequestError>,
        is_alone: bool,
    ) -> Result<(Response, Vec<Request>), Outcome> {
        let lacks_memory = self.budget.is_spent() || self.session.account.is_refused();
        let result = match reads {
            Ok(reads) => self.run(command, &reads).await,
            Err(RequestError::Overloaded) if lacks_memory && !is_alone => return Err(Outcome::Deferred),
            Err(RequestError::Overloaded) if lacks_memory && command.is_divisible() => return Err(Outcome::TooLarge),
            Err(RequestError::Overloaded) if lacks_memory => Err(Error::new(format_args!(
                "the values of these keys exceed {EVENTUAL_READ_BYTES_MAX} bytes: name fewer keys at once"
            ))),
            Err(error) => Err(errors::of_eventual(&error)),
        };
        result.map_err(Outcome::Failed)
    }

    async fn run(&self, command: &KeyCommand, reads: &[Success]) -> Result<(Response, Vec<Request>), Error> {
        if command.kind == Kind::Change {
            return command.change(epoch::corrected_ms()).map(|(response, request)| (response, vec![request]));
        }
        let batch = command.batch(self.session.protocol, self.service.string_bytes_max(Port::Eventual));
        let snapshot = command.snapshot(reads, epoch::corrected_ms());
        if command.is_slow(&snapshot) {
            let execution = self.service.runtime.evaluate(Task::new(batch, Vec::new(), Vec::new()), snapshot).await;
            let execution =
                execution.and_then(Result::ok).ok_or_else(|| errors::of_eventual(&RequestError::Overloaded))?;
            return Ok((Response::Encoded(execution.reply), Vec::new()));
        }
        let Execution { writes, reply } = command.evaluate(&batch, &snapshot);
        let requests = if reply.starts_with(b"-") { Vec::new() } else { command.requests(writes, &snapshot, reads)? };
        Ok((Response::Encoded(reply), requests))
    }

    /// Returns the outcome of a command from the results of its writes.
    fn conclude(&self, response: Response, written: &[Reply]) -> Outcome {
        let errors: Vec<_> = written.iter().filter_map(|reply| reply.as_ref().err()).collect();
        failed_writes(&errors, written.len())
            .unwrap_or_else(|| Outcome::Done(response.encode(written.iter().flatten().next(), self.session.protocol)))
    }
}

fn budget(account: &Arc<Account>) -> ReplyBudget {
    ReplyBudget::new(EVENTUAL_READ_BYTES_MAX, account.clone())
}

/// Returns the outcome of a command with `count` writes, if any of them failed.
fn failed_writes(errors: &[&RequestError], count: usize) -> Option<Outcome> {
    if let Some(error) = errors.iter().find(|error| error.may_have_taken_effect()) {
        // Cluster clients would retry after the codes for errors that changed nothing.
        return Some(Outcome::Unknown(Error::new(format_args!(
            "the outcome is unknown: {error}. Closing the connection"
        ))));
    }
    let error = errors.first()?;
    Some(Outcome::Failed(match count - errors.len() {
        0 => errors::of_eventual(error),
        changed => Error::new(format_args!("only {changed} of {count} keys were changed: {error}")),
    }))
}
