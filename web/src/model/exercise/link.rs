//! The link that a student hands in: `exercise=ID&student=ID&solution=TOKEN`.
//!
//! The token is the build ID, a hash of the student ID, the actions in Base64, and a checksum. All but the actions are
//! eight hex digits. This envelope must never change, so that every build recognises the links of every other.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use xxhash_rust::xxh64::xxh64;

use super::protocol::{BUILD, Rejection, Submission};

/// The longest fragment. It fits a spreadsheet's cell.
pub(crate) const LINK_BYTES_MAX: usize = 16 * 1_024;
const STUDENT_CHARS_MAX: usize = 100;
/// More than the longest word.
const APPENDED_BYTES_MAX: usize = 100;
const HASH_DIGITS: usize = 8;
/// Stands for a space. Mail programs and forms decode `%20` and `+`, which would split the link.
const SPACE: &str = "~";

/// The content of a link to the solution of an exercise or a lab.
pub(crate) struct Envelope {
    pub(crate) name: String,
    pub(crate) student: String,
    pub(crate) payload: Vec<u8>,
}

impl Envelope {
    /// Parses a URL fragment. `kind` is the name of its first parameter.
    pub(crate) fn open(fragment: &str, kind: &str, own_build: &str) -> Result<Self, Rejection> {
        if fragment.len() > LINK_BYTES_MAX {
            return Err(Rejection::Oversized(LINK_BYTES_MAX, "characters in its link".into()));
        }
        let [name, student, token] = [kind, "student", "solution"].map(|name| parameter(fragment, name));
        if student.is_empty() && token.is_empty() {
            return Err(Rejection::NoSolution);
        }
        if !token.is_ascii() || token.len() < 3 * HASH_DIGITS {
            return Err(Rejection::Broken);
        }
        let (body, checksum) = token.split_at(token.len() - HASH_DIGITS);
        let (build, rest) = body.split_at(HASH_DIGITS);
        let (owner, payload) = rest.split_at(HASH_DIGITS);
        if checksum != hash(&format!("{name} {body}")) {
            Err(Rejection::Broken)
        } else if owner != hash(&student) {
            Err(Rejection::Foreign)
        } else if build != own_build {
            Err(Rejection::OtherBuild(build.into()))
        } else {
            Ok(Self { name, student, payload: URL_SAFE_NO_PAD.decode(payload).or(Err(Rejection::Broken))? })
        }
    }

    pub(crate) fn seal(&self, kind: &str, build: &str) -> String {
        let (name, student) = (&self.name, utf8_percent_encode(&self.student, NON_ALPHANUMERIC));
        let body = format!("{build}{}{}", hash(&self.student), URL_SAFE_NO_PAD.encode(&self.payload));
        format!("{kind}={name}&student={student}&solution={body}{}", hash(&format!("{name} {body}")))
            .replace("%20", SPACE)
    }
}

impl Submission {
    /// Parses a URL fragment.
    pub(crate) fn from_link(fragment: &str) -> Result<Self, Rejection> {
        let Envelope { name, student, payload } = Envelope::open(fragment, "exercise", BUILD)?;
        let (steps, end, hash) = postcard::from_bytes(&payload).or(Err(Rejection::Broken))?;
        Ok(Self { exercise: name, student, steps, end, hash })
    }

    pub(crate) fn link(&self) -> String {
        let payload = postcard::to_allocvec(&(&self.steps, self.end, self.hash)).expect("actions are serialisable");
        Envelope { name: self.exercise.clone(), student: self.student.clone(), payload }.seal("exercise", BUILD)
    }
}

/// Returns the start of a text that is an intact token. An export may append the next line to a link without a space.
pub(crate) fn intact_token<'a>(exercise: &str, text: &'a str) -> Option<&'a str> {
    let is_intact = |token: &&str| {
        let parts = token.len().checked_sub(HASH_DIGITS).and_then(|at| token.split_at_checked(at));
        parts.is_some_and(|(body, checksum)| checksum == hash(&format!("{exercise} {body}")))
    };
    let ends = (0..=text.len()).rev().take(APPENDED_BYTES_MAX).filter(|_| text.len() <= LINK_BYTES_MAX);
    ends.filter_map(|end| text.get(..end)).find(is_intact)
}

/// Returns a fragment's decoded parameter, which is empty if it is absent.
pub(crate) fn parameter(fragment: &str, name: &str) -> String {
    let value = fragment.split(['#', '&']).find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
    percent_decode_str(&value.unwrap_or_default().replace(SPACE, " ")).decode_utf8_lossy().into_owned()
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
