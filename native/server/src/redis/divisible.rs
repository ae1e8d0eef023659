//! Deletes and existence checks count their keys one by one. So they can run in parts, and need no limit on their size.

use quorate_redis::Step;

/// Returns whether the command with this name is divisible.
pub(super) fn is_command(name: &[u8]) -> bool {
    ["del", "unlink", "exists", "touch"].iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
}

/// Returns whether a step is a divisible command, or an unwatched transaction of such commands.
pub(super) fn is_step(step: &Step) -> bool {
    matches!(step, Step::Command(_) | Step::Exec { is_watching: false, .. })
        && step.commands().all(|command| is_command(&command.args[0]))
}

/// Returns the integers in the response of a divisible step.
pub(super) fn counts(response: &[u8]) -> impl Iterator<Item = i64> {
    response
        .split(u8::is_ascii_whitespace)
        .filter_map(|line| quorate_redis::number::integer(line.strip_prefix(b":")?).ok())
}
