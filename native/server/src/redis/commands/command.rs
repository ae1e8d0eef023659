//! What a server command declares. Unlike a command on keys, it runs on the client's node, after all earlier commands of
//! its connection have finished.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_redis::{Error, Eventual, Reply};

use crate::redis::state::service::Service;
use crate::redis::state::session::Session;
use crate::security::tokens::Role;

/// The server commands, by Redis's names for their groups.
pub(crate) type Groups = &'static [(&'static str, &'static [ServerCommand])];

/// The response of an asynchronous handler.
pub(crate) type Response<'a> = BoxFuture<'a, Result<Reply, Error>>;

/// The input of a handler.
pub(crate) struct Call<'a> {
    pub(crate) service: &'a Service,
    pub(crate) session: &'a mut Session,
    /// The command's name and arguments, which match its arity.
    pub(crate) args: &'a [Bytes],
    pub(crate) groups: Groups,
}

#[derive(Clone, Copy)]
pub(crate) enum Handler {
    Sync(fn(Call<'_>) -> Result<Reply, Error>),
    Async(for<'a> fn(Call<'a>) -> Response<'a>),
    /// The pipeline handles it, because it concerns the transaction in progress.
    Transaction(Control),
}

/// The commands that begin, guard or end a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
    Reset,
    Quit,
}

/// What a command concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The connection or the node. In a transaction, it runs at `EXEC`.
    Connection,
    /// The token or the protocol, which cannot change within a transaction.
    Handshake,
    /// All keys of a database. It needs the cluster version, and is refused in a transaction because it is not atomic.
    Keyspace,
}

#[derive(Clone, Copy)]
pub(crate) struct ServerCommand {
    /// Its name in lower case.
    pub(crate) name: &'static str,
    /// The number of arguments with the name, or minus their minimum.
    pub(crate) arity: i8,
    /// The role that it needs; `None` if it works before `AUTH`. Commands above the read role are audited.
    pub(crate) role: Option<Role>,
    pub(crate) eventual: Eventual,
    pub(crate) scope: Scope,
    pub(crate) handler: Handler,
}

impl ServerCommand {
    pub(crate) const fn new(name: &'static str, arity: i8, handler: Handler) -> Self {
        Self { name, arity, role: Some(Role::Read), eventual: Eventual::Yes, scope: Scope::Connection, handler }
    }

    pub(crate) const fn sync(name: &'static str, arity: i8, run: fn(Call<'_>) -> Result<Reply, Error>) -> Self {
        Self::new(name, arity, Handler::Sync(run))
    }

    pub(crate) const fn asynchronous(name: &'static str, arity: i8, run: for<'a> fn(Call<'a>) -> Response<'a>) -> Self {
        Self::new(name, arity, Handler::Async(run))
    }

    pub(crate) const fn role(self, role: Role) -> Self {
        Self { role: Some(role), ..self }
    }

    /// Allows it before `AUTH`.
    pub(crate) const fn handshake(self) -> Self {
        Self { role: None, scope: Scope::Handshake, ..self }
    }

    pub(crate) const fn keyspace(self) -> Self {
        Self { scope: Scope::Keyspace, ..self }
    }

    pub(crate) const fn eventual(self, eventual: Eventual) -> Self {
        Self { eventual, ..self }
    }
}
