//! The eventual port. A command reads its keys if it needs them, runs on what it read, and writes the result. One that
//! changes a CRDT or a TTL is passed to the core instead. Nothing is atomic: a pipeline runs concurrently across keys, and
//! in order for each key.
//!
//! ```text
//! selection  the commands that run together, as a wave
//! wave       executes them
//! parts      divides a large command
//! command    what a command must read, and the requests for its writes
//! kind       how a command uses its keys
//! reads      the values that a wave has read
//! requests   builds the writes, and reads their results
//! ```

mod command;
mod kind;
mod parts;
mod reads;
mod requests;
mod selection;
mod wave;

use std::collections::VecDeque;
use std::mem::{replace, take};

use bytes::Bytes;
use quorate_redis::{Error, Protocol, Reply, Step};

use self::command::KeyCommand;
use self::parts::Parts;
use self::selection::Selection;
use self::wave::{Outcome, Wave};
use crate::redis::limits::{EVENTUAL_RESPONSE_BYTES_MAX, EVENTUAL_UNSENT_BYTES_MAX, WAVE_BYTES_MAX, WAVE_COMMANDS_MAX};
use crate::redis::protocol::errors;
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;

const SKIPPED: Error =
    Error::fixed("ERR the outcome of an earlier write is unknown, so this command was not executed: reconnect");

/// A command that has no response yet.
enum Pending {
    Whole(KeyCommand),
    /// Its parts run alone, after all earlier commands and before all later ones.
    Parts(Box<Parts>),
}

/// The steps that have not been responded to.
pub(crate) struct Group {
    protocol: Protocol,
    /// The responses in their order. Those before `sent` have been taken.
    responses: Vec<Bytes>,
    sent: usize,
    response_bytes: usize,
    /// The index after the last response of each step.
    step_ends: VecDeque<usize>,
    /// Each command with the index of its response, in order.
    pending: VecDeque<(usize, Pending)>,
    /// The most commands in a wave.
    width: usize,
}

impl Group {
    pub(crate) fn new(protocol: Protocol, steps: Vec<Step>) -> Self {
        let (responses, step_ends, pending) = Default::default();
        let mut group =
            Self { protocol, responses, sent: 0, response_bytes: 0, step_ends, pending, width: WAVE_COMMANDS_MAX };
        for step in steps {
            group.add(step);
            group.step_ends.push_back(group.responses.len());
        }
        group
    }

    /// Executes at least one step, and more until their responses are large. Appends those, and returns the number of steps.
    pub(crate) async fn advance(&mut self, service: &Service, session: &mut Session, out: &mut Vec<u8>) -> usize {
        let (mark, first_end) = (session.account.spent(), self.step_ends.front().copied().unwrap_or(0));
        while !self.pending.is_empty() {
            // Large responses must be sent before later steps add to them.
            let end = if self.response_bytes > EVENTUAL_UNSENT_BYTES_MAX && !session.is_closing {
                first_end
            } else {
                usize::MAX
            };
            let count = self.pending.partition_point(|(place, _)| *place < end);
            if count == 0 {
                break;
            }
            match self.check(session, mark, first_end).await {
                Ok(()) => self.run_next(service, session, self.width.min(count)).await,
                Err(error) => self.fail_pending(end, &error),
            }
        }
        let done = self.pending.front().map_or(usize::MAX, |(place, _)| *place);
        let count = self.step_ends.partition_point(|end| *end <= done);
        let end = self.step_ends.drain(..count).next_back().unwrap_or(self.sent);
        out.reserve(self.response_bytes);
        for response in &mut self.responses[replace(&mut self.sent, end)..end] {
            self.response_bytes -= response.len();
            out.extend_from_slice(&take(response));
        }
        count
    }

    /// Runs the next wave, of at most `width` commands, or the next part of a large command.
    async fn run_next(&mut self, service: &Service, session: &mut Session, width: usize) {
        let is_divided = |(_, pending): &mut (usize, Pending)| matches!(pending, Pending::Parts(_));
        let outcomes = match self.pending.pop_front_if(is_divided) {
            Some((place, Pending::Parts(parts))) => self.run_part(service, session, place, parts).await,
            _ => self.run_wave(service, session, width).await,
        };
        let mut unknown = usize::MAX;
        for (place, outcome) in outcomes {
            match outcome {
                Outcome::Done(response) => self.set(place, response),
                Outcome::Failed(error) => self.fail(place, error),
                Outcome::Unknown(error) => {
                    session.is_closing = true;
                    unknown = unknown.min(place);
                    self.fail(place, error);
                }
                // It is pending again.
                Outcome::TooLarge => {}
            }
        }
        // Earlier commands still run, as they would have without a pipeline.
        while let Some((place, _)) = self.pending.pop_back_if(|(place, _)| *place > unknown) {
            self.fail(place, SKIPPED);
        }
    }

