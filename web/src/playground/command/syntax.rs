//! The syntax that all commands share: node names, the suffixes `@B` and `ttl=10`, and parse errors.

use quorate_core::id::NodeId;

use crate::model::ttl;

/// A parse error. No action was taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommandError(pub(crate) String);

/// The default client and node of a command, and the nodes that it may name.
#[derive(Clone, Debug)]
pub(crate) struct Context<'a> {
    /// The client.
    pub(crate) client: &'a str,
    /// The node that receives the request.
    pub(crate) node: &'a NodeId,
    /// All nodes.
    pub(crate) nodes: &'a [NodeId],
}

pub(super) fn fail<T>(sentence: impl Into<String>) -> Result<T, CommandError> {
    Err(CommandError(sentence.into()))
}

/// Splits a text into its first word and the trimmed rest.
pub(super) fn first_word(text: &str) -> (&str, &str) {
    text.split_once(char::is_whitespace).map_or((text, ""), |(first, rest)| (first, rest.trim()))
}

/// Splits off the last word if it starts with `prefix`, and returns it without the prefix.
fn last_word<'l>(text: &'l str, prefix: &str) -> Option<(&'l str, &'l str)> {
    let last = text.split_whitespace().next_back()?;
    Some((text.strip_suffix(last).unwrap_or(text).trim_end(), last.strip_prefix(prefix)?))
}

/// Splits off a trailing `@B`. Defaults to the node of the context.
pub(super) fn split_node<'l>(rest: &'l str, context: &Context<'_>) -> Result<(&'l str, NodeId), CommandError> {
    let Some((before, name)) = last_word(rest, "@") else { return Ok((rest, context.node.clone())) };
    Ok((before, known(name, context)?))
}

/// Splits off a trailing `ttl=10`.
pub(super) fn last_ttl(rest: &str) -> Result<(&str, Option<u64>), CommandError> {
    let Some((before, seconds)) = last_word(rest, "ttl=") else { return Ok((rest, None)) };
    Ok((before, Some(ttl::parse_seconds(seconds).map_err(CommandError)?)))
}

pub(super) fn known(name: &str, context: &Context<'_>) -> Result<NodeId, CommandError> {
    let found = context.nodes.iter().find(|node| node.as_str().eq_ignore_ascii_case(name));
    found.cloned().ok_or_else(|| {
        let last = context.nodes.last().map_or("", NodeId::as_str);
        CommandError(match context.nodes {
            [only] => format!("there is no node “{name}”; there is only {only}"),
            [first, ..] => format!("there is no node “{name}”; the nodes are {first} to {last}"),
            [] => "the cluster has not started yet".into(),
        })
    })
}
