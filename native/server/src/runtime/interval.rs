//! The periodic background fsync of `--durability interval`. Writers do not wait for it. A failure is fatal, as it is
//! for a foreground fsync.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::Duration;

use quorate_storage::Durability;
use quorate_storage::Store;

use super::fatal::die;

/// A handle that stops the thread when dropped.
#[derive(Debug)]
pub(super) struct Interval {
    _ends: Sender<()>,
}

impl Interval {
    /// Starts the thread, if the store's durability mode needs one.
    pub(super) fn start(store: Store) -> io::Result<Option<Self>> {
        let Some(Durability::Interval(period)) = store.durability() else { return Ok(None) };
        let (ends, ended) = channel();
        let keep_syncing = move || {
            if let Err(error) = every(period, &ended, || store.sync()) {
                die(&error);
            }
        };
        thread::Builder::new().name("fsync".into()).spawn(keep_syncing)?;
        Ok(Some(Self { _ends: ends }))
    }
}

/// Runs `work` once per `period`, until it fails or `ended` is closed.
fn every<E>(period: Duration, ended: &Receiver<()>, mut work: impl FnMut() -> Result<(), E>) -> Result<(), E> {
    while ended.recv_timeout(period) == Err(RecvTimeoutError::Timeout) {
        work()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loop_stops_at_the_first_failure() {
        let (_ends, ended) = channel();
        let mut left = 3;
        let work = || {
            left -= 1;
            if left == 0 { Err("disk") } else { Ok(()) }
        };
        assert_eq!(every(Duration::from_millis(1), &ended, work), Err("disk"));
        assert_eq!(left, 0);
    }

    #[test]
    fn the_loop_stops_when_its_handle_is_dropped() {
        let (ends, ended) = channel();
        drop(ends);
        assert_eq!(every(Duration::from_secs(3_600), &ended, || Err("never")), Ok(()));
    }
}
