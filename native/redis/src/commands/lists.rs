//! The commands on lists.

use crate::spec::Spec;

pub(super) const COMMANDS: &[Spec] = &[];
