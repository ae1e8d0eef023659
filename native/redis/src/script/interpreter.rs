//! A thread's Lua state, which runs one script at a time. Creating a state costs far more than a small script, so the
//! state and its compiled scripts are reused. The sandbox keeps a script from leaving anything in it.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;

use bytes::Bytes;
use mlua::{Function, HookTriggers, IntoLuaMulti as _, Lua, LuaOptions, MultiValue, StdLib, Table, Value, VmState};

use super::api::{self, Commands};
use super::budget::Limit;
use super::native::{self, Call, Context, Library, SANDBOX};
use super::source::{self, Compiled};
use super::{bit, json, random, resp, strings};
use crate::database::Database;
use crate::error::Error;
use crate::reply::Protocol;

/// The instructions between two checks of the time. They are few, because one can copy or compare megabytes.
const CHECK_INTERVAL: u32 = 32;
/// Most compiled scripts in a state.
const COMPILED_MAX: usize = 256;
/// Most bytes that a state holds between two scripts, with the sources of its compiled scripts.
const IDLE_BYTES_MAX: usize = 4 * 1_024 * 1_024;
/// Most bytes of an error message that a script raises.
const MESSAGE_BYTES_MAX: usize = 64 * 1_024;

thread_local! {
    static IDLE: Cell<Option<Interpreter>> = const { Cell::new(None) };
}

/// A script with its arguments.
pub(super) struct Invocation<'a> {
    pub(super) source: &'a Bytes,
    pub(super) keys: &'a [Bytes],
    pub(super) arguments: &'a [Bytes],
    pub(super) is_read_only: bool,
}

/// The reason why a script has no result.
pub(super) enum Failure {
    /// It does not compile, or has raised an error.
    Raised(Error),
    /// It was stopped for this reason, and its writes must be discarded.
    Aborted(String),
}

/// Runs a script, and returns its encoded response. Changes `db.protocol`.
pub(super) fn run(db: &mut Database<'_>, invocation: &Invocation<'_>) -> Result<Vec<u8>, Failure> {
    let failed = |error: mlua::Error| Failure::Aborted(format!("the script's interpreter failed: {error}"));
    let mut interpreter = IDLE.take().map_or_else(Interpreter::new, Ok).map_err(failed)?;
    interpreter.context.budget.start(&interpreter.lua, &mut db.scripts_started);
    let result = interpreter.run(db, invocation);
    match (interpreter.context.budget.finish(&interpreter.lua), result) {
        (Some(limit), _) => Err(Failure::Aborted(limit.to_string())),
        (None, Err(mlua::Error::MemoryError(_))) => Err(Failure::Aborted(Limit::Memory.to_string())),
        (None, Err(error)) => Err(failed(error)),
        (None, Ok(result)) => {
            IDLE.set(interpreter.is_reusable().then_some(interpreter));
            result.map_err(Failure::Raised)
        }
    }
}

struct Interpreter {
    /// The global variables, and the table `redis`. Scripts see only read-only views of them.
    globals: Table,
    redis: Table,
    /// Lua's own `xpcall`, and the handler that records the position of an error.
    xpcall: Function,
    on_error: Function,
    /// Set once a script has changed the environment of a function, which may outlive it.
    is_modified: Rc<Cell<bool>>,
    compiled: HashMap<Bytes, Compiled>,
    source_bytes: usize,
    context: Rc<Context>,
    lua: Lua,
}

