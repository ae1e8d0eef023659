//! The limits of the Redis protocol, beyond those of the core.

use std::time::Duration;

/// The number of databases.
pub const DATABASES: u8 = quorate_core::limits::REDIS_DATABASES;
/// Most members of a small collection: a hash, set, list or sorted set that is stored as one value.
pub const SMALL_MEMBERS_MAX: usize = quorate_collection::MEMBERS_MAX;
/// Most bytes of the members of a small collection, or of its fields and values.
pub const SMALL_BYTES_MAX: usize = quorate_collection::BYTES_MAX;
/// Most bytes of a large collection, with [`MEMBER_COST_BYTES`] for each member. A backup holds it in one line.
pub const LARGE_BYTES_MAX: usize = 512 * 1_024 * 1_024;
/// The most bytes that a RESP array adds to a member: two lengths and a score.
pub const MEMBER_COST_BYTES: usize = 48;
/// Most bytes of a member, or of a field with its value. A restore must fit its page into one transaction.
pub const MEMBER_BYTES_MAX: usize = (1_024 + 32) * 1_024;
/// The size at which a page is split. A change writes one page on each level of a tree.
pub(crate) const PAGE_BYTES: usize = 4 * 1_024;
/// The size of pages after which a scan, or a part of a collection over HTTP, takes no further page.
pub(crate) const PART_BYTES: usize = 1_024 * 1_024;
/// Most members in a part of a collection over HTTP.
pub const PART_MEMBERS_MAX: usize = 100_000;
/// Most bytes of pages that a program reads on behalf of those that wait behind it.
pub(crate) const PAGES_AHEAD_BYTES_MAX: usize = 1_024 * 1_024;
/// Most members that `SRANDMEMBER`, `HRANDFIELD` and `ZRANDMEMBER` return for a negative count, which allows repetitions.
pub(crate) const RANDOM_MEMBERS_MAX: usize = 10_000;
/// Most work of one batch, in units of about a nanosecond of CPU time. Commands estimate it from their input.
pub(crate) const BATCH_WORK_MAX: usize = 200_000_000;
/// The largest product of the lengths of the two strings of `LCS`, which needs a byte of memory for each pair of bytes.
pub(crate) const LCS_CELLS_MAX: usize = 16 * 1_024 * 1_024;
/// Most bytes of a script. Nothing can interrupt Lua's compiler, whose time can grow quadratically.
pub(crate) const SCRIPT_BYTES_MAX: usize = 64 * 1_024;
/// Most CPU time of a script.
pub(crate) const SCRIPT_TIME_MAX: Duration = Duration::from_millis(100);
/// Most CPU time of a batch, from the start of its first script to the end of its last.
pub(crate) const BATCH_SCRIPT_TIME_MAX: Duration = Duration::from_millis(500);
/// Most memory of a script, with its response and the garbage that Lua has not collected yet.
pub(crate) const SCRIPT_MEMORY_MAX: usize = 16 * 1_024 * 1_024;
/// The CPU time of a batch's scripts after which its remaining steps must run in another batch, with a new clock reading.
pub(crate) const SHARED_SCRIPT_TIME_MAX: Duration = Duration::from_millis(10);
/// Most evaluations of a batch whose scripts use undeclared keys. Each finds at least one of them.
pub(crate) const DISCOVERY_ATTEMPTS_MAX: u32 = 1_024;
/// Most CPU time of those that are discarded.
pub(crate) const DISCOVERY_TIME_MAX: Duration = Duration::from_secs(1);