    async fn run_wave(&mut self, service: &Service, session: &Session, width: usize) -> Vec<(usize, Outcome)> {
        let mut selection = Selection::new(&service.extra_changes);
        let (places, commands) = self.take_wave(&mut selection, width);
        let outcomes = Wave::new(service, session, &commands).execute().await;
        let is_alone = commands.len() == 1;
        for ((place, command), outcome) in places.iter().zip(commands).zip(&outcomes) {
            match outcome {
                Outcome::TooLarge if is_alone => {
                    let mut parts = Parts::new(command.command);
                    parts.narrow();
                    self.insert(*place, Pending::Parts(Box::new(parts)));
                }
                Outcome::TooLarge => {
                    self.width = 1;
                    self.insert(*place, Pending::Whole(command));
                }
                Outcome::Done(_) | Outcome::Failed(_) | Outcome::Unknown(_) => {}
            }
        }
        places.into_iter().zip(outcomes).collect()
    }

    /// Removes those of the first `width` commands that can run together, and returns them with their places.
    fn take_wave(&mut self, selection: &mut Selection<'_>, width: usize) -> (Vec<usize>, Vec<KeyCommand>) {
        let (mut places, mut commands, mut blocked) = (Vec::new(), Vec::new(), Vec::new());
        let mut memory = 0;
        for _ in 0..width {
            let is_whole = |(_, pending): &mut (usize, Pending)| matches!(pending, Pending::Whole(_));
            let Some((place, Pending::Whole(command))) = self.pending.pop_front_if(is_whole) else { break };
            memory += command.memory();
            if width == 1 || selection.admits(&command) {
                places.push(place);
                commands.push(command);
            } else {
                blocked.push((place, Pending::Whole(command)));
            }
            if memory >= WAVE_BYTES_MAX {
                break;
            }
        }
        blocked.into_iter().rev().for_each(|command| self.pending.push_front(command));
        (places, commands)
    }

    /// Runs the next part of a command. Returns the command's outcome if it has ended.
    async fn run_part(
        &mut self,
        service: &Service,
        session: &Session,
        place: usize,
        mut parts: Box<Parts>,
    ) -> Vec<(usize, Outcome)> {
        let outcome = match KeyCommand::new(parts.next_part()) {
            Ok(part) => Wave::new(service, session, &[part]).execute().await.swap_remove(0),
            Err(error) => Outcome::Failed(error),
        };
        let end = match outcome {
            Outcome::Done(response) => {
                parts.advance(&response).map(|end| end.map_or_else(Outcome::Failed, Outcome::Done))
            }
            Outcome::Failed(error) => Some(Outcome::Failed(parts.failure(error))),
            Outcome::Unknown(_) => Some(outcome),
            Outcome::TooLarge => {
                parts.narrow();
                None
            }
        };
        if let Some(outcome) = end {
            return vec![(place, outcome)];
        }
        self.insert(place, Pending::Parts(parts));
        Vec::new()
    }

    fn add(&mut self, step: Step) {
        let place = self.responses.len();
        self.responses.push(Bytes::new());
        match step {
            Step::Reply(response) => self.set(place, response),
            Step::Command(command) if parts::is_divisible(&command) && parts::is_large(&command) => {
                self.insert(place, Pending::Parts(Box::new(Parts::new(command))));
            }
            Step::Command(command) => match KeyCommand::new(command) {
                Ok(command) => self.insert(place, Pending::Whole(command)),
                Err(error) => self.fail(place, error),
            },
            Step::Exec { steps, .. } => {
                self.set(place, format!("*{}\r\n", steps.len()).into());
                steps.into_iter().for_each(|step| self.add(step));
            }
        }
    }

    fn insert(&mut self, place: usize, command: Pending) {
        self.pending.insert(self.pending.partition_point(|(other, _)| *other < place), (place, command));
    }

    /// Checks that more commands may run. The values of the last wave are dropped, so only the responses stay charged.
    async fn check(&self, session: &Session, mark: usize, first_end: usize) -> Result<(), Error> {
        let first_bytes = || self.responses[self.sent..first_end].iter().map(Bytes::len).sum::<usize>();
        if self.response_bytes > EVENTUAL_RESPONSE_BYTES_MAX && first_bytes() > EVENTUAL_RESPONSE_BYTES_MAX {
            return Err(Error::new(format_args!(
                "the responses to this transaction exceed {EVENTUAL_RESPONSE_BYTES_MAX} bytes, so this command was not \
                 executed: split the transaction"
            )));
        }
        let mut held = mark + self.response_bytes;
        if let Some((_, Pending::Parts(parts))) = self.pending.front() {
            held += parts.response_bytes();
        }
        session.account.resize(held, held).await.map_err(errors::of_memory)
    }

    fn set(&mut self, place: usize, response: Bytes) {
        self.response_bytes += response.len();
        self.responses[place] = response;
    }

    fn fail(&mut self, place: usize, error: Error) {
        let mut response = Vec::new();
        Reply::Error(error).encode(self.protocol, &mut response);
        self.set(place, response.into());
    }

    /// Fails the commands whose responses come before `end`.
    fn fail_pending(&mut self, end: usize, error: &Error) {
        while let Some((place, pending)) = self.pending.pop_front_if(|(place, _)| *place < end) {
            match pending {
                Pending::Whole(_) => self.fail(place, error.clone()),
                Pending::Parts(parts) => self.fail(place, parts.failure(error.clone())),
            }
        }
    }
}
