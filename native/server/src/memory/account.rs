//! The memory charge of the request in progress on one connection. It is task-local, because handlers run on the
//! connection's task.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::timeout;

use super::Memory;
use super::pool::{Charge, Pool};
use crate::limits::MEMORY_WAIT_MAX;

/// A request or a response that needs no more than this is not charged, and never waits.
pub(crate) const UNCHARGED_BYTES: usize = 16 * 1_024;
/// The copies of a value that is read: the value itself, and two short-lived ones, a third larger, for Base64 and the
/// response.
pub(crate) const READ_COPIES: usize = 3;
/// The memory of an operation on an eventual key without its value: its request, its reply and its part of the response.
pub(crate) const OPERATION_BYTES: usize = 2 * 1_024;

tokio::task_local! {
    static CURRENT: Arc<Account>;
}

/// A pool had no free bytes in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node has reached its limit of {capacity} bytes for {purpose}, a share of --client-memory")]
pub(crate) struct Exhausted {
    purpose: &'static str,
    capacity: usize,
}

#[derive(Debug)]
pub(crate) struct Account {
    memory: Arc<Memory>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    charge: Charge,
    /// The commands that a Redis connection has received and not executed yet. They outlast its requests.
    input: Charge,
    /// The bytes that the request has asked for, whether granted or not.
    wanted: usize,
    is_refused: bool,
}

impl State {
    /// Returns the bytes that must be added to the charge to cover `total`.
    const fn lacks(&self, total: usize) -> usize {
        if total <= UNCHARGED_BYTES { 0 } else { total.saturating_sub(self.charge.bytes()) }
    }

    /// Returns all that the connection holds. The pool must know it to notice that its waiters block each other.
    const fn held(&self) -> usize {
        self.charge.bytes() + self.input.bytes()
    }
}

impl Account {
    pub(crate) fn new(memory: Arc<Memory>) -> Arc<Self> {
        let [charge, input] = [0, 0].map(|bytes| memory.requests.force(bytes));
        let state = Mutex::new(State { charge, input, wanted: 0, is_refused: false });
        Arc::new(Self { memory, state })
    }

    /// Runs a connection with this account as the current one.
    pub(crate) fn scope<F: Future>(self: Arc<Self>, connection: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, connection)
    }

    /// Returns the account of the calling task's connection.
    pub(crate) fn current() -> Arc<Self> {
        CURRENT.with(Arc::clone)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the bytes that the request has asked for so far.
    pub(crate) fn spent(&self) -> usize {
        self.state().wanted
    }

    /// Adds bytes if they are free. After a refusal all further ones are refused, until the request waits or ends.
    pub(crate) fn try_spend(&self, bytes: usize) -> bool {
        let mut state = self.state();
        state.wanted += bytes;
        let lacking = state.lacks(state.wanted);
        if lacking > 0 && !state.is_refused {
            match self.memory.requests.try_take(lacking) {
                Some(more) => state.charge.merge(more),
                None => state.is_refused = true,
            }
        }
        !state.is_refused
    }

    /// Like [`Self::try_spend`], for bytes that are expected: they are held now, and spent later.
    pub(crate) fn try_reserve(&self, bytes: usize) -> bool {
        let is_granted = self.try_spend(bytes);
        if is_granted {
            self.state().wanted -= bytes;
        }
        is_granted
    }

    /// Adds bytes that the request can do without, if they are free.
    pub(crate) fn try_add(&self, bytes: usize) -> bool {
        let is_granted = self.try_spend(bytes);
        if !is_granted {
            let mut state = self.state();
            (state.wanted, state.is_refused) = (state.wanted - bytes, false);
        }
        is_granted
    }

    /// Adds bytes, and waits for them if need be.
    pub(crate) async fn spend(&self, bytes: usize) -> Result<(), Exhausted> {
        let spent = self.spent();
        self.resize(spent + bytes, spent).await
    }

    /// Sets the bytes of the request to `total`. While it waits for them it holds only `kept`.
    pub(crate) async fn resize(&self, total: usize, kept: usize) -> Result<(), Exhausted> {
        let (lacking, held) = {
            let mut state = self.state();
            (state.wanted, state.is_refused) = (total, false);
            if state.lacks(total) == 0 {
                state.charge.shrink_to(total);
                return Ok(());
            }
            state.charge.shrink_to(kept);
            (state.lacks(total), state.held())
        };
        let more = wait(&self.memory.requests, lacking, held, REQUESTS).await?;
        self.state().charge.merge(more);
        Ok(())
    }

    /// Raises the charge for a Redis connection's input to `total`, if the bytes are free.
    pub(crate) fn try_hold_input(&self, total: usize) -> bool {
        let mut state = self.state();
        if total <= UNCHARGED_BYTES.max(state.input.bytes()) {
            return true;
        }
        let Some(more) = self.memory.requests.try_take(total - state.input.bytes()) else { return false };
        state.input.merge(more);
        true
    }

    /// Sets that charge to `total`, and waits for it if need be. Half of it counts at once, because the caller has
    /// allocated that much. Otherwise each waiter would hold memory that the pool grants to the next.
    pub(crate) async fn hold_input(&self, total: usize) -> Result<(), Exhausted> {
        let total = if total <= UNCHARGED_BYTES { 0 } else { total };
        let (lacking, held) = {
            let mut state = self.state();
            state.input.shrink_to(total);
            if state.input.bytes() == total {
                return Ok(());
            }
            let allocated = self.memory.requests.force((total / 2).saturating_sub(state.input.bytes()));
            state.input.merge(allocated);
            (total - state.input.bytes(), state.held())
        };
        let more = wait(&self.memory.requests, lacking, held, REQUESTS).await?;
        self.state().input.merge(more);
        Ok(())
    }

    /// Returns true if bytes were refused since the request last waited.
    pub(crate) fn is_refused(&self) -> bool {
        self.state().is_refused
    }

    /// Waits for the bytes that were refused. The caller has dropped all that it read since it had spent `mark`, and reads it
    /// again.
    pub(crate) async fn prepare_retry(&self, mark: usize) -> Result<(), Exhausted> {
        self.resize(self.spent(), mark).await?;
        self.state().wanted = mark;
        Ok(())
    }

    /// Waits until strong values of up to `bytes` may be read.
    pub(crate) async fn reserve_strong_read(&self, bytes: usize) -> Result<Charge, Exhausted> {
        wait(&self.memory.strong_reads, bytes, 0, "reads of strong keys").await
    }

    /// Waits until a linearizable read of one key may reserve `bytes`.
    pub(crate) async fn admit_quorum_read(&self, bytes: usize) -> Result<Charge, Exhausted> {
        wait(&self.memory.quorum_reads, bytes, 0, "reads of strong keys").await
    }

    /// Ends the request, and returns the charge for its response of `bytes`. Only a response that was not paid for in advance
    /// and `may_refuse` is refused.
    pub(crate) fn settle(&self, bytes: usize, may_refuse: bool) -> Result<Option<Charge>, Exhausted> {
        let (mut state, pool) = (self.state(), &self.memory.requests);
        let charge = match bytes {
            ..=UNCHARGED_BYTES => Ok(None),
            _ if may_refuse && state.charge.bytes() == 0 => {
                pool.try_take(bytes).map(Some).ok_or_else(|| Exhausted { purpose: REQUESTS, capacity: pool.capacity() })
            }
            _ => Ok(Some(pool.force(bytes))),
        };
        (state.wanted, state.is_refused) = (0, false);
        state.charge.shrink_to(0);
        charge
    }
}

