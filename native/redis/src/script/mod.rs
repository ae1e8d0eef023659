//! Lua scripts.

use crate::spec::Spec;

pub(crate) const COMMANDS: &[Spec] = &[];
