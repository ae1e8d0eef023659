//! Parses console commands for strong keys, such as `strong put lock alice`.

use quorate_core::id::Key;
use quorate_sim::{Action, StrongOperation};

use super::syntax::{CommandError, Context, fail, first_word, last_ttl, split_node};

/// The suffix that makes a write a compare-and-swap.
const UNCHANGED: &str = "if-unchanged";

/// The options of a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Options {
    /// True to reject the write if the key has changed since this client last saw it.
    pub(crate) unchanged: bool,
    /// The time to live in seconds.
    pub(crate) ttl_s: Option<u64>,
}

/// Parses the text after `strong`. A write may end with `if-unchanged`, `@B` and `ttl=10`, in any order.
pub(super) fn request(client: &str, line: &str, context: &Context<'_>) -> Result<Action, CommandError> {
    let (word, mut rest) = first_word(line);
    let word = word.to_lowercase();
    if !matches!(word.as_str(), "put" | "set" | "get" | "del" | "delete") {
        return fail(
            "strong what? There are strong put, strong get and strong del, for example: strong put lock alice",
        );
    }
    let (mut options, mut node) = (Options::default(), context.node.clone());
    loop {
        let before = rest;
        if matches!(word.as_str(), "put" | "set") {
            let ttl_s;
            (rest, ttl_s) = last_ttl(rest)?;
            options.ttl_s = ttl_s.or(options.ttl_s);
            if let Some(shorter) = rest.strip_suffix(UNCHANGED).filter(|shorter| shorter.ends_with(char::is_whitespace))
            {
                (rest, options.unchanged) = (shorter.trim_end(), true);
            }
        }
        (rest, node) = split_node(rest, &Context { node: &node, ..*context })?;
        if rest == before {
            break;
        }
    }
    let operation = operation(&word, rest, options)?;
    Ok(Action::Strong { client: client.into(), node, operation, retry: Vec::new() })
}

/// Parses an operation on a strong key. `word` is one of put, set, get, del and delete.
///
/// # Errors
/// Fails if the key or value is missing or invalid.
pub(crate) fn operation(word: &str, rest: &str, options: Options) -> Result<StrongOperation, CommandError> {
    let (key, value) = first_word(rest);
    if key.is_empty() {
        return fail(match word {
            "put" | "set" => "strong put what? A key and a value, for example: strong put lock alice".into(),
            _ => format!("strong {word} which key? For example: strong {word} lock"),
        });
    }
    let key = Key::new(key).or_else(|error| fail(error.to_string()))?.to_string();
    let Options { unchanged: informed, ttl_s } = options;
    match word {
        "put" | "set" if value.is_empty() => {
            fail(format!("strong put {key} what? Add a value, for example: strong put {key} alice"))
        }
        "put" | "set" => {
            let ttl_ms = ttl_s.map(|seconds| seconds.saturating_mul(1_000));
            Ok(StrongOperation::Put { key, value: value.into(), informed, ttl_ms })
        }
        _ if !value.is_empty() => {
            fail(format!("strong {word} takes one key and nothing else, for example: strong {word} {key}"))
        }
        "get" => Ok(StrongOperation::Get { key }),
        _ => Ok(StrongOperation::Delete { key }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::node;
    use crate::playground::command::tests::typed;

    fn put(value: &str, informed: bool, ttl_ms: Option<u64>) -> StrongOperation {
        StrongOperation::Put { key: "lock".into(), value: value.into(), informed, ttl_ms }
    }

    #[test]
    fn strong_commands_parse_like_eventual_ones() {
        for (line, at, operation) in [
            ("strong put lock alice", "A", put("alice", false, None)),
            ("strong put lock alice and bob @B", "B", put("alice and bob", false, None)),
            ("strong put lock alice if-unchanged", "A", put("alice", true, None)),
            ("strong put lock alice ttl=10 if-unchanged @C", "C", put("alice", true, Some(10_000))),
            ("strong put lock alice @C if-unchanged ttl=10", "C", put("alice", true, Some(10_000))),
            ("Strong get lock @b", "B", StrongOperation::Get { key: "lock".into() }),
            ("strong del lock", "A", StrongOperation::Delete { key: "lock".into() }),
        ] {
            let request = Action::Strong { client: "alice".into(), node: node(at), operation, retry: vec![] };
            assert_eq!(typed(line), Ok(vec![request]), "{line}");
        }
    }
}
