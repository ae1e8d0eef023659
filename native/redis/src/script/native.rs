//! What the Lua functions that are written in Rust share: their arguments, their errors, and the running script's state.
//! None of them calls back into Lua.

use std::cell::Cell;
use std::fmt;
use std::rc::Rc;

use mlua::{IntoLuaMulti, Lua, LuaString, MultiValue, Table, Value};

use super::budget::{Budget, Limit};
use crate::error::Error;
use crate::reply::Protocol;

/// The chunk name of `sandbox.lua`.
pub(super) const SANDBOX: &str = "=sandbox";
/// The message of Lua's error for a failed allocation.
const OUT_OF_MEMORY: &str = "not enough memory";
/// The stack frames that are searched for the position of an error.
const FRAMES_MAX: usize = 16;

/// The state of the running script. It is reset for each one.
#[derive(Default)]
pub(super) struct Context {
    pub(super) budget: Budget,
    /// The protocol in which `redis.call` responds.
    pub(super) protocol: Cell<Protocol>,
    /// The state of `math.random`.
    pub(super) random: Cell<u64>,
    /// The chunk name and line at which an uncaught error was raised.
    pub(super) error_position: Cell<Option<(String, usize)>>,
}

/// A call of a native function. Arguments are numbered from 1, as in Lua's error messages.
pub(super) struct Call<'a> {
    pub(super) lua: &'a Lua,
    pub(super) context: &'a Context,
    name: &'static str,
    pub(super) args: MultiValue,
}

impl Call<'_> {
    pub(super) fn value(&self, position: usize) -> &Value {
        self.args.get(position - 1).unwrap_or(&Value::Nil)
    }

    pub(super) fn string(&self, position: usize) -> mlua::Result<LuaString> {
        self.lua.coerce_string(self.value(position).clone())?.ok_or_else(|| self.wrong_type(position, "string"))
    }

    pub(super) fn number(&self, position: usize) -> mlua::Result<f64> {
        self.lua.coerce_number(self.value(position).clone())?.ok_or_else(|| self.wrong_type(position, "number"))
    }

    pub(super) fn integer(&self, position: usize) -> mlua::Result<i64> {
        Ok(self.number(position)? as i64)
    }

    pub(super) fn integer_or(&self, position: usize, default: i64) -> mlua::Result<i64> {
        if self.value(position).is_nil() { Ok(default) } else { self.integer(position) }
    }

    /// Checks the time, and that a buffer of this size fits into the script's memory.
    pub(super) fn check(&self, buffer_bytes: usize) -> mlua::Result<()> {
        self.context.budget.check(self.lua, buffer_bytes)
    }

    /// Aborts the script, because it needs something that only Redis has.
    pub(super) fn unsupported(&self, reason: &'static str) -> mlua::Result<()> {
        Err(self.context.budget.exceed(Limit::Unsupported(reason)))
    }

    pub(super) fn bad_argument(&self, position: usize, reason: impl fmt::Display) -> mlua::Error {
        mlua::Error::runtime(format_args!("bad argument #{position} to '{}' ({reason})", self.name))
    }

    fn wrong_type(&self, position: usize, expected: &str) -> mlua::Error {
        let found = self.args.get(position - 1).map_or("no value", type_name);
        self.bad_argument(position, format_args!("{expected} expected, got {found}"))
    }
}

/// A table of native functions.
pub(super) struct Library<'a> {
    pub(super) lua: &'a Lua,
    pub(super) context: &'a Rc<Context>,
    pub(super) table: Table,
}

impl Library<'_> {
    /// Adds a function. Its error messages get the caller's position, like those of Lua's own functions.
    pub(super) fn add<R: IntoLuaMulti>(
        &self,
        name: &'static str,
        function: impl Fn(&Call<'_>) -> mlua::Result<R> + 'static,
    ) -> mlua::Result<()> {
        let context = self.context.clone();
        let with_position = move |lua: &Lua, args| match function(&Call { lua, context: &context, name, args }) {
            Err(mlua::Error::RuntimeError(message)) => Err(mlua::Error::RuntimeError(match position(lua, false) {
                Some((chunk, line)) => format!("{}:{line}: {message}", chunk.trim_start_matches(['@', '='])),
                None => message,
            })),
            result => result,
        };
        self.table.raw_set(name, self.lua.create_function(with_position)?)
    }
}

/// Returns the chunk name and line of the caller, past the sandbox's wrappers. If the caller is not written in Lua, it
/// has no position, unless `skips_native` continues the search.
pub(super) fn position(lua: &Lua, skips_native: bool) -> Option<(String, usize)> {
    for level in 1..FRAMES_MAX {
        let (chunk, line) = lua.inspect_stack(level, |frame| {
            (format!("{:.60}", frame.source().source.unwrap_or_default()), frame.current_line())
        })?;
        match line {
            _ if chunk == SANDBOX => {}
            Some(line) => return Some((chunk, line)),
            None if skips_native => {}
            None => break,
        }
    }
    None
}

/// Returns the name of a value's type, as Lua's `type` does.
pub(super) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) | Value::Error(_) => "userdata",
        other => other.type_name(),
    }
}

/// Returns a number. Lua 5.1 has only doubles, but `mlua` reports those without a fraction as integers.
pub(super) const fn as_number(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(number) => Some(*number as f64),
        Value::Number(number) => Some(*number),
        _ => None,
    }
}

/// An error response on its way through Lua. A script sees it as the table `{err = text}`.
#[derive(Debug)]
struct Response(Error);

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.0)
    }
}

impl std::error::Error for Response {}

/// Returns the Lua error that raises an error response.
pub(super) fn raise(error: Error) -> mlua::Error {
    mlua::Error::external(Response(error))
}

/// Returns the table `{name = value}`.
pub(super) fn field(lua: &Lua, name: &str, value: impl mlua::IntoLua) -> mlua::Result<Value> {
    lua.create_table_from([(name, value)]).map(Value::Table)
}

/// Returns the value that a script gets for an error that it has caught: `mlua` raises the errors of native functions as
/// opaque objects. A failed allocation cannot be caught, and aborts the script.
pub(super) fn recover(lua: &Lua, budget: &Budget, caught: Value) -> mlua::Result<Value> {
    let mut error = match &caught {
        Value::Error(error) => &**error,
        Value::String(message) if *message == OUT_OF_MEMORY => return Err(budget.exceed(Limit::Memory)),
        _ => return Ok(caught),
    };
    while let mlua::Error::CallbackError { cause, .. } = error {
        error = cause;
    }
    match (error, error.downcast_ref::<Response>()) {
        (_, Some(response)) => field(lua, "err", response.to_string()),
        (mlua::Error::MemoryError(_), _) => Err(budget.exceed(Limit::Memory)),
        (mlua::Error::RuntimeError(message), _) => lua.create_string(message).map(Value::String),
        (other, _) => lua.create_string(other.to_string()).map(Value::String),
    }
}
