//! How long the evaluation of a batch may take. It decides which thread evaluates the batch.

use bytes::Bytes;
use quorate_core::transaction::Program;

/// Common commands whose time is at most linear in the size of their arguments and of one small value.
const QUICK_COMMANDS: [&str; 30] = [
    "set", "incr", "get", "del", "incrby", "expire", "pexpire", "setex", "psetex", "setnx", "decr", "decrby", "unlink",
    "mset", "getset", "getdel", "getex", "exists", "ttl", "pttl", "persist", "hset", "hdel", "hincrby", "sadd", "srem",
    "lpush", "rpush", "lpop", "rpop",
];
/// Most commands of a quick batch.
const QUICK_COMMANDS_MAX: usize = 16;
/// Most arguments of all its commands.
const QUICK_ARGUMENTS_MAX: usize = 128;
/// Most bytes of these arguments.
const QUICK_BYTES_MAX: usize = 64 * 1_024;
/// Most pages of large collections that it reads.
const QUICK_PAGES_MAX: usize = 16;

/// The class of a batch, from the cheapest to the most expensive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cost {
    /// A few simple commands, which usually take less time than waking a thread.
    Quick = 0,
    /// Any other commands, but no script.
    Plain = 1,
    /// It has a script.
    Script = 2,
}

impl Cost {
    /// Returns the cost of a program whose code is an encoded batch.
    #[must_use]
    pub fn of_program(program: &Program) -> Self {
        let is_encoded = |cost: &Self| program.code.last() == Some(&(*cost as u8));
        let cost = [Self::Quick, Self::Plain].into_iter().find(is_encoded).unwrap_or(Self::Script);
        let pages = program.keys.iter().rev().take_while(|key| key.is_reserved()).count();
        if pages > QUICK_PAGES_MAX { cost.max(Self::Plain) } else { cost }
    }

    /// Returns the cost of commands, each with its name and arguments.
    pub(crate) fn of<'a>(commands: impl Iterator<Item = &'a [Bytes]>) -> Self {
        let (mut is_quick, mut arguments, mut bytes) = (true, 0, 0);
        for (index, args) in commands.enumerate() {
            let name = args.first().map_or(&[][..], |name| name);
            if name.get(..4).is_some_and(|start| start.eq_ignore_ascii_case(b"eval")) {
                return Self::Script;
            }
            arguments += args.len();
            bytes += args.iter().map(Bytes::len).sum::<usize>();
            is_quick = is_quick
                && index < QUICK_COMMANDS_MAX
                && QUICK_COMMANDS.iter().any(|quick| name.eq_ignore_ascii_case(quick.as_bytes()));
        }
        if is_quick && arguments <= QUICK_ARGUMENTS_MAX && bytes <= QUICK_BYTES_MAX { Self::Quick } else { Self::Plain }
    }
}
