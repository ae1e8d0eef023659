//! Generated idempotency keys for transactions that arrive without one, so that this node can retry them. A completed
//! transaction's id is reused with the next sequence number, so the group stores only as many ids as there were
//! concurrent transactions.

use alloc::vec::Vec;

use crate::id::RequestKey;
use crate::transaction::StrongIdempotencyKey;

/// The pool of idempotency keys of one process.
#[derive(Clone, Debug, Default)]
pub(super) struct IdempotencyKeys {
    /// A random prefix in the upper half. The lower half of an id is a counter.
    base: u128,
    count: u64,
    free: Vec<StrongIdempotencyKey>,
}

impl IdempotencyKeys {
    pub(super) const fn new(random: u128) -> Self {
        Self { base: random >> u64::BITS << u64::BITS, count: 0, free: Vec::new() }
    }

    pub(super) fn take(&mut self) -> StrongIdempotencyKey {
        self.free.pop().unwrap_or_else(|| {
            self.count += 1;
            StrongIdempotencyKey { id: RequestKey(self.base | self.count as u128), number: 1 }
        })
    }

    /// Returns an idempotency key to the pool, if it came from there.
    pub(super) fn release(&mut self, name: StrongIdempotencyKey) {
        if name.id.0 >> u64::BITS << u64::BITS == self.base {
            self.free.push(StrongIdempotencyKey { number: name.number + 1, ..name });
        }
    }
}
