//! The file format of schedules. A schedule that has violated an invariant is kept as a regression test, with a
//! description. This module does no I/O.

use alloc::string::String;

use quorate_core::time::Time;
use serde::{Deserialize, Serialize};

use crate::Schedule;

/// A schedule with a description. Its JSON is that of the schedule with optional extra fields in front, so any schedule
/// also parses as a recorded one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recorded {
    /// The violation that it reproduced, or what it demonstrates.
    #[serde(default)]
    pub about: String,
    /// The time that was on display, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moment: Option<Time>,
    /// The schedule.
    #[serde(flatten)]
    pub schedule: Schedule,
}
