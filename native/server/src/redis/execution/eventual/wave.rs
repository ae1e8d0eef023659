//! Executes commands that share no key, or commute: all their reads at once, and then all their writes.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::config::Strategies;
use quorate_core::error::RequestError;
use quorate_core::shard::{Reply, Request};
use quorate_core::transaction::Execution;
use quorate_redis::{Error, Task};

use super::command::KeyCommand;
use super::kind::Kind;
use super::parts::is_divisible;
use super::reads::Reads;
use super::requests::Response;
use crate::epoch;
use crate::memory::Account;
use crate::pace::Pace;
use crate::redis::limits::{EVENTUAL_READ_BYTES_MAX, WAVE_WAIT_BYTES_MAX};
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
    /// It changed nothing, because its values were too large. It must run again on its own, or in parts if it was alone.
    TooLarge,
}

/// The response of a command and the writes on which it depends, or its outcome if it cannot run.
type Plan = Result<(Response, Vec<Request>), Outcome>;

pub(super) struct Wave<'a> {
    service: &'a Service,
    session: &'a Session,
    commands: &'a [KeyCommand],
    budget: ReplyBudget,
}

impl<'a> Wave<'a> {
    pub(super) fn new(service: &'a Service, session: &'a Session, commands: &'a [KeyCommand]) -> Self {
        Self { service, session, commands, budget: budget(&session.account) }
    }

    /// Returns the outcome of each command.
    pub(super) async fn execute(mut self) -> Vec<Outcome> {
        let plans = match self.plan().await {
            Ok(plans) => plans,
            Err(error) => return self.commands.iter().map(|_| Outcome::Failed(error.clone())).collect(),
        };
        let (mut writes, mut planned) = (Vec::new(), Vec::new());
        for plan in plans {
            planned.push(plan.map(|(response, requests)| {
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
        planned.into_iter().map(conclude).collect()
    }

    /// Returns the cluster's strategies, if a command depends on them.
    async fn strategies(&self) -> Result<Strategies, Error> {
        if self.commands.iter().all(|command| command.kind != Kind::ReadModifyWrite) {
            return Ok(Strategies::default());
        }
        self.service.runtime.node(|node| node.cluster_config().strategies).await.map_err(Error::new)
    }

    /// Returns true if the commands can run again with fewer keys at a time.
    fn can_narrow(&self) -> bool {
        self.commands.len() > 1 || is_divisible(&self.commands[0].command)
    }

    /// Reads and evaluates the commands. If there is no memory for their values, it waits without them, and reads again.
    async fn plan(&mut self) -> Result<Vec<Plan>, Error> {
        let strategies = self.strategies().await?;
        let account = &self.session.account;
        let memory = self.commands.iter().map(KeyCommand::memory).sum();
        account.spend(memory).await.map_err(errors::of_memory)?;
        let (mark, mut has_waited) = (account.spent(), false);
        loop {
            let plans = self.evaluate_all(&strategies, memory).await;
            let should_narrow = has_waited || account.spent() - mark > WAVE_WAIT_BYTES_MAX;
            if !account.is_refused() || should_narrow && self.can_narrow() {
                return Ok(plans);
            }
            drop(plans);
            account.prepare_retry(mark).await.map_err(errors::of_memory)?;
            self.budget = budget(account);
            has_waited = true;
        }
    }

    /// Reads the keys, and evaluates the commands until one is too large. `memory` is their charge without the values.
    async fn evaluate_all(&self, strategies: &Strategies, memory: usize) -> Vec<Plan> {
        let keys = self.commands.iter().flat_map(KeyCommand::read_keys).collect();
        let reads = Reads::of(self.service, keys, &self.budget).await;
        let mut charged_bytes = memory + reads.bytes();
        let mut response_bytes = 0;
        let mut is_full = false;
        let (mut plans, mut pace) = (Vec::with_capacity(self.commands.len()), Pace::default());
        for command in self.commands {
            // A read must not overtake a postponed one of the same key.
            if is_full && !command.read_keys().is_empty() {
                plans.push(Err(Outcome::TooLarge));
                continue;
            }
            let mut plan = self.evaluate(command, strategies, &reads, &mut pace).await;
            if let Ok((Response::Encoded(response), _)) = &plan
                && !command.read_keys().is_empty()
            {
                // Responses can repeat a value any number of times. Each is copied to the output.
                response_bytes += response.len();
                if response_bytes > charged_bytes
                    && !self.session.account.try_spend(2 * (response_bytes - charged_bytes))
                {
                    plan = Err(Outcome::TooLarge);
                }
                charged_bytes = charged_bytes.max(response_bytes);
            }
            is_full |= matches!(plan, Err(Outcome::TooLarge)) || response_bytes > EVENTUAL_READ_BYTES_MAX;
            plans.push(plan);
        }
        plans
    }

    async fn evaluate(&self, command: &KeyCommand, strategies: &Strategies, reads: &Reads, pace: &mut Pace) -> Plan {
        command.check_strategy(strategies).map_err(Outcome::Failed)?;
        let lacks_memory = self.budget.is_spent() || self.session.account.is_refused();
        match reads.error(command.read_keys()) {
            None => {}
            Some(RequestError::Overloaded) if lacks_memory && self.can_narrow() => return Err(Outcome::TooLarge),
            Some(RequestError::Overloaded) if lacks_memory => return Err(Outcome::Failed(errors::reads_too_much())),
            Some(error) => return Err(Outcome::Failed(errors::of_eventual(error))),
        }
        match self.run(command, reads, pace).await? {
            // Such a read fails only at the limits of an evaluation.
            (Response::Encoded(response), _)
                if response.starts_with(b"-") && command.kind == Kind::Read && is_divisible(&command.command) =>
            {
                Err(Outcome::TooLarge)
            }
            planned => Ok(planned),
        }
    }

    async fn run(&self, command: &KeyCommand, reads: &Reads, pace: &mut Pace) -> Plan {
        if command.kind == Kind::Change {
            let (response, request) = command.change(epoch::corrected_ms()).map_err(Outcome::Failed)?;
            return Ok((response, vec![request]));
        }
        let batch = command.batch(self.session.protocol, self.service.string_bytes_max(Port::Eventual));
        let snapshot = command.snapshot(reads, epoch::corrected_ms());
        let value_bytes: usize = snapshot.items.values().map(|item| item.value.bytes.len()).sum();
        if command.is_slow(&snapshot) {
            // The responses of many connections can pile up before any of them is charged. Each argument may repeat a value.
            let response_bytes = value_bytes.saturating_mul(command.command.args.len()).min(WAVE_WAIT_BYTES_MAX);
            if response_bytes > 0 && !self.session.account.try_reserve(response_bytes) {
                return Err(Outcome::TooLarge);
            }
            let execution = self.service.runtime.evaluate(Task::new(batch, Vec::new(), Vec::new()), snapshot).await;
            return match execution {
                Some(Ok(execution)) => Ok((Response::Encoded(execution.reply), Vec::new())),
                Some(Err(_)) | None => Err(Outcome::Failed(errors::of_eventual(&RequestError::Overloaded))),
            };
        }
        // Before the evaluation, whose response is not charged until this returns.
        pace.after(value_bytes).await;
        let Execution { writes, reply } = command.evaluate(&batch, &snapshot);
        if reply.starts_with(b"-") {
            return Ok((Response::Encoded(reply), Vec::new()));
        }
        let requests = command.requests(writes, &snapshot, reads).map_err(Outcome::Failed)?;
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
