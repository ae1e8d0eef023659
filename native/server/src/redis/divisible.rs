//! Deletes and existence checks count their keys one by one. So they can run in parts, and need no limit on their size.

use quorate_core::limits::PROGRAM_KEYS_MAX;
use quorate_redis::{Command, Step};

/// Returns whether the command with this name is divisible.
pub(super) fn is_command(name: &[u8]) -> bool {
    ["del", "unlink", "exists", "touch"].iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
}

/// Returns whether a step is a divisible command, or an unwatched transaction of such commands.
pub(super) fn is_step(step: &Step) -> bool {
    matches!(step, Step::Command(_) | Step::Exec { is_watching: false, .. })
        && step.commands().all(|command| is_command(&command.args[0]))
}

/// Returns the parts of a divisible command: at least two, if it has several keys.
pub(super) fn split(Command { database, args }: &Command) -> impl DoubleEndedIterator<Item = Command> {
    let keys = args[1..].chunks((args.len() / 2).clamp(1, PROGRAM_KEYS_MAX));
    keys.map(|keys| Command { database: *database, args: [&args[..1], keys].concat() })
}

/// Returns the integers in the response of a divisible step.
pub(super) fn counts(response: &[u8]) -> impl Iterator<Item = i64> {
    response
        .split(u8::is_ascii_whitespace)
        .filter_map(|line| quorate_redis::number::integer(line.strip_prefix(b":")?).ok())
}
