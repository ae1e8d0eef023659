//! Splits an inline command, as typed into `telnet`, into words.

use bytes::Bytes;

const fn is_space(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == 0x0b
}

/// Returns the words of a line, or `None` if its quotes are unbalanced.
pub(crate) fn split(mut line: &[u8]) -> Option<Vec<Bytes>> {
    let mut words = Vec::new();
    while let Some(start) = line.iter().position(|byte| !is_space(*byte)) {
        line = &line[start..];
        let plain = line.iter().position(|byte| b" \t\r\"'".contains(byte)).unwrap_or(line.len());
        let mut word = line[..plain].to_vec();
        line = match &line[plain..] {
            [quote @ (b'"' | b'\''), rest @ ..] => unquote(*quote, rest, &mut word)?,
            rest => rest,
        };
        words.push(word.into());
    }
    Some(words)
}

/// Appends quoted text to `word`, and returns what follows the closing quote, which must end the word.
fn unquote<'a>(quote: u8, mut text: &'a [u8], word: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let byte;
        (byte, text) = match text {
            [] => return None,
            [first, rest @ ..] if *first == quote => {
                return rest.first().is_none_or(|next| is_space(*next)).then_some(rest);
            }
            [b'\\', b'\'', rest @ ..] => (b'\'', rest),
            [b'\\', escape, rest @ ..] if quote == b'"' => unescape(*escape, rest),
            [first, rest @ ..] => (*first, rest),
        };
        word.push(byte);
    }
}

/// Returns the byte that an escape sequence stands for, and the text after the sequence.
fn unescape(escape: u8, rest: &[u8]) -> (u8, &[u8]) {
    let digit = |at: usize| u8::try_from(char::from(*rest.get(at)?).to_digit(16)?).ok();
    match (escape, digit(0), digit(1)) {
        (b'x', Some(high), Some(low)) => (high << 4 | low, &rest[2..]),
        (b'n', ..) => (b'\n', rest),
        (b'r', ..) => (b'\r', rest),
        (b't', ..) => (b'\t', rest),
        (b'b', ..) => (0x08, rest),
        (b'a', ..) => (0x07, rest),
        _ => (escape, rest),
    }
}
