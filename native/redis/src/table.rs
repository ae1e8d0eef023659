//! The table of all commands on keys. The server has its own for those on connections and on whole databases.

use crate::spec::Spec;
use crate::{commands, script};

/// Returns the commands, by Redis's names for their groups.
pub fn groups() -> impl Iterator<Item = (&'static str, &'static [Spec])> {
    commands::GROUPS.iter().copied().chain([("scripting", script::COMMANDS)])
}

/// Finds a command by its name, in any case.
#[must_use]
pub fn find(name: &[u8]) -> Option<&'static Spec> {
    commands::find(name)
        .or_else(|| script::COMMANDS.iter().find(|spec| name.eq_ignore_ascii_case(spec.name.as_bytes())))
}
