//! Error responses.

use std::borrow::Cow;

/// An error response. Its first word is its code, such as `ERR`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(pub Cow<'static, str>);

impl Error {
    /// An option is unknown, incomplete or in conflict with another.
    pub const SYNTAX: Self = Self::fixed("ERR syntax error");
    /// The key has another type.
    pub const WRONG_TYPE: Self = Self::fixed("WRONGTYPE Operation against a key holding the wrong kind of value");
    /// The result of an increment is not an integer of 64 bits.
    pub const OVERFLOW: Self = Self::fixed("ERR increment or decrement would overflow");

    /// Creates an error from a text that starts with its code.
    #[must_use]
    pub const fn fixed(text: &'static str) -> Self {
        Self(Cow::Borrowed(text))
    }

    /// Creates an error with the code `ERR`.
    pub fn new(message: impl std::fmt::Display) -> Self {
        Self(format!("ERR {message}").into())
    }

    /// Returns the response of an `EXEC` that this error has aborted.
    #[must_use]
    pub fn discarding_transaction(&self) -> Self {
        let reason = self.0.strip_prefix("ERR ").unwrap_or(&self.0);
        Self(format!("EXECABORT Transaction discarded because of: {reason}").into())
    }

    /// Creates the error for a wrong number of arguments.
    #[must_use]
    pub fn arity(command: &str) -> Self {
        Self::new(format_args!("wrong number of arguments for '{command}' command"))
    }
}
