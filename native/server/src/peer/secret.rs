//! The cluster secret. Both sides of a connection prove that they have it by challenge-response, without sending it. A
//! proof is a MAC over both sides' handshake frames, which include two fresh nonces, so it cannot be replayed.
//!
//! The file is reloaded when it changes. It can list several secrets, because nodes do not all rotate at once.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::{fmt, fs, io};

use encoding_rs::{Encoding, UTF_8};
use hmac::{Hmac, KeyInit as _, Mac as _};
use percent_encoding::percent_decode;
use quorate_storage::locked;
use sha2::Sha256;

use crate::process::reload::{self, Reload};
use crate::security::revocations::Revocations;

/// The minimum length. A shorter secret could be found by brute force.
const SECRET_BYTES_MIN: usize = 16;
/// The maximum length of the file.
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

/// The cluster secrets, kept in sync with their file. Clones share their state.
#[derive(Clone)]
pub(crate) struct Secret(Arc<Current>);

struct Current {
    path: PathBuf,
    keys: Mutex<Vec<Key>>,
    revocations: Revocations,
}

/// The MAC key of a credential.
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
    /// Reads the secrets from a file, and reloads it on every change until the result is dropped. Must be called inside
    /// a tokio runtime.
    pub(crate) fn watch(path: PathBuf, revocations: Revocations) -> Result<Self, SecretError> {
        let current = Arc::new(Current { keys: Mutex::new(read(&path)?), path, revocations });
        tokio::spawn(reload::follow(Arc::downgrade(&current)));
        Ok(Self(current))
    }

    /// Returns a handle that reloads the file.
    pub(crate) fn reader(&self) -> Arc<dyn Reload> {
        self.0.clone()
    }

    /// Returns the keys of the valid secrets.
    pub(super) fn keys(&self) -> Vec<Key> {
        locked(&self.0.keys).clone()
    }
}

impl Current {
    /// Returns true if the keys have changed.
    fn replace(&self, fresh: Vec<Key>) -> bool {
        let mut keys = locked(&self.keys);
        let is_changed = *keys != fresh;
        *keys = fresh;
        drop(keys);
        if is_changed {
            self.revocations.announce();
        }
        is_changed
    }
}

impl Reload for Current {
    fn reload(&self) -> Result<Option<String>, String> {
        match read(&self.path) {
            Ok(fresh) => Ok(self.replace(fresh).then(|| "the cluster secret has changed".into())),
            Err(ref error @ SecretError::Unreadable { ref source, .. }) if !reload::is_withdrawn(source) => {
                Err(reload::unchanged(error))
            }
            Err(error) => {
                self.replace(Vec::new());
                Err(format!("{error}; no peer is accepted until then"))
            }
        }
    }
}

/// Reads the secrets of a file, without surrounding whitespace: those that it lists, and its whole content.
fn read(path: &Path) -> Result<Vec<Key>, SecretError> {
    let content = fs::read(path).map_err(|source| SecretError::Unreadable { path: path.into(), source })?;
    let plain = without_encoding(content);
    let whole = plain.trim_ascii();
    if !(SECRET_BYTES_MIN..=SECRET_BYTES_MAX).contains(&whole.len()) {
        return Err(SecretError::Length { path: path.into(), bytes: whole.len() });
    }
    let listed = listed(whole).into_iter().filter(|secret| secret != whole);
    Ok(listed.map(|secret| Key::new(&secret)).chain([Key::new(whole)]).collect())
}

/// Strips a byte-order mark, and converts UTF-16 to UTF-8. A secret may be binary, so all other bytes stay: replacing
/// malformed ones would weaken the key. Any change here parts the nodes of different releases.
fn without_encoding(content: Vec<u8>) -> Vec<u8> {
    let Some((encoding, mark_length)) = Encoding::for_bom(&content) else { return content };
    let rest = &content[mark_length..];
    if encoding == UTF_8 {
        return rest.to_vec();
    }
    match encoding.decode_without_bom_handling_and_without_replacement(rest) {
        Some(text) => text.into_owned().into_bytes(),
        None => content,
    }
}

