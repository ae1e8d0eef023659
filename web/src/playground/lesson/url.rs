//! Lesson URLs: `lesson=old-news`, optionally with `hints=no`, `alone=yes` and an encoded solution.

use std::fmt;

/// The URL parameter that holds a solution.
const SOLUTION: &str = "solution";

/// The parameters of a lesson URL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LessonLink {
    /// The lesson's id.
    pub(crate) id: String,
    /// True to hide the tips.
    pub(crate) without_tips: bool,
    /// True to hide the other lessons.
    pub(crate) alone: bool,
    /// A solution's run, as encoded by `share`.
    pub(crate) solution: Option<String>,
}

impl LessonLink {
    /// Returns the default parameters for a lesson.
    #[must_use]
    pub(crate) fn to(id: &str) -> Self {
        Self { id: id.into(), ..Self::default() }
    }

    /// Parses a URL fragment. Returns `None` if it names no lesson.
    #[must_use]
    pub(crate) fn read(text: &str) -> Option<Self> {
        let text = text.strip_prefix('#').unwrap_or(text);
        let field = |name: &str| text.split('&').find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
        Some(Self {
            id: field("lesson")?.into(),
            without_tips: field("hints") == Some("no"),
            alone: field("alone") == Some("yes"),
            solution: field(SOLUTION).map(Into::into),
        })
    }
}

impl fmt::Display for LessonLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "lesson={}", self.id)?;
        if self.without_tips {
            f.write_str("&hints=no")?;
        }
        if self.alone {
            f.write_str("&alone=yes")?;
        }
        self.solution.iter().try_for_each(|run| write!(f, "&{SOLUTION}={run}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lesson_urls_round_trip() {
        let plain = LessonLink::to("old-news");
        for (text, invitation) in [
            ("lesson=old-news", plain.clone()),
            ("lesson=old-news&hints=no", LessonLink { without_tips: true, ..plain.clone() }),
            ("lesson=old-news&alone=yes", LessonLink { alone: true, ..plain.clone() }),
            ("lesson=old-news&solution=2Ab-_", LessonLink { solution: Some("2Ab-_".into()), ..plain }),
        ] {
            assert_eq!(invitation.to_string(), text);
            assert_eq!(LessonLink::read(&format!("#{text}")), Some(invitation));
        }
        for text in ["", "#", "seed=7", "2AAAA", "lessons=old-news"] {
            assert_eq!(LessonLink::read(text), None, "{text}");
        }
    }
}
