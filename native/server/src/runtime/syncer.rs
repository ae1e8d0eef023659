//! Runs fsyncs on a separate thread, so that the state machine keeps running and reads do not wait for other clients'
//! writes. All writes made during one fsync share the next (group commit).

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::Waker;
use std::thread;

use quorate_core::storage::Seq;
use quorate_storage::{Store, Writer};

use super::clock::Clock;
use super::fatal::die;
use super::liveness::Pulse;

/// The last batch to make durable, and the state machine to wake afterwards.
type SyncRequest = (Seq, Waker);

/// The state machine's handle. Dropping it stops the thread.
pub(super) struct Syncer {
    requests: Sender<SyncRequest>,
    requested: Seq,
    /// The last durable batch.
    durable: Arc<AtomicU64>,
    reported: Seq,
}

impl Syncer {
    /// Starts the thread, and returns its handle and liveness probe.
    pub(super) fn start(name: &str, clock: Clock, store: Store, writer: Option<Writer>) -> io::Result<(Self, Pulse)> {
        let ((requests, requested), durable, pulse) = (channel(), Arc::new(AtomicU64::new(0)), Pulse::new());
        let (reached, beating) = (durable.clone(), pulse.clone());
        let sync = move || run(&requested, clock, &store, writer, &reached, &beating);
        thread::Builder::new().name(format!("{name}-sync")).spawn(sync)?;
        Ok((Self { requests, requested: Seq(0), durable, reported: Seq(0) }, pulse))
    }

    /// Requests a sync of the batches up to `upto`, followed by a wake-up.
    pub(super) fn request_sync(&mut self, upto: Seq, waker: &Waker) {
        self.requested = upto;
        self.requests.send((upto, waker.clone())).expect("the thread lives as long as its handle");
    }

    /// Requests a sync that no batch waits for.
    pub(super) fn flush(&mut self, waker: &Waker) {
        self.request_sync(self.requested, waker);
    }

    /// Returns true if more batches have become durable since the last report.
    pub(super) fn has_progress(&self) -> bool {
        self.durable.load(Ordering::Acquire) > self.reported.0
    }

    /// Returns the last durable batch, if it has advanced since the last call.
    pub(super) fn take_durable(&mut self) -> Option<Seq> {
        let upto = Seq(self.durable.load(Ordering::Acquire));
        (upto > self.reported).then(|| {
            self.reported = upto;
            upto
        })
    }

    /// Returns true if every requested sync has been reported.
    pub(super) fn is_idle(&self) -> bool {
        self.reported >= self.requested
    }
}

fn run(
    requested: &Receiver<SyncRequest>,
    clock: Clock,
    store: &Store,
    writer: Option<Writer>,
    durable: &AtomicU64,
    pulse: &Pulse,
) {
    while let Ok(first) = requested.recv() {
        let (upto, machine) = requested.try_iter().last().unwrap_or(first);
        pulse.begin(clock.now());
        if let Err(error) = store.settle() {
            die(&error);
        }
        pulse.end();
        if let Some(writer) = writer {
            store.throttle(writer);
        }
        durable.store(upto.0, Ordering::Release);
        machine.wake();
    }
}

#[cfg(test)]
mod tests {
    use std::task::Wake;
    use std::time::Duration;

    use super::*;

    struct Signal(Sender<()>);

    impl Wake for Signal {
        fn wake(self: Arc<Self>) {
            let _ = self.0.send(());
        }
    }

    #[test]
    fn the_requester_is_woken_once_its_batch_is_durable() {
        let clock = Clock::start();
        let (mut syncer, _) = Syncer::start("test", clock, Store::in_memory(), None).expect("a thread");
        assert!(syncer.is_idle() && syncer.take_durable().is_none());
        for upto in [Seq(3), Seq(4)] {
            let (signal, woken) = channel();
            syncer.request_sync(upto, &Arc::new(Signal(signal)).into());
            assert!(!syncer.is_idle());
            woken.recv_timeout(Duration::from_secs(20)).expect("it is woken");
            assert!(syncer.has_progress());
            assert_eq!((syncer.take_durable(), syncer.take_durable(), syncer.is_idle()), (Some(upto), None, true));
        }
    }
}
