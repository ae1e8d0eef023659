//! The parser of console commands. An error explains the mistake and the correct form. The parser never guesses a name
//! and has no side effects.

mod change;
pub(crate) mod strong;
mod syntax;

use std::collections::BTreeSet;

use quorate_core::id::{Key, NodeId};
use quorate_sim::{Action, ClientOperation, RequestOptions};

use crate::model::clients::CLIENTS;
use crate::model::fault_tools::Tool;
use crate::model::faults;
pub(crate) use syntax::{CommandError, Context};
use syntax::{fail, first_word, known, last_ttl, split_node};

/// The commands with an example each, for the help.
pub(crate) const EXAMPLES: [(&str, &str); 20] = [
    ("put cart milk, eggs", "write a value; alice: put … uses another client, … @B sends it to node B"),
    ("put cart milk ttl=10", "write a value that expires after 10 seconds"),
    ("get cart", "read it"),
    ("del cart", "delete it"),
    ("incr visits 5", "add to a counter; decr subtracts"),
    ("insert tags red, blue", "insert members into a set"),
    ("field user name Ada", "set a field of a map"),
    ("remove tags red", "remove members of a set, or fields of a map"),
    ("expire cart 10", "change the TTL of any eventual key"),
    ("persist cart", "remove its TTL"),
    ("strong put lock alice", "write a strong key, which is linearizable; also strong get and strong del"),
    ("strong put lock bob if-unchanged", "compare-and-swap: write only if unchanged since this client saw it"),
    ("both put lock carol", "send the request to an eventual and a strong key; the Raft view compares the responses"),
    ("crash B", "kill a process; crash B lose-disk also wipes its disk"),
    ("stop B", "shut a process down gracefully"),
    ("restart B", "start it again"),
    ("cut A D", "cut a link both ways; cut A > D cuts one way"),
    ("split A B", "partition A and B from the rest; split A B | C D makes groups"),
    ("heal", "heal every link; heal A D heals one"),
    ("add", "add a node"),
];

/// Parses a console line into actions.
///
/// # Errors
/// Returns a message that explains the mistake and the correct form.
pub(crate) fn parse(line: &str, context: &Context<'_>) -> Result<Vec<Action>, CommandError> {
    let (client, line) = split_client(line.trim(), context)?;
    let (word, rest) = first_word(line);
    if let Some(change) = change::request(client, &word.to_lowercase(), rest, context) {
        return change.map(|action| vec![action]);
    }
    match word.to_lowercase().as_str() {
        "" => fail("type a command, for example: put cart milk"),
        "put" | "set" | "get" | "del" | "delete" => Ok(vec![request(client, &word.to_lowercase(), rest, context)?]),
        "strong" => Ok(vec![strong::request(client, rest, context)?]),
        "both" => both(client, rest, context),
        "crash" => match rest.strip_suffix("lose-disk") {
            Some(rest) => each(rest, context, "crash B", Tool::LoseDisk),
            None => each(rest, context, "crash B", Tool::Crash),
        },
        "stop" => each(rest, context, "stop B", Tool::Stop),
        "restart" => each(rest, context, "restart B", Tool::Restart),
        "cut" => cut(rest, context),
        "split" => split(rest, context).map(|groups| vec![Action::Partition { groups }]),
        "heal" if rest.is_empty() => Ok(vec![Action::Heal]),
        "heal" => {
            let (from, to, _) = pair(rest, context, "heal, or heal A D")?;
            Ok(vec![faults::link(&from, &to, false, 0), faults::link(&to, &from, false, 0)])
        }
        "add" if rest.is_empty() => Ok(vec![Action::Add]),
        "add" => fail("a new node gets the next free letter: type add without a name"),
        other => fail(format!(
            "“{other}” is not a command; use put, get, del, incr, decr, insert, field, remove, expire, persist, strong, \
             crash, stop, restart, cut, split, heal or add"
        )),
    }
}

/// Parses a request that goes to both an eventual and a strong key.
fn both(client: &str, rest: &str, context: &Context<'_>) -> Result<Vec<Action>, CommandError> {
    let (word, about) = first_word(rest);
    let word = word.to_lowercase();
    if !matches!(word.as_str(), "put" | "set" | "get" | "del" | "delete") {
        return fail("both needs put, get or del, for example: both put lock alice");
    }
    Ok(vec![request(client, &word, about, context)?, strong::request(client, rest, context)?])
}

/// Splits off a leading `client:`. Defaults to the client of the context.
fn split_client<'l>(line: &'l str, context: &Context<'l>) -> Result<(&'l str, &'l str), CommandError> {
    let Some((before, after)) = line.split_once(':') else { return Ok((context.client, line)) };
    // A colon further on belongs to a key or a value.
    if before.contains(char::is_whitespace) {
        return Ok((context.client, line));
    }
    let known = CLIENTS.iter().find(|client| client.eq_ignore_ascii_case(before));
    match known {
        Some(client) => Ok((client, after.trim())),
        None => fail(format!("there is no client “{before}”; the clients are {}", CLIENTS.join(", "))),
    }
}

