//! Seeds that a service supplies: DNS or a registry. The runtime only looks them up. Here it is decided when it does so,
//! and whether a result may be taken as the list of all nodes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use crate::limits;
use crate::node::Output;
use crate::node::context::Context;
use crate::node::discovery::{Entry, Listing, Service};
use crate::storage::Storage;
use crate::time::Time;

/// The interval between the first lookups. It grows with the time since the start.
const INTERVAL_MIN: Duration = Duration::from_millis(250);
/// The longest interval of a node that looks for a cluster.
const SEARCH_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// The longest interval of any other node, which only watches for a second cluster.
const WATCH_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// The lookups of one process.
#[derive(Clone, Debug, Default)]
pub(super) struct Lookups {
    service: Option<Service>,
    began: Time,
    due: Time,
    /// The other nodes of the last listing that had any entries.
    others: Vec<Entry>,
    last: Option<Outcome>,
}

#[derive(Clone, Debug)]
enum Outcome {
    Complete,
    /// Nodes may be missing, for this reason.
    Doubtful(String),
}

impl Lookups {
    pub(super) fn new(service: Option<Service>, now: Time) -> Self {
        Self { service, began: now, due: now, ..Self::default() }
    }

    pub(super) fn others(&self) -> &[Entry] {
        &self.others
    }

    /// Returns true until the first lookup has ended.
    pub(super) const fn is_pending(&self) -> bool {
        self.service.is_some() && self.last.is_none()
    }

    /// Returns the reason why the service may know nodes that it has not listed, if there is one.
    pub(super) fn doubt(&self) -> Option<&str> {
        match (self.service?, &self.last) {
            (_, Some(Outcome::Complete)) => None,
            (_, Some(Outcome::Doubtful(reason))) => Some(reason),
            (_, None) => Some("the discovery service has not responded yet"),
        }
    }

    /// Requests a lookup if one is due.
    pub(super) fn on_time(&mut self, context: &mut Context<impl Storage>, is_established: bool) {
        let now = context.now();
        if self.service.is_none() || now < self.due {
            return;
        }
        let interval_max = if is_established { WATCH_INTERVAL_MAX } else { SEARCH_INTERVAL_MAX };
        self.due = now + (now.since(self.began) / 2).clamp(INTERVAL_MIN, interval_max);
        context.effects.push(Output::LookUp);
    }

    pub(super) fn on_listing(&mut self, context: &Context<impl Storage>, Listing { mut entries, error }: Listing) {
        let is_own = |entry: &Entry| entry.node.as_ref() == Some(context.me());
        let doubt = match self.service {
            // A registry that denies access, or has lost its entries, also responds with a list.
            Some(Service::Registry) if !entries.iter().any(is_own) => Some("the registry does not list this node"),
            Some(Service::Dns) if entries.is_empty() => Some("DNS lists no node"),
            _ => None,
        };
        self.last = Some(match (doubt, error) {
            (None, _) => Outcome::Complete,
            (Some(doubt), None) => Outcome::Doubtful(doubt.into()),
            (Some(doubt), Some(error)) => Outcome::Doubtful(format!("{doubt}: {error}")),
        });
        if !entries.is_empty() {
            entries.retain(|entry| !is_own(entry) && entry.address != context.start.address);
            entries.truncate(limits::MEMBERS_MAX);
            self.others = entries;
        }
    }
}
