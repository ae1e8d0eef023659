//! The two ports, which choose the guarantee.

use std::net::SocketAddr;

use crate::config::{REDIS_EVENTUAL_PORT_TAG, REDIS_PORT_TAG, Settings};

/// The kind of keys that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Strong,
    Eventual,
}

impl Port {
    pub(crate) const ALL: [Self; 2] = [Self::Strong, Self::Eventual];

    /// Returns its listen address, if it is open.
    pub(crate) const fn address(self, settings: &Settings) -> Option<SocketAddr> {
        match self {
            Self::Strong => settings.redis_listen,
            Self::Eventual => settings.redis_eventual_listen,
        }
    }

    /// Returns the member tag with its number.
    pub(super) const fn tag(self) -> &'static str {
        match self {
            Self::Strong => REDIS_PORT_TAG,
            Self::Eventual => REDIS_EVENTUAL_PORT_TAG,
        }
    }

    /// Returns the member tag with the number of its standby port.
    pub(super) const fn standby_tag(self) -> &'static str {
        match self {
            Self::Strong => "redis_standby_port",
            Self::Eventual => "redis_eventual_standby_port",
        }
    }

    /// Returns the name of its keyspace.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Strong => "strong",
            Self::Eventual => "eventual",
        }
    }
}