/// Parses a client request. A write may end with `@B` and `ttl=10`, in any order.
fn request(client: &str, word: &str, rest: &str, context: &Context<'_>) -> Result<Action, CommandError> {
    let is_write = matches!(word, "put" | "set");
    let (rest, last) = if is_write { last_ttl(rest)? } else { (rest, None) };
    let (rest, node) = split_node(rest, context)?;
    let (rest, ttl_s) = if is_write && last.is_none() { last_ttl(rest)? } else { (rest, last) };
    let options = RequestOptions { ttl_s, ..RequestOptions::default() };
    Ok(Action::Client { client: client.into(), node, operation: operation(word, rest)?, options })
}

/// Parses a client operation. `word` is one of put, set, get, del and delete.
///
/// # Errors
/// Returns a message if the key or value is missing or invalid.
pub(crate) fn operation(word: &str, rest: &str) -> Result<ClientOperation, CommandError> {
    let (key, value) = first_word(rest);
    if key.is_empty() {
        return fail(match word {
            "put" | "set" => "put needs a key and a value, for example: put cart milk".into(),
            _ => format!("{word} needs a key, for example: {word} cart"),
        });
    }
    let key = Key::new(key).or_else(|error| fail(error.to_string()))?;
    match word {
        "put" | "set" if value.is_empty() => fail(format!("put {key} needs a value, for example: put {key} milk")),
        "put" | "set" => Ok(ClientOperation::Put { key, value: value.into(), informed: false }),
        _ if !value.is_empty() => fail(format!("{word} takes one key and nothing else, for example: {word} {key}")),
        "get" => Ok(ClientOperation::Get { key }),
        _ => Ok(ClientOperation::Delete { key, informed: false }),
    }
}

fn names(rest: &str, context: &Context<'_>) -> Result<Vec<NodeId>, CommandError> {
    let separators = |letter: char| letter.is_whitespace() || letter == ',';
    rest.split(separators).filter(|name| !name.is_empty()).map(|name| known(name, context)).collect()
}

fn each(rest: &str, context: &Context<'_>, example: &str, tool: Tool) -> Result<Vec<Action>, CommandError> {
    let actions = tool.actions(&names(rest, context)?, context.nodes.len(), |_| false);
    actions.or_else(|_| fail(format!("which node? For example: {example}")))
}

/// Parses two nodes, and whether an arrow between them limits the command to one direction.
fn pair(rest: &str, context: &Context<'_>, example: &str) -> Result<(NodeId, NodeId, bool), CommandError> {
    let one_way = rest.contains(['>', '→']);
    match names(&rest.replace(['>', '→', '-'], " "), context)?.as_slice() {
        [from, to] if from != to => Ok((from.clone(), to.clone(), one_way)),
        _ => fail(format!("a link has two different ends, for example: {example}")),
    }
}

fn cut(rest: &str, context: &Context<'_>) -> Result<Vec<Action>, CommandError> {
    let (from, to, one_way) = pair(rest, context, "cut A D, or cut A > D for one direction")?;
    let there = faults::link(&from, &to, true, 0);
    Ok(if one_way { vec![there] } else { vec![there, faults::link(&to, &from, true, 0)] })
}

