//! Clients' access tokens and their permissions, from a file that is reloaded while the node runs. Only hashes are
//! retained, so no token can be read from the process's memory.

pub(crate) mod jwt;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs, io};

use futures_util::future::Either;
use percent_encoding::percent_decode_str;
pub use quorate_client::raw::check_token as check;
use sha2::{Digest as _, Sha256};
use subtle::{ConditionallySelectable as _, ConstantTimeEq as _};
use tokio::sync::watch;

use self::jwt::{Jwt, Validity};
use crate::process::reload::{self, Reload};
use crate::text;

/// Most tokens in a file. Every lookup compares against all of them.
const TOKENS_MAX: usize = 1_000;
/// The longest name of a token, in bytes.
const NAME_BYTES_MAX: usize = 128;
/// Largest tokens file, in bytes.
const FILE_BYTES_MAX: u64 = 1_024 * 1_024;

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

/// An error in the tokens file. The message never contains a token.
#[derive(Debug, thiserror::Error)]
pub enum TokensError {
    /// The file cannot be read.
    #[error("the tokens file {} cannot be read: {source}", path.display())]
    Unreadable {
        /// The file's path.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A line is invalid.
    #[error("the tokens file {} is invalid: line {line}: {reason}", path.display())]
    Line {
        /// The file's path.
        path: PathBuf,
        /// The line number, from 1.
        line: usize,
        /// The cause.
        reason: String,
    },
    /// The file has no tokens, or too many.
    #[error("the tokens file {} must hold 1 to {TOKENS_MAX} tokens, not {count}", path.display())]
    Count {
        /// The file's path.
        path: PathBuf,
        /// The number of tokens in the file.
        count: usize,
    },
}

/// The current tokens of a file, and the verifier of JWTs.
#[derive(Debug)]
pub(crate) struct Tokens {
    path: PathBuf,
    known: watch::Sender<Arc<[Token]>>,
    jwt: Option<Arc<Jwt>>,
}

/// The origin of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The tokens file, with the hash of the token.
    File([u8; 32]),
    Jwt(Validity),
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

impl Tokens {
    /// Loads a file, and reloads it on change until the result is dropped. An invalid change is logged, and the
    /// previous tokens stay in effect. Must be called inside a tokio runtime. The tokens that `jwt` verifies are
    /// accepted too.
    pub(crate) fn watch(path: PathBuf, jwt: Option<Arc<Jwt>>) -> Result<Arc<Self>, TokensError> {
        let known = read(&path)?;
        let tokens = Arc::new(Self { path, known: watch::Sender::new(known.into()), jwt });
        tokio::spawn(reload::follow(Arc::downgrade(&tokens)));
        Ok(tokens)
    }

    /// Returns a token's role, ignoring any prefix limits, or `None` if the token is unknown.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn role(&self, token: &str) -> Option<Role> {
        self.grant(token).map(|grant| grant.role)
    }

