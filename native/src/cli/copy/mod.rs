//! Writes keys that were read elsewhere into a cluster. A restore, a mirror and an import only supply the records.
//!
//! ```text
//! value     a value as a backup or a response has it
//! record    a whole key, and its comparison with another
//! cluster   a connection, and the retry loop for its outages
//! writer    what the target accepts, and the batches in flight
//! batch     decides for each key of a batch: write, keep or skip
//! eventual  the requests for eventual keys
//! strong    the requests for strong keys
//! collection  the requests for large Redis collections
//! ```

mod batch;
mod cluster;
pub(super) mod collection;
mod eventual;
mod record;
mod strong;
pub(super) mod value;
mod writer;

pub(super) use self::batch::{Mode, Outcome};
pub(super) use self::cluster::Cluster;
pub(super) use self::record::{Record, Version};
pub(super) use self::writer::{Options, Writer};
