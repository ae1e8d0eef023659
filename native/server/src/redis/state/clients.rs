//! The open connections of a node, as `CLIENT LIST` and the metrics show them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use quorate_redis::{Error, Protocol};

use crate::redis::limits::CLIENT_NAME_BYTES_MAX;
use crate::redis::port::Port;

/// One connection.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) id: u64,
    pub(crate) port: Port,
    pub(crate) address: SocketAddr,
    pub(crate) local_address: SocketAddr,
    pub(crate) connected_at: Instant,
    details: Mutex<Details>,
}

/// The changing facts about a connection.
#[derive(Debug)]
pub(crate) struct Details {
    pub(crate) name: Bytes,
    pub(crate) library_name: Bytes,
    pub(crate) library_version: Bytes,
    pub(crate) database: u8,
    pub(crate) protocol: Protocol,
    /// The name of its token.
    pub(crate) user: Option<Arc<str>>,
    pub(crate) last_command: &'static str,
    pub(crate) active_at: Instant,
    /// The number of commands since `MULTI`.
    pub(crate) queued: Option<usize>,
}

impl Client {
    pub(crate) fn details(&self) -> MutexGuard<'_, Details> {
        self.details.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Checks a name for `CLIENT SETNAME`.
pub(crate) fn check_client_name(name: &[u8]) -> Result<(), Error> {
    if !name.iter().all(u8::is_ascii_graphic) {
        return Err(Error::fixed("ERR Client names cannot contain spaces, newlines or special characters."));
    }
    if name.len() > CLIENT_NAME_BYTES_MAX {
        return Err(Error::new(format_args!("a client name may have at most {CLIENT_NAME_BYTES_MAX} bytes")));
    }
    Ok(())
}

/// The connections of both ports.
#[derive(Debug, Default)]
pub(crate) struct Clients(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    open: BTreeMap<u64, Arc<Client>>,
    accepted: u64,
}

impl Clients {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, port: Port, address: SocketAddr, local_address: SocketAddr) -> Arc<Client> {
        let connected_at = Instant::now();
        let details = Mutex::new(Details {
            name: Bytes::new(),
            library_name: Bytes::new(),
            library_version: Bytes::new(),
            database: 0,
            protocol: Protocol::Resp2,
            user: None,
            last_command: "NULL",
            active_at: connected_at,
            queued: None,
        });
        let mut state = self.state();
        state.accepted += 1;
        let client = Arc::new(Client { id: state.accepted, port, address, local_address, connected_at, details });
        state.open.insert(client.id, client.clone());
        client
    }

    pub(crate) fn remove(&self, id: u64) {
        self.state().open.remove(&id);
    }

    /// Returns the open connections, oldest first.
    pub(crate) fn list(&self) -> Vec<Arc<Client>> {
        self.state().open.values().cloned().collect()
    }
}
