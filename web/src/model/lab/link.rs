//! The link to a student's code: `lab=NAME&student=ID&solution=TOKEN`, in the envelope of the exercises' links.

use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec_with_limit;

use crate::model::exercise::Rejection;
use crate::model::exercise::link::Envelope;

/// The longest code. A link holds about half of that.
pub(crate) const CODE_BYTES_MAX: usize = 128 * 1_024;
/// Stands in for the build ID: the payload is deflated UTF-8, which every build can run.
const FORMAT: &str = "00000001";
const KIND: &str = "lab";

/// A student's code for a lab.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Solution {
    pub(crate) lab: String,
    pub(crate) student: String,
    pub(crate) code: String,
}

impl Solution {
    /// Parses a URL fragment.
    pub(crate) fn from_link(fragment: &str) -> Result<Self, Rejection> {
        let Envelope { name, student, payload } = Envelope::open(fragment, KIND, FORMAT)?;
        let bytes = decompress_to_vec_with_limit(&payload, CODE_BYTES_MAX).or(Err(Rejection::Broken))?;
        Ok(Self { lab: name, student, code: String::from_utf8(bytes).or(Err(Rejection::Broken))? })
    }

    pub(crate) fn link(&self) -> String {
        let payload = compress_to_vec(self.code.as_bytes(), 9);
        Envelope { name: self.lab.clone(), student: self.student.clone(), payload }.seal(KIND, FORMAT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_has_the_code_unless_that_is_too_long() {
        let solution = |code: String| Solution { lab: "counter".into(), student: "zoë 7".into(), code };
        let usual = solution("// ✓\nexport default function () {}\n".into());
        assert_eq!(Solution::from_link(&usual.link()), Ok(usual));
        assert_eq!(Solution::from_link(&solution(" ".repeat(CODE_BYTES_MAX + 1)).link()), Err(Rejection::Broken));
    }
}
