//! The Redis protocol: one port for strong keys and one for eventual keys. The commands on keys are in the crate
//! `quorate-redis`.
//!
//! ```text
//! connection          reads requests, and decides when to close
//! pipeline            checks each request; MULTI, EXEC and WATCH, with their state in `transaction`
//! executor            runs commands in order, one `group` at a time; `outcomes` records them
//! strong  eventual/   execute a group on strong keys, or on eventual keys
//! divisible  parts    the commands that may be split at a limit, and how that is done on strong keys
//! table               finds a command; `command` describes those of the server, such as the ones in `control`
//! keyspace/           the commands on whole databases, with their `cursors`
//! cluster             discovery for cluster clients; phpredis also needs the `standby` ports
//! admission           sends a client elsewhere, above all when the `quorum` is lost
//! statistics          the counters of INFO, from the `encoded` responses; it also has `key_counts`
//! introspection/      the commands that describe the node; `subcommand` checks their first argument
//! scripts             SCRIPT and FUNCTION; `script_cache` also turns EVALSHA into EVAL
//! service  session    the state of the node, and of one connection; `clients` lists the connections
//! combiner            turns the small strong requests of many connections into one
//! socket  parser      buffers; RESP and `inline` requests
//! errors  limits  port
//! ```

mod admission;
mod clients;
mod cluster;
mod combiner;
mod command;
mod connection;
mod control;
mod cursors;
mod divisible;
mod encoded;
mod errors;
mod eventual;
mod executor;
mod group;
mod inline;
mod introspection;
mod key_counts;
mod keyspace;
mod limits;
mod outcomes;
mod parser;
mod parts;
mod pipeline;
mod port;
mod quorum;
mod script_cache;
mod scripts;
mod service;
mod session;
mod socket;
mod standby;
mod statistics;
mod strong;
mod subcommand;
mod table;
mod transaction;
#[cfg(any(test, fuzzing))]
mod untrusted;

use std::sync::Arc;

use tokio::sync::watch;

pub(crate) use self::port::Port;
pub(crate) use self::service::Service;
pub(crate) use self::standby::bind_standby;
#[cfg(any(test, fuzzing))]
pub(crate) use self::untrusted::read_requests;
use crate::server::listener::Listener;

/// The response to a client that connects to a TLS port without TLS.
const NEEDS_TLS: &[u8] = b"-ERR this port requires TLS: connect with the scheme rediss, or with redis-cli --tls\r\n";

/// Serves a port until `stop` is set. Then waits for the commands in flight.
pub(crate) async fn serve(service: Arc<Service>, port: Port, listener: Listener, stop: watch::Receiver<bool>) {
    let listener = listener.charging(service.memory.clone());
    listener.run(NEEDS_TLS.into(), stop, move |connection| connection::serve(service.clone(), port, connection)).await;
}