const REQUESTS: &str = "requests and responses";

async fn wait(pool: &Arc<Pool>, bytes: usize, held: usize, purpose: &'static str) -> Result<Charge, Exhausted> {
    if let Some(charge) = pool.take_spare(bytes) {
        return Ok(charge);
    }
    // Boxed: every connection's task is as large as its largest future.
    let waiting = Box::pin(timeout(MEMORY_WAIT_MAX, pool.clone().take(bytes, held)));
    waiting.await.ok().flatten().ok_or_else(|| Exhausted { purpose, capacity: pool.capacity() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::Shares;

    const MIB: usize = 1 << 20;

    /// Two accounts that share 8 MiB for requests.
    fn accounts() -> [Arc<Account>; 2] {
        let memory = Memory::new(Shares::of(32 * MIB, false));
        [memory.clone(), memory].map(Account::new)
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_pool_rejects_large_requests_but_not_small_ones_or_write_responses() {
        let [stalled, other] = accounts();
        let _response = stalled.settle(9 * MIB, false).expect("never refused");
        assert_eq!(other.spend(UNCHARGED_BYTES).await, Ok(()));
        let refusal = other.spend(MIB).await.expect_err("full").to_string();
        assert!(refusal.contains("8388608 bytes") && refusal.contains("--client-memory"), "{refusal}");
        assert!(other.settle(MIB, true).is_err());
        assert!(other.settle(MIB, false).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn reads_that_wait_for_a_quorum_leave_memory_for_the_largest_other_read() {
        use quorate_core::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_RETURNED_BYTES_MAX};
        let account = Account::new(Memory::new(Shares::of(crate::limits::CLIENT_MEMORY_DEFAULT, false)));
        let mut held = Vec::new();
        while let Ok(admitted) = account.admit_quorum_read(TRANSACTION_BYTES_MAX).await {
            held.push((admitted, account.reserve_strong_read(TRANSACTION_BYTES_MAX).await.expect("free")));
        }
        assert_eq!(held.len(), 64);
        assert!(account.reserve_strong_read(TRANSACTION_RETURNED_BYTES_MAX).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn connections_whose_input_fills_the_pool_run_one_at_a_time() {
        let accounts = accounts();
        assert!(accounts.iter().all(|account| account.try_hold_input(3 * MIB)));
        let run = async |account: Arc<Account>| account.spend(4 * MIB).await;
        let [first, second] = accounts.map(run);
        assert_eq!(tokio::join!(first, second), (Ok(()), Ok(())));
    }

    #[tokio::test]
    async fn a_read_that_was_refused_has_its_memory_on_the_retry() {
        let [stalled, reader] = accounts();
        let response = stalled.settle(7 * MIB, false).expect("never refused");
        assert!(!reader.try_spend(2 * MIB) && reader.is_refused());
        drop(response);
        reader.prepare_retry(0).await.expect("free");
        let _response = stalled.settle(7 * MIB, false).expect("never refused");
        assert!(reader.try_spend(2 * MIB));
    }
}
