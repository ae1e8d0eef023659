//! The classes of traffic between two nodes.

/// A class of messages. A runtime should deliver each in order, on a connection of its own, so that bulk data cannot
/// delay a heartbeat. Reordering within a lane is safe, but causes needless retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Failure detection and the layout.
    Membership,
    /// Eventual keys and user events.
    Data,
    /// Raft's heartbeats, votes and responses, and the renewals of write leases.
    Raft,
    /// Raft's entries and snapshots.
    Log,
    /// Forwarded requests for strong keys, and their responses.
    Strong,
}
