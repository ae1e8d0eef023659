//! What a command declares about itself. `COMMAND`, access checks and the manual's table all come from this.

use bytes::Bytes;
use quorate_core::change::Change;

use crate::database::Database;
use crate::error::Error;
use crate::number::integer;
use crate::reply::Reply;

/// Runs a command. The arguments include its name, and match its arity. An error must leave the keys unchanged.
pub(crate) type Handler = fn(&mut Database<'_>, &[Bytes]) -> Result<Reply, Error>;

/// Translates a command into a change of an eventual key, given its arguments and the Unix time in milliseconds.
pub(crate) type ToChange = fn(&[Bytes], i64) -> Result<Change, Error>;

/// The role that a command needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// It changes nothing.
    Read,
    /// It may change its keys.
    Write,
}

/// Where the keys are among the arguments, whose first is the command's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// There are none.
    None,
    /// From the first argument after the name to `last`, which counts from the end if it is negative.
    Range {
        /// The position of the last key.
        last: i8,
        /// The distance between two keys.
        step: u8,
    },
    /// The argument after a subcommand, if there is one.
    AfterSubcommand,
    /// Their number is at this position, and they follow it.
    Counted(u8),
}

impl Keys {
    /// The first argument.
    pub(crate) const FIRST: Self = Self::Range { last: 1, step: 1 };
    /// The first two arguments.
    pub(crate) const TWO: Self = Self::Range { last: 2, step: 1 };
    /// All arguments.
    pub const ALL: Self = Self::Range { last: -1, step: 1 };

    /// Returns the keys. A wrong count gives none; the command reports it.
    pub fn of(self, args: &[Bytes]) -> impl Iterator<Item = &Bytes> {
        let (range, step) = match self {
            Self::None => (0..0, 1),
            Self::Range { last: last @ 0.., step } => (1..usize::from(last.unsigned_abs()) + 1, step),
            Self::Range { last, step } => (1..(args.len() + 1).saturating_sub(last.unsigned_abs().into()), step),
            Self::AfterSubcommand => (2..3, 1),
            Self::Counted(at) => {
                let first = usize::from(at) + 1;
                let count = args.get(first - 1).and_then(|count| integer(count).ok()?.try_into().ok());
                (first..first.saturating_add(count.unwrap_or(0)), 1)
            }
        };
        args.get(range).unwrap_or_default().iter().step_by(step.into())
    }
}

/// What the eventual port does with a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Eventual {
    /// It serves it.
    Yes,
    /// It serves it under this condition.
    Partly(&'static str),
    /// It refuses it, because the command could not keep its meaning.
    No,
}

/// The declaration of a command on keys.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    /// Its name in lower case.
    pub name: &'static str,
    /// The number of arguments with the name, or minus their minimum.
    pub arity: i8,
    /// The role that it needs.
    pub access: Access,
    /// The positions of its keys.
    pub keys: Keys,
    /// Its support on the eventual port.
    pub eventual: Eventual,
    /// Its translation for the eventual port, if its write merges with concurrent ones.
    pub change: Option<ToChange>,
    /// Returns a key that it uses in another database than the selected one.
    pub(crate) foreign_key: fn(&[Bytes]) -> Option<(u8, &Bytes)>,
    pub(crate) run: Handler,
}

impl Spec {
    /// Declares a command that reads the key in its first argument.
    pub(crate) const fn reads(name: &'static str, arity: i8, run: Handler) -> Self {
        Self {
            name,
            arity,
            access: Access::Read,
            keys: Keys::FIRST,
            eventual: Eventual::No,
            change: None,
            foreign_key: |_| None,
            run,
        }
    }

    /// Declares a command that may change the key in its first argument.
    pub(crate) const fn writes(name: &'static str, arity: i8, run: Handler) -> Self {
        Self { access: Access::Write, ..Self::reads(name, arity, run) }
    }

    pub(crate) const fn keys(self, keys: Keys) -> Self {
        Self { keys, ..self }
    }

    pub(crate) const fn eventual(self, eventual: Eventual) -> Self {
        Self { eventual, ..self }
    }

    /// Lets the eventual port serve it as a change.
    pub(crate) const fn merges(self, change: ToChange) -> Self {
        Self { eventual: Eventual::Yes, change: Some(change), ..self }
    }

    /// Returns every key that a call may use, with its database.
    pub fn keys_of<'a>(&self, database: u8, args: &'a [Bytes]) -> impl Iterator<Item = (u8, &'a Bytes)> + use<'a> {
        self.keys.of(args).map(move |key| (database, key)).chain((self.foreign_key)(args))
    }

    /// Checks the number of arguments, which include the name.
    ///
    /// # Errors
    /// Redis's error for a wrong number.
    pub(crate) fn check_arity(&self, count: usize) -> Result<(), Error> {
        let least = usize::from(self.arity.unsigned_abs());
        if count == least || self.arity < 0 && count > least { Ok(()) } else { Err(Error::arity(self.name)) }
    }
}
