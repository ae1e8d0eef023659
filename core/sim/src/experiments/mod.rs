//! Stand-alone measurements: gossip and joins in large clusters, repair between two shards, the balance of a placement,
//! the speed of the simulator, and growth over days. They return numbers and have no invariants of their own.

pub(super) mod bench;
pub mod gossip;
pub mod growth;
pub mod pair;
pub(super) mod placement;
pub mod soak;
