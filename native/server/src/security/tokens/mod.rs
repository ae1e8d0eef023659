//! Clients' access tokens and their permissions, from a file that is reloaded while the node runs. Only hashes are
//! retained, so no token can be read from the process's memory.

mod file;
pub(crate) mod jwt;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::OptionFuture;
pub use quorate_client::raw::check_token as check;
use sha2::{Digest as _, Sha256};
use subtle::{ConditionallySelectable as _, ConstantTimeEq as _};
use tokio::sync::watch;

use self::file::Listed;
pub use self::file::TokensError;
use self::jwt::{Jwt, Verified};
use super::revocations::Revocations;
use crate::process::reload::{self, Reload};

const NEEDS_KEYS: &str = "its lines for JWTs require --jwt-keys-file";

/// The role of a token. Each role includes the permissions of those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    /// Read data and the cluster's state.
    Read = 1,
    /// Write data and broadcast to the cluster.
    Write = 2,
    /// Change the membership and the layout.
    Admin = 3,
}

impl Role {
    fn named(name: &str) -> Option<Self> {
        match name {
            "read" => Some(Self::Read),
            "write" => Some(Self::Write),
            "admin" => Some(Self::Admin),
            _ => None,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        })
    }
}

/// The key prefixes that a token may access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Prefixes(Arc<[String]>);

impl Prefixes {
    /// Returns the prefixes.
    #[must_use]
    pub(crate) fn to_vec(&self) -> Vec<String> {
        self.0.to_vec()
    }

    /// Returns true if the key starts with one of the prefixes.
    #[must_use]
    pub(crate) fn allow(&self, key: &str) -> bool {
        self.0.iter().any(|prefix| key.starts_with(&**prefix))
    }
}

impl fmt::Display for Prefixes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(|prefix| format!("{prefix:?}")).collect::<Vec<_>>().join(" or "))
    }
}

/// The permissions of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    /// The role.
    pub(crate) role: Role,
    /// The keys to which it is limited; `None` allows all.
    pub(crate) prefixes: Option<Prefixes>,
}

/// The current tokens of a file, and the verifier of JWTs.
#[derive(Debug)]
pub(crate) struct Tokens {
    path: PathBuf,
    listed: watch::Sender<Arc<Listed>>,
    jwt: Option<Arc<Jwt>>,
    revocations: Revocations,
}

/// The origin of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The tokens file, with the hash of the token.
    File([u8; 32]),
    Jwt(Arc<Verified>),
}

/// An accepted token, without its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Token {
    pub(crate) source: Source,
    /// Its `name=`, or else its line in the file; for a JWT, its subject.
    pub(crate) name: Arc<str>,
    pub(crate) grant: Grant,
}

impl Token {
    const fn hash(&self) -> Option<&[u8; 32]> {
        if let Source::File(hash) = &self.source { Some(hash) } else { None }
    }
}

impl Listed {
    /// Returns a token with the rights that it has now, if it has any.
    fn current(&self, source: &Source) -> Option<Token> {
        match source {
            Source::File(_) => self.tokens.iter().rfind(|one| one.source == *source).cloned(),
            Source::Jwt(verified) => verified.token(&self.rules).ok(),
        }
    }
}

impl Tokens {
    /// Loads a file, and reloads it on change until the result is dropped. Must be called inside a tokio runtime. The
    /// tokens that `jwt` verifies are accepted too.
    pub(crate) fn watch(
        path: PathBuf,
        jwt: Option<Arc<Jwt>>,
        revocations: Revocations,
    ) -> Result<Arc<Self>, TokensError> {
        let (listed, problem) = file::read(&path)?;
        if let Some(problem) = problem {
            return Err(problem);
        }
        if jwt.is_none() && !listed.rules.is_empty() {
            return Err(TokensError::Content { path, reason: NEEDS_KEYS.into() });
        }
        let tokens = Arc::new(Self { path, listed: watch::Sender::new(listed.into()), jwt, revocations });
        tokio::spawn(reload::follow(Arc::downgrade(&tokens)));
        Ok(tokens)
    }

