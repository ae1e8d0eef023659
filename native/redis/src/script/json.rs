//! The library `cjson`, with Lua CJSON's default settings. Its strings are bytes and need not be UTF-8, and it decodes
//! numbers that JSON lacks, so a strict JSON library does not fit.

use mlua::{Lua, LuaString, Table, Value};

use super::native::{Call, Library, as_number, type_name};

/// Most levels of arrays and objects.
const DEPTH_MAX: usize = 1_000;
/// An array with a higher index than this must be at least half full.
const SPARSE_INDEX_MAX: f64 = 10.0;
/// The functions that configure Redis's `cjson`.
const SETTINGS: &str = "decode_invalid_numbers decode_max_depth encode_invalid_numbers encode_keep_buffer \
    encode_max_depth encode_number_precision encode_sparse_array new";
/// The bytes that have a short escape sequence, with its letter.
const ESCAPES: [(u8, u8); 8] =
    [(b'"', b'"'), (b'\\', b'\\'), (b'/', b'/'), (8, b'b'), (b'\t', b't'), (b'\n', b'n'), (12, b'f'), (b'\r', b'r')];

pub(super) fn install(cjson: &Library<'_>) -> mlua::Result<()> {
    let check_count =
        |call: &Call<'_>| if call.args.len() == 1 { Ok(()) } else { Err(call.bad_argument(1, "expected 1 argument")) };
    cjson.table.raw_set("null", Value::NULL)?;
    cjson.table.raw_set("_NAME", "cjson")?;
    cjson.table.raw_set("_VERSION", "2.1.0")?;
    for name in SETTINGS.split(' ') {
        cjson.add(name, |call| call.unsupported("the settings of cjson are not available"))?;
    }
    cjson.add("encode", move |call| {
        check_count(call)?;
        let mut encoder = Encoder { call, out: Vec::new() };
        encoder.value(call.value(1), 1)?;
        call.lua.create_string(encoder.out)
    })?;
    cjson.add("decode", move |call| {
        check_count(call)?;
        let text = call.string(1)?.as_bytes();
        let mut decoder = Decoder { lua: call.lua, text: &text, at: 0, token_start: 0 };
        let first = decoder.token()?;
        let value = decoder.value(first, 1)?;
        match decoder.token()? {
            Token::End => Ok(value),
            other => Err(decoder.unexpected("the end", &other)),
        }
    })
}

