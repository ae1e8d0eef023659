//! The eventual port. A command reads its keys if it needs them, runs on what it read, and writes the result. One that
//! changes a CRDT or a TTL is passed to the core instead. Nothing is atomic: a pipeline runs concurrently across keys, and
//! in order for each key.
//!
//! ```text
//! wave      executes commands that share no key
//! command   what a command must read, and the requests for its writes
//! kind      how a command uses its keys
//! requests  builds the requests, and reads their results
//! ```

mod command;
mod kind;
mod requests;
mod wave;

use std::collections::{HashSet, VecDeque};

use bytes::Bytes;
use quorate_core::id::Key;
use quorate_redis::{Error, Protocol, Reply, Step};

use self::command::KeyCommand;
use self::wave::{Outcome, Wave};
use super::limits::{EVENTUAL_RESPONSE_BYTES_MAX, WAVE_COMMANDS_MAX};
use super::service::Service;
use super::session::Session;

const SKIPPED: Error =
    Error::fixed("ERR the outcome of an earlier write is unknown, so this command was not executed: reconnect");

/// The responses of a group in their order, and the commands whose responses are missing.
struct Group {
    protocol: Protocol,
    responses: Vec<Bytes>,
    response_bytes: usize,
    /// Each command with the index of its response.
    pending: VecDeque<(usize, KeyCommand)>,
}

/// Executes a group of steps, and appends their responses.
pub(super) async fn execute(service: &Service, session: &mut Session, steps: Vec<Step>, out: &mut Vec<u8>) {
    let mut group =
        Group { protocol: session.protocol, responses: Vec::new(), response_bytes: 0, pending: VecDeque::new() };
    group.add(steps);
    if let Err(error) = group.adapt_to_level(service).await {
        group.fail_pending(&error);
    }
    let (mark, mut width) = (session.account.spent(), WAVE_COMMANDS_MAX);
    while !group.pending.is_empty() {
        if let Err(error) = group.check(session, mark).await {
            group.fail_pending(&error);
            break;
        }
        let (places, commands): (Vec<_>, Vec<_>) = take_independent(&mut group.pending, width).into_iter().unzip();
        let outcomes = Wave::new(service, session).execute(&commands).await;
        for ((place, command), outcome) in places.into_iter().zip(commands).zip(outcomes).rev() {
            match outcome {
                Outcome::Done(response) => group.set(place, response),
                Outcome::Failed(error) => group.fail(place, error),
                Outcome::Unknown(error) => {
                    session.is_closing = true;
                    group.fail(place, error);
                }
                Outcome::Deferred => {
                    width = 1;
                    group.pending.push_front((place, command));
                }
            }
        }
    }
    out.reserve(group.response_bytes);
    group.responses.into_iter().for_each(|response| out.extend_from_slice(&response));
}

impl Group {
    fn add(&mut self, steps: Vec<Step>) {
        for step in steps {
            let place = self.responses.len();
            self.responses.push(Bytes::new());
            match step {
                Step::Reply(response) => self.set(place, response),
                Step::Command(command) => match KeyCommand::new(command) {
                    Ok(command) => self.pending.push_back((place, command)),
                    Err(error) => self.fail(place, error),
                },
                Step::Exec { steps, .. } => {
                    self.set(place, format!("*{}\r\n", steps.len()).into());
                    self.add(steps);
                }
            }
        }
    }

    /// Keeps the commands that change a TTL working until the upgrade is finished.
    async fn adapt_to_level(&mut self, service: &Service) -> Result<(), Error> {
        if self.pending.iter().any(|(_, command)| command.changes_ttl()) && !service.has_crdts().await? {
            self.pending.iter_mut().for_each(|(_, command)| command.rewrite_for_ttl());
        }
        Ok(())
    }

    /// Checks that more commands may run. The values of the last wave are dropped, so only the responses stay charged.
    async fn check(&self, session: &Session, mark: usize) -> Result<(), Error> {
        if session.is_closing {
            return Err(SKIPPED);
        }
        if self.response_bytes > EVENTUAL_RESPONSE_BYTES_MAX {
            return Err(Error::new(format_args!(
                "the responses to this pipeline exceed {EVENTUAL_RESPONSE_BYTES_MAX} bytes, so this command was not \
                 executed: send fewer commands at once"
            )));
        }
        let held = mark + self.response_bytes;
        session.account.resize(held, held).await.map_err(super::errors::of_memory)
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

    fn fail_pending(&mut self, error: &Error) {
        while let Some((place, _)) = self.pending.pop_front() {
            self.fail(place, error.clone());
        }
    }
}

/// Removes and returns those of the first `width` commands that share no key with an earlier one.
fn take_independent(pending: &mut VecDeque<(usize, KeyCommand)>, width: usize) -> Vec<(usize, KeyCommand)> {
    if width == 1 || pending.len() == 1 {
        return pending.pop_front().into_iter().collect();
    }
    let mut used: HashSet<Key> = HashSet::new();
    let (independent, blocked): (Vec<_>, Vec<_>) = pending
        .drain(..width.min(pending.len()))
        .partition(|(_, command)| command.keys.iter().filter(|key| !used.insert((*key).clone())).count() == 0);
    blocked.into_iter().rev().for_each(|command| pending.push_front(command));
    independent
}

#[cfg(test)]
mod tests {
    use quorate_redis::Command;

    use super::*;

    #[test]
    fn a_command_waits_for_every_earlier_one_on_its_keys() {
        type Rounds<'a> = &'a [&'a [usize]];
        let cases: [(&[&str], usize, Rounds<'_>); 4] = [
            (&["a", "b", "c"], 9, &[&[0, 1, 2]]),
            (&["a", "a", "b", "b"], 9, &[&[0, 2], &[1, 3]]),
            (&["a", "a b", "b", "c c"], 9, &[&[0, 3], &[1], &[2]]),
            (&["a", "b", "c"], 2, &[&[0, 1], &[2]]),
        ];
        for (keys, width, expected) in cases {
            let command = |keys: &&'static str| {
                let args = std::iter::once("mget").chain(keys.split(' ')).map(Bytes::from).collect();
                KeyCommand::new(Command { database: 0, args }).expect("a valid command")
            };
            let mut pending: VecDeque<_> = keys.iter().map(command).enumerate().collect();
            for wave in expected {
                let taken: Vec<_> = take_independent(&mut pending, width).iter().map(|(place, _)| *place).collect();
                assert_eq!(taken, *wave, "{keys:?}");
            }
            assert!(pending.is_empty(), "{keys:?}");
        }
    }
}
