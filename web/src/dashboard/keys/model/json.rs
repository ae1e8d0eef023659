//! Checks and formats JSON as text, so that numbers, escapes and the order of fields stay as they are. Pure.

use serde_json::value::RawValue;

use super::line_endings::{normalized, usual_ending};

const BYTE_ORDER_MARK: char = '\u{feff}';
/// The depth beyond which lines are not indented further, which bounds the size of the result.
const INDENT_MAX: usize = 32;

/// Returns the first syntax error, with its line and column.
pub(crate) fn error(text: &str) -> Option<String> {
    let text = normalized(text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text));
    let error = serde_json::from_str::<&RawValue>(&text).err()?;
    let line = text.split('\n').nth(error.line().saturating_sub(1)).unwrap_or_default();
    let column = line.char_indices().take_while(|(at, _)| *at < error.column()).count().max(1);
    let message = error.to_string();
    let reason = message.rsplit_once(" at line ").map_or(message.as_str(), |(reason, _)| reason);
    Some(format!("line {}, column {column}: {}", error.line(), reason.replace("EOF", "unexpected end")))
}

/// Indents valid JSON, and changes nothing but whitespace.
pub(crate) fn formatted(text: &str) -> Option<String> {
    if error(text).is_some() {
        return None;
    }
    let mut result = String::new();
    let mut depth = 0_usize;
    let mut in_string = false;
    let mut is_escaped = false;
    let ending = usual_ending(text);
    let new_line = |depth: usize| format!("{ending}{}", "  ".repeat(depth.min(INDENT_MAX)));
    let mut previous = ' ';
    for character in text.chars() {
        if in_string {
            in_string = is_escaped || character != '"';
            is_escaped = !is_escaped && character == '\\';
        } else if character.is_ascii_whitespace() {
            continue;
        } else {
            let has_opened = matches!(previous, '{' | '[');
            let closes = matches!(character, '}' | ']');
            depth -= usize::from(closes);
            if has_opened != closes || previous == ',' {
                result += &new_line(depth);
            } else if previous == ':' {
                result.push(' ');
            }
            depth += usize::from(matches!(character, '{' | '['));
            in_string = character == '"';
            previous = character;
        }
        result.push(character);
    }
    Some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_a_line_and_a_column_in_characters() {
        for (text, expected) in
            [("{\r\n \"ü\": 1,}", "line 2, column 9"), ("", "line 1, column 1"), ("1 2", "line 1, column 3")]
        {
            assert!(error(text).is_some_and(|error| error.starts_with(expected)), "{text:?}: {:?}", error(text));
        }
        for text in ["null", "\u{feff}{}", "1e999", " 123456789012345678901234567890\n"] {
            assert_eq!(error(text), None, "{text:?}");
        }
    }

    #[test]
    fn formatting_changes_only_whitespace() {
        let text = r#"{"z":12345678901234567890123,"a":[ ],"s":"{, \"\\","n":[1.50,{}]}"#;
        let expected = "{\n  \"z\": 12345678901234567890123,\n  \"a\": [],\n  \"s\": \"{, \\\"\\\\\",\n  \"n\": [\n    \
            1.50,\n    {}\n  ]\n}";
        assert_eq!(formatted(text).as_deref(), Some(expected));
        assert_eq!(formatted("{,}"), None);
    }
}
