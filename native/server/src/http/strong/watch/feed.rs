//! Reads changes from the core for all watchers of this node. However many they are, the core has two requests: one for the
//! live watchers, and one for those that catch up. Values are read only while changes concern a watcher.

use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::transaction::{
    KeyPage, KeyRange, ReadConsistency, ResponsePayload, Revision, StrongError, StrongQuery, StrongRequest,
    StrongResponse,
};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};

use super::event::{Change, Encoder, Event};
use super::registry::{Audience, Id, Page, Read, Registry, Signal};
use crate::http::common::error::ApiError;
use crate::memory::Pool;
use crate::runtime::Runtime;

/// The longest time without an event. The one that comes then only advances the client's last id.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// Above this many watchers the interval doubles, because these events are the only cost of idle watchers. Clients wait
/// 25 s.
const MANY_WATCHERS: usize = 2_048;
/// The time that a read may take, with its retries. It bounds how long a watch outlives the leader.
const READ_TIMEOUT: Duration = Duration::from_secs(4);
/// The pause before a retry, and after changes that concern no watcher: one read then covers many writes.
const PAUSE: Duration = Duration::from_millis(10);
/// A page with this many revisions may not be the last one, so no pause follows it.
const LONG_PAGE: usize = 128;
/// The most watches that are being opened at once. Each occupies a request slot of the core meanwhile.
const OPENING_MAX: usize = 256;
const NO_RESPONSE: StrongError = StrongError::NoMajority { write: false };

/// The watchers of this node.
pub(crate) struct Watchers {
    runtime: Arc<Runtime>,
    registry: Mutex<Registry>,
    /// Notified when a lagging watcher can take another page.
    hungry: Notify,
    limit: usize,
    slots: Arc<Semaphore>,
    opening: Semaphore,
    /// The memory of events that watchers have not received.
    events: Arc<Pool>,
}

impl Watchers {
    pub(crate) fn new(runtime: Arc<Runtime>, limit: usize, events: Arc<Pool>) -> Arc<Self> {
        let slots = Arc::new(Semaphore::new(limit));
        let opening = Semaphore::new(OPENING_MAX);
        let registry = Mutex::new(Registry::new(Encoder::new(events.clone())));
        Arc::new(Self { runtime, registry, hungry: Notify::new(), limit, slots, opening, events })
    }

    /// Returns the number of open watches.
    pub(crate) fn count(&self) -> usize {
        self.limit - self.slots.available_permits()
    }

    pub(crate) fn slot(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        self.slots.clone().try_acquire_owned().map_err(|_| ApiError::too_many(self.limit, "open watches"))
    }