    /// Returns a token's permissions, or `None` if it is unknown. The timing reveals nothing about the tokens.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn grant(&self, token: &str) -> Option<Grant> {
        self.find(token).ok().map(|token| token.grant)
    }

    /// Looks a token up, in a time that reveals nothing about those of the file. An error is for the client.
    pub(crate) fn find(&self, token: &str) -> Result<Token, String> {
        let known = self.known.borrow().clone();
        let hash = hash(token);
        let mut found = 0_u32;
        for (number, one) in (1..).zip(known.iter().filter_map(Token::hash)) {
            found.conditional_assign(&number, one.ct_eq(&hash));
        }
        match (found.checked_sub(1), &self.jwt) {
            (Some(index), _) => Ok(known[index as usize].clone()),
            (None, Some(jwt)) if token.matches('.').count() == 2 => {
                jwt.verify(token, hash).map_err(|reason| format!("the JWT is rejected: {reason}"))
            }
            (None, _) => Err("unknown token: ask the node's operator for a valid one".into()),
        }
    }

    /// Returns once a token is removed from the file or its rights change, or once a JWT is no longer valid.
    pub(crate) fn until_revoked(&self, token: Token) -> impl Future<Output = ()> + Send + use<> {
        if let (Source::Jwt(validity), Some(jwt)) = (token.source, &self.jwt) {
            return Either::Left(jwt.until_invalid(validity));
        }
        let mut known = self.known.subscribe();
        let is_revoked = move |known: &Arc<[Token]>| {
            known.iter().rfind(|one| one.source == token.source).is_none_or(|one| one.grant != token.grant)
        };
        // Without a sender the node has stopped.
        Either::Right(async move { drop(known.wait_for(is_revoked).await) })
    }

    /// Follows the reloads of the file, for a connection that authenticates only once.
    pub(crate) fn changes(&self) -> TokenChanges {
        TokenChanges { known: self.known.subscribe(), jwt: self.jwt.clone() }
    }

    /// Returns the keys with which a node may join: one for each admin token. Without any, it must have all other tokens,
    /// because a node has more rights than any one of them.
    pub(crate) fn join_keys(&self) -> Vec<[u8; 32]> {
        let known = self.known.borrow().clone();
        let admins: Vec<_> =
            known.iter().filter(|one| one.grant.role == Role::Admin).filter_map(Token::hash).copied().collect();
        if !admins.is_empty() {
            return admins;
        }
        let all: BTreeSet<[u8; 32]> = known.iter().filter_map(Token::hash).copied().collect();
        vec![all.iter().fold(Sha256::new(), Sha256::chain_update).finalize().into()]
    }

    /// Reloads the file. Returns the number of tokens if they have changed.
    fn refresh(&self) -> Result<Option<usize>, TokensError> {
        let fresh = read(&self.path)?;
        if **self.known.borrow() == *fresh {
            return Ok(None);
        }
        let count = fresh.len();
        self.known.send_replace(fresh.into());
        Ok(Some(count))
    }
}

/// The reloads of the tokens file that a connection has not seen.
pub(crate) struct TokenChanges {
    known: watch::Receiver<Arc<[Token]>>,
    jwt: Option<Arc<Jwt>>,
}

impl TokenChanges {
    /// Updates the rights of a token if the file has changed. Returns false if the token is revoked.
    pub(crate) fn refresh(&mut self, token: &mut Token) -> bool {
        if let Source::Jwt(validity) = token.source {
            return self.jwt.as_ref().is_some_and(|jwt| jwt.is_valid(validity));
        }
        if !self.known.has_changed().unwrap_or(false) {
            return true;
        }
        let known = self.known.borrow_and_update();
        known.iter().rfind(|one| one.source == token.source).map(|one| token.clone_from(one)).is_some()
    }
}

impl Reload for Tokens {
    fn reload(&self) -> Result<Option<String>, String> {
        let change = self.refresh().map_err(|error| error.to_string())?;
        Ok(change.map(|count| format!("reloaded the tokens file: {count} tokens")))
    }
}

fn read(path: &Path) -> Result<Vec<Token>, TokensError> {
    let unreadable = |source| TokensError::Unreadable { path: path.into(), source };
    if fs::metadata(path).map_err(unreadable)?.len() > FILE_BYTES_MAX {
        return Err(unreadable(io::Error::other(format!("it is longer than {FILE_BYTES_MAX} bytes"))));
    }
    let text = text::read(path).map_err(unreadable)?;
    let mut known = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let entry = parse(line.trim(), index + 1).and_then(|entry| reject_duplicate(entry, &known));
        let entry = entry.map_err(|reason| TokensError::Line { path: path.into(), line: index + 1, reason })?;
        known.extend(entry);
    }
    let count = known.len();
    if (1..=TOKENS_MAX).contains(&count) { Ok(known) } else { Err(TokensError::Count { path: path.into(), count }) }
}

