//! The Redis protocol: one port for strong keys and one for eventual keys. The commands on keys are in the crate
//! `quorate-redis`.
//!
//! ```text
//! connection/   reads requests and checks each; MULTI, EXEC and WATCH
//! execution/    runs commands in order, on strong or eventual keys
//! commands/     the table of commands, and those that the server handles itself
//! state/        the state of the node, and of one connection
//! protocol/     RESP
//! divisible     the commands that may be split at a limit
//! sweeper       deletes the pages of large collections that are gone
//! standby       the ports through which phpredis fails over
//! ```

mod commands;
mod connection;
mod divisible;
mod execution;
mod limits;
mod port;
mod protocol;
mod standby;
mod state;
pub(crate) mod sweeper;
#[cfg(any(test, fuzzing))]
mod untrusted;

use std::sync::Arc;

use tokio::sync::watch;

pub(crate) use self::port::Port;
pub(crate) use self::standby::publish_standby;
pub(crate) use self::state::service::Service;
#[cfg(any(test, fuzzing))]
pub(crate) use self::untrusted::read_requests;
use crate::listener::Listener;

/// The response to a client that connects to a TLS port without TLS.
const NEEDS_TLS: &[u8] = b"-ERR this port requires TLS: connect with the scheme rediss, or with redis-cli --tls\r\n";

/// Serves a port until `stop` is set. Then waits for the commands in flight.
pub(crate) async fn serve(service: Arc<Service>, port: Port, listener: Listener, stop: watch::Receiver<bool>) {
    let listener = listener.charging(service.memory.clone());
    listener.run(NEEDS_TLS.into(), stop, move |connection| connection::serve(service.clone(), port, connection)).await;
}
