//! Replacements for the string functions whose C versions can run for hours. `sandbox.lua` builds `gmatch`, and `gsub`
//! with a function or a table, on `search`.

use std::ops::Range;

use mlua::{MultiValue, Value};

use super::native::{Call, Library};
use super::pattern::{Capture, Matcher};

pub(super) fn install(string: &Library<'_>, internal: &Library<'_>) -> mlua::Result<()> {
    string.add("find", find)?;
    string.add("match", first_match)?;
    string.add("rep", repeat)?;
    internal.add("gsub", substitute)?;
    internal.add("search", search)?;
    // Converts the arguments of `gmatch` and `gsub`.
    internal.add("gmatch", |call| Ok((call.string(1)?, call.string(2)?, call.integer_or(4, i64::MAX)?)))
}

fn repeat(call: &Call<'_>) -> mlua::Result<mlua::LuaString> {
    let (text, count) = (call.string(1)?.as_bytes(), usize::try_from(call.integer(2)?).unwrap_or(0));
    call.check(text.len().saturating_mul(count))?;
    call.lua.create_string(text.repeat(if text.is_empty() { 0 } else { count }))
}

fn find(call: &Call<'_>) -> mlua::Result<MultiValue> {
    let (text, pattern) = (call.string(1)?.as_bytes(), call.string(2)?.as_bytes());
    let has_special = || pattern.iter().take_while(|byte| **byte != 0).any(|byte| b"^$*+?.([%-".contains(byte));
    let is_plain = !matches!(call.value(4), Value::Nil | Value::Boolean(false)) || !has_special();
    let (mut matcher, from) = (Matcher::new(&call.context.budget, &text, &pattern, true), start(call, &text)?);
    let found = if is_plain { matcher.search_plain(from, &pattern)? } else { matcher.search(from)? };
    let Some(found) = found else { return Ok(no_match()) };
    bounds(&found).chain(matcher.captures.iter().map(|capture| capture_value(call, &text, capture))).collect()
}

fn first_match(call: &Call<'_>) -> mlua::Result<MultiValue> {
    let (text, pattern) = (call.string(1)?.as_bytes(), call.string(2)?.as_bytes());
    let mut matcher = Matcher::new(&call.context.budget, &text, &pattern, true);
    let Some(found) = matcher.search(start(call, &text)?)? else { return Ok(no_match()) };
    captures(&mut matcher, &found).iter().map(|capture| capture_value(call, &text, capture)).collect()
}

/// Takes a text, a pattern, a position, and whether `^` anchors. Returns the bounds of a match and its captures.
fn search(call: &Call<'_>) -> mlua::Result<MultiValue> {
    let (text, pattern) = (call.string(1)?.as_bytes(), call.string(2)?.as_bytes());
    let mut matcher = Matcher::new(&call.context.budget, &text, &pattern, *call.value(4) == Value::Boolean(true));
    let Some(found) = matcher.search((call.number(3)? - 1.0) as usize)? else { return Ok(no_match()) };
    let values = captures(&mut matcher, &found).iter().map(|capture| capture_value(call, &text, capture));
    bounds(&found).chain(values).collect()
}

/// Implements `gsub` with a string as the replacement.
fn substitute(call: &Call<'_>) -> mlua::Result<(mlua::LuaString, i64)> {
    let (text, pattern) = (call.string(1)?.as_bytes(), call.string(2)?.as_bytes());
    let template = call.string(3).map_err(|_| call.bad_argument(3, "string/function/table expected"))?.as_bytes();
    let mut matcher = Matcher::new(&call.context.budget, &text, &pattern, true);
    let limit = call.integer_or(4, i64::MAX)?.min(if matcher.is_anchored { 1 } else { i64::MAX });
    let (mut out, mut count, mut from, mut copied) = (Vec::new(), 0, 0, 0);
    while count < limit
        && let Some(found) = matcher.search(from)?
    {
        out.extend_from_slice(&text[copied..found.start]);
        expand(call, &template, &mut matcher, &found, &mut out)?;
        (count, from, copied) = (count + 1, found.end + usize::from(found.is_empty()), found.end);
    }
    out.extend_from_slice(&text[copied..]);
    Ok((call.lua.create_string(out)?, count))
}

/// Appends the replacement of one match, in which `%0` to `%9` stand for the match and its captures.
fn expand(
    call: &Call<'_>,
    template: &[u8],
    matcher: &mut Matcher<'_>,
    found: &Range<usize>,
    out: &mut Vec<u8>,
) -> mlua::Result<()> {
    let (text, mut bytes) = (matcher.text, template.iter().copied());
    while let Some(byte) = bytes.next() {
        if byte != b'%' {
            out.push(byte);
            continue;
        }
        match bytes.next().unwrap_or(0) {
            b'0' => out.extend_from_slice(&text[found.clone()]),
            digit @ b'1'..=b'9' => match captures(matcher, found).get(usize::from(digit - b'1')) {
                Some(Capture::Text(range)) => out.extend_from_slice(&text[range.clone()]),
                Some(Capture::Position(at)) => out.extend_from_slice((at + 1).to_string().as_bytes()),
                Some(Capture::Open(_)) => return Err(mlua::Error::runtime("unfinished capture")),
                None => return Err(mlua::Error::runtime("invalid capture index")),
            },
            escaped => out.push(escaped),
        }
        call.check(out.len())?;
    }
    call.check(out.len())
}

/// Returns the offset for the third argument, which counts from 1, or from the end if it is negative.
fn start(call: &Call<'_>, text: &[u8]) -> mlua::Result<usize> {
    let position = call.integer_or(3, 1)?;
    let distance = usize::try_from(position.unsigned_abs()).unwrap_or(usize::MAX);
    Ok(if position < 0 { text.len().saturating_sub(distance) } else { distance.saturating_sub(1).min(text.len()) })
}

fn no_match() -> MultiValue {
    MultiValue::from_vec(vec![Value::Nil])
}

fn bounds(found: &Range<usize>) -> impl Iterator<Item = mlua::Result<Value>> + use<> {
    [found.start + 1, found.end].into_iter().map(|position| Ok(Value::Number(position as f64)))
}

/// Returns the captures of a match. A pattern without any captures the whole match.
fn captures<'a>(matcher: &'a mut Matcher<'_>, found: &Range<usize>) -> &'a [Capture] {
    if matcher.captures.is_empty() {
        matcher.captures.push(Capture::Text(found.clone()));
    }
    &matcher.captures
}

fn capture_value(call: &Call<'_>, text: &[u8], capture: &Capture) -> mlua::Result<Value> {
    match capture {
        Capture::Text(range) => call.lua.create_string(&text[range.clone()]).map(Value::String),
        Capture::Position(at) => Ok(Value::Number((at + 1) as f64)),
        Capture::Open(_) => Err(mlua::Error::runtime("unfinished capture")),
    }
}
