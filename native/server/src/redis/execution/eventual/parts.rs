//! Runs a command with many keys or large values in parts, one after the other. Nothing is atomic across eventual keys,
//! so that changes only its memory.

use std::mem::take;
use std::vec;

use bytes::Bytes;
use quorate_redis::{Command, Error};

use crate::redis::divisible;
use crate::redis::limits::{EVENTUAL_READ_BYTES_MAX, EVENTUAL_REQUESTS_MAX, PART_BYTES_MAX};
use crate::redis::protocol::errors;
use crate::redis::protocol::parser::memory_of;
use crate::redis::protocol::responses::split_line;

/// The commands that treat each key by itself.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Divisible {
    Count,
    Delete,
    Get,
    Set,
}

impl Divisible {
    /// Returns the kind of a command, if it names several keys.
    fn of(args: &[Bytes]) -> Option<Self> {
        let [name, _, _, ..] = args else { return None };
        let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
        if is("mget") {
            Some(Self::Get)
        } else if is("mset") {
            // A key without a value must fail the command before it has set any.
            let has_pairs = args.len() > 3 && args.len() % 2 == 1;
            has_pairs.then_some(Self::Set)
        } else if is("del") || is("unlink") {
            Some(Self::Delete)
        } else if divisible::is_command(name) {
            Some(Self::Count)
        } else {
            None
        }
    }

    const fn args_per_key(self) -> usize {
        if matches!(self, Self::Set) { 2 } else { 1 }
    }
}

/// Returns true if a command can run in parts.
pub(super) fn is_divisible(command: &Command) -> bool {
    Divisible::of(&command.args).is_some()
}

/// Returns true if a command is larger than a part.
pub(super) fn is_large(command: &Command) -> bool {
    command.args.len() > EVENTUAL_REQUESTS_MAX || memory_of(&command.args) > PART_BYTES_MAX
}

/// A command in progress.
pub(super) struct Parts {
    kind: Divisible,
    database: u8,
    name: Bytes,
    /// The arguments of the parts that have not succeeded yet.
    rest: vec::IntoIter<Bytes>,
    /// The most keys of a part.
    keys_max: usize,
    /// The keys that the parts so far have counted, deleted or set.
    count: i64,
    /// The beginning of the response to `MGET`.
    values: Vec<u8>,
}

impl Parts {
    /// Divides a command, which must be [divisible](is_divisible).
    pub(super) fn new(Command { database, args }: Command) -> Self {
        let kind = Divisible::of(&args).expect("the command is divisible");
        let mut rest = args.into_iter();
        let name = rest.next().expect("a command has a name");
        let values = if kind == Divisible::Get { format!("*{}\r\n", rest.len()).into_bytes() } else { Vec::new() };
        Self { kind, database, name, rest, keys_max: EVENTUAL_REQUESTS_MAX, count: 0, values }
    }

    /// Returns the memory of the response so far.
    pub(super) const fn response_bytes(&self) -> usize {
        self.values.capacity()
    }

    /// Returns the number of keys in the next part.
    fn next_keys(&self) -> usize {
        let mut bytes = 0;
        let keys = self.rest.as_slice().chunks(self.kind.args_per_key()).take(self.keys_max);
        let fitting = keys.take_while(|args| {
            bytes += memory_of(args);
            bytes < PART_BYTES_MAX
        });
        fitting.count().max(1)
    }

    /// Returns the next part. It stays the next until it has [succeeded](Self::advance).
    pub(super) fn next_part(&self) -> Command {
        let args = &self.rest.as_slice()[..self.next_keys() * self.kind.args_per_key()];
        Command { database: self.database, args: [std::slice::from_ref(&self.name), args].concat() }
    }

    /// Halves the parts, because the values of the next one are too large.
    pub(super) fn narrow(&mut self) {
        self.keys_max = self.next_keys().div_ceil(2);
    }

    /// Takes the response to the next part. Returns that of the command, once it has ended.
    pub(super) fn advance(&mut self, response: &[u8]) -> Option<Result<Bytes, Error>> {
        let (head, body) = split_line(response);
        if let Some(message) = head.strip_prefix(b"-") {
            return Some(Err(self.failure(Error(String::from_utf8_lossy(message).into_owned().into()))));
        }
        let keys = self.next_keys();
        self.rest.nth(keys * self.kind.args_per_key() - 1);
        match self.kind {
            Divisible::Count | Divisible::Delete => self.count += divisible::counts(response).sum::<i64>(),
            Divisible::Set => self.count += i64::try_from(keys).expect("a part is short"),
            Divisible::Get if self.values.len() + body.len() > EVENTUAL_READ_BYTES_MAX => {
                return Some(Err(errors::reads_too_much()));
            }
            Divisible::Get => self.values.extend_from_slice(body),
        }
        if !self.rest.as_slice().is_empty() {
            return None;
        }
        Some(Ok(match self.kind {
            Divisible::Count | Divisible::Delete => format!(":{}\r\n", self.count).into(),
            Divisible::Set => "+OK\r\n".into(),
            Divisible::Get => take(&mut self.values).into_boxed_slice().into(),
        }))
    }

    /// Adapts the error of a part. After earlier writes, its code must not claim that nothing has changed.
    pub(super) fn failure(&self, error: Error) -> Error {
        match self.kind {
            Divisible::Delete => errors::after_deleting(self.count, error),
            Divisible::Set if self.count > 0 => Error::new(format_args!(
                "only the first {} keys were set: repeat the command. The others failed with: {}",
                self.count, error.0
            )),
            Divisible::Count | Divisible::Get | Divisible::Set => error,
        }
    }
}
