//! The event loops. Each is one thread with its own sockets and timers. It runs one shard, that shard's connections to
//! the peers, and a share of the inbound connections. A task never moves to another loop.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_storage::blocking::runtime_builder;
use tokio::runtime::{Handle, Runtime};

/// Creates an event loop. While it runs [`quorate_storage::blocking::blocking`] code, a spare thread takes its place.
///
/// # Errors
/// If its thread cannot be started.
pub fn event_loop(name: &str) -> io::Result<Runtime> {
    runtime_builder().worker_threads(1).thread_name(name).enable_all().build()
}

/// Starts an event loop that runs until the process exits.
pub(crate) fn start(name: &str) -> io::Result<Handle> {
    let runtime = event_loop(name)?;
    let handle = runtime.handle().clone();
    std::mem::forget(runtime);
    Ok(handle)
}

/// The event loops of a node. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Loops {
    handles: Arc<[Handle]>,
    /// The number of connections that have been assigned.
    assigned: Arc<AtomicUsize>,
}

impl Loops {
    /// Returns the loop of the calling task as the only one.
    pub(crate) fn current() -> Self {
        Self { handles: [Handle::current()].into(), assigned: Arc::default() }
    }

    /// Starts loops until there are `count`. The first is that of the calling task.
    pub(crate) fn start(count: usize) -> io::Result<Self> {
        let mut handles = vec![Handle::current()];
        for index in 1..count {
            handles.push(start(&format!("loop-{index}"))?);
        }
        Ok(Self { handles: handles.into(), assigned: Arc::default() })
    }

    pub(crate) fn handles(&self) -> &[Handle] {
        &self.handles
    }

    /// Returns the loop for a new connection: each in turn.
    pub(crate) fn assign(&self) -> &Handle {
        &self.handles[self.assigned.fetch_add(1, Ordering::Relaxed) % self.handles.len()]
    }
}
