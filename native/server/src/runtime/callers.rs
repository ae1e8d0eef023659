//! The callers waiting for a shard's replies, to a single request or to a batch. Bounds the memory that replies hold
//! until their callers run.

use std::collections::{BTreeMap, HashMap};
use std::mem::take;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::change::CrdtType;
use quorate_core::error::RequestError;
use quorate_core::id::{Key, Token};
use quorate_core::shard::{Operation, Reply, Request, Success};
use quorate_core::time::Time;
use rustc_hash::FxHashMap;
use tokio::sync::oneshot;

use crate::limits::BATCH_CHANGED_BYTES_MAX;
use crate::memory::{Account, READ_COPIES, UNCHARGED_BYTES};

/// The size of the last read is remembered for values of at least this size, for a limited number of keys.
const LARGE_BYTES_MIN: usize = 256 * 1_024;
const LARGE_KEYS_MAX: usize = 1_024;

/// A reply, and the time that its request took.
pub(crate) type TimedReply = (Box<Reply>, Duration);

/// The remaining budget for value bytes in the replies to one batch, shared by all shards.
#[derive(Clone, Debug)]
pub(crate) struct ReplyBudget {
    left: Arc<AtomicU64>,
    /// The bytes of the sets and maps that changes have returned.
    changed: Arc<AtomicU64>,
    account: Arc<Account>,
}

impl ReplyBudget {
    pub(crate) fn new(bytes: usize, account: Arc<Account>) -> Self {
        Self {
            left: Arc::new(AtomicU64::new(u64::try_from(bytes).unwrap_or(u64::MAX))),
            changed: Arc::default(),
            account,
        }
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.left() == 0
    }

    /// Returns the bytes that reads may still return.
    pub(crate) fn left(&self) -> u64 {
        self.left.load(Ordering::Relaxed)
    }

    /// Takes back the charges of the reads since [`Self::left`] returned `left`. Their replies were dropped.
    pub(crate) fn refund_to(&self, left: u64) {
        self.left.store(left, Ordering::Relaxed);
    }

    /// Charges the set or map that a change returns. Returns false if it must be omitted.
    fn admit_changed(&self, success: &Success) -> bool {
        !matches!(returned_crdt(success), Some(CrdtType::Set | CrdtType::Map))
            || self.changed.fetch_add(success.set.value_bytes(), Ordering::Relaxed) < BATCH_CHANGED_BYTES_MAX as u64
    }

    /// Charges the values of a reply. The last read may overdraw the budget, so that a value of any size can be read;
    /// later reads fail. A write keeps its result without the values, which its response does not include.
    fn admit(&self, reply: &mut Reply, is_read: bool) {
        let Ok(success) = reply else { return };
        let bytes = success.set.value_bytes();
        let charge = |left: u64| (left > 0).then(|| left.saturating_sub(bytes));
        if is_read && bytes > 0 && self.left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, charge).is_err() {
            *reply = Err(RequestError::Overloaded);
        }
        admit(reply, is_read.then_some(&*self.account));
    }
}

/// Charges the values of a read to its account, or fails the read. `reader` is `None` for a write.
fn admit(reply: &mut Reply, reader: Option<&Account>) {
    let Ok(success) = reply else { return };
    let bytes = charged_bytes(success);
    match reader {
        Some(account) if bytes > 0 && !account.try_spend(bytes) => *reply = Err(RequestError::Overloaded),
        None if bytes > UNCHARGED_BYTES && returned_crdt(success).is_none() => {
            success.set = take(&mut success.set).without_bytes();
        }
        _ => {}
    }
}

/// Returns the type of the CRDT that the response to a change includes. Its caller has reserved the memory.
fn returned_crdt(success: &Success) -> Option<CrdtType> {
    success.changed?;
    CrdtType::of(&success.set.values().first()?.1.value.value()?.content_type)
}

fn charged_bytes(success: &Success) -> usize {
    usize::try_from(success.set.value_bytes()).expect("they are in memory") * READ_COPIES
}

/// The caller of one request.
pub(super) struct Caller {
    pub(super) reply: oneshot::Sender<Box<Reply>>,
    /// The account of an HTTP client.
    pub(super) account: Option<Arc<Account>>,
    /// The key, if the request is a read.
    pub(super) read: Option<Key>,
}

/// The callers of one shard.
#[derive(Default)]
pub(super) struct Callers {
    /// The number of the next token.
    next: u64,
    single: FxHashMap<Token, Caller>,
    /// The charge of the last read of large keys.
    large: HashMap<Key, usize>,
    /// Batches by their first token. The tokens of a batch are consecutive.
    batches: BTreeMap<u64, Batch>,
    /// Complete replies that have not been delivered yet.
    replies: Vec<(oneshot::Sender<Box<Reply>>, Box<Reply>)>,
    replies_to_batches: Vec<(oneshot::Sender<Vec<TimedReply>>, Vec<TimedReply>)>,
}

struct Batch {
    begun: Time,
    replies: Vec<Option<TimedReply>>,
    /// True for each request that is a read.
    is_read: Vec<bool>,
    budget: ReplyBudget,
    missing: usize,
    caller: oneshot::Sender<Vec<TimedReply>>,
}