/// Returns the percent-encoded words of a list, which has one on each of several lines, and perhaps comments. Any other
/// file lists none: a key in PEM or YAML has lines that anyone could guess.
fn listed(content: &[u8]) -> Vec<Vec<u8>> {
    let lines: Vec<&[u8]> = content.split(|byte| matches!(byte, b'\n' | b'\r')).map(<[u8]>::trim_ascii).collect();
    let entries = || lines.iter().filter(|line| !line.is_empty() && !line.starts_with(b"#"));
    let is_word = |line: &&[u8]| line.len() >= SECRET_BYTES_MIN && line.iter().all(u8::is_ascii_graphic);
    if lines.len() == 1 || !entries().all(is_word) {
        return Vec::new();
    }
    let decoded = entries().map(|word| percent_decode(word).collect::<Vec<u8>>());
    decoded.filter(|secret| secret.len() >= SECRET_BYTES_MIN).collect()
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        // Compares the MACs of an empty message, because the secrets themselves are not stored.
        self.0.clone().finalize() == other.0.clone().finalize()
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
    }

    #[test]
    fn a_binary_secret_has_the_same_key_in_every_release() {
        const BINARY: &[u8] = b"\x80\0\xc3\r\xff\xd8\xd8\xd8\xd8\xd8-binary-secret";
        let after = |start: &[u8]| [start, BINARY].concat();
        let file = tempfile::NamedTempFile::new().expect("a file");
        for (content, secret) in [
            (after(b""), after(b"")),
            (after(b"\xef\xbb\xbf"), after(b"")),
            // Malformed UTF-16: unpaired surrogates, and an odd length.
            (after(b"\xff\xfe"), after(b"\xff\xfe")),
            (after(b"\xfe\xff"), after(b"\xfe\xff")),
            (b"\xff\xfean odd number of bytes.".to_vec(), b"\xff\xfean odd number of bytes.".to_vec()),
            // Well-formed UTF-16, if only by chance. A second mark is content.
            (b"\xfe\xff\xfe\xffNNNNNNNNNNNN".to_vec(), format!("\u{feff}{}", "\u{4e4e}".repeat(6)).into_bytes()),
            // UTF-16 without a mark.
            (b"s\0e\0c\0r\0e\0t\0-\0s\0".to_vec(), b"s\0e\0c\0r\0e\0t\0-\0s\0".to_vec()),
        ] {
            fs::write(&file, &content).expect("writes");
            assert!(read(file.path()).expect("a secret") == [Key::new(&secret)], "{content:x?}");
        }
    }

    #[tokio::test]
    async fn exactly_the_secrets_in_the_file_are_valid() {
        const OLD: &str = "0123456789abcdef";
        const NEW: &str = "a phrase of several words";
        const COMMENT: &str = "# the secrets of the cluster";
        const FRAME: &str = "-----BEGIN PRIVATE KEY-----";
        let file = tempfile::NamedTempFile::new().expect("a file");
        fs::write(&file, OLD).expect("writes");
        let secret = Secret::watch(file.path().into(), Revocations::default()).expect("good");
        assert_eq!(format!("{secret:?}"), "Secret");
        for (content, is_accepted, expected) in [
            (format!("  {OLD}\n"), true, &[OLD][..]),
            (format!("{COMMENT}\r\n{}\r\n\r\n{OLD}\r\n", NEW.replace(' ', "%20")), true, &[OLD, NEW]),
            (NEW.into(), true, &[NEW]),
            (format!("short\n{OLD}"), true, &[]),
            (format!("{FRAME}\n{OLD}"), true, &[]),
            (format!("// a comment of another kind\n{OLD}"), true, &[]),
            (OLD.into(), true, &[OLD]),
            ("short".into(), false, &[]),
            (String::new(), false, &[]),
        ] {
            for bytes in crate::text::tests::marked(&content).into_iter().chain([content.clone().into_bytes()]) {
                fs::write(&file, bytes).expect("writes");
                let reloaded = secret.reader().reload();
                assert_eq!(reloaded.is_ok(), is_accepted, "{content:?}");
                assert!(reloaded.err().is_none_or(|error| error.contains("urandom") && !error.contains("short")));
                let is_valid = |one: &&str| secret.keys().contains(&Key::new(one.as_bytes()));
                let valid: Vec<&str> = [OLD, NEW, COMMENT, FRAME, "short"].into_iter().filter(is_valid).collect();
                assert_eq!(valid, expected, "{content:?}");
            }
        }
    }
}
