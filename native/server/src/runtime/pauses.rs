//! Notices when the whole process was paused: stopped by a signal, swapped out, or in a suspended virtual machine.
//! Requests that were waiting in its sockets then look new, although their clients may have given up long ago.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use quorate_core::time::Time;

use super::clock::Clock;
use crate::loops::Loops;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);
/// The time without a heartbeat that counts as a pause. It is well above a CPU quota's period of 100 ms.
const PAUSE_MIN: Duration = Duration::from_millis(250);
/// The time that connections get to read what has piled up.
const DRAIN_TIME: Duration = Duration::from_millis(100);

/// The last pause of this process.
#[derive(Debug)]
pub(super) struct Pauses {
    clock: Clock,
    /// The time until which there has been no new pause. Others may resume before the heartbeat does.
    awake_until: AtomicU64,
    /// The time by which the sockets had been read after the last pause.
    resumed_at: AtomicU64,
}

impl Pauses {
    /// Starts the heartbeat, which ends with the last reference.
    pub(super) fn start(clock: Clock, loops: Loops) -> io::Result<Arc<Self>> {
        let awake_until = AtomicU64::new((clock.now() + PAUSE_MIN).0);
        let pauses = Arc::new(Self { clock, awake_until, resumed_at: AtomicU64::new(0) });
        let weak = Arc::downgrade(&pauses);
        thread::Builder::new().name("heartbeat".into()).spawn(move || beat(&weak, &loops))?;
        Ok(pauses)
    }

    /// Returns the time since which the process has run without a pause, or `None` while it recovers from one.
    pub(super) fn running_since(&self, now: Time) -> Option<Instant> {
        let is_awake = now.0 < self.awake_until.load(Ordering::Acquire);
        is_awake.then(|| self.clock.instant(Time(self.resumed_at.load(Ordering::Acquire))))
    }
}

fn beat(pauses: &Weak<Pauses>, loops: &Loops) {
    while let Some(pauses) = pauses.upgrade() {
        let mut now = pauses.clock.now();
        if pauses.running_since(now).is_none() {
            // These tasks run after those of the connections that had input, however busy the node is.
            let drain = || async { tokio::time::sleep(DRAIN_TIME).await };
            let drained = try_join_all(loops.handles().iter().map(|event_loop| event_loop.spawn(drain())));
            if loops.handles()[0].block_on(drained).is_err() {
                return;
            }
            let began = now;
            now = pauses.clock.now();
            if now.since(began) > DRAIN_TIME + PAUSE_MIN {
                continue;
            }
            pauses.resumed_at.store(now.0, Ordering::Release);
            tracing::warn!("this process was paused: it has rejected the writes that were waiting for it");
        }
        pauses.awake_until.store((now + PAUSE_MIN).0, Ordering::Release);
        thread::sleep(HEARTBEAT_INTERVAL);
    }
}
