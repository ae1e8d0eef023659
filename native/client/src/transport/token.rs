//! An access token, which may change while a client runs.

use std::fmt;
use std::sync::Arc;

/// The source of a bearer token. Each request asks it again.
#[derive(Clone)]
pub struct Token(Arc<dyn Fn() -> String + Send + Sync>);

impl Token {
    /// Creates a token that `current` supplies.
    pub fn from_fn(current: impl Fn() -> String + Send + Sync + 'static) -> Self {
        Self(Arc::new(current))
    }

    /// Returns the value of the `Authorization` header.
    #[must_use]
    pub fn header(&self) -> String {
        format!("Bearer {}", (self.0)())
    }
}

impl From<String> for Token {
    fn from(token: String) -> Self {
        Self::from_fn(move || token.clone())
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Token").finish_non_exhaustive()
    }
}
