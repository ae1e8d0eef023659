//! The cluster secret. Both sides of a connection prove that they have it by challenge-response, without sending it. A
//! proof is a MAC over both sides' handshake frames, which include two fresh nonces, so it cannot be replayed.
//!
//! The secret is reloaded when its file changes. The previous one stays valid for a while, because nodes do not all
//! rotate at once.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};
use std::{fmt, fs, io};

use hmac::{Hmac, KeyInit as _, Mac as _};
use quorate_core::cluster_version::ClusterVersion;
use sha2::Sha256;

use crate::process::reload::{self, Reload};
use crate::text;

/// The time for which the previous secret stays valid after a rotation.
const ROTATION_GRACE: Duration = Duration::from_secs(3_600);
/// The minimum length. A shorter secret could be found by brute force.
const SECRET_BYTES_MIN: usize = 16;
/// The maximum length.
const SECRET_BYTES_MAX: usize = 4_096;

/// An error while loading the cluster secret.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// The file cannot be read.
    #[error("cannot read the cluster secret file {}: {source}", path.display())]
    Unreadable {
        /// The file's path.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The secret is too short or too long.
    #[error(
        "the cluster secret file {} must hold {SECRET_BYTES_MIN} to {SECRET_BYTES_MAX} bytes excluding surrounding \
         whitespace, not {bytes}: generate one with `head -c 32 /dev/urandom | base64`",
        path.display()
    )]
    Length {
        /// The file's path.
        path: PathBuf,
        /// The secret's length.
        bytes: usize,
    },
}

/// The cluster secret, kept in sync with its file. Clones share their state.
#[derive(Clone)]
pub(crate) struct Secret(Arc<Current>);

struct Current {
    path: PathBuf,
    known: RwLock<Known>,
}

struct Known {
    newest: Keys,
    /// The previous secret, and the time of the rotation.
    before: Option<(Keys, Instant)>,
}

/// The keys derived from one secret.
#[derive(Clone)]
struct Keys {
    key: Key,
    /// The key for releases of the first cluster version, which treat a byte-order mark as part of the secret.
    key_of_first: Key,
}

/// The MAC key of a secret, as releases of one cluster version derive it.
#[derive(Clone)]
pub(super) struct Key(Hmac<Sha256>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// The side that produces a proof. One side's proof is not valid for the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Opener,
    Accepter,
}

/// A MAC that proves possession of the secret.
pub(super) type Proof = [u8; 32];

impl Secret {
    /// Reads the secret from a file, and reloads it on every change until the result is dropped. Must be called inside
    /// a tokio runtime.
    pub(crate) fn watch(path: PathBuf) -> Result<Self, SecretError> {
        let secret = Self::of(read(&path)?, path);
        tokio::spawn(reload::follow(Arc::downgrade(&secret.0)));
        Ok(secret)
    }

    #[cfg(test)]
    pub(super) fn new(secret: &[u8]) -> Self {
        Self::of(Keys { key: Key::new(secret), key_of_first: Key::new(secret) }, PathBuf::new())
    }

    fn of(newest: Keys, path: PathBuf) -> Self {
        Self(Arc::new(Current { path, known: RwLock::new(Known { newest, before: None }) }))
    }

    /// Returns a handle that reloads the file.
    pub(crate) fn reader(&self) -> Arc<dyn Reload> {
        self.0.clone()
    }

    /// Returns the currently valid keys for a peer at cluster version `cluster_version`, newest first.
    pub(super) fn known_at(&self, cluster_version: ClusterVersion) -> Vec<Key> {
        let known = self.0.known.read().unwrap_or_else(PoisonError::into_inner);
        let before = known.before.as_ref().filter(|(_, changed)| changed.elapsed() < ROTATION_GRACE);
        let good = [Some(&known.newest), before.map(|(keys, _)| keys)];
        let at_cluster_version =
            |keys: &Keys| if cluster_version == ClusterVersion::FIRST { &keys.key_of_first } else { &keys.key }.clone();
        good.into_iter().flatten().map(at_cluster_version).collect()
    }
}

impl Reload for Current {
    fn reload(&self) -> Result<Option<String>, String> {
        let fresh = read(&self.path).map_err(|error| error.to_string())?;
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if known.newest == fresh {
            return Ok(None);
        }
        let before = std::mem::replace(&mut known.newest, fresh);
        known.before = Some((before, Instant::now()));
        let minutes = ROTATION_GRACE.as_secs() / 60;
        Ok(Some(format!("the cluster secret has changed; the previous one stays valid for another {minutes} minutes")))
    }
}

/// Reads the secret from a file, ignoring surrounding whitespace.
fn read(path: &Path) -> Result<Keys, SecretError> {
    let content = fs::read(path).map_err(|source| SecretError::Unreadable { path: path.into(), source })?;
    let plain = text::plain(&content);
    let secret = plain.trim_ascii();
    let bytes = secret.len();
    if !(SECRET_BYTES_MIN..=SECRET_BYTES_MAX).contains(&bytes) {
        return Err(SecretError::Length { path: path.into(), bytes });
    }
    Ok(Keys { key: Key::new(secret), key_of_first: Key::new(content.trim_ascii()) })
}

