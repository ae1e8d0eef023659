//! Parses console commands that change a counter, a set, a map or a TTL, such as `insert cart milk`.

use std::collections::BTreeSet;

use quorate_core::change::{Change, Edit, Expiry, Text};
use quorate_core::id::Key;
use quorate_sim::{Action, ClientOperation, RequestOptions};

use super::syntax::{CommandError, Context, fail, first_word, last_ttl, split_node};
use crate::model::ttl;

/// Each command, with what it takes and an example.
const FORMS: [(&str, &str, &str); 7] = [
    ("incr", "a key and an optional whole number", "incr visits 5"),
    ("decr", "a key and an optional whole number", "decr visits 5"),
    ("insert", "a key and members, separated by commas", "insert cart milk, eggs"),
    ("remove", "a key and members or fields, separated by commas", "remove cart milk"),
    ("field", "a key, a name and a value", "field user name Ada"),
    ("expire", "a key and a number of seconds", "expire cart 10"),
    ("persist", "one key and nothing else", "persist cart"),
];

/// Parses a change, which may end with `@B` and `ttl=10` in any order. Returns `None` if `word` is not one.
pub(super) fn request(
    client: &str,
    word: &str,
    rest: &str,
    context: &Context<'_>,
) -> Option<Result<Action, CommandError>> {
    let (_, takes, example) = FORMS.iter().find(|(name, ..)| *name == word)?;
    let usage = || CommandError(format!("{word} takes {takes}, for example: {example}"));
    let parse = || {
        let (rest, last) = last_ttl(rest)?;
        let (rest, node) = split_node(rest, context)?;
        let (rest, mut ttl_s) = if last.is_none() { last_ttl(rest)? } else { (rest, last) };
        let (key, argument) = first_word(rest);
        let change = match (word, ttl_s) {
            _ if key.is_empty() => return Err(usage()),
            ("expire", None) if !argument.is_empty() => {
                ttl_s = Some(ttl::parse_seconds(argument).map_err(CommandError)?);
                Change::default()
            }
            ("persist", None) if argument.is_empty() => Change { expiry: Expiry::Never, ..Change::default() },
            _ => edit(word, argument).ok_or_else(usage)?.into(),
        };
        let key = Key::new(key).or_else(|error| fail(error.to_string()))?;
        let options = RequestOptions { ttl_s, ..RequestOptions::default() };
        Ok(Action::Client { client: client.into(), node, operation: ClientOperation::Change { key, change }, options })
    };
    Some(parse())
}

fn edit(word: &str, argument: &str) -> Option<Edit> {
    let amount = || if argument.is_empty() { Some(1) } else { argument.parse::<i64>().ok() };
    let names = || -> Option<BTreeSet<Text>> {
        argument.split(',').map(|name| Some(name.trim()).filter(|name| !name.is_empty()).map(Text::from)).collect()
    };
    match (word, first_word(argument)) {
        ("incr", _) => amount().map(Edit::Add),
        ("decr", _) => amount()?.checked_neg().map(Edit::Add),
        ("insert", _) => Some(Edit::Set { insert: names()?, remove: BTreeSet::new() }),
        ("remove", _) => names().map(Edit::Remove),
        ("field", (name, value)) if !value.is_empty() => {
            // Anything but JSON is a string.
            let is_json = serde_json::from_str::<serde_json::Value>(value).is_ok();
            let json = if is_json { value.to_owned() } else { serde_json::Value::from(value).to_string() };
            Some(Edit::Map { set: [(name.into(), json.into())].into(), remove: BTreeSet::new() })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::playground::command::tests::typed;

    #[test]
    fn changes_parse() {
        for (line, meant) in [
            ("incr n", "A n: add 1 None"),
            ("DECR n 5 @b ttl=9", "B n: add -5 Some(9)"),
            ("insert cart oat milk, eggs ttl=9 @B", "B cart: insert eggs, insert oat milk Some(9)"),
            ("remove cart milk", "A cart: remove milk None"),
            ("field user name Ada L", "A user: set name = \"Ada L\" None"),
            ("field user age 36", "A user: set age = 36 None"),
            ("expire cart 10 @B", "B cart: set the TTL Some(10)"),
            ("persist cart", "A cart: remove the TTL None"),
        ] {
            let actions = typed(line).expect(line);
            let [Action::Client { node, operation: ClientOperation::Change { key, change }, options, .. }] =
                &actions[..]
            else {
                panic!("{line}: {actions:?}")
            };
            assert_eq!(format!("{node} {key}: {change} {:?}", options.ttl_s), meant, "{line}");
        }
    }
}
