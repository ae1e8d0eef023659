//! The names of clients.

/// The clients of the playground.
pub(crate) const CLIENTS: [&str; 3] = ["alice", "bob", "carol"];
/// The name shown for all clients of a real cluster, whose nodes do not know who they are.
pub(crate) const ANONYMOUS_CLIENT: &str = "a client";