/// Parses a line: a role and a token with an optional name and prefixes, a `#` comment, or a blank line.
fn parse(line: &str, number: usize) -> Result<Option<Token>, String> {
    if line.is_empty() || line.starts_with('#') {
        return Ok(None);
    }
    let mut words = line.split_whitespace();
    let (Some(role), Some(token)) = (words.next().and_then(Role::named), words.next()) else {
        return Err(
            "expected a role (read, write or admin), a space and a token; or a comment that starts with #".into()
        );
    };
    check(token)?;
    let (names, words): (Vec<&str>, Vec<&str>) = words.partition(|word| word.starts_with("name="));
    let name = match names[..] {
        [] => format!("token on line {number}"),
        [word] => parse_name(&word["name=".len()..], token)?,
        _ => return Err("a token can have only one name=".into()),
    };
    let prefixes = words.into_iter().map(parse_prefix).collect::<Result<Vec<_>, _>>()?;
    if role == Role::Admin && !prefixes.is_empty() {
        return Err("an admin token covers the whole cluster and cannot have prefix=: make it read or write".into());
    }
    let prefixes = (!prefixes.is_empty()).then(|| Prefixes(prefixes.into()));
    Ok(Some(Token { source: Source::File(hash(token)), name: name.into(), grant: Grant { role, prefixes } }))
}

fn parse_name(text: &str, token: &str) -> Result<String, String> {
    let name = percent_decode_str(text).decode_utf8().ok().filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len()));
    match name {
        Some(name) if name.contains(token) => {
            Err("name= is written to the audit log, so it must not contain the token".into())
        }
        Some(name) => Ok(name.into()),
        None => Err(format!("name= takes 1 to {NAME_BYTES_MAX} bytes of UTF-8, with %20 for a space")),
    }
}

/// Parses a `prefix=` word after a token.
fn parse_prefix(word: &str) -> Result<String, String> {
    let Some(text) = word.strip_prefix("prefix=") else {
        return Err("only name=NAME and prefix=PREFIX may follow the token; a comment needs a line of its own".into());
    };
    if text.is_empty() {
        return Err(
            "prefix= is empty: add a key prefix after the equals sign, or leave prefix= out to allow all keys".into()
        );
    }
    let decoded = percent_decode_str(text).decode_utf8().ok().filter(|_| text::is_percent_encoded(text));
    decoded.map(Into::into).ok_or_else(|| {
        "a prefix must be percent-encoded UTF-8, as in a URL: %20 for a space, %25 for a percent sign".into()
    })
}

/// Rejects a second line for a token with prefix limits, which would be ambiguous.
fn reject_duplicate(entry: Option<Token>, known: &[Token]) -> Result<Option<Token>, String> {
    let is_limited = |one: &Token| one.grant.prefixes.is_some();
    let same = |new: &Token| known.iter().any(|one| one.source == new.source && (is_limited(one) || is_limited(new)));
    if entry.as_ref().is_some_and(same) {
        return Err("this token is already listed: put all its prefixes in one line, or create another token".into());
    }
    Ok(entry)
}

fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token.as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(text: &str) -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("tokens");
        fs::write(&path, text).expect("writes");
        (directory, path)
    }

    #[tokio::test]
    async fn a_token_has_the_role_of_its_line() {
        let (_directory, path) =
            file("# people\nadmin aaaaaaaaaaaaaaaa\n\n  write\tbbbbbbbbbbbbbbbb  \nread cccccccccccccccc\n");
        let tokens = Tokens::watch(path, None).expect("good");
        for (token, role) in [
            ("aaaaaaaaaaaaaaaa", Some(Role::Admin)),
            ("bbbbbbbbbbbbbbbb", Some(Role::Write)),
            ("cccccccccccccccc", Some(Role::Read)),
            ("aaaaaaaaaaaaaaab", None),
            ("aaaaaaaaaaaaaaa", None),
            ("", None),
        ] {
            assert_eq!(tokens.role(token), role, "{token}");
        }
        assert!(!format!("{tokens:?}").contains("aaaa"), "no token can be printed");
    }

    #[test]
    fn a_token_is_limited_to_the_prefixes_of_its_line() {
        let line = |text: &str| parse(text, 1).expect("good").expect("a token").grant;
        let grant = line("write shop-token-0123456 prefix=shop: prefix=caf%C3%A9%20 prefix=a%25");
        assert_eq!(grant.role, Role::Write);
        let prefixes = grant.prefixes.expect("limited");
        for (key, allowed) in [
            ("shop:1", true),
            ("shop:", true),
            ("shop", false),
            ("café x", true),
            ("a%1", true),
            ("a", false),
            ("", false),
        ] {
            assert_eq!(prefixes.allow(key), allowed, "{key}");
        }
        assert_eq!(line("write shop-token-0123456").prefixes, None);
    }

    #[test]
    fn a_token_is_named_by_its_name_or_its_line() {
        for (line, name) in [
            ("admin admin-token-0123456 name=ops", "ops"),
            ("write shop-token-0123456 prefix=a name=Zo%C3%AB%20B prefix=b", "Zoë B"),
            ("read some-token-0123456", "token on line 7"),
        ] {
            assert_eq!(&*parse(line, 7).expect("good").expect("a token").name, name);
        }
    }

    #[tokio::test]
    async fn a_token_is_revoked_by_its_removal_or_a_change_of_its_rights() {
        use futures_util::FutureExt as _;
        for (changed, is_revoked) in [
            ("read bbbbbbbbbbbbbbbb\nwrite aaaaaaaaaaaaaaaa name=renamed", false),
            ("read bbbbbbbbbbbbbbbb", true),
            ("read aaaaaaaaaaaaaaaa", true),
            ("write aaaaaaaaaaaaaaaa prefix=a", true),
        ] {
            let (_directory, path) = file("write aaaaaaaaaaaaaaaa");
            let tokens = Tokens::watch(path.clone(), None).expect("good");
            let revoked = tokens.until_revoked(tokens.find("aaaaaaaaaaaaaaaa").expect("known"));
            fs::write(&path, changed).expect("writes");
            tokens.refresh().expect("good");
            assert_eq!(revoked.now_or_never().is_some(), is_revoked, "{changed}");
        }
    }

    #[test]
    fn errors_name_the_file_and_line_but_no_token() {
        for (text, parts) in [
            ("", vec!["1 to 1000", "not 0"]),
            ("read cccccccccccccccc\nroot secretsecretsecret", vec!["line 2", "read, write or admin"]),
            ("read secretshort", vec!["line 1", "16 to 512"]),
            ("read secret secretsecretsecret", vec!["line 1"]),
            ("read s\u{e9}cretsecretsecret", vec!["line 1", "ASCII"]),
            ("read secretsecretsecret secret:", vec!["line 1", "prefix=PREFIX"]),
            ("read secretsecretsecret # remark", vec!["line 1", "a line of its own"]),
            ("read secretsecretsecret prefix=", vec!["line 1", "leave prefix= out"]),
            ("read secretsecretsecret prefix=50%", vec!["line 1", "%25 for a percent sign"]),
            ("read secretsecretsecret name=", vec!["line 1", "1 to 128 bytes"]),
            ("read secretsecretsecret name=a name=b", vec!["line 1", "one name="]),
            ("read secretsecretsecret name=secretsecretsecret", vec!["line 1", "must not contain the token"]),
            ("admin secretsecretsecret prefix=a", vec!["line 1", "make it read or write"]),
            ("read secretsecretsecret prefix=a\nwrite secretsecretsecret", vec!["line 2", "in one line"]),
        ] {
            let (_directory, path) = file(text);
            let message = read(&path).expect_err("refused").to_string();
            assert!(parts.iter().all(|part| message.contains(part)) && message.contains("tokens"), "{message}");
            assert!(!message.contains("secret"), "{message}");
        }
        let missing = read(Path::new("/nowhere/tokens")).expect_err("refused").to_string();
        assert!(missing.contains("/nowhere/tokens"), "{missing}");
    }

    #[tokio::test]
    async fn a_reload_applies_valid_changes_only() {
        let (_directory, path) = file("read cccccccccccccccc");
        let tokens = Tokens::watch(path.clone(), None).expect("good");
        assert!(matches!(tokens.refresh(), Ok(None)));
        fs::write(&path, "admin").expect("writes");
        assert!(tokens.refresh().is_err());
        assert_eq!(tokens.role("cccccccccccccccc"), Some(Role::Read));
        fs::write(&path, "admin dddddddddddddddd").expect("writes");
        assert!(matches!(tokens.refresh(), Ok(Some(1))));
        assert_eq!((tokens.role("cccccccccccccccc"), tokens.role("dddddddddddddddd")), (None, Some(Role::Admin)));
    }
}
