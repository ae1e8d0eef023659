//! The standby ports, through which phpredis fails over.
//!
//! When its primary is down, phpredis tries only other primaries, and it reloads the slots only after a `MOVED` to a
//! replica. But it also adds up the keys of all primaries, on connections that look like a standalone client's. So further
//! primaries need addresses of their own. A standby port lists no keys, serves one slot, and redirects the others
//! to a replica. So the sum is right even if the nodes and the client disagree about who is up.

use std::net::SocketAddr;

use quorate_core::limits::TAGS_MAX;

use super::port::Port;
use crate::config::Settings;
use crate::listener::Listener;

/// Opens the standby of a port, and publishes it in the member tags. A node also works without one.
pub(crate) fn bind_standby(settings: &mut Settings, port: Port, beside: &Listener) -> Option<(SocketAddr, Listener)> {
    let (main, offset) = (port.address(settings)?, settings.redis_standby_offset);
    let tags = &mut settings.core.tags;
    let is_forwarded = tags.get(port.tag()) != Some(&main.port().to_string());
    let has_tag = tags.contains_key(port.standby_tag());
    if offset == 0 || !has_tag && (is_forwarded || tags.len() >= TAGS_MAX) {
        return None;
    }
    // Clients remember the number across a restart of this node, so an arbitrary one is the last resort.
    let mut numbers = main.port().checked_add(offset).into_iter().chain([0]);
    let listener = numbers.find_map(|number| beside.beside(SocketAddr::new(main.ip(), number)).ok())?;
    let address = listener.socket.local_addr().ok()?;
    let wanted = u32::from(main.port()) + u32::from(offset);
    if u32::from(address.port()) != wanted {
        tracing::warn!(
            "the Redis standby port {wanted} is in use or out of range, so it is {} until the next restart: \
             set --redis-standby-offset to another value, or to 0 if no client uses phpredis",
            address.port()
        );
    }
    tags.entry(port.standby_tag().into()).or_insert_with(|| address.port().to_string());
    Some((address, listener))
}
