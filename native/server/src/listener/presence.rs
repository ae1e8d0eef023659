//! Whether the client of a connection still waits for its response.
//!
//! A client gives up by closing its connection. One that only closes its sending side, as `nc` does, looks the same, but
//! does so as soon as it has sent its request. So a close counts only if the client has waited before it: for a write that
//! this node is executing, or for a request that was still in the socket.
//!
//! Certainty takes a probe: a client that has gone responds to any byte with a reset. Requests that wait for long send one.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use quorate_core::limits::WRITE_LEASE;
use quorate_storage::locked;
use tokio::sync::Notify;

/// The time since a client's last bytes after which its close counts even if they are unread.
const SILENCE_MIN: Duration = Duration::from_millis(250);

/// The number of clients that have given up, so that no state machine has to poll them.
static DEPARTURES: AtomicU64 = AtomicU64::new(0);

tokio::task_local! {
    static CURRENT: Arc<Presence>;
}

/// The state of one client.
#[derive(Debug)]
pub(crate) struct Presence {
    has_given_up: AtomicBool,
    state: Mutex<State>,
    /// Notified when a write begins.
    writing: Notify,
    /// Notified when the client closes its side, and when it resets the connection.
    leaving: Notify,
    /// True if a request waits for a reset, and nothing was sent since.
    needs_probe: AtomicBool,
}

#[derive(Debug)]
struct State {
    opened_at: Instant,
    has_closed: bool,
    has_reset: bool,
    /// The time at which the first bytes since the last response were read.
    request_began: Option<Instant>,
    /// The time at which the previous request began, whose pipeline may still be executing.
    previous_began: Instant,
    /// The writes in progress, oldest first, among some that have ended.
    writes: VecDeque<Weak<PendingWrite>>,
    /// The last time at which this node began to read a backlog. Until then, it could not have seen the close of `nc`.
    backlog_read_at: Instant,
}

impl State {
    fn oldest_write(&mut self) -> Option<Instant> {
        while let Some(write) = self.writes.front() {
            if let Some(write) = write.upgrade() {
                return Some(write.began);
            }
            self.writes.pop_front();
        }
        None
    }
}

/// A write of a client. It is in progress until it is dropped.
#[derive(Debug)]
pub(crate) struct PendingWrite {
    presence: Arc<Presence>,
    began: Instant,
    /// The time since which this node would have noticed if the client had given up, unless it was paused.
    pub(crate) watched_since: Instant,
}

impl PendingWrite {
    pub(crate) fn is_given_up(&self) -> bool {
        self.presence.has_given_up.load(Ordering::Acquire)
    }
}

impl Presence {
    pub(super) fn new() -> Arc<Self> {
        let now = Instant::now();
        let state = State {
            opened_at: now,
            has_closed: false,
            has_reset: false,
            request_began: None,
            previous_began: now,
            writes: VecDeque::new(),
            backlog_read_at: now,
        };
        let (has_given_up, writing, leaving, needs_probe) = Default::default();
        Arc::new(Self { has_given_up, state: Mutex::new(state), writing, leaving, needs_probe })
    }

    /// Returns the client of the calling task. Without one, it is a client that never leaves.
    pub(crate) fn current() -> Arc<Self> {
        CURRENT.try_with(Arc::clone).unwrap_or_else(|_| Self::new())
    }

    /// Returns once the client has closed at least its sending side.
    pub(crate) async fn until_closed(&self) {
        self.until(|state| state.has_closed).await;
    }

    /// Returns once the client has certainly gone. That shows only if something is sent after its close.
    pub(crate) async fn until_reset(&self) {
        self.until(|state| state.has_reset).await;
    }

    /// Like [`Self::until_reset`], for a request whose response has not begun. The protocol sends the probe.
    pub(crate) async fn until_gone(&self) {
        self.until_closed().await;
        self.needs_probe.store(true, Ordering::Relaxed);
        self.until_reset().await;
    }

    /// Returns true if the protocol must send the first byte of the next response ahead.
    pub(crate) fn needs_probe(&self) -> bool {
        self.needs_probe.load(Ordering::Relaxed)
    }

    pub(crate) fn note_probe(&self) {
        self.needs_probe.store(false, Ordering::Relaxed);
    }

    async fn until(&self, is_reached: fn(&State) -> bool) {
        loop {
            let changed = self.leaving.notified();
            if is_reached(&locked(&self.state)) {
                return;
            }
            changed.await;
        }
    }

    /// Runs a connection with this as the current presence.
    pub(super) fn scope<F: Future>(self: Arc<Self>, connection: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, connection)
    }

    /// Begins a write of the calling task's client, if it has one.
    pub(crate) fn begin_write() -> Option<Arc<PendingWrite>> {
        let presence = CURRENT.try_with(Arc::clone).ok()?;
        let mut state = locked(&presence.state);
        // A close that was found after a pause may have been sent at any time during it.
        let watched_since =
            if state.has_closed { state.opened_at } else { state.request_began.unwrap_or(state.previous_began) };
        let write = Arc::new(PendingWrite { presence: presence.clone(), began: Instant::now(), watched_since });
        if state.oldest_write().is_none() {
            presence.writing.notify_one();
        }
        state.writes.push_back(Arc::downgrade(&write));
        Some(write)
    }

    /// Returns a number that grows whenever a client gives up.
    pub(crate) fn departures() -> u64 {
        DEPARTURES.load(Ordering::Acquire)
    }

    /// Returns the time at which the oldest write in progress began.
    pub(super) fn oldest_write(&self) -> Option<Instant> {
        locked(&self.state).oldest_write()
    }

    /// Returns once a write has been in progress for so long that a close would count. Returns the time at which it began.
    pub(super) async fn until_stalled(&self) -> Instant {
        loop {
            match self.oldest_write() {
                Some(began) if began.elapsed() >= WRITE_LEASE => return began,
                Some(began) => tokio::time::sleep(WRITE_LEASE.saturating_sub(began.elapsed())).await,
                None => {
                    self.writing.notified().await;
                    // Most writes end at once. This wakes a busy connection only once for all of them.
                    tokio::time::sleep(WRITE_LEASE / 2).await;
                }
            }
        }
    }

    pub(super) fn note_read(&self) {
        locked(&self.state).request_began.get_or_insert_with(Instant::now);
    }

    pub(super) fn note_response(&self) {
        let mut state = locked(&self.state);
        state.previous_began = state.request_began.take().unwrap_or(state.previous_began);
    }

    pub(super) fn note_backlog(&self) {
        locked(&self.state).backlog_read_at = Instant::now();
    }

    /// Records the client's close. `silence` returns the time since its last bytes arrived, if that is known. Only the
    /// first call decides, because all times keep growing afterwards.
    pub(super) fn note_close(&self, silence: impl FnOnce() -> Option<Duration>) {
        let mut state = locked(&self.state);
        if std::mem::replace(&mut state.has_closed, true) {
            return;
        }
        let waited = state.oldest_write().map(|began| began.max(state.backlog_read_at).elapsed());
        drop(state);
        self.leaving.notify_waiters();
        if waited >= Some(WRITE_LEASE) || silence() >= Some(SILENCE_MIN) {
            self.has_given_up.store(true, Ordering::Release);
            DEPARTURES.fetch_add(1, Ordering::Release);
        }
    }

    pub(super) fn note_reset(&self) {
        locked(&self.state).has_reset = true;
        self.leaving.notify_waiters();
    }
}
