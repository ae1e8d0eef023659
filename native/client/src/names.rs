//! Validation of keys and tokens before they are sent, and the position of a key on the ring.

use sha2::{Digest as _, Sha256};
use std::ops::{Bound, RangeBounds};

/// The longest key, in bytes.
const KEY_BYTES_MAX: usize = 1_024;
/// Shortest token, in bytes. A shorter one could be guessed.
const TOKEN_BYTES_MIN: usize = 16;
/// Longest token, in bytes.
const TOKEN_BYTES_MAX: usize = 512;
/// Longest JSON Web Token, in bytes.
const JWT_BYTES_MAX: usize = 16 * 1_024;

/// Validates a key.
///
/// # Errors
/// A description of the valid format.
pub fn check_key(key: &str) -> Result<(), String> {
    match key.len() {
        1..=KEY_BYTES_MAX => Ok(()),
        length => Err(format!("a key must be 1 to {KEY_BYTES_MAX} bytes long, this one has {length}")),
    }
}

/// Checks that a token fits in a header and is long enough to resist guessing.
///
/// # Errors
/// A description of the valid format.
pub fn check_token(token: &str) -> Result<(), String> {
    let bytes_max = if token.matches('.').count() == 2 { JWT_BYTES_MAX } else { TOKEN_BYTES_MAX };
    let fits = (TOKEN_BYTES_MIN..=bytes_max).contains(&token.len());
    if fits && token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(());
    }
    Err(format!("a token is {TOKEN_BYTES_MIN} to {bytes_max} visible ASCII characters without spaces"))
}

/// Returns the position of a key on the ring: the first four bytes of its SHA-256.
#[must_use]
pub fn position(key: &str) -> u32 {
    u32::from_be_bytes(*Sha256::digest(key).first_chunk().expect("a SHA-256 has 32 bytes"))
}

/// Returns the inclusive start and the exclusive end of a range of keys.
pub(crate) fn half_open<'a>(range: &impl RangeBounds<&'a str>) -> (Option<String>, Option<String>) {
    // No text lies between a key and that key followed by NUL.
    let text = |bound: Bound<&&str>, shifts_included: bool| match bound {
        Bound::Unbounded => None,
        Bound::Included(key) if shifts_included => Some(format!("{key}\0")),
        Bound::Excluded(key) if !shifts_included => Some(format!("{key}\0")),
        Bound::Included(key) | Bound::Excluded(key) => Some((*key).to_owned()),
    };
    (text(range.start_bound(), false), text(range.end_bound(), true))
}
