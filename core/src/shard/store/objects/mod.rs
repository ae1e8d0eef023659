//! The objects themselves: reading and merging them, issuing their dots, and the Merkle trees and the key index that
//! change in the same batch.

pub(super) mod conflicts;
mod dots;
mod key_index;
mod lost;
pub(super) mod merge;
mod prefetch;
mod trees;
