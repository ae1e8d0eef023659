//! Commands and responses of the Redis ports, in RESP2.

use std::io::Write as _;

use anyhow::{Result, bail};

use super::wire::{Reply, Socket, read_line, text_of, value_of};
use crate::history::{Action, Kind, Outcome, Request};

/// Compare-and-swap, where an empty argument is an absent key. Returns the value that it has found.
const SWAP: &str = "local found = redis.call('get', KEYS[1]) \
    if (found or '') ~= ARGV[1] then return found end \
    if ARGV[2] == '' then redis.call('del', KEYS[1]) else redis.call('set', KEYS[1], ARGV[2]) end \
    return found";
/// The errors after which nothing has changed.
const REJECTIONS: [&str; 3] = ["TRYAGAIN", "CLUSTERDOWN", "OOM"];

/// Sends the requests as a pipeline.
pub(super) fn exchange(socket: &mut Socket, requests: &[Request]) -> Result<Vec<Reply>> {
    let mut pipeline = String::new();
    for command in requests.iter().map(command) {
        pipeline += &format!("*{}\r\n", command.len());
        pipeline.extend(command.iter().map(|argument| format!("${}\r\n{argument}\r\n", argument.len())));
    }
    socket.get_mut().write_all(pipeline.as_bytes())?;
    requests.iter().map(|request| Ok(read_outcome(socket, request)?.into())).collect()
}

fn command(request: &Request) -> Vec<String> {
    let key = request.key.to_string();
    let text = |value| text_of(&request.key, value);
    let seconds = request.ttl.map(|ttl| ttl.as_secs().to_string());
    let is_map = request.key.kind == Kind::Map;
    let (name, arguments) = match (&request.action, seconds) {
        (Action::Put(value), None) => ("SET", vec![key, text(*value)]),
        (Action::Put(value), Some(seconds)) => ("SET", vec![key, text(*value), "EX".into(), seconds]),
        (Action::Delete, _) => ("DEL", vec![key]),
        (Action::Add(amount), _) => ("INCRBY", vec![key, amount.to_string()]),
        (Action::Insert(field), _) if is_map => ("HSET", vec![key, text(*field), text(*field)]),
        (Action::Remove(field), _) if is_map => ("HDEL", vec![key, text(*field)]),
        (Action::Insert(member), _) => ("SADD", vec![key, text(*member)]),
        (Action::Remove(member), _) => ("SREM", vec![key, text(*member)]),
        (Action::Expire, seconds) => ("EXPIRE", vec![key, seconds.unwrap_or_default()]),
        (Action::Swap { from: None, to: Some(value) }, Some(seconds)) => {
            ("SET", vec![key, text(*value), "NX".into(), "GET".into(), "EX".into(), seconds])
        }
        (Action::Swap { from, to }, _) => {
            let [from, to] = [from, to].map(|value| value.map(text).unwrap_or_default());
            ("EVAL", vec![SWAP.into(), "1".into(), key, from, to])
        }
        (Action::Get | Action::Follow, _) => match request.key.kind {
            Kind::Set => ("SMEMBERS", vec![key]),
            Kind::Map => ("HVALS", vec![key]),
            _ => ("GET", vec![key]),
        },
    };
    [vec![name.to_owned()], arguments].concat()
}

fn read_outcome(socket: &mut Socket, request: &Request) -> Result<Outcome> {
    let line = read_line(socket)?;
    if let Some(error) = line.strip_prefix('-') {
        return match REJECTIONS.into_iter().find(|code| error.starts_with(code)) {
            Some(code) => Ok(Outcome::Rejected(code.into())),
            // The report counts errors by their text, so it ends before any details.
            None => bail!("{}", error.split(|c: char| c == ':' || c.is_ascii_digit()).next().unwrap_or_default()),
        };
    }
    let strings = read_strings(socket, &line)?;
    Ok(Outcome::Ok(match request.action {
        Action::Get | Action::Add(_) | Action::Swap { .. } => {
            strings.iter().map(|text| value_of(&request.key, text)).collect()
        }
        _ => Vec::new(),
    }))
}

/// Reads the rest of a response that begins with `line`, as a flat list. No string may contain a line break.
fn read_strings(socket: &mut Socket, line: &str) -> Result<Vec<String>> {
    Ok(match line.split_at_checked(1) {
        Some(("$" | "*", "-1")) => Vec::new(),
        Some(("+" | ":", text)) => vec![text.to_owned()],
        Some(("$", _)) => vec![read_line(socket)?],
        Some(("*", count)) => {
            let mut strings = Vec::new();
            for _ in 0..count.parse::<u32>()? {
                let line = read_line(socket)?;
                strings.extend(read_strings(socket, &line)?);
            }
            strings
        }
        _ => bail!("the response is not RESP"),
    })
}
