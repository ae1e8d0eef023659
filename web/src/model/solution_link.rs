//! The link that a student hands in: `exercise=ID&student=ID&solution=TOKEN`.
//!
//! The token is the build ID, a hash of the student ID, the actions in Base64, and a checksum. All but the actions are
//! eight hex digits. This envelope must never change, so that every build recognises the links of every other.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

/// Identifies the sources that decide a replay; see `build.rs`.
pub const BUILD: &str = env!("QUORATE_EXERCISE_BUILD");
/// The longest fragment. It fits a spreadsheet's cell.
pub const LINK_BYTES_MAX: usize = 16 * 1_024;
const STUDENT_CHARS_MAX: usize = 100;
const HASH_DIGITS: usize = 8;

/// A student's solution of an exercise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SolutionLink {
    /// The exercise's ID.
    pub exercise: String,
    /// The student's ID, as [`student_id`] returns it.
    pub student: String,
    /// The encoded actions, which only the same build can replay.
    pub actions: Vec<u8>,
}

/// The reason why a link cannot be replayed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkError {
    /// The address of an exercise.
    #[error("The link opens the exercise but has no solution. Use the link that appears once it is solved.")]
    NoSolution,
    /// The checksum does not match.
    #[error("The link was cut off or changed. Copy the whole link again.")]
    Broken,
    /// Longer than [`LINK_BYTES_MAX`].
    #[error("The link is longer than {LINK_BYTES_MAX} characters. Solve the exercise with fewer actions.")]
    Oversized,
    /// Intact but for the student ID.
    #[error("The student ID in the link was changed. Solve the exercise under that ID.")]
    Foreign,
    /// Intact, and made by this other build.
    #[error("The link is from build {0}, and this page is build {BUILD}. Open it on the site that made it.")]
    OtherBuild(String),
}

impl SolutionLink {
    /// Parses a URL fragment.
    ///
    /// # Errors
    /// Returns the reason why this build cannot replay it.
    pub fn read(fragment: &str) -> Result<Self, LinkError> {
        if fragment.len() > LINK_BYTES_MAX {
            return Err(LinkError::Oversized);
        }
        let [exercise, student, token] = ["exercise", "student", "solution"].map(|name| parameter(fragment, name));
        if student.is_empty() && token.is_empty() {
            return Err(LinkError::NoSolution);
        }
        if !token.is_ascii() || token.len() < 3 * HASH_DIGITS {
            return Err(LinkError::Broken);
        }
        let (body, checksum) = token.split_at(token.len() - HASH_DIGITS);
        let (build, rest) = body.split_at(HASH_DIGITS);
        let (owner, actions) = rest.split_at(HASH_DIGITS);
        if checksum != hash(&format!("{exercise} {body}")) {
            Err(LinkError::Broken)
        } else if owner != hash(&student) {
            Err(LinkError::Foreign)
        } else if build != BUILD {
            Err(LinkError::OtherBuild(build.into()))
        } else {
            Ok(Self { exercise, student, actions: URL_SAFE_NO_PAD.decode(actions).map_err(|_| LinkError::Broken)? })
        }
    }
}

impl fmt::Display for SolutionLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (exercise, student) = (&self.exercise, utf8_percent_encode(&self.student, NON_ALPHANUMERIC));
        let body = format!("{BUILD}{}{}", hash(&self.student), URL_SAFE_NO_PAD.encode(&self.actions));
        write!(f, "exercise={exercise}&student={student}&solution={body}{}", hash(&format!("{exercise} {body}")))
    }
}

/// Returns a fragment's decoded parameter, which is empty if it is absent.
pub(crate) fn parameter(fragment: &str, name: &str) -> String {
    let value = fragment.split(['#', '&']).find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
    percent_decode_str(value.unwrap_or_default()).decode_utf8_lossy().into_owned()
}

/// Normalises a typed student ID, so that case, spacing and the keyboard's choice of code points do not matter.
#[must_use]
pub fn student_id(typed: &str) -> String {
    // The browser has Unicode's tables, which would otherwise enlarge the download.
    #[cfg(target_family = "wasm")]
    let typed = String::from(js_sys::JsString::from(typed).normalize("NFKC"));
    let is_visible = |c: &char| !matches!(c, '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{feff}');
    let id: String = typed.trim().to_lowercase().chars().filter(is_visible).take(STUDENT_CHARS_MAX).collect();
    id.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn hash(text: &str) -> String {
    format!("{:08x}", xxh64(text.as_bytes(), 0) >> 32)
}
