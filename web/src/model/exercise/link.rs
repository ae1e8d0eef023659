//! The link that a student hands in: `exercise=ID&student=ID&solution=TOKEN`.
//!
//! The token is the build ID, a hash of the student ID, the actions in Base64, and a checksum. All but the actions are
//! eight hex digits. This envelope must never change, so that every build recognises the links of every other.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use xxhash_rust::xxh64::xxh64;

use super::protocol::Submission;

/// Identifies the sources that decide a replay; see `build.rs`.
pub(crate) const BUILD: &str = env!("QUORATE_EXERCISE_BUILD");
/// The longest fragment. It fits a spreadsheet's cell.
const LINK_BYTES_MAX: usize = 16 * 1_024;
const STUDENT_CHARS_MAX: usize = 100;
const HASH_DIGITS: usize = 8;

/// The reason why a link cannot be replayed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LinkError {
    #[error("The link opens the exercise but has no solution. Use the link that appears once it is solved.")]
    NoSolution,
    #[error("The link was cut off or changed. Copy the whole link again.")]
    Broken,
    #[error("The link is longer than {LINK_BYTES_MAX} characters. Solve the exercise with fewer actions.")]
    Oversized,
    #[error("The student ID in the link was changed. Solve the exercise under that ID.")]
    Foreign,
    #[error("The link is from build {0}, and this page is build {BUILD}. Open it on the site that made it.")]
    OtherBuild(String),
}

impl Submission {
    /// Parses a URL fragment.
    pub(crate) fn from_link(fragment: &str) -> Result<Self, LinkError> {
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
            let actions = URL_SAFE_NO_PAD.decode(actions).or(Err(LinkError::Broken))?;
            let (steps, end, hash) = postcard::from_bytes(&actions).or(Err(LinkError::Broken))?;
            Ok(Self { exercise, student, steps, end, hash })
        }
    }

    pub(crate) fn link(&self) -> String {
        let actions = postcard::to_allocvec(&(&self.steps, self.end, self.hash)).expect("actions are serialisable");
        let (exercise, student) = (&self.exercise, utf8_percent_encode(&self.student, NON_ALPHANUMERIC));
        let body = format!("{BUILD}{}{}", hash(&self.student), URL_SAFE_NO_PAD.encode(actions));
        format!("exercise={exercise}&student={student}&solution={body}{}", hash(&format!("{exercise} {body}")))
    }
}

/// Returns a fragment's decoded parameter, which is empty if it is absent.
pub(crate) fn parameter(fragment: &str, name: &str) -> String {
    let value = fragment.split(['#', '&']).find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
    percent_decode_str(value.unwrap_or_default()).decode_utf8_lossy().into_owned()
}

/// Normalises a typed student ID, so that case, spacing and the keyboard's choice of code points do not matter.
pub(crate) fn student_id(typed: &str) -> String {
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