struct Encoder<'a> {
    call: &'a Call<'a>,
    out: Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        match value {
            Value::String(string) => self.string(string)?,
            Value::Integer(_) | Value::Number(_) => self.number(value)?,
            Value::Boolean(truth) => self.out.extend_from_slice(if *truth { b"true" } else { b"false" }),
            Value::Table(_) if depth > DEPTH_MAX => {
                return Err(mlua::Error::runtime(format_args!("Cannot serialise, excessive nesting ({depth})")));
            }
            Value::Table(table) => match self.array_length(table)? {
                0 => self.object(table, depth)?,
                length => self.array(table, length, depth)?,
            },
            _ if value.is_nil() || value.is_null() => self.out.extend_from_slice(b"null"),
            _ => return Err(cannot_serialise(type_name(value), "type not supported")),
        }
        self.call.check(self.out.len())
    }

    fn string(&mut self, string: &LuaString) -> mlua::Result<()> {
        self.out.push(b'"');
        for chunk in string.as_bytes().chunks(4_096) {
            for byte in chunk {
                match ESCAPES.iter().find(|(plain, _)| plain == byte) {
                    Some((_, letter)) => self.out.extend([b'\\', *letter]),
                    None if byte.is_ascii_control() => self.out.extend(format!("\\u{byte:04x}").bytes()),
                    None => self.out.push(*byte),
                }
            }
            self.call.check(self.out.len())?;
        }
        self.out.push(b'"');
        Ok(())
    }

    /// Appends a number with 14 significant digits, which is also Lua's own format.
    fn number(&mut self, number: &Value) -> mlua::Result<()> {
        let text = self.call.lua.coerce_string(number.clone())?;
        let text = text.filter(|_| as_number(number).is_some_and(f64::is_finite));
        self.out
            .extend_from_slice(&text.ok_or_else(|| cannot_serialise("number", "must not be NaN or Inf"))?.as_bytes());
        Ok(())
    }

    /// Returns the highest key of a table if all its keys are positive integers, and otherwise 0.
    fn array_length(&self, table: &Table) -> mlua::Result<usize> {
        let (mut highest, mut count) = (0.0_f64, 0.0);
        for pair in table.pairs::<Value, Value>() {
            self.call.context.budget.check_time()?;
            let Some(index) = as_number(&pair?.0).filter(|key| *key >= 1.0 && key.fract() == 0.0) else { return Ok(0) };
            (highest, count) = (highest.max(index), count + 1.0);
        }
        if highest > SPARSE_INDEX_MAX && highest > 2.0 * count {
            return Err(cannot_serialise("table", "excessively sparse array"));
        }
        Ok(highest as usize)
    }

    fn array(&mut self, table: &Table, length: usize, depth: usize) -> mlua::Result<()> {
        for index in 1..=length {
            self.out.push(if index == 1 { b'[' } else { b',' });
            self.value(&table.raw_get(index)?, depth + 1)?;
        }
        self.out.push(b']');
        Ok(())
    }

    fn object(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        self.out.push(b'{');
        for (index, pair) in table.pairs::<Value, Value>().enumerate() {
            let (key, value) = pair?;
            self.out.extend((index > 0).then_some(b','));
            let name = self.call.lua.coerce_string(key.clone())?;
            self.string(
                &name.ok_or_else(|| cannot_serialise(type_name(&key), "table key must be a number or string"))?,
            )?;
            self.out.push(b':');
            self.value(&value, depth + 1)?;
        }
        self.out.push(b'}');
        Ok(())
    }
}

fn cannot_serialise(kind: &str, reason: &str) -> mlua::Error {
    mlua::Error::runtime(format_args!("Cannot serialise {kind}: {reason}"))
}

enum Token {
    /// One of `{}[]:,`.
    Punctuation(u8),
    Scalar(Value),
    Invalid(&'static str),
    End,
}

struct Decoder<'a> {
    lua: &'a Lua,
    text: &'a [u8],
    at: usize,
    token_start: usize,
}

