//! The file descriptor budget. Raises the process's limit to the maximum, and reserves a share so that clients cannot
//! exhaust the descriptors that the store needs.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Descriptors reserved for the store, peer links and the process itself.
const RESERVED: u64 = 3_072;
/// Most client and peer connections together, regardless of the system's limit.
const CONNECTIONS_MAX: u64 = 24_576;
/// Connections allowed even if the system's limit is below the reserve, so that the node still starts.
const CONNECTIONS_MIN: u64 = 64;
/// `OPEN_MAX` of macOS, which reports no hard limit but rejects an unlimited soft one. Its default is 256.
const MACOS_OPEN_MAX: u64 = 10_240;

/// Raises the soft limit as far as the system permits, and returns the number of connections that it allows.
pub fn raise_limit() -> usize {
    let limit = raise(getrlimit(Resource::Nofile), |limit| setrlimit(Resource::Nofile, limit).is_ok());
    let connections = connections_below(limit);
    tracing::debug!("allowing {connections} connections with a limit of {limit:?} open files");
    connections
}

/// Tries soft limits from the highest down, and returns the one in effect.
fn raise(limit: Rlimit, set: impl Fn(Rlimit) -> bool) -> Option<u64> {
    let is_higher = |wanted: &Option<u64>| wanted.unwrap_or(u64::MAX) > limit.current.unwrap_or(u64::MAX);
    let candidates = [limit.maximum, Some(RESERVED + CONNECTIONS_MAX), Some(MACOS_OPEN_MAX)];
    candidates.into_iter().filter(is_higher).find(|&current| set(Rlimit { current, ..limit })).unwrap_or(limit.current)
}

/// Returns the maximum number of open watches. A third of the connections remains for other requests and peers.
pub(crate) fn watches_max() -> usize {
    connections_below(getrlimit(Resource::Nofile).current) / 3 * 2
}

/// Returns the number of connections that a limit allows. `None` means unlimited.
fn connections_below(limit: Option<u64>) -> usize {
    let free = limit.map_or(CONNECTIONS_MAX, |limit| limit.saturating_sub(RESERVED));
    usize::try_from(free.clamp(CONNECTIONS_MIN, CONNECTIONS_MAX)).expect("a few thousand")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_raised_as_far_as_the_kernel_accepts() {
        for (soft, maximum, accepted, expected) in [
            (1_024, Some(524_288), 524_288, 524_288),
            (1_024, Some(1_024), 1_024, 1_024),
            (256, None, 61_440, 27_648),
            (256, None, 24_576, 10_240),
            (20_000, None, 24_576, 20_000),
        ] {
            let set = |limit: Rlimit| limit.current.is_some_and(|wanted| wanted <= accepted);
            assert_eq!(raise(Rlimit { current: Some(soft), maximum }, set), Some(expected), "{soft}, {maximum:?}");
        }
    }

    #[test]
    fn connections_leave_the_reserve_alone() {
        for (limit, connections) in
            [(Some(1_024), 64), (Some(4_096), 1_024), (Some(20_000), 16_928), (Some(u64::MAX), 24_576), (None, 24_576)]
        {
            assert_eq!(connections_below(limit), connections, "{limit:?}");
        }
    }
}
