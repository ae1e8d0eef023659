//! The commands on sorted sets.

use crate::spec::Spec;

pub(super) const COMMANDS: &[Spec] = &[];
