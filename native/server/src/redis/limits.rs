//! The limits of a Redis connection. `docs/redis.md` lists them.

use std::time::Duration;

const KIB: usize = 1_024;
const MIB: usize = 1_024 * KIB;

/// Longest inline command, and longest line with a length, in bytes.
pub(super) const LINE_BYTES_MAX: usize = 64 * KIB;
/// Longest argument that is valid RESP, in bytes. A longer one closes the connection.
pub(super) const BULK_BYTES_MAX: usize = 512 * MIB;
/// Most arguments of a command before `AUTH`.
pub(super) const UNAUTHENTICATED_ARGUMENTS_MAX: usize = 10;
/// Longest argument before `AUTH`, in bytes.
pub(super) const UNAUTHENTICATED_BYTES_MAX: usize = 16 * KIB;
/// An argument of this size is accepted whatever `--max-value-size` is, because it may be a key or a script.
pub(super) const ARGUMENT_BYTES_MIN: usize = 64 * KIB;
/// The memory of an argument beyond its bytes.
pub(super) const ARGUMENT_OVERHEAD_BYTES: usize = 48;
/// The memory of a command that waits for its execution, beyond its arguments.
pub(super) const COMMAND_STATE_BYTES: usize = 384;
/// Bytes by which a command, or the commands of a `MULTI`, may exceed the longest argument.
pub(super) const COMMAND_OVERHEAD_BYTES: usize = 16 * MIB;
/// Most commands that are executed together, unless they belong to one `MULTI`.
pub(super) const GROUP_STEPS_MAX: usize = 1_000;
/// Most keys of commands that are executed together, unless they belong to one `MULTI`, and of one part of a large delete.
pub(super) const GROUP_KEYS_MAX: usize = 1_000;
/// The memory that each key of a command takes on the strong port, in requests, queues and results, beyond its value.
pub(super) const STRONG_KEY_BYTES: usize = 512;
/// Most bytes of commands that are executed together, unless they belong to one `MULTI`.
pub(super) const GROUP_BYTES_MAX: usize = MIB;
/// Most scripts that are executed together, unless they belong to one `MULTI`. They share the leader's timeout.
pub(super) const GROUP_SCRIPTS_MAX: usize = 16;
/// Most bytes of commands that are buffered while the client does not read its responses.
pub(super) const PIPELINE_BYTES_MAX: usize = 64 * MIB;
/// Largest value, in bytes, that is read together with those of other connections. A put may have half of it, so that
/// a full group fits a transaction.
pub(super) const COMBINED_VALUE_BYTES_MAX: usize = 16 * KIB;
/// Size of the responses, in bytes, at which they are sent before the next command runs.
pub(super) const OUTPUT_BYTES_MAX: usize = 64 * KIB;
/// The largest product of the sizes of commands and of their values that is evaluated on the event loop.
pub(super) const INLINE_WORK_MAX: usize = 16 * MIB;
/// Longest name of a client, in bytes.
pub(super) const CLIENT_NAME_BYTES_MAX: usize = KIB;
/// Longest time for which a client may neither continue a command that it has begun, nor read its responses.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Most commands of a pipeline that the eventual port executes concurrently.
pub(super) const WAVE_COMMANDS_MAX: usize = 128;
/// Most memory of those commands without the values that they read, unless there is only one.
pub(super) const WAVE_BYTES_MAX: usize = 2 * MIB;
/// Most memory for values that those commands wait for. If they need more, fewer of them run at a time.
pub(super) const WAVE_WAIT_BYTES_MAX: usize = 4 * MIB;
/// Most changes that the pipelines of a node have in flight for one key, beyond the first of each.
pub(super) const EXTRA_CHANGES_MAX: usize = 256;
/// Most memory of the arguments in one part of a large command on the eventual port, unless it has only one key.
pub(super) const PART_BYTES_MAX: usize = 512 * KIB;
/// Most bytes of values that one command reads on the eventual port.
pub(super) const EVENTUAL_READ_BYTES_MAX: usize = 16 * MIB;
/// Size of the responses, in bytes, at which the eventual port sends them before it runs later commands.
pub(super) const EVENTUAL_UNSENT_BYTES_MAX: usize = MIB;
/// Size of the responses to one transaction, in bytes, after which the eventual port executes no more of its commands.
pub(super) const EVENTUAL_RESPONSE_BYTES_MAX: usize = 32 * MIB;
/// Most requests that one connection has in flight on the eventual port.
pub(super) const EVENTUAL_REQUESTS_MAX: usize = 512;

/// Largest effective `COUNT` of `SCAN`.
pub(super) const SCAN_COUNT_MAX: usize = 1_000;
/// Most cursors of the strong port that a node keeps.
pub(super) const CURSORS_MAX: usize = 4_096;
/// Most steps for matching a pattern against one page of keys.
pub(super) const MATCH_STEPS_MAX: usize = 10_000_000;
/// Most keys that `KEYS` returns.
pub(super) const LISTED_KEYS_MAX: usize = 100_000;
/// Most keys that `KEYS`, `DBSIZE` or `RANDOMKEY` reads.
pub(super) const COUNTED_KEYS_MAX: usize = 1_000_000;
/// Longest time for which those commands read.
pub(super) const KEYSPACE_TIME_MAX: Duration = Duration::from_secs(10);
/// The number of eventual keys after which `RANDOMKEY` reads no further page.
pub(super) const RANDOM_KEY_CANDIDATES: usize = 100;
/// Longest time for which `FLUSHDB` or `FLUSHALL` deletes.
pub(super) const FLUSH_TIME_MAX: Duration = Duration::from_secs(60);
/// Most commands or settings that `COMMAND` or `CONFIG` may name.
pub(super) const DESCRIBED_NAMES_MAX: usize = 1_000;
/// Longest pattern for their names, in bytes.
pub(super) const NAME_PATTERN_BYTES_MAX: usize = 128;
