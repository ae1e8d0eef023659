//! The commands of the simulator's programs. They stand in for those of a real evaluator, such as Redis commands.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

/// A read-modify-write command on strong keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProgramCommand {
    /// Add to a counter, and keep its TTL. A value that is no number counts as 0.
    Add {
        /// The key.
        key: String,
        /// The amount.
        amount: i32,
    },
    /// Append a number to a value, and keep its TTL.
    Append {
        /// The key.
        key: String,
        /// The number.
        number: u64,
    },
    /// Write a key with a TTL, unless it exists.
    Acquire {
        /// The key.
        key: String,
        /// The TTL in milliseconds.
        ttl_ms: u32,
    },
    /// Give a key a new TTL.
    Renew {
        /// The key.
        key: String,
        /// The TTL in milliseconds.
        ttl_ms: u32,
    },
    /// Delete a key.
    Delete {
        /// The key.
        key: String,
    },
}

impl ProgramCommand {
    pub(crate) fn key(&self) -> &str {
        match self {
            Self::Add { key, .. }
            | Self::Append { key, .. }
            | Self::Acquire { key, .. }
            | Self::Renew { key, .. }
            | Self::Delete { key } => key,
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::Add { key, amount } => format!("add {amount} to {key}"),
            Self::Append { key, number } => format!("append {number} to {key}"),
            Self::Acquire { key, ttl_ms } => format!("acquire {key} for {ttl_ms} ms"),
            Self::Renew { key, ttl_ms } => format!("renew {key} for {ttl_ms} ms"),
            Self::Delete { key } => format!("delete {key}"),
        }
    }
}

/// Describes a program by its first commands.
pub(super) fn describe(commands: &[ProgramCommand], watches: bool) -> String {
    const SHOWN_MAX: usize = 3;
    let shown: Vec<String> = commands.iter().take(SHOWN_MAX).map(ProgramCommand::describe).collect();
    let more = if commands.len() > SHOWN_MAX { ", and more" } else { "" };
    let condition = if watches { " unless its watched keys have changed" } else { "" };
    format!("run a program ({}{more}){condition}", shown.join(", "))
}
