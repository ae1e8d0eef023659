//! The state of a connection that commands read and change, and its access checks.

use std::sync::Arc;

use quorate_redis::{Error, Protocol};

use super::clients::Client;
use super::statistics::Stopwatch;
use crate::memory::Account;
use crate::redis::port::Port;
use crate::security::tokens::{Role, Token};

pub(crate) struct Session {
    pub(crate) port: Port,
    pub(crate) protocol: Protocol,
    pub(crate) database: u8,
    /// `None` before `AUTH`, and on a node without tokens.
    pub(crate) token: Option<Token>,
    pub(crate) stopwatch: Stopwatch,
    pub(crate) client: Arc<Client>,
    /// The memory of values that were read, until their responses are sent.
    pub(crate) account: Arc<Account>,
    /// True if the connection closes after the responses so far. A write with an unknown outcome must set it, because
    /// it could still be applied after later commands.
    pub(crate) is_closing: bool,
    /// The size of the values of the last strong read, which predicts that of the next.
    pub(crate) read_bytes: usize,
}

impl Session {
    pub(crate) fn new(client: Arc<Client>, account: Arc<Account>) -> Self {
        let (port, protocol) = (client.port, Protocol::Resp2);
        Self {
            port,
            protocol,
            database: 0,
            token: None,
            stopwatch: Stopwatch::start(),
            client,
            account,
            is_closing: false,
            read_bytes: 0,
        }
    }

    /// Checks a stored name against the token's prefixes.
    pub(crate) fn check_name(&self, stored_name: &str) -> Result<(), Error> {
        match self.token.as_ref().and_then(|token| token.grant.prefixes.as_ref()) {
            Some(prefixes) if !prefixes.allow(stored_name) => Err(Error(
                format!(
                    "NOPERM the token is limited to keys that begin with {prefixes}, but this one is {stored_name:?}"
                )
                .into(),
            )),
            _ => Ok(()),
        }
    }

    /// Checks the role of the token, if there is one.
    pub(crate) fn check_role(&self, needed: Role, command: &str) -> Result<(), Error> {
        match self.token.as_ref().map(|token| token.grant.role) {
            Some(role) if role < needed => Err(Error(
                format!("NOPERM the '{command}' command requires the {needed} role, but the token has the {role} role")
                    .into(),
            )),
            _ => Ok(()),
        }
    }
}