fn split(rest: &str, context: &Context<'_>) -> Result<Vec<Vec<NodeId>>, CommandError> {
    let groups = rest.split('|').map(|group| names(group, context)).collect::<Result<Vec<_>, _>>()?;
    let mut seen = BTreeSet::new();
    if let Some(twice) = groups.iter().flatten().find(|node| !seen.insert((*node).clone())) {
        return fail(format!("{twice} can only be on one side"));
    }
    if groups.iter().any(Vec::is_empty) {
        return fail("a side needs at least one node, for example: split A B, or split A B | C D E");
    }
    if groups.len() == 1 && seen.len() == context.nodes.len() {
        return fail("a partition needs two sides: leave at least one node out");
    }
    Ok(groups)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node, put};
    use proptest::prelude::*;
    use quorate_sim::CrashEffect;

    pub(super) fn typed(line: &str) -> Result<Vec<Action>, String> {
        let nodes = ["A", "B", "C", "D", "E"].map(node);
        let context = Context { client: "alice", node: &node("A"), nodes: &nodes };
        parse(line, &context).map_err(|error| error.0)
    }

    #[test]
    fn a_request_goes_to_the_default_node_unless_the_line_names_one() {
        for (line, meant) in [
            ("put cart milk", put("alice", "A", "cart", "milk")),
            ("  PUT cart   milk, eggs ", put("alice", "A", "cart", "milk, eggs")),
            ("bob: put cart milk", put("bob", "A", "cart", "milk")),
            ("put cart milk @c", put("alice", "C", "cart", "milk")),
            ("put user:7 a@b", put("alice", "A", "user:7", "a@b")),
            ("set cart x: y", put("alice", "A", "cart", "x: y")),
        ] {
            assert_eq!(typed(line), Ok(vec![meant]), "{line}");
        }
    }

    #[test]
    fn every_example_in_the_help_parses() {
        let more = ["alice: put cart milk @B", "crash B lose-disk", "cut A > D", "split A B | C D", "heal A D"];
        for line in EXAMPLES.iter().map(|(line, _)| *line).chain(more) {
            assert!(!typed(line).expect(line).is_empty(), "{line}");
        }
    }

    #[test]
    fn a_put_accepts_a_ttl() {
        let expiring = |at: &str, value: &str| {
            let mut action = put("alice", at, "cart", value);
            if let Action::Client { options, .. } = &mut action {
                options.ttl_s = Some(10);
            }
            action
        };
        for (line, meant) in [
            ("put cart milk ttl=10", expiring("A", "milk")),
            ("put cart milk, eggs ttl=10 @b", expiring("B", "milk, eggs")),
            ("put cart milk @B ttl=10", expiring("B", "milk")),
            ("put cart ttl=10 or more", put("alice", "A", "cart", "ttl=10 or more")),
        ] {
            assert_eq!(typed(line), Ok(vec![meant]), "{line}");
        }
    }

    #[test]
    fn faults_are_commands_too() {
        let cut = |from, to| faults::link(&node(from), &node(to), true, 0);
        let healed = |from, to| faults::link(&node(from), &node(to), false, 0);
        for (line, meant) in [
            ("crash B", vec![Action::Crash { node: node("B"), disk: CrashEffect::Kept }]),
            ("crash b lose-disk", vec![Action::Crash { node: node("B"), disk: CrashEffect::Lost }]),
            ("stop A, B", vec![Action::Stop { node: node("A") }, Action::Stop { node: node("B") }]),
            ("restart B", vec![Action::Restart { node: node("B") }]),
            ("cut A D", vec![cut("A", "D"), cut("D", "A")]),
            ("cut A > D", vec![cut("A", "D")]),
            ("cut A->D", vec![cut("A", "D")]),
            ("split A B", vec![Action::Partition { groups: vec![vec![node("A"), node("B")]] }]),
            ("split A | B C", vec![Action::Partition { groups: vec![vec![node("A")], vec![node("B"), node("C")]] }]),
            ("heal", vec![Action::Heal]),
            ("heal A D", vec![healed("A", "D"), healed("D", "A")]),
            ("add", vec![Action::Add]),
        ] {
            assert_eq!(typed(line), Ok(meant), "{line}");
        }
    }

    #[test]
    fn an_error_explains_the_mistake_and_the_fix() {
        for (line, part) in [
            ("", "for example: put cart milk"),
            ("fetch cart", "“fetch” is not a command"),
            ("put", "put needs a key and a value"),
            ("put cart", "put cart needs a value"),
            ("put cart ttl=10", "put cart needs a value"),
            ("put cart milk ttl=0", "1 to 315360000 whole seconds, for example 10, not “0”"),
            ("put cart milk ttl=5m", "not “5m”"),
            ("put cart milk ttl=", "not “”"),
            ("put cart milk ttl=315360001", "not “315360001”"),
            ("get cart ttl=10", "takes one key"),
            ("get", "get needs a key"),
            ("get cart milk", "takes one key"),
            ("eve: get cart", "the clients are alice, bob, carol"),
            ("get cart @Z", "the nodes are A to E"),
            ("crash", "which node?"),
            ("crash Q", "there is no node “Q”"),
            ("cut A A", "two different ends"),
            ("cut A", "two different ends"),
            ("split", "at least one node"),
            ("split A | A", "only be on one side"),
            ("split A B C D E", "leave at least one node out"),
            ("add F", "type add without a name"),
            ("strong", "strong put lock alice"),
            ("strong crash B", "There are strong put, strong get and strong del"),
            ("strong put", "strong put what?"),
            ("strong put lock", "strong put lock what?"),
            ("strong put lock if-unchanged", "strong put lock what?"),
            ("strong get", "strong get which key?"),
            ("strong get lock bob", "takes one key"),
            ("strong put lock alice @Z", "the nodes are A to E"),
            ("strong put lock alice ttl=0", "whole seconds"),
            ("incr", "incr visits 5"),
            ("incr n 1.5", "whole number"),
            ("decr n -9223372036854775808", "whole number"),
            ("insert cart", "insert cart milk, eggs"),
            ("remove cart milk,", "separated by commas"),
            ("field user name", "a name and a value"),
            ("expire cart", "expire cart 10"),
            ("expire cart 0", "whole seconds"),
            ("expire cart 5 ttl=6", "expire cart 10"),
            ("persist cart ttl=6", "nothing else"),
        ] {
            let error = typed(line).expect_err(line);
            assert!(error.contains(part), "{line}: {error}");
        }
        assert!(typed(&format!("get {}", "k".repeat(1_025))).expect_err("too long").contains("1 to 1024 bytes"));
    }

    proptest! {
        #[test]
        fn arbitrary_input_never_panics(line in any::<String>()) {
            drop(typed(&line));
        }

        #[test]
        fn arbitrary_arguments_parse_or_give_an_error_message(
            word in "put|get|del|incr|insert|field|expire|crash|stop|restart|cut|split|heal|add",
            rest in "[A-Fa-f@>|, ]{0,12}",
        ) {
            if let Err(error) = typed(&format!("{word} {rest}")) {
                prop_assert!(!error.is_empty());
            }
        }
    }
}
