//! Executes commands that share no key: all their reads at once, and then all their writes.

use std::sync::Arc;

use bytes::Bytes;
use quorate_core::config::Strategies;
use quorate_core::error::RequestError;
use quorate_core::shard::{Reply, Request, Success};
use quorate_redis::Error;

use super::command::{KeyCommand, Kind};
use crate::server::memory::Account;
use crate::server::redis::errors;
use crate::server::redis::limits::EVENTUAL_READ_BYTES_MAX;
use crate::server::redis::service::{Port, Service};
use crate::server::redis::session::Session;
use crate::server::runtime::ReplyBudget;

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
            let (outcome, requests) = match command.check_strategy(&strategies) {
                Ok(()) => self.evaluate(command, reads.into_iter().collect(), commands.len() == 1),
                Err(error) => (Outcome::Failed(error), Vec::new()),
            };
            evaluated.push((outcome, requests.len()));
            writes.extend(requests);
        }
        let mut written = self.service.eventual(writes, &self.budget).await.into_iter();
        let conclude = |(outcome, count)| {
            let errors: Vec<_> = written.by_ref().take(count).filter_map(Result::err).collect();
            failed_writes(&errors, count).unwrap_or(outcome)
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
            if commands.len() > 1 || !account.is_refused() {
                return Ok(replies);
            }
            drop(replies);
            account.prepare_retry(mark).await.map_err(errors::of_memory)?;
            self.budget = budget(account);
        }
    }

    /// Returns the outcome of a command, provided that the returned writes succeed.
    fn evaluate(
        &self,
        command: &KeyCommand,
        reads: Result<Vec<Success>, RequestError>,
        is_alone: bool,
    ) -> (Outcome, Vec<Request>) {
        let lacks_memory = self.budget.is_spent() || self.session.account.is_refused();
        let result = match reads {
            Ok(reads) => command.run(&reads, self.session.protocol, self.service.string_bytes_max(Port::Eventual)),
            Err(RequestError::Overloaded) if lacks_memory && !is_alone => return (Outcome::Deferred, Vec::new()),
            Err(RequestError::Overloaded) if lacks_memory => Err(Error::new(format_args!(
                "the values of these keys exceed {EVENTUAL_READ_BYTES_MAX} bytes: name fewer keys at once"
            ))),
            Err(error) => Err(errors::of_eventual(&error)),
        };
        result.map_or_else(
            |error| (Outcome::Failed(error), Vec::new()),
            |(response, writes)| (Outcome::Done(response), writes),
        )
    }
}

fn budget(account: &Arc<Account>) -> ReplyBudget {
    ReplyBudget::new(EVENTUAL_READ_BYTES_MAX, account.clone())
}

/// Returns the outcome of a command with `count` writes, if any of them failed.
fn failed_writes(errors: &[RequestError], count: usize) -> Option<Outcome> {
    let may_take_effect = |error: &&RequestError| {
        matches!(error, RequestError::QuorumNotMet { .. } | RequestError::Timeout { .. } | RequestError::Storage(_))
    };
    if let Some(error) = errors.iter().find(may_take_effect) {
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
