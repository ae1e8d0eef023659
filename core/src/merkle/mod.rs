//! The Merkle tree over one slice of one store, updated with every write. Two trees can be compared on the arcs that
//! both stores own. The module does no IO, and finds only *where* stores differ, not which version is newer.
//!
//! Dynamo (DeCandia et al. 2007, section 4.7) compares Merkle trees (Merkle 1987) to find what replicas lack. Here a
//! node is not a hash of hashes, but the *sum* modulo 2^128 of the hashes of the entries below it, plus their count. A
//! write therefore updates one path, subtracting the old entry and adding the new one, without reading other entries.
//! The sum of any set of nodes is the digest of everything below them.
//!
//! An entry is a key and the dots of its live versions. Values are not hashed. Neither are superseded dots, because
//! replicas retain different amounts of history. An object without a live version has no entry. Sums are not
//! collision-resistant if an attacker chooses the entries (Wagner 2002, the generalized birthday problem). An attacker
//! cannot, because a dot contains the random id of the store that issued it.
//!
//! **Shape.** The tree has three levels with a fan-out of 16, which gives `LEAVES` leaves per slice and 2^18 on the
//! ring. Only non-empty nodes are stored. With 10^6 keys, a leaf has four, and a difference is located with 16 digests
//! on each level. With 10^8 keys, a leaf has about 400: each differing key then costs a leaf listing of about 6 kB, and
//! a leaf split by an arc is summed from 400 rows. The tree takes at most 15 MB of memory.
//!
//! **Arcs.** The arcs that two stores share may end anywhere in a slice. A node entirely inside them contributes its
//! sum, and a node outside contributes nothing. A leaf that an arc boundary splits is summed again from the rows
//! inside. So two stores compare exactly the entries that both own, however much the rest differs.

mod arcs;
mod branch;
mod node;
mod sum;
mod tree;

#[cfg(test)]
mod tests;

pub use arcs::Arcs;
pub use node::TreeNode;
pub use sum::{Digest, Sum};
pub use tree::{Mismatch, Tree};

/// Children of a node.
pub const ARITY: u16 = 16;
/// Levels below the root. The last one has the leaves.
pub const DEPTH: u8 = 3;
/// Leaves of one slice.
pub(crate) const LEAVES: u16 = ARITY.pow(3);
/// A tree node with at most this many entries is listed directly, which is cheaper than sending its children's digests.
pub const LISTED_AT_ONCE: u64 = 8;