impl Interpreter {
    fn new() -> mlua::Result<Self> {
        let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH, LuaOptions::new())?;
        let (context, is_modified) = (Rc::<Context>::default(), Rc::<Cell<bool>>::default());
        let library = |name: &str| -> mlua::Result<Library<'_>> {
            let table = lua.globals().raw_get::<Option<Table>>(name)?.map_or_else(|| lua.create_table(), Ok)?;
            lua.globals().raw_set(name, &table)?;
            Ok(Library { lua: &lua, context: &context, table })
        };
        let (redis, internal) =
            (library("redis")?, Library { lua: &lua, context: &context, table: lua.create_table()? });
        api::install(&redis)?;
        json::install(&library("cjson")?)?;
        bit::install(&library("bit")?)?;
        random::install(&library("math")?)?;
        strings::install(&library("string")?, &internal)?;
        install_internal(&internal, is_modified.clone())?;
        let (redis, internal) = (redis.table, internal.table);
        let (xpcall, on_error) = (lua.globals().raw_get("xpcall")?, internal.raw_get("on_error")?);
        let globals = lua.load(include_str!("sandbox.lua")).set_name(SANDBOX).call(internal)?;
        // Coroutines inherit this hook, but each has its own instruction count. Checking at calls covers them, and also the
        // loops of C functions that call other C functions.
        let (triggers, hooked) = (HookTriggers::ON_CALLS.every_nth_instruction(CHECK_INTERVAL), context.clone());
        lua.set_global_hook(triggers, move |_, _| hooked.budget.check_time().map(|()| VmState::Continue))?;
        let compiled = HashMap::new();
        Ok(Self { globals, redis, xpcall, on_error, is_modified, compiled, source_bytes: 0, context, lua })
    }

    fn run(&mut self, db: &mut Database<'_>, invocation: &Invocation<'_>) -> mlua::Result<Result<Vec<u8>, Error>> {
        self.context.budget.check_time()?;
        let Compiled { function, is_read_only } = match self.compile(invocation.source) {
            Ok(compiled) => compiled,
            Err(error) => return Ok(Err(error)),
        };
        let (lua, context, client_protocol) = (&self.lua, &*self.context, db.protocol);
        context.protocol.set(Protocol::Resp2);
        context.random.set(db.random_below(usize::MAX) as u64);
        context.error_position.set(None);
        context.budget.limit_memory(lua)?;
        for (name, strings) in [("KEYS", invocation.keys), ("ARGV", invocation.arguments)] {
            let table = lua.create_table_with_capacity(strings.len(), 0)?;
            for (index, string) in strings.iter().enumerate() {
                table.raw_seti(index + 1, lua.create_string(string)?)?;
            }
            self.globals.raw_set(name, table)?;
        }
        let commands = &RefCell::new(Commands::new(db, context, is_read_only || invocation.is_read_only));
        let (is_ok, value): (bool, Value) = lua.scope(|scope| {
            for (name, raises) in [("call", true), ("pcall", false)] {
                let call = move |lua: &Lua, args| commands.borrow_mut().call(lua, args, raises);
                self.redis.raw_set(name, scope.create_function(call)?)?;
            }
            self.xpcall.call((function, &self.on_error))
        })?;
        if is_ok {
            return resp::encode(lua, context, client_protocol, &value).map(Ok);
        }
        self.error_response(value, invocation.source).map(Err)
    }

    fn compile(&mut self, source: &Bytes) -> Result<Compiled, Error> {
        if let Some(compiled) = self.compiled.get(source) {
            return Ok(compiled.clone());
        }
        if self.compiled.len() == COMPILED_MAX {
            self.compiled.clear();
            self.source_bytes = 0;
        }
        let compiled = source::compile(&self.lua, source)?;
        self.compiled.insert(Bytes::copy_from_slice(source), compiled.clone());
        self.source_bytes += source.len();
        Ok(compiled)
    }

    /// Returns the response to an error that the script has not caught.
    fn error_response(&self, raised: Value, source: &[u8]) -> mlua::Result<Error> {
        let (code, message) = match native::recover(&self.lua, &self.context.budget, raised)? {
            Value::Table(table) => match self.lua.coerce_string(table.raw_get("err")?)? {
                Some(message) => ("", message),
                None => ("ERR ", self.lua.create_string("unknown error")?),
            },
            other => match self.lua.coerce_string(other.clone())? {
                Some(message) => ("ERR ", message),
                None => ("ERR ", self.lua.create_string(other.to_string()?)?),
            },
        };
        let message = message.as_bytes();
        let message = String::from_utf8_lossy(&message[..message.len().min(MESSAGE_BYTES_MAX)]);
        let position = self.context.error_position.take();
        let position = position.map(|(chunk, line)| format!(" script: {}, on {chunk}:{line}.", source::digest(source)));
        Ok(Error(format!("{code}{message}{}", position.unwrap_or_default()).into()))
    }

    /// Returns whether the state can run further scripts. Collects its garbage if it is large.
    fn is_reusable(&self) -> bool {
        let bytes = || self.lua.used_memory() + self.source_bytes;
        !self.is_modified.get()
            && (bytes() <= IDLE_BYTES_MAX || self.lua.gc_collect().is_ok() && bytes() <= IDLE_BYTES_MAX / 2)
    }
}

/// Adds the functions that only `sandbox.lua` and the interpreter use.
fn install_internal(internal: &Library<'_>, is_modified: Rc<Cell<bool>>) -> mlua::Result<()> {
    internal.add("recover", |call| native::recover(call.lua, &call.context.budget, call.value(1).clone()))?;
    internal.add("mark_modified", move |_| {
        is_modified.set(true);
        Ok(())
    })?;
    internal.add("is_aborted", |call| Ok(call.context.budget.is_exceeded()))?;
    internal.add("lacks_library", |call| {
        call.unsupported("the libraries cmsgpack and struct are not available: use cjson or the string functions")
    })?;
    internal.add("on_error", |call| {
        call.context.error_position.set(native::position(call.lua, true));
        Ok(call.value(1).clone())
    })?;
    internal.add("loadstring", load_string)
}

fn load_string(call: &Call<'_>) -> mlua::Result<MultiValue> {
    let code = call.string(1)?;
    if source::check_size(&code.as_bytes()).is_err() {
        call.unsupported("the code of loadstring is too large")?;
    }
    let name = if call.value(2).is_nil() { code.clone() } else { call.string(2)? };
    let name: Vec<u8> = name.as_bytes().iter().copied().take_while(|byte| *byte != 0).take(80).collect();
    let loaded = source::load(call.lua, &code.as_bytes(), &String::from_utf8_lossy(&name));
    match loaded {
        Ok(function) => function.into_lua_multi(call.lua),
        Err(message) => {
            let message = Value::String(call.lua.create_string(message)?);
            (Value::Nil, native::recover(call.lua, &call.context.budget, message)?).into_lua_multi(call.lua)
        }
    }
}
