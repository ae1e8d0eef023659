//! Parses the `run` list of a demo step into the instructions of a script.

use std::time::Duration;

use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_sim::script::{Instruction, WAIT_MAX};
use quorate_sim::{Action, ClientOperation, RequestOptions, Schedule, node_name};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The most filler keys that one instruction writes.
const STOCK_MAX: u16 = 1_000;
/// The most instructions in a step, with filler keys expanded.
const INSTRUCTIONS_MAX: usize = 4_000;
/// The interval between two filler keys.
const STOCK_INTERVAL: Duration = Duration::from_millis(2);

/// Filler keys, named `item-1`, `item-2` and so on.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Stock {
    count: u16,
    /// If set, only names in the same slice as this key are used, so that all are in one Merkle tree.
    slice_of: Option<Key>,
}

/// Appends the instructions in `json`. Nested lists are flattened, so a control can stand for any number of them.
pub(super) fn parse(json: &Value, instructions: &mut Vec<Instruction>) -> Result<(), String> {
    if let Value::Array(items) = json {
        return items.iter().try_for_each(|item| parse(item, instructions));
    }
    if instructions.len() > INSTRUCTIONS_MAX {
        return Err(format!("a step may run at most {INSTRUCTIONS_MAX} instructions"));
    }
    let only_field = json.as_object().filter(|fields| fields.len() == 1).and_then(|fields| fields.iter().next());
    match only_field.map(|(name, value)| (name.as_str(), value)) {
        Some(("wait_ms", ms)) => {
            let duration = Duration::from_millis(typed(ms)?);
            if duration > WAIT_MAX {
                return Err(format!("`wait_ms` may be at most {}", WAIT_MAX.as_millis()));
            }
            instructions.push(Instruction::Wait(duration));
        }
        Some(("until", event)) if event == "settled" => instructions.push(Instruction::Settle),
        Some(("until", pattern)) => instructions.push(Instruction::Until(typed(pattern)?)),
        Some(("stock", stock)) => write_stock(&typed(stock)?, instructions)?,
        _ => instructions.push(Instruction::Do(exactly(json)?)),
    }
    Ok(())
}

/// Converts JSON to a type. It goes through text, so that the web UI contains only one JSON deserializer for each type.
pub(super) fn typed<T: DeserializeOwned>(json: &Value) -> Result<T, String> {
    serde_json::from_str(&json.to_string()).map_err(|error| {
        let message = error.to_string();
        message.rsplit_once(" at line ").map_or(&*message, |(cause, _)| cause).to_owned()
    })
}

/// Like [`typed`], for actions and settings. Their types ignore unknown fields, so that runs from newer releases open.
pub(super) fn exactly<T: DeserializeOwned + Serialize>(json: &Value) -> Result<T, String> {
    fn check(given: &Value, understood: &Value) -> Result<(), String> {
        let is_name = |name: &str| name.starts_with(char::is_alphabetic) && !name.contains(' ');
        if let Some(name) = given.as_str().and_then(|text| text.strip_prefix('$')).filter(|name| is_name(name)) {
            return Err(format!("there is no control `{name}`; define it under `controls`"));
        }
        given.as_object().into_iter().flatten().try_for_each(|(name, value)| {
            check(value, understood.get(name).ok_or_else(|| format!("unknown field `{name}`"))?)
        })
    }
    let value = typed(json)?;
    check(json, &serde_json::to_value(&value).map_err(|error| error.to_string())?).map(|()| value)
}

/// Checks that a step names only the first `count` nodes. The simulator skips an action on any other node.
pub(super) fn check_nodes(instructions: &[Instruction], shown: &[NodeId], count: u8) -> Result<(), String> {
    let check = |node: &NodeId, among: u8| {
        let is_known = (0..among).any(|index| node_name(index) == *node);
        is_known
            .then_some(())
            .ok_or_else(|| format!("there is no node {node}; the nodes are A to {}", node_name(count - 1)))
    };
    shown.iter().try_for_each(|node| check(node, count))?;
    instructions.iter().try_for_each(|instruction| match instruction {
        Instruction::Do(
            Action::Client { node, .. }
            | Action::Strong { node, .. }
            | Action::Crash { node, .. }
            | Action::Stop { node }
            | Action::Restart { node }
            | Action::Pause { node }
            | Action::Resume { node }
            | Action::Slow { node, .. }
            | Action::Clock { node, .. }
            | Action::Disk { node, .. }
            | Action::Layout { node, .. }
            | Action::Elect { node },
        ) => check(node, count),
        Instruction::Do(Action::Partition { groups }) => {
            groups.iter().flatten().try_for_each(|node| check(node, count))
        }
        // A step may list the links of the largest cluster that its controls allow.
        Instruction::Do(Action::Link { from, to, .. }) => {
            check(from, Schedule::NODES_MAX).and_then(|()| check(to, Schedule::NODES_MAX))
        }
        _ => Ok(()),
    })
}

fn write_stock(stock: &Stock, instructions: &mut Vec<Instruction>) -> Result<(), String> {
    if stock.count > STOCK_MAX {
        return Err(format!("`stock` may write at most {STOCK_MAX} keys"));
    }
    let slice = stock.slice_of.as_ref().map(|key| Position::of(key).slice());
    let keys = (1_u32..).filter_map(|number| Key::new(&format!("item-{number}")).ok());
    for key in keys.filter(|key| slice.is_none_or(|slice| Position::of(key).slice() == slice)).take(stock.count.into())
    {
        let operation = ClientOperation::Put { key, value: "in stock".into(), informed: false };
        let (client, node, options) = ("loader".into(), node_name(0), RequestOptions::default());
        instructions.push(Instruction::Do(Action::Client { client, node, operation, options }));
        instructions.push(Instruction::Wait(STOCK_INTERVAL));
    }
    Ok(())
}
