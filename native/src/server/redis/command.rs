//! What a server command declares. Unlike a command on keys, it runs on the client's node, after all earlier commands of
//! its connection have finished.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_redis::{Error, Eventual, Reply};

use super::service::Service;
use super::session::Session;
use crate::server::security::tokens::Role;

/// The server commands, by Redis's names for their groups.
pub(super) type Groups = &'static [(&'static str, &'static [ServerCommand])];

/// The response of an asynchronous handler.
pub(super) type Response<'a> = BoxFuture<'a, Result<Reply, Error>>;

/// The input of a handler.
pub(super) struct Call<'a> {
    pub(super) service: &'a Service,
    pub(super) session: &'a mut Session,
    /// The command's name and arguments, which match its arity.
    pub(super) args: &'a [Bytes],
    pub(super) groups: Groups,
}

#[derive(Clone, Copy)]
pub(super) enum Handler {
    Sync(fn(Call<'_>) -> Result<Reply, Error>),
    Async(for<'a> fn(Call<'a>) -> Response<'a>),
    /// The pipeline handles it, because it concerns the transaction in progress.
    Transaction(Control),
}

/// The commands that begin, guard or end a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Control {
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
pub(super) enum Scope {
    /// The connection or the node. In a transaction, it runs at `EXEC`.
    Connection,
    /// The token or the protocol, which cannot change within a transaction.
    Handshake,
    /// All keys of a database. It needs the cluster version, and is refused in a transaction because it is not atomic.
    Keyspace,
}

#[derive(Clone, Copy)]
pub(super) struct ServerCommand {
    /// Its name in lower case.
    pub(super) name: &'static str,
    /// The number of arguments with the name, or minus their minimum.
    pub(super) arity: i8,
    /// The role that it needs; `None` if it works before `AUTH`. Commands above the read role are audited.
    pub(super) role: Option<Role>,
    pub(super) eventual: Eventual,
    pub(super) scope: Scope,
    pub(super) handler: Handler,
}

impl ServerCommand {
    pub(super) const fn new(name: &'static str, arity: i8, handler: Handler) -> Self {
        Self { name, arity, role: Some(Role::Read), eventual: Eventual::Yes, scope: Scope::Connection, handler }
    }

    pub(super) const fn sync(name: &'static str, arity: i8, run: fn(Call<'_>) -> Result<Reply, Error>) -> Self {
        Self::new(name, arity, Handler::Sync(run))
    }

    pub(super) const fn asynchronous(name: &'static str, arity: i8, run: for<'a> fn(Call<'a>) -> Response<'a>) -> Self {
        Self::new(name, arity, Handler::Async(run))
    }

    pub(super) const fn role(self, role: Role) -> Self {
        Self { role: Some(role), ..self }
    }

    /// Allows it before `AUTH`.
    pub(super) const fn handshake(self) -> Self {
        Self { role: None, scope: Scope::Handshake, ..self }
    }

    pub(super) const fn keyspace(self) -> Self {
        Self { scope: Scope::Keyspace, ..self }
    }

    pub(super) const fn eventual(self, eventual: Eventual) -> Self {
        Self { eventual, ..self }
    }
}
