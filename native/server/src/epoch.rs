//! Wall-clock time, in the form that the core uses.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The milliseconds from this host's clock to the members' median, if it is far off.
static CORRECTION_MS: AtomicI64 = AtomicI64::new(0);

/// Returns the time since the Unix epoch, by this host's clock.
pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns the milliseconds since the Unix epoch.
pub fn now_ms() -> u64 {
    u64::try_from(now().as_millis()).unwrap_or(u64::MAX)
}

/// Like [`now_ms`], by the clock that decides the expiry of eventual keys. It is rounded up like the start of a TTL, so
/// that the remaining TTL never exceeds the given one.
pub(crate) fn corrected_ms() -> u64 {
    let rounded_up = u64::try_from(now().as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);
    rounded_up.saturating_add_signed(CORRECTION_MS.load(Ordering::Relaxed))
}

/// Records what the shards add to this host's clock.
pub(crate) fn set_correction(ms: i64) {
    // A store would take the cache line from the other threads in every turn.
    if CORRECTION_MS.load(Ordering::Relaxed) != ms {
        CORRECTION_MS.store(ms, Ordering::Relaxed);
    }
}
