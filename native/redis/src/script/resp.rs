//! Redis's conversions between RESP and Lua values.

use mlua::{Lua, Table, Value};

use super::native::{Context, as_number, field};
use crate::error::Error;
use crate::reply::{Protocol, Reply, bulk, header};

/// Most levels of tables in a script's result. A deeper table, as in a cycle, becomes an error.
const DEPTH_MAX: usize = 128;

/// Converts the response of a command, which `input` starts with, to a Lua value.
pub(super) fn decode(lua: &Lua, input: &mut &[u8]) -> mlua::Result<Value> {
    let malformed = || mlua::Error::runtime("a command's response is malformed");
    let end = input.iter().position(|byte| *byte == b'\r').ok_or_else(malformed)?;
    let (kind, line) = input[..end].split_first().ok_or_else(malformed)?;
    *input = input.get(end + 2..).ok_or_else(malformed)?;
    let number = || str::from_utf8(line).ok().and_then(|text| text.parse::<f64>().ok()).ok_or_else(malformed);
    match kind {
        b'+' => field(lua, "ok", lua.create_string(line)?),
        b'-' => field(lua, "err", lua.create_string(line)?),
        b':' => Ok(Value::Number(number()?)),
        b',' => field(lua, "double", number()?),
        b'#' => Ok(Value::Boolean(line == b"t")),
        b'_' => Ok(Value::Nil),
        b'$' | b'*' if line == b"-1" => Ok(Value::Boolean(false)),
        b'$' => {
            let (bytes, rest) = input.split_at_checked(number()? as usize).ok_or_else(malformed)?;
            *input = rest.get(2..).ok_or_else(malformed)?;
            lua.create_string(bytes).map(Value::String)
        }
        b'*' | b'~' | b'%' => {
            let table = lua.create_table()?;
            for index in 1..=number()? as usize {
                match (kind, decode(lua, input)?) {
                    (b'*', element) => table.raw_seti(index, element)?,
                    (b'~', member) => table.raw_set(member, true)?,
                    (_, key) => table.raw_set(key, decode(lua, input)?)?,
                }
            }
            match kind {
                b'*' => Ok(Value::Table(table)),
                b'~' => field(lua, "set", table),
                _ => field(lua, "map", table),
            }
        }
        _ => Err(malformed()),
    }
}

/// Converts the result of a script to a response in the client's protocol.
pub(super) fn encode(lua: &Lua, context: &Context, protocol: Protocol, value: &Value) -> mlua::Result<Vec<u8>> {
    let mut encoder = Encoder { lua, context, protocol, out: Vec::new() };
    encoder.value(value, 0)?;
    Ok(encoder.out)
}

pub(super) fn trim_line_breaks(mut text: &[u8]) -> &[u8] {
    while let [rest @ .., b'\r' | b'\n'] = text {
        text = rest;
    }
    text
}

struct Encoder<'a> {
    lua: &'a Lua,
    context: &'a Context,
    protocol: Protocol,
    out: Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        match (value, as_number(value)) {
            (_, Some(number)) => self.reply(&Reply::Integer(truncate(number))),
            (Value::String(string), _) => bulk(&mut self.out, '$', &string.as_bytes()),
            (Value::Boolean(truth), _) if self.context.protocol.get() == Protocol::Resp3 => {
                self.reply(&Reply::Boolean(*truth));
            }
            (Value::Boolean(true), _) => self.reply(&Reply::Integer(1)),
            (Value::Table(_), _) if depth == DEPTH_MAX => {
                self.reply(&Reply::Error(Error::fixed("ERR reached lua stack limit")));
            }
            (Value::Table(table), _) => self.table(table, depth + 1)?,
            _ => self.reply(&Reply::Nil),
        }
        self.context.budget.check(self.lua, self.out.len())
    }

    fn reply(&mut self, reply: &Reply) {
        reply.encode(self.protocol, &mut self.out);
    }

    /// Encodes a table as the type that one of its fields names, or else as an array up to its first `nil`.
    fn table(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        let is_resp3 = self.protocol == Protocol::Resp3;
        if let Value::String(text) = table.raw_get("err")? {
            self.line(b'-', trim_line_breaks(&text.as_bytes()));
        } else if let Value::String(text) = table.raw_get("ok")? {
            self.line(b'+', &text.as_bytes());
        } else if let Some(number) = as_number(&table.raw_get("double")?) {
            self.reply(&Reply::Double(number));
        } else if let Value::String(digits) = table.raw_get("big_number")? {
            if is_resp3 {
                self.line(b'(', &digits.as_bytes());
            } else {
                bulk(&mut self.out, '$', &on_one_line(&digits.as_bytes()).collect::<Vec<_>>());
            }
        } else if let Value::Table(verbatim) = table.raw_get("verbatim_string")?
            && let Value::String(format) = verbatim.raw_get("format")?
            && let Value::String(text) = verbatim.raw_get("string")?
        {
            if is_resp3 {
                let format: Vec<u8> = format.as_bytes().iter().chain(b"   ").take(3).copied().collect();
                bulk(&mut self.out, '=', &[&format[..], b":", &text.as_bytes()].concat());
            } else {
                bulk(&mut self.out, '$', &text.as_bytes());
            }
        } else if let Value::Table(map) = table.raw_get("map")? {
            let values = map.pairs().flat_map(|pair| match pair {
                Ok((key, value)) => [Some(Ok(key)), Some(Ok(value))],
                Err(error) => [Some(Err(error)), None],
            });
            self.aggregate(if is_resp3 { '%' } else { '*' }, values.flatten(), depth)?;
        } else if let Value::Table(set) = table.raw_get("set")? {
            let members = set.pairs::<Value, Value>().map(|pair| Ok(pair?.0));
            self.aggregate(if is_resp3 { '~' } else { '*' }, members, depth)?;
        } else {
            self.aggregate('*', table.sequence_values(), depth)?;
        }
        Ok(())
    }

    /// Encodes values, and then inserts their header. Counting first would be wrong for a weak table, which can shrink.
    fn aggregate(
        &mut self,
        kind: char,
        values: impl Iterator<Item = mlua::Result<Value>>,
        depth: usize,
    ) -> mlua::Result<()> {
        let (start, mut count) = (self.out.len(), 0_usize);
        for value in values {
            self.value(&value?, depth)?;
            count += 1;
        }
        let end = self.out.len();
        header(&mut self.out, kind, if kind == '%' { count / 2 } else { count });
        let header_bytes = self.out.len() - end;
        self.out[start..].rotate_right(header_bytes);
        Ok(())
    }

    fn line(&mut self, kind: u8, text: &[u8]) {
        self.out.push(kind);
        self.out.extend(on_one_line(text));
        self.out.extend_from_slice(b"\r\n");
    }
}

/// Replaces line breaks, which would forge further responses.
fn on_one_line(text: &[u8]) -> impl Iterator<Item = u8> {
    text.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte })
}

/// Drops the fraction. As in Redis on x86-64, a number out of range becomes the smallest integer.
fn truncate(number: f64) -> i64 {
    if number.abs() < i64::MAX as f64 { number as i64 } else { i64::MIN }
}
