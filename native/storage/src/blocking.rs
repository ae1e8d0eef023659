//! Calls that may wait for a disk or a lock, in code that can run on an event loop.

use std::time::Duration;

use tokio::runtime::{Builder, Handle, RuntimeFlavor};

/// Stalled reads can occupy 64 threads for each shard, and an event loop that blocks needs one more.
const THREADS_MAX: usize = 8_192;
/// Tokio wakes its idle threads in turn, so under a steady load none would be idle for the default of 10 s. The pool
/// would keep its largest size, and each thread a heap of some megabytes.
const IDLE_MAX: Duration = Duration::from_millis(100);

/// Returns a builder for a runtime whose pool of blocking threads grows during a stall, and shrinks after it.
pub fn runtime_builder() -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.max_blocking_threads(THREADS_MAX).thread_keep_alive(IDLE_MAX);
    builder
}

/// Returns true inside a runtime that can move its tasks to another thread.
pub(crate) fn is_on_event_loop() -> bool {
    Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// Runs `work`. On an event loop, another thread runs the loop meanwhile.
pub fn blocking<T>(work: impl FnOnce() -> T) -> T {
    if is_on_event_loop() { tokio::task::block_in_place(work) } else { work() }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
    use std::sync::{Arc, Barrier};

    use super::*;

    #[test]
    fn the_threads_of_a_stall_end_although_blocking_calls_continue() {
        const STALLED: usize = 64;
        static ENDED: AtomicUsize = AtomicUsize::new(0);
        let runtime = runtime_builder().on_thread_stop(|| _ = ENDED.fetch_add(1, SeqCst)).build().expect("a runtime");
        let stall = Arc::new(Barrier::new(STALLED + 1));
        for stall in vec![Arc::clone(&stall); STALLED] {
            runtime.spawn_blocking(move || stall.wait());
        }
        stall.wait();
        let call_and_check = || {
            runtime.spawn_blocking(|| ());
            (ENDED.load(SeqCst) >= STALLED * 3 / 4).then_some(())
        };
        quorate_local::poll(Duration::from_secs(20), Duration::from_millis(20), call_and_check).expect("most end");
    }
}
