//! Demo URLs: `demo=quorums&step=5&r=1`. Other parameters are the values of controls, or `slide`: see `address`.

use std::collections::BTreeMap;
use std::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The characters that are escaped in a parameter.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/');

/// The parameters of a demo URL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DemoLink {
    /// The id of a built-in demo, or the path of a file.
    pub(crate) source: String,
    /// The index of the step. The URL counts from 1, and the summary follows the last step.
    pub(crate) step: usize,
    /// The label of the selected option of each control that the viewer has changed.
    pub(crate) controls: BTreeMap<String, String>,
}

impl DemoLink {
    /// Returns the link to the first step of a demo.
    #[must_use]
    pub(crate) fn to(source: &str) -> Self {
        Self { source: source.into(), ..Self::default() }
    }

    /// Parses a URL fragment. Returns `None` if it names no demo.
    #[must_use]
    pub(crate) fn read(fragment: &str) -> Option<Self> {
        let parameters = fragment.trim_start_matches('#').split('&').filter_map(|part| part.split_once('='));
        let decoded = |value| percent_decode_str(value).decode_utf8_lossy().into_owned();
        let mut controls: BTreeMap<_, _> = parameters.map(|(name, value)| (name.to_owned(), decoded(value))).collect();
        let source = controls.remove("demo")?;
        let number = controls.remove("step").and_then(|number| number.parse::<usize>().ok());
        Some(Self { source, step: number.unwrap_or(1).saturating_sub(1), controls })
    }
}

/// Returns true if the fragment of a demo asks for its handout.
pub(crate) fn is_handout(fragment: &str) -> bool {
    fragment.split('&').any(|part| ["print", "print="].contains(&part))
}

impl fmt::Display for DemoLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "demo={}", utf8_percent_encode(&self.source, ESCAPED))?;
        if self.step > 0 {
            write!(f, "&step={}", self.step + 1)?;
        }
        self.controls.iter().try_for_each(|(name, label)| write!(f, "&{name}={}", utf8_percent_encode(label, ESCAPED)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn demo_urls_round_trip() {
        let controls = BTreeMap::from([("link".to_owned(), "A & B".to_owned()), ("r".to_owned(), "1".to_owned())]);
        for (text, link) in [
            ("demo=raft", DemoLink::to("raft")),
            ("demo=week%203/crash.json&step=2", DemoLink { step: 1, ..DemoLink::to("week 3/crash.json") }),
            ("demo=quorums&step=5&link=A%20%26%20B&r=1", DemoLink { step: 4, controls, ..DemoLink::to("quorums") }),
        ] {
            assert_eq!(link.to_string(), text);
            assert_eq!(DemoLink::read(&format!("#{text}")), Some(link));
        }
        assert_eq!(DemoLink::read("#demo=raft&step=0"), Some(DemoLink::to("raft")));
        for text in ["", "#demos", "#lesson=old-news", "#3AAAA"] {
            assert_eq!(DemoLink::read(text), None, "{text}");
        }
    }
}