impl Decoder<'_> {
    /// Decodes the value that starts with `token`. Each allocation in Lua checks the script's time and memory.
    fn value(&mut self, token: Token, depth: usize) -> mlua::Result<Value> {
        let (close, expected) = match token {
            Token::Scalar(value) => return Ok(value),
            Token::Punctuation(b'[') => (b']', "comma or array end"),
            Token::Punctuation(b'{') => (b'}', "comma or object end"),
            other => return Err(self.unexpected("value", &other)),
        };
        if depth > DEPTH_MAX {
            let message = format!("Found too many nested data structures ({depth}) at character {}", self.at);
            return Err(mlua::Error::runtime(message));
        }
        let (table, mut token) = (self.lua.create_table()?, self.token()?);
        if matches!(token, Token::Punctuation(byte) if byte == close) {
            return Ok(Value::Table(table));
        }
        for index in 1_u32.. {
            let (key, first) = if close == b']' { (Value::Number(index.into()), token) } else { self.key(token)? };
            table.raw_set(key, self.value(first, depth + 1)?)?;
            token = match self.token()? {
                Token::Punctuation(b',') => self.token()?,
                Token::Punctuation(byte) if byte == close => break,
                other => return Err(self.unexpected(expected, &other)),
            };
        }
        Ok(Value::Table(table))
    }

    /// Returns the key of an object's member, and the first token of its value.
    fn key(&mut self, token: Token) -> mlua::Result<(Value, Token)> {
        let key = match token {
            Token::Scalar(key @ Value::String(_)) => key,
            other => return Err(self.unexpected("object key string", &other)),
        };
        match self.token()? {
            Token::Punctuation(b':') => Ok((key, self.token()?)),
            other => Err(self.unexpected("colon", &other)),
        }
    }

    fn token(&mut self) -> mlua::Result<Token> {
        self.at += self.text[self.at..].iter().take_while(|byte| b" \t\r\n".contains(byte)).count();
        self.token_start = self.at;
        let rest = &self.text[self.at..];
        let (token, length) = match rest {
            [] | [0, ..] => (Token::End, 0),
            [byte @ (b'{' | b'}' | b'[' | b']' | b':' | b','), ..] => (Token::Punctuation(*byte), 1),
            [b'"', ..] => {
                return Ok(match self.string() {
                    Ok(bytes) => Token::Scalar(Value::String(self.lua.create_string(bytes)?)),
                    Err(reason) => Token::Invalid(reason),
                });
            }
            _ if rest.starts_with(b"true") => (Token::Scalar(Value::Boolean(true)), 4),
            _ if rest.starts_with(b"false") => (Token::Scalar(Value::Boolean(false)), 5),
            _ if rest.starts_with(b"null") => (Token::Scalar(Value::NULL), 4),
            [first, ..] => {
                // Lua's own conversion also accepts hexadecimal numbers, infinity and NaN.
                let length =
                    rest.iter().take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte)).count();
                let number = self.lua.coerce_number(Value::String(self.lua.create_string(&rest[..length])?))?;
                let reason = if matches!(first, b'-' | b'0'..=b'9') { "invalid number" } else { "invalid token" };
                let number = number.filter(|_| *first != b'.');
                (number.map_or(Token::Invalid(reason), |number| Token::Scalar(Value::Number(number))), length)
            }
        };
        self.at += length;
        Ok(token)
    }

    fn string(&mut self) -> Result<Vec<u8>, &'static str> {
        let mut bytes = Vec::new();
        self.at += 1;
        loop {
            let error = match self.text[self.at..] {
                [] | [0, ..] => "unexpected end of string",
                [b'"', ..] => {
                    self.at += 1;
                    return Ok(bytes);
                }
                [b'\\', b'u', ..] => match unicode_escape(&self.text[self.at..]) {
                    Some(character) => {
                        bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
                        self.at += 6 * character.len_utf16();
                        continue;
                    }
                    None => "invalid unicode escape code",
                },
                [b'\\', ..] => match ESCAPES.iter().find(|(_, letter)| self.text.get(self.at + 1) == Some(letter)) {
                    Some((plain, _)) => {
                        bytes.push(*plain);
                        self.at += 2;
                        continue;
                    }
                    None => "invalid escape code",
                },
                [byte, ..] => {
                    bytes.push(byte);
                    self.at += 1;
                    continue;
                }
            };
            self.token_start = self.at;
            return Err(error);
        }
    }

    fn unexpected(&self, expected: &str, token: &Token) -> mlua::Error {
        let found = match token {
            Token::Punctuation(b'{') => "T_OBJ_BEGIN",
            Token::Punctuation(b'}') => "T_OBJ_END",
            Token::Punctuation(b'[') => "T_ARR_BEGIN",
            Token::Punctuation(b']') => "T_ARR_END",
            Token::Punctuation(b':') => "T_COLON",
            Token::Punctuation(_) => "T_COMMA",
            Token::Scalar(Value::String(_)) => "T_STRING",
            Token::Scalar(Value::Number(_)) => "T_NUMBER",
            Token::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Token::Scalar(_) => "T_NULL",
            Token::Invalid(reason) => reason,
            Token::End => "T_END",
        };
        mlua::Error::runtime(format_args!(
            "Expected {expected} but found {found} at character {}",
            self.token_start + 1
        ))
    }
}

/// Decodes the `\uXXXX` that `text` starts with, or two of them if they are a surrogate pair.
fn unicode_escape(text: &[u8]) -> Option<char> {
    let units = text.chunks_exact(6).map_while(|escape| {
        let digits = escape.strip_prefix(b"\\u").filter(|digits| digits.iter().all(u8::is_ascii_hexdigit))?;
        u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
    });
    char::decode_utf16(units).next()?.ok()
}
