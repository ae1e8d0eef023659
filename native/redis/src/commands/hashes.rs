//! The commands on hashes.

use crate::spec::Spec;

pub(super) const COMMANDS: &[Spec] = &[];