impl PartialEq for Keys {
    fn eq(&self, other: &Self) -> bool {
        // Compares the MACs of an empty message, because the secrets themselves are not stored.
        let sum = |key: &Key| key.0.clone().finalize();
        sum(&self.key) == sum(&other.key) && sum(&self.key_of_first) == sum(&other.key_of_first)
    }
}

impl Key {
    pub(super) fn new(secret: &[u8]) -> Self {
        Self(Hmac::new_from_slice(secret).expect("HMAC accepts keys of any length"))
    }

    /// Returns one side's proof for the connection that began with these two frames.
    pub(super) fn proof(&self, side: Side, hello: &[u8], challenge: &[u8]) -> Proof {
        self.mac(side, hello, challenge).finalize().into_bytes().into()
    }

    /// Verifies one side's proof in constant time.
    pub(super) fn is_proof(&self, proof: &Proof, side: Side, hello: &[u8], challenge: &[u8]) -> bool {
        self.mac(side, hello, challenge).verify_slice(proof).is_ok()
    }

    fn mac(&self, side: Side, hello: &[u8], challenge: &[u8]) -> Hmac<Sha256> {
        let mut mac = self.0.clone();
        mac.update(match side {
            Side::Opener => b"quorate peer opener",
            Side::Accepter => b"quorate peer accepter",
        });
        for frame in [hello, challenge] {
            // The length prefix keeps different pairs of frames from producing the same input.
            mac.update(&u64::try_from(frame.len()).expect("a length fits 64 bits").to_be_bytes());
            mac.update(frame);
        }
        mac
    }
}

#[cfg(test)]
mod tests {
    use super::read as read_file;
    use super::*;

    #[test]
    fn a_proof_holds_for_one_secret_one_side_and_one_handshake() {
        let (key, other) = (Key::new(b"one secret of many"), Key::new(b"another one of many"));
        let proof = key.proof(Side::Opener, b"hello", b"challenge");
        assert!(key.is_proof(&proof, Side::Opener, b"hello", b"challenge"));
        assert!(!other.is_proof(&proof, Side::Opener, b"hello", b"challenge"));
        assert!(!key.is_proof(&proof, Side::Accepter, b"hello", b"challenge"));
        assert!(!key.is_proof(&proof, Side::Opener, b"hell", b"ochallenge"));
        assert!(!key.is_proof(&proof, Side::Opener, b"hello", b"challengf"));
        assert_eq!(format!("{:?}", Secret::new(b"one secret of many")), "Secret");
    }

    #[test]
    fn a_secret_file_is_trimmed_and_validated() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("secret");
        let read = |content: &[u8]| {
            fs::write(&path, content).expect("writes");
            read_file(&path)
        };
        let keys = read(b"  0123456789abcdef\n").expect("good");
        let same = Key::new(b"0123456789abcdef").proof(Side::Opener, b"h", b"c");
        assert!(keys.key.is_proof(&same, Side::Opener, b"h", b"c"));
        for marked in text::tests::marked("0123456789abcdef\r\n") {
            let keys = read(&marked).expect("good");
            assert!(keys.key.is_proof(&same, Side::Opener, b"h", b"c"), "{marked:x?}");
            let of_first = Key::new(marked.trim_ascii()).proof(Side::Opener, b"h", b"c");
            assert!(keys.key_of_first.is_proof(&of_first, Side::Opener, b"h", b"c"), "{marked:x?}");
        }
        let message = read(b"too short\n").err().expect("refused").to_string();
        assert!(
            message.contains("not 9") && message.contains("/dev/urandom") && !message.contains("short"),
            "{message}"
        );
        let missing = read_file(Path::new("/nowhere/secret")).err().expect("refused").to_string();
        assert!(missing.contains("/nowhere/secret"), "{missing}");
    }

    #[test]
    fn the_previous_secret_stays_valid_after_a_rotation() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("secret");
        fs::write(&path, "0123456789abcdef").expect("writes");
        let secret = Secret::of(read(&path).expect("good"), path.clone());
        let good = || -> Vec<Proof> {
            let keys = secret.known_at(ClusterVersion::NEWEST);
            keys.iter().map(|key| key.proof(Side::Opener, b"h", b"c")).collect()
        };
        let proof = |secret: &[u8]| Key::new(secret).proof(Side::Opener, b"h", b"c");
        assert_eq!(secret.reader().reload(), Ok(None));
        fs::write(&path, "fedcba9876543210").expect("writes");
        assert!(secret.reader().reload().is_ok_and(|change| change.is_some()));
        assert_eq!(good(), [proof(b"fedcba9876543210"), proof(b"0123456789abcdef")]);
        fs::write(&path, "").expect("writes");
        assert!(secret.reader().reload().is_err());
        assert_eq!(good().len(), 2, "a file that cannot be used changes nothing");
    }
}
