//! Notices when the whole process was paused: stopped by a signal, swapped out, or in a suspended virtual machine.
//! Requests that were waiting in its sockets then look new, although their clients may have given up long ago.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use quorate_core::time::Time;
use tokio::task::JoinError;

use super::clock::Clock;
use crate::loops::Loops;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);
/// The time without a heartbeat that counts as a pause. It is well above a CPU quota's period of 100 ms.
const PAUSE_MIN: Duration = Duration::from_millis(250);
/// The rounds in which connections read what has piled up. One long round would not do: a loop that gets no CPU during it
/// polls its sockets only once, and a waiting connection takes one poll to be accepted and another to be read.
const DRAIN_ROUNDS: u32 = 4;
const ROUND_TIME: Duration = Duration::from_millis(25);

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
            let Ok(drained_at) = drain(&pauses.clock, loops) else { return };
            now = drained_at;
            pauses.resumed_at.store(now.0, Ordering::Release);
            tracing::warn!("this process was paused: it has rejected the writes that were waiting for it");
        }
        pauses.awake_until.store((now + PAUSE_MIN).0, Ordering::Release);
        thread::sleep(HEARTBEAT_INTERVAL);
    }
}

/// Waits until all loops have read their sockets without another pause, and returns that time. Fails once they have ended.
fn drain(clock: &Clock, loops: &Loops) -> Result<Time, JoinError> {
    let mut now = clock.now();
    let mut rounds = 0;
    while rounds < DRAIN_ROUNDS {
        // These tasks run after those of the connections that had input, however busy the node is.
        let round = || async { tokio::time::sleep(ROUND_TIME).await };
        let tasks = loops.handles().iter().map(|event_loop| event_loop.spawn(round()));
        loops.handles()[0].block_on(try_join_all(tasks))?;
        let began = now;
        now = clock.now();
        let was_paused = now.since(began) > ROUND_TIME + PAUSE_MIN;
        rounds = if was_paused { 0 } else { rounds + 1 };
    }
    Ok(now)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loops::event_loop;

    #[test]
    fn a_loop_that_is_starved_still_takes_several_turns_during_a_drain() {
        const TURNS: u64 = 3;
        let runtime = event_loop("starved").expect("it starts");
        let loops = runtime.block_on(async { Loops::current() });
        let taken = Arc::new(AtomicU64::new(0));
        let counter = taken.clone();
        runtime.spawn(async move {
            for _ in 0..TURNS {
                tokio::time::sleep(Duration::from_millis(5)).await;
                counter.fetch_add(1, Ordering::Release);
                let began = Instant::now();
                while began.elapsed() < DRAIN_ROUNDS * ROUND_TIME {
                    thread::yield_now();
                }
            }
        });
        drain(&Clock::start(), &loops).expect("the loop runs");
        assert_eq!(taken.load(Ordering::Acquire), TURNS);
    }
}