    /// Looks a token up, in a time that reveals nothing about those of the file. An error is for the client.
    pub(crate) fn find(&self, token: &str) -> Result<Token, String> {
        let listed = self.listed.borrow().clone();
        let hash = hash(token);
        let mut found = 0_u32;
        for (number, one) in (1..).zip(listed.tokens.iter().filter_map(Token::hash)) {
            found.conditional_assign(&number, one.ct_eq(&hash));
        }
        match (found.checked_sub(1), &self.jwt) {
            (Some(index), _) => Ok(listed.tokens[index as usize].clone()),
            (None, Some(jwt)) if token.matches('.').count() == 2 => {
                let token = jwt.verify(token, hash).and_then(|verified| verified.token(&listed.rules));
                token.map_err(|reason| format!("the JWT is rejected: {reason}"))
            }
            (None, _) => Err("unknown token: ask the node's operator for a valid one".into()),
        }
    }

    /// Returns once the file no longer gives a token its rights, or once a JWT is no longer valid.
    pub(crate) fn until_revoked(&self, token: Token) -> impl Future<Output = ()> + Send + use<> {
        let invalid = match (&token.source, &self.jwt) {
            (Source::Jwt(verified), Some(jwt)) => Some(jwt.until_invalid(verified.clone())),
            _ => None,
        };
        let mut listed = self.listed.subscribe();
        async move {
            let is_changed = |now: &Arc<Listed>| match now.current(&token.source) {
                Some(current) => current.grant != token.grant,
                None => true,
            };
            // Without a sender the node has stopped.
            let changed = async { drop(listed.wait_for(is_changed).await) };
            tokio::select! {
                () = changed => {}
                Some(()) = OptionFuture::from(invalid) => {}
            }
        }
    }

    /// Follows the reloads of the file, for a connection that authenticates only once.
    pub(crate) fn changes(&self) -> TokenChanges {
        TokenChanges { listed: self.listed.subscribe(), jwt: self.jwt.clone() }
    }

    /// Returns the keys with which a node may join: one for each admin token. Without any, it must have all other tokens,
    /// because a node has more rights than any one of them.
    pub(crate) fn join_keys(&self) -> Vec<[u8; 32]> {
        let listed = self.listed.borrow().clone();
        let admins = listed.tokens.iter().filter(|one| one.grant.role == Role::Admin);
        let admins: Vec<_> = admins.filter_map(Token::hash).copied().collect();
        // The admin token may be on a malformed line.
        if !admins.is_empty() || !listed.is_complete {
            return admins;
        }
        let all: BTreeSet<[u8; 32]> = listed.tokens.iter().filter_map(Token::hash).copied().collect();
        vec![all.iter().fold(Sha256::new(), Sha256::chain_update).finalize().into()]
    }
}

/// The reloads of the tokens file that a connection has not seen.
pub(crate) struct TokenChanges {
    listed: watch::Receiver<Arc<Listed>>,
    jwt: Option<Arc<Jwt>>,
}

impl TokenChanges {
    /// Updates the rights of a token if the file has changed. Returns false if the token is revoked.
    pub(crate) fn refresh(&mut self, token: &mut Token) -> bool {
        if let Source::Jwt(verified) = &token.source
            && !self.jwt.as_ref().is_some_and(|jwt| jwt.is_valid(verified))
        {
            return false;
        }
        if !self.listed.has_changed().unwrap_or(false) {
            return true;
        }
        let Some(current) = self.listed.borrow_and_update().current(&token.source) else { return false };
        *token = current;
        true
    }
}

impl Reload for Tokens {
    fn reload(&self) -> Result<Option<String>, String> {
        let (fresh, problem) = match file::read(&self.path) {
            Ok(read) => read,
            Err(ref error @ TokensError::Unreadable { ref source, .. }) if !reload::is_withdrawn(source) => {
                return Err(reload::unchanged(error));
            }
            Err(error) => (Listed::default(), Some(error)),
        };
        let count = fresh.tokens.len();
        let lacks_keys = self.jwt.is_none() && !fresh.rules.is_empty();
        let is_changed = **self.listed.borrow() != fresh;
        if is_changed {
            self.listed.send_replace(fresh.into());
            self.revocations.announce();
        }
        match problem {
            Some(problem) => Err(format!("{problem}; only its {count} valid tokens are accepted")),
            None if lacks_keys => Err(format!("the tokens file is in effect, but {NEEDS_KEYS}")),
            None => Ok(is_changed.then(|| format!("reloaded the tokens file: {count} tokens"))),
        }
    }
}

fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token.as_bytes()).into()
}
