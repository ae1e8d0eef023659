//! `ClientError`: the error type of the client commands.

use std::io;

use quorate_client::transport::ConnectionError;

use quorate_server::security::tls::TlsError;

/// The failure of a command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClientError {
    /// A connection failure or timeout.
    #[error("{0}")]
    Connection(String),
    /// Invalid TLS files.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// An error response from the node.
    #[error("{message} ({code})")]
    Refused {
        /// The error code.
        code: String,
        /// The error message.
        message: String,
    },
    /// A response that is not from a Quorate node, with its HTTP status.
    #[error("the endpoint is not a Quorate node: status {0}")]
    NotQuorate(u16),
    /// A failed request.
    #[error(transparent)]
    Failed(#[from] quorate_client::Error),
    /// An increment, or another change, that may have been applied.
    #[error(transparent)]
    UnknownIncrement(quorate_client::Error),
    /// No value, or several, where `--raw` needs exactly one.
    #[error("{}", no_single_value(key, *count))]
    NotOne {
        /// The key.
        key: String,
        /// The number of its values.
        count: usize,
    },
    /// A failure, and what the user may have meant.
    #[error("{0}; {1}")]
    Hinted(Box<Self>, String),
    /// A malformed response.
    #[error("malformed response from the node: {0}")]
    NotUnderstood(String),
    /// A backup that cannot be read to its end.
    #[error("{0}")]
    Backup(String),
    /// A file of which some lines were not loaded.
    #[error("{0}")]
    Incomplete(String),
    /// A missing recording, or one that violates an invariant.
    #[error("{0}")]
    Recording(String),
    /// A change that the user did not confirm.
    #[error("nothing was changed: add --yes to confirm")]
    NotConfirmed,
    /// A failure of standard input or output.
    #[error("standard input or output failed: {0}")]
    Io(#[from] io::Error),
}

impl ClientError {
    /// Returns true if a key has no value.
    pub(crate) fn is_not_found(&self) -> bool {
        match self {
            Self::Refused { code, .. } => code == "not_found",
            Self::NotOne { count, .. } => *count == 0,
            _ => false,
        }
    }

    pub(crate) fn with_hint(self, hint: Option<String>) -> Self {
        match hint {
            Some(hint) => Self::Hinted(Box::new(self), hint),
            None => self,
        }
    }
}

fn no_single_value(key: &str, count: usize) -> String {
    match count {
        0 => format!("there is no value under {key:?} (not_found)"),
        _ => format!("{key:?} has {count} values: read them without --raw, and write one with --context (siblings)"),
    }
}

impl From<ConnectionError> for ClientError {
    fn from(error: ConnectionError) -> Self {
        Self::Connection(error.to_string())
    }
}
