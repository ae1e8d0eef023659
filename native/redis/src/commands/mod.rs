//! The commands on keys. Each file declares its commands in a table, and implements them on a `Database`.

mod bits;
mod changes;
mod collection;
mod counters;
mod expiry;
mod hashes;
mod keyspace;
mod lcs;
mod lists;
mod sets;
mod sorted_sets;
mod strings;

use std::collections::HashMap;
use std::sync::LazyLock;

use crate::spec::Spec;

/// The commands by Redis's names for their groups.
pub(crate) const GROUPS: &[(&str, &[Spec])] = &[
    ("string", strings::COMMANDS),
    ("bitmap", bits::COMMANDS),
    ("generic", keyspace::COMMANDS),
    ("hash", hashes::COMMANDS),
    ("set", sets::COMMANDS),
    ("list", lists::COMMANDS),
    ("sorted-set", sorted_sets::COMMANDS),
];

/// No command has a longer name.
const NAME_BYTES_MAX: usize = 24;

/// Finds a command by its name, in any case.
pub(crate) fn find(name: &[u8]) -> Option<&'static Spec> {
    static BY_NAME: LazyLock<HashMap<&[u8], &Spec>> = LazyLock::new(|| {
        GROUPS.iter().flat_map(|(_, specs)| *specs).map(|spec| (spec.name.as_bytes(), spec)).collect()
    });
    let mut buffer = [0; NAME_BYTES_MAX];
    let lower = buffer.get_mut(..name.len())?;
    lower.copy_from_slice(name);
    lower.make_ascii_lowercase();
    BY_NAME.get(&*lower).copied()
}
