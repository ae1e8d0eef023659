//! Finds a command by its name, and checks that a connection may call it.

use bytes::Bytes;
use quorate_redis::{Access, Error, Eventual, Spec};

use super::command::{Groups, ServerCommand};
use super::control::{self, excerpt};
use super::{cluster, introspection, keyspace, scripts};
use crate::redis::port::Port;
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;
use crate::security::tokens::Role;

/// The server commands, by Redis's names for their groups.
pub(crate) const GROUPS: Groups = &[
    ("connection", control::COMMANDS),
    ("transactions", control::TRANSACTIONS),
    ("generic", keyspace::COMMANDS),
    ("scripting", scripts::COMMANDS),
    ("cluster", cluster::COMMANDS),
    ("server", introspection::COMMANDS),
];

/// The commands that are out of scope, each list with the reason and the alternative.
pub(crate) const UNSUPPORTED: &[(&str, &[&str])] = &[
    (
        "blocking commands are not supported: poll with the form that does not block",
        &["blmove", "blmpop", "blpop", "brpop", "brpoplpush", "bzmpop", "bzpopmax", "bzpopmin"],
    ),
    (
        "streams are not supported: watch strong keys over HTTP",
        &[
            "xack",
            "xadd",
            "xautoclaim",
            "xclaim",
            "xdel",
            "xgroup",
            "xinfo",
            "xlen",
            "xpending",
            "xrange",
            "xread",
            "xreadgroup",
            "xrevrange",
            "xsetid",
            "xtrim",
        ],
    ),
    (
        "publish/subscribe is not supported: use watches or user events over HTTP",
        &[
            "psubscribe",
            "publish",
            "pubsub",
            "punsubscribe",
            "spublish",
            "ssubscribe",
            "subscribe",
            "sunsubscribe",
            "unsubscribe",
        ],
    ),
    (
        "Redis's file format is not supported: use `quorate backup`",
        &["bgrewriteaof", "bgsave", "dump", "migrate", "restore", "save"],
    ),
    (
        "Redis's replication is not supported: nodes replicate by themselves",
        &["failover", "psync", "replicaof", "slaveof", "sync"],
    ),
    ("functions are not supported: use EVAL or EVALSHA", &["fcall", "fcall_ro"]),
    ("access control lists are not supported: use --tokens-file", &["acl"]),
];

/// The most bytes of a command's name, and of its arguments, that an error quotes.
const QUOTED_BYTES_MAX: usize = 128;

/// A command that this node knows.
#[derive(Clone, Copy)]
pub(crate) enum Known {
    Keys(&'static Spec),
    Server(&'static ServerCommand),
}

/// Finds the command that `args` call.
pub(crate) fn find(args: &[Bytes]) -> Result<Known, Error> {
    let is_called = |name: &str| args[0].eq_ignore_ascii_case(name.as_bytes());
    let server = || GROUPS.iter().flat_map(|(_, commands)| *commands).find(|command| is_called(command.name));
    quorate_redis::table::find(&args[0]).map(Known::Keys).or_else(|| server().map(Known::Server)).ok_or_else(|| {
        let name = excerpt(&args[0], QUOTED_BYTES_MAX);
        // Clients look for the words "unknown command" before they fall back to another one.
        if let Some((reason, _)) = UNSUPPORTED.iter().find(|(_, names)| names.iter().any(|name| is_called(name))) {
            return Error::new(format_args!("unknown command '{name}': {reason}"));
        }
        let mut quoted = String::new();
        for argument in &args[1..] {
            let Some(left @ 1..) = QUOTED_BYTES_MAX.checked_sub(quoted.len()) else { break };
            quoted.extend(["'", &excerpt(argument, left), "' "]);
        }
        Error::new(format_args!("unknown command '{name}', with args beginning with: {quoted}"))
    })
}

impl Known {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Keys(spec) => spec.name,
            Self::Server(command) => command.name,
        }
    }

    /// Returns the role that it needs; `None` if it works before `AUTH`.
    pub(crate) const fn role(self) -> Option<Role> {
        match self {
            Self::Keys(Spec { access: Access::Read, .. }) => Some(Role::Read),
            Self::Keys(_) => Some(Role::Write),
            Self::Server(command) => command.role,
        }
    }

    /// Checks the number of arguments, the token's role and the port.
    pub(crate) fn check(self, service: &Service, session: &Session, count: usize) -> Result<(), Error> {
        let (name, arity, eventual) = match self {
            Self::Keys(spec) => (spec.name, spec.arity, spec.eventual),
            Self::Server(command) => (command.name, command.arity, command.eventual),
        };
        let least = usize::from(arity.unsigned_abs());
        if count < least || arity > 0 && count > least {
            return Err(Error::arity(name));
        }
        if let Some(role) = self.role() {
            if service.tokens.is_some() && session.token.is_none() {
                return Err(Error::fixed("NOAUTH Authentication required."));
            }
            session.check_role(role, name)?;
        }
        if session.port == Port::Eventual && eventual == Eventual::No {
            return Err(not_eventual(name));
        }
        Ok(())
    }
}

/// Returns the error for a command that the eventual port refuses.
fn not_eventual(name: &str) -> Error {
    let alternative = match name {
        "incrbyfloat" => "INCRBY with a smaller unit, or ",
        "hincrby" | "hincrbyfloat" => "INCRBY with a key for each field, or ",
        "spop" => "SRANDMEMBER and SREM if two clients may get the same member, or ",
        "smove" => "SADD and SREM if the move need not be atomic, or ",
        _ => "",
    };
    Error::new(format_args!(
        "the '{name}' command cannot keep its meaning on eventual keys: use {alternative}the strong port (--redis-port)"
    ))
}