impl Batch {
    /// Charges a reply, and omits the value of a change that is beyond the budget.
    fn admit(&self, index: usize, reply: &mut Reply) {
        if let Ok(success) = reply
            && !self.budget.admit_changed(success)
        {
            success.set = take(&mut success.set).without_bytes();
        }
        self.budget.admit(reply, self.is_read[index]);
    }
}

impl Callers {
    /// Adds the caller of one request, and returns its token.
    pub(super) fn add(&mut self, caller: Caller) -> Token {
        let token = Token(self.next);
        self.next += 1;
        self.single.insert(token, caller);
        token
    }

    /// Returns false if a read would be rejected, given its key's last known size. Executing it would only delay other
    /// requests.
    pub(super) fn can_afford(&self, caller: &Caller) -> bool {
        let bytes = caller.read.as_ref().and_then(|key| self.large.get(key));
        bytes.zip(caller.account.as_ref()).is_none_or(|(bytes, account)| account.try_reserve(*bytes))
    }

    fn note_size(&mut self, key: &Key, bytes: usize) {
        if bytes >= LARGE_BYTES_MIN {
            if self.large.len() == LARGE_KEYS_MAX {
                self.large.clear();
            }
            self.large.insert(key.clone(), bytes);
        } else if !self.large.is_empty() {
            self.large.remove(key);
        }
    }

    /// Adds the caller of several requests, and returns their tokens.
    pub(super) fn add_batch(
        &mut self,
        now: Time,
        requests: &[Request],
        budget: ReplyBudget,
        caller: oneshot::Sender<Vec<TimedReply>>,
    ) -> impl Iterator<Item = Token> + use<> {
        let (first, count) = (self.next, requests.len());
        self.next += u64::try_from(count).expect("a batch is short");
        let replies = (0..count).map(|_| None).collect();
        let is_read = requests.iter().map(|one| one.operation == Operation::Get).collect();
        self.batches.insert(first, Batch { begun: now, replies, is_read, budget, missing: count, caller });
        (first..self.next).map(Token)
    }

    /// Records the reply to a request.
    pub(super) fn record_reply(&mut self, now: Time, token: Token, mut reply: Box<Reply>) {
        if let Some(caller) = self.single.remove(&token) {
            if let (Some(key), Ok(success)) = (&caller.read, &*reply) {
                self.note_size(key, charged_bytes(success));
            }
            if let Some(account) = &caller.account {
                admit(&mut reply, caller.read.is_some().then_some(&**account));
            }
            self.replies.push((caller.reply, reply));
            return;
        }
        let Some((first, batch)) = self.batches.range_mut(..=token.0).next_back() else { return };
        let Ok(index) = usize::try_from(token.0 - first) else { return };
        let Some(None) = batch.replies.get(index) else { return };
        batch.admit(index, &mut reply);
        batch.replies[index] = Some((reply, now.since(batch.begun)));
        batch.missing -= 1;
        if batch.missing == 0 {
            let first = *first;
            let Batch { replies, caller, .. } = self.batches.remove(&first).expect("it was there just now");
            self.replies_to_batches.push((caller, replies.into_iter().flatten().collect()));
        }
    }

    /// Delivers the complete replies.
    pub(super) fn deliver(&mut self) {
        deliver(&mut self.replies);
        deliver(&mut self.replies_to_batches);
    }
}

/// Sends a result to its caller, which may have gone.
pub(super) fn respond<T>(waiting: Option<oneshot::Sender<T>>, result: T) {
    if let Some(waiting) = waiting {
        let _ = waiting.send(result);
    }
}

/// Delivers replies, ignoring callers that have gone.
pub(super) fn deliver<T>(replies: &mut Vec<(oneshot::Sender<T>, T)>) {
    for (caller, reply) in replies.drain(..) {
        let _ = caller.send(reply);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::Shares;
    use crate::memory::Memory;

    fn reply(reason: &str) -> Box<Reply> {
        Box::new(Err(RequestError::NotReady { reason: reason.into() }))
    }

    #[test]
    fn a_batch_returns_its_replies_in_order_once_complete() {
        let mut callers = Callers::default();
        let (caller, mut alone) = oneshot::channel();
        let single = callers.add(Caller { reply: caller, account: None, read: None });
        let (caller, mut together) = oneshot::channel();
        let requests = ["a", "b"].map(|key| Request::get(Key::new(key).expect("valid")));
        let budget = ReplyBudget::new(1, Account::new(Memory::new(Shares::of(0, false))));
        let tokens: Vec<Token> = callers.add_batch(Time::ZERO, &requests, budget, caller).collect();
        let later = Time::ZERO + Duration::from_secs(1);
        callers.record_reply(later, tokens[1], reply("b"));
        callers.record_reply(later, single, reply("alone"));
        callers.deliver();
        assert_eq!(alone.try_recv().expect("answered"), reply("alone"));
        assert!(together.try_recv().is_err(), "one reply is missing");
        // A second reply to one request changes nothing.
        callers.record_reply(later, tokens[1], reply("c"));
        callers.record_reply(later, tokens[0], reply("a"));
        callers.deliver();
        let took = Duration::from_secs(1);
        assert_eq!(together.try_recv().expect("answered"), [(reply("a"), took), (reply("b"), took)]);
    }
}
