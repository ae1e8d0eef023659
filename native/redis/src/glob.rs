//! The patterns of `KEYS` and `MATCH`: `*`, `?`, classes such as `[^a-c]`, and `\` before a literal byte. No pattern is
//! invalid: the end of the pattern closes an open class.

/// Returns whether `text` matches `pattern`. It takes at most the product of their lengths in steps; if a client can make
/// both long, use [`matches_within`].
#[must_use]
pub fn matches(pattern: &[u8], text: &[u8]) -> bool {
    let mut steps = usize::MAX;
    matches_within(pattern, text, &mut steps) == Some(true)
}

/// Like [`matches()`], but subtracts each byte of the pattern that it reads from `steps`. Returns `None` if they run out.
pub fn matches_within(pattern: &[u8], text: &[u8], steps: &mut usize) -> Option<bool> {
    if text.is_empty() {
        // As in Redis, `**` does not match it.
        return Some(matches!(pattern, b"" | b"*"));
    }
    let (mut pattern, mut text) = (pattern, text);
    // Only the last `*` ever needs to take more bytes, so backtracking needs no stack.
    let mut after_star = None;
    loop {
        let (is_match, rest) = match (pattern, text) {
            ([b'*'], _) | ([], []) => return Some(true),
            ([b'*', rest @ ..], _) => {
                *steps = steps.checked_sub(1)?;
                (pattern, after_star) = (rest, Some((rest, text)));
                continue;
            }
            (_, []) => return Some(false),
            (_, [byte, ..]) => match_byte(pattern, *byte),
        };
        *steps = steps.checked_sub(pattern.len() - rest.len())?;
        if is_match {
            (pattern, text) = (rest, &text[1..]);
        } else if let Some((rest, [_, later @ ..])) = after_star {
            (pattern, text, after_star) = (rest, later, Some((rest, later)));
        } else {
            return Some(false);
        }
    }
}

/// Compares a byte with the first element of a pattern. Also returns the rest of the pattern.
fn match_byte(pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    match pattern {
        [] => (false, pattern),
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => {
            let (is_member, rest) = match_class(class, byte);
            (!is_member, rest)
        }
        [b'[', class @ ..] => match_class(class, byte),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (*literal == byte, rest),
    }
}

fn match_class(mut class: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_member = false;
    loop {
        let (from, to, rest) = match class {
            [] => return (is_member, class),
            [b']', rest @ ..] => return (is_member, rest),
            [b'\\', literal, rest @ ..] => (literal, literal, rest),
            [from, b'-', to, rest @ ..] => (from.min(to), from.max(to), rest),
            [literal, rest @ ..] => (literal, literal, rest),
        };
        is_member |= (*from..=*to).contains(&byte);
        class = rest;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn patterns_match_as_in_redis() {
        let cases = [
            ("*", "", true),
            ("**", "", false),
            ("", "a", false),
            ("user:*:name", "user:1:2:name", true),
            ("user:*:name", "user:1:names", false),
            ("a?c**", "abc", true),
            ("a?", "a", false),
            ("[c-a]", "b", true),
            ("[^a-c]", "b", false),
            ("[]", "]", false),
            ("[^]", "x", true),
            (r"[\]]", "]", true),
            ("[ab", "b", true),
            ("[a-]", "^", true),
            (r"\*", "*", true),
            (r"\*", "a", false),
            (r"a\", r"a\", true),
        ];
        for (pattern, text, expected) in cases {
            assert_eq!(matches(pattern.as_bytes(), text.as_bytes()), expected, "{pattern} on {text}");
        }
    }

    #[test]
    fn many_stars_take_linear_time_and_the_steps_are_bounded() {
        let (pattern, text) = ("a*".repeat(100) + "b", "a".repeat(1_000));
        assert_eq!(matches_within(pattern.as_bytes(), text.as_bytes(), &mut 1_200), Some(false));
        assert_eq!(matches_within(pattern.as_bytes(), text.as_bytes(), &mut 500), None);
    }

    fn by_recursion(pattern: &[u8], text: &[u8]) -> bool {
        match (pattern, text) {
            ([b'*', rest @ ..], _) => (0..=text.len()).any(|taken| by_recursion(rest, &text[taken..])),
            (_, []) => pattern.is_empty(),
            (_, [byte, later @ ..]) => matches!(match_byte(pattern, *byte), (true, rest) if by_recursion(rest, later)),
        }
    }

    proptest! {
        #[test]
        fn backtracking_to_the_last_star_is_enough(pattern in r"[ab*]{0,4}[ab*?\[\]^\\-]{0,4}", text in "[ab]{1,6}") {
            let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
            prop_assert_eq!(matches(pattern, text), by_recursion(pattern, text));
        }
    }
}
