//! Keeps a value's line endings while it is edited: a text area turns every CRLF and CR into LF. Pure.

/// Returns text as a text area holds it.
pub(crate) fn normalized(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Applies an edit to `exact`, given the text area's new content. Everything before and after the edited part is kept
/// byte for byte, and new lines get the text's usual ending.
pub(crate) fn edited(exact: &str, typed: &str) -> String {
    if !exact.contains('\r') {
        return typed.into();
    }
    let shown = normalized(exact);
    let (old, new): (Vec<char>, Vec<char>) = (shown.chars().collect(), typed.chars().collect());
    let prefix = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let suffix = old[prefix..].iter().rev().zip(new[prefix..].iter().rev()).take_while(|(old, new)| old == new).count();
    let (before, _) = exact.split_at(offset(exact, prefix));
    let (_, after) = exact.split_at(offset(exact, old.len() - suffix));
    let inserted: String = new[prefix..new.len() - suffix].iter().collect();
    let rest = inserted.replace('\n', usual_ending(exact)) + after;
    // A lone CR and an LF that the edit brings together must remain two line breaks.
    let separator = if before.ends_with('\r') && rest.starts_with('\n') { "\r" } else { "" };
    format!("{before}{separator}{rest}")
}

/// Returns the byte offset after a number of characters, of which CRLF is one.
fn offset(exact: &str, characters: usize) -> usize {
    let is_second_half = |at: usize| at > 0 && &exact.as_bytes()[at - 1..=at] == b"\r\n";
    exact.char_indices().map(|(at, _)| at).filter(|at| !is_second_half(*at)).nth(characters).unwrap_or(exact.len())
}

/// Returns the ending of most lines.
pub(crate) fn usual_ending(text: &str) -> &'static str {
    if text.matches("\r\n").count() * 2 > text.matches('\n').count() { "\r\n" } else { "\n" }
}

#[cfg(all(test, not(target_arch = "wasm32")))]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn an_edit_keeps_the_endings_of_other_lines() {
        for (exact, typed, expected) in [
            ("a\r\nb\r\n", "a\nbc\n", "a\r\nbc\r\n"),
            ("a\r\nb\r\n", "a\nx\nb\n", "a\r\nx\r\nb\r\n"),
            ("a\r\nb\nc\rd", "a\nü\nc\nd", "a\r\nü\nc\rd"),
            ("\u{feff}a\r\n", "\u{feff}b\n", "\u{feff}b\r\n"),
            ("a\r\nb", "ab", "ab"),
            ("a\rb\nc", "a\n\nc", "a\r\r\nc"),
        ] {
            assert_eq!(edited(exact, typed), expected, "{exact:?}");
        }
    }

    proptest! {
        #[test]
        fn the_result_is_what_was_typed(exact in "[aü\r\n]{0,12}", typed in "[aü\n]{0,12}") {
            prop_assert_eq!(normalized(&edited(&exact, &typed)), typed);
            prop_assert_eq!(edited(&exact, &normalized(&exact)), exact);
        }
    }
}
