//! Waits for the disk in place of a machine, which goes on meanwhile: reads need not wait for the writes of others. Whatever
//! the machine writes while the disk is at work shares the next fsync.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, Thread};

use quorate_core::storage::Seq;

use super::clock::Clock;
use super::fatal::die;
use super::pulse::Pulse;
use crate::storage::Store;
use crate::yielding::yield_if_quick;

/// Batches to be made durable, and the thread that waits for them.
type Ask = (Seq, Thread);

/// The machine's side. The thread ends when this goes.
pub(super) struct Syncer {
    asks: Sender<Ask>,
    asked: Seq,
    /// Up to which the disk has everything.
    durable: Arc<AtomicU64>,
    told: Seq,
}

impl Syncer {
    /// Starts the thread, and gives what tells whether it gets on.
    pub(super) fn start(name: &str, clock: Clock, store: Store) -> io::Result<(Self, Pulse)> {
        let ((asks, asked), durable, pulse) = (channel(), Arc::new(AtomicU64::new(0)), Pulse::new());
        let (reached, beating) = (durable.clone(), pulse.clone());
        let sync = move || run(&asked, clock, &store, &reached, &beating);
        thread::Builder::new().name(format!("{name}-sync")).spawn(sync)?;
        Ok((Self { asks, asked: Seq(0), durable, told: Seq(0) }, pulse))
    }

    /// Asks for batches up to this one to be made durable, and to be woken then. Must be called by the machine's thread.
    pub(super) fn ask(&mut self, upto: Seq) {
        self.asked = upto;
        self.asks.send((upto, thread::current())).expect("the thread lasts as long as this");
    }

    /// Whether there is something new to tell.
    pub(super) fn has_news(&self) -> bool {
        self.durable.load(Ordering::Acquire) > self.told.0
    }

    /// Up to which batch everything is durable, if that is new.
    pub(super) fn news(&mut self) -> Option<Seq> {
        let upto = Seq(self.durable.load(Ordering::Acquire));
        (upto > self.told).then(|| {
            self.told = upto;
            upto
        })
    }

    /// Whether everything that was asked for is told.
    pub(super) fn is_idle(&self) -> bool {
        self.told >= self.asked
    }
}

fn run(asked: &Receiver<Ask>, clock: Clock, store: &Store, durable: &AtomicU64, pulse: &Pulse) {
    while let Ok(first) = asked.recv() {
        // The machine may have more to write for this fsync.
        yield_if_quick();
        let (upto, machine) = asked.try_iter().last().unwrap_or(first);
        pulse.begin(clock.now());
        if let Err(error) = store.settle() {
            die(&error);
        }
        pulse.end();
        durable.store(upto.0, Ordering::Release);
        machine.unpark();
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn whoever_asks_is_woken_once_the_disk_has_it() {
        let clock = Clock::start();
        let (mut syncer, _) = Syncer::start("test", clock, Store::in_memory()).expect("a thread");
        assert!(syncer.is_idle() && syncer.news().is_none());
        for upto in [Seq(3), Seq(4)] {
            syncer.ask(upto);
            assert!(!syncer.is_idle());
            let begun = Instant::now();
            while !syncer.has_news() {
                thread::park_timeout(Duration::from_secs(10));
                assert!(begun.elapsed() < Duration::from_secs(10), "it is not woken");
            }
            assert_eq!((syncer.news(), syncer.news(), syncer.is_idle()), (Some(upto), None, true));
        }
    }
}
