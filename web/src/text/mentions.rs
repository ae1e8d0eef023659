//! Finds the nodes, values and Raft terms that a sentence mentions.

/// The words after which an opening “A” is a node, besides verbs that end in “s”.
const AFTER_NODE_A: [&str; 24] = [
    "and",
    "or",
    "alone",
    "also",
    "still",
    "now",
    "then",
    "never",
    "only",
    "can",
    "cannot",
    "could",
    "will",
    "had",
    "did",
    "became",
    "sent",
    "lost",
    "won",
    "may",
    "crashed",
    "restarted",
    "resumed",
    "counted",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mention<'a> {
    Nothing,
    Node,
    /// The value as it was written, which a sentence may capitalise.
    Value(&'a str),
    Term(u64),
}

/// Splits a text into parts, each with what it mentions. Of several values that fit, the longest wins.
pub(crate) fn split<'t, 'v>(text: &'t str, nodes: &[&str], values: &[&'v str]) -> Vec<(&'t str, Mention<'v>)> {
    let mut parts = Vec::new();
    let mut plain_from = 0;
    for (at, _) in text.char_indices() {
        if at < plain_from || text[..at].ends_with(is_in_word) {
            continue;
        }
        if let Some((length, mention)) = mention_at(&text[..at], &text[at..], nodes, values) {
            parts.extend([(&text[plain_from..at], Mention::Nothing), (&text[at..at + length], mention)]);
            plain_from = at + length;
        }
    }
    parts.push((&text[plain_from..], Mention::Nothing));
    parts.retain(|(part, _)| !part.is_empty());
    parts
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || "-_=".contains(letter)
}

fn mention_at<'v>(before: &str, rest: &str, nodes: &[&str], values: &[&'v str]) -> Option<(usize, Mention<'v>)> {
    let word = rest.split(|letter| !is_in_word(letter)).next()?;
    let after = &rest[word.len()..];
    if nodes.contains(&word) && !is_other_letter(before, word, after) {
        return Some((word.len(), Mention::Node));
    }
    if word.eq_ignore_ascii_case("term")
        && let Some(digits) = after.strip_prefix(' ').and_then(|number| number.split(|it| !is_in_word(it)).next())
        && let Ok(term) = digits.parse()
    {
        return Some((word.len() + 1 + digits.len(), Mention::Term(term)));
    }
    let starts_with = |value: &&&str| {
        let is_there = rest.get(..value.len()).is_some_and(|start| start.eq_ignore_ascii_case(value));
        // A number or a short word is more often part of the sentence.
        is_there && value.len() > 2 && value.parse::<f64>().is_err() && !rest[value.len()..].starts_with(is_in_word)
    };
    values.iter().filter(starts_with).max_by_key(|value| value.len()).map(|value| (value.len(), Mention::Value(value)))
}

/// Returns true if the name of a node is used as an article, as a variable, or as a letter of an acronym.
fn is_other_letter(before: &str, word: &str, after: &str) -> bool {
    let is_vector_entry = after.strip_prefix(':').is_some_and(|count| count.starts_with(char::is_numeric));
    if ["N", "R", "W"].contains(&word) || before.ends_with("The ") || is_vector_entry {
        return true;
    }
    let is_opening = before.trim_end().is_empty() || before.trim_end().ends_with(['.', '?', '!', '“']);
    let Some(next) = after.strip_prefix(' ').filter(|_| word == "A" && is_opening) else { return false };
    let next = next.split(|letter| !is_in_word(letter)).next().unwrap_or_default();
    let is_verb = next.ends_with('s') && !next.ends_with("ss");
    !is_verb && !AFTER_NODE_A.contains(&next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_values_and_terms_are_found_and_other_words_are_not() {
        for (text, expected) in [
            ("D moves to term 2, and A’s timer runs.", "[D] moves to [term 2], and [A]’s timer runs."),
            ("A crashes. A quorum is met. A still leads.", "[A] crashes. A quorum is met. [A] still leads."),
            ("A and B restarted. A crashed.", "[A] and [B] restarted. [A] crashed."),
            ("A process has no term. Term 3 has", "A process has no term. [Term 3] has"),
            ("A ", "A "),
            ("The C in CAP, with W = 1 and A:3", "The C in CAP, with W = 1 and A:3"),
            ("Tea replaces tea, jam; no teapot, no 1.", "[Tea] replaces [tea, jam]; no teapot, no 1."),
            ("x=1 is not x=12, größer", "[x=1] is not x=12, größer"),
        ] {
            let parts = split(text, &["A", "B", "C", "D", "W"], &["tea", "tea, jam", "1", "x=1"]);
            let marked =
                |(part, mention)| if mention == Mention::Nothing { String::from(part) } else { format!("[{part}]") };
            assert_eq!(parts.into_iter().map(marked).collect::<String>(), expected);
        }
    }
}
