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
/// Bytes by which a command, or the commands of a `MULTI`, may exceed the longest argument.
pub(super) const COMMAND_OVERHEAD_BYTES: usize = 4 * MIB;
/// Most commands that are executed together, unless they belong to one `MULTI`.
pub(super) const GROUP_STEPS_MAX: usize = 1_000;
/// Most bytes of commands that are executed together, unless they belong to one `MULTI`.
pub(super) const GROUP_BYTES_MAX: usize = MIB;
/// Most scripts that are executed together, unless they belong to one `MULTI`. They share the leader's timeout.
pub(super) const GROUP_SCRIPTS_MAX: usize = 16;
/// Most bytes of commands that are buffered while the client does not read its responses.
pub(super) const PIPELINE_BYTES_MAX: usize = 64 * MIB;
/// Size of the responses, in bytes, at which they are sent before the next command runs.
pub(super) const OUTPUT_BYTES_MAX: usize = 64 * KIB;
/// Longest name of a client, in bytes.
pub(super) const CLIENT_NAME_BYTES_MAX: usize = KIB;
/// Longest time for which a client may neither continue a command that it has begun, nor read its responses.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(60);