    pub(super) async fn opening_turn(&self) -> SemaphorePermit<'_> {
        self.opening.acquire().await.expect("the semaphore is never closed")
    }

    /// Adds a watcher of the changes after `since`. The first one starts the feed, at the `present` revision.
    pub(super) fn subscribe(
        self: &Arc<Self>,
        slot: OwnedSemaphorePermit,
        prefix: Bytes,
        since: Revision,
        present: Revision,
    ) -> Subscription {
        let mut registry = self.registry();
        let signal = Arc::<Signal>::default();
        if registry.start(present) {
            tokio::spawn(self.clone().feed());
        }
        let id = registry.add(prefix, since, signal.clone());
        if registry.can_catch_up(id) {
            self.hungry.notify_waiters();
        }
        Subscription { watchers: self.clone(), id, signal, _slot: slot }
    }

    fn registry(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs until no watcher is left.
    async fn feed(self: Arc<Self>) {
        tokio::select! {
            () = self.follow() => {}
            () = self.catch_up() => {}
        }
    }

    async fn follow(&self) {
        let mut values = false;
        loop {
            let Some(read) = self.registry().live_read() else { return };
            let Some(revisions) = self.serve(read, &mut values).await else { return };
            if !values && revisions < LONG_PAGE {
                sleep(PAUSE).await;
            }
        }
    }

    /// Reads alternately from the oldest watcher, which also serves the others, and from the newest, so that a watcher
    /// that lacks a few revisions does not wait for one that lacks a million.
    async fn catch_up(&self) {
        let mut values = [true; 2];
        for from_oldest in [true, false].into_iter().cycle() {
            let hungry = self.hungry.notified();
            let read = self.registry().catch_up_read(from_oldest);
            match read {
                Some(read) => _ = self.serve(read, &mut values[usize::from(from_oldest)]).await,
                None => hungry.await,
            }
        }
    }

    /// Reads a page and delivers it. Notes whether the next one needs `values`. Returns the number of its revisions;
    /// `None` if the read has failed.
    async fn serve(&self, read: Read, values: &mut bool) -> Option<usize> {
        if *values {
            // The history keeps the changes meanwhile, and stalled watchers lose their connections. Those that catch up wait
            // for more, so that live ones go first.
            let parts = if matches!(read.audience, Audience::Live) { 16 } else { 4 };
            drop(self.events.clone().take(self.events.capacity() / parts, 0).await);
        }
        match self.read(&read, *values).await {
            Ok(page) => {
                *values = self.registry().deliver(read.audience, &page);
                Some(page.changes.len())
            }
            Err(error) => {
                self.registry().fail(&read, &error);
                None
            }
        }
    }

    async fn read(&self, read: &Read, values: bool) -> Result<Page, StrongError> {
        let query = StrongQuery::Events { range: read.range.clone(), since: read.since, values };
        let StrongResponse { revision: upto, clock_ms, found } = self.query(query).await?;
        let ResponsePayload::Events { changes, expired } = found else { return Err(NO_RESPONSE) };
        Ok(Page { changes, expired, upto, clock_ms, has_values: values })
    }

    /// Reads the first keys of a range at a revision. Returns their event, if any, and the start of the next page.
    pub(super) async fn initial_page(
        &self,
        range: KeyRange,
        revision: Revision,
    ) -> Result<(Option<Event>, Option<Bytes>), StrongError> {
        // Bounds the pages that are read at once. Live watchers go first.
        let reserved = self.events.clone().take(self.events.capacity() / 4, 0).await;
        let _reserved = reserved.ok_or(StrongError::Overloaded)?;
        let list = StrongQuery::List { range, at: ReadConsistency::At(revision), limit: u32::MAX };
        let StrongResponse { clock_ms, found, .. } = self.query(list).await?;
        let ResponsePayload::Keys(KeyPage { keys, next }) = found else { return Err(NO_RESPONSE) };
        let keys: Vec<_> =
            keys.iter().map(|(key, stored)| Change { key, stored: Some(stored), is_expiry: false }).collect();
        let event = || Encoder::new(self.events.clone()).encode_initial(revision, &keys, clock_ms);
        Ok(((!keys.is_empty()).then(event), next))
    }

    async fn query(&self, query: StrongQuery) -> Result<StrongResponse, StrongError> {
        let deadline = Instant::now() + READ_TIMEOUT;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.runtime.strong(StrongRequest { query: query.clone(), timeout: Some(left) }).await {
                Some(Err(StrongError::Overloaded)) if left > PAUSE => sleep(PAUSE).await,
                reply => return reply.unwrap_or(Err(NO_RESPONSE)),
            }
        }
    }
}

/// One open watch.
pub(super) struct Subscription {
    watchers: Arc<Watchers>,
    id: Id,
    signal: Arc<Signal>,
    _slot: OwnedSemaphorePermit,
}

impl Subscription {
    /// Waits for the next event. Breaks with the last one.
    pub(super) async fn next(&self) -> ControlFlow<Event, Event> {
        let mut is_silent = false;
        loop {
            if let Some(end) = self.signal.end.get() {
                return ControlFlow::Break(end.clone());
            }
            if let Some(event) = self.take(is_silent) {
                return ControlFlow::Continue(event);
            }
            let silence = if self.watchers.count() > MANY_WATCHERS { SILENCE_MAX * 2 } else { SILENCE_MAX };
            is_silent = timeout(silence, self.signal.changed.notified()).await.is_err();
        }
    }

    fn take(&self, is_silent: bool) -> Option<Event> {
        let mut registry = self.watchers.registry();
        let event = registry.pop(self.id);
        if registry.can_catch_up(self.id) {
            self.watchers.hungry.notify_waiters();
        }
        if event.is_none() && is_silent { registry.progress(self.id).map(Event::progress) } else { event }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.watchers.registry().remove(self.id);
    }
}
