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

/// Returns the address of a port's standby, if it has one, and publishes that in the member tags.
pub(crate) fn publish_standby(settings: &mut Settings, port: Port) -> Option<SocketAddr> {
    let main = port.address(settings)?;
    let offset = settings.redis_standby_offset;
    let tags = &mut settings.core.tags;
    let is_forwarded = tags.get(port.tag()) != Some(&main.port().to_string());
    let has_tag = tags.contains_key(port.standby_tag());
    if offset == 0 || !has_tag && (is_forwarded || tags.len() >= TAGS_MAX) {
        return None;
    }
    let number = main.port().checked_add(offset).expect("the settings are validated");
    tags.entry(port.standby_tag().into()).or_insert_with(|| number.to_string());
    Some(SocketAddr::new(main.ip(), number))
}
