//! Distinguishes a request that the binary has refused from a timeout or a wrong result.

use std::fmt;

/// An error response, or the message of a command that exited with an error.
#[derive(Debug)]
pub(super) struct Refusal(pub(super) String);

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}
