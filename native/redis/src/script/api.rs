//! The table `redis`, through which a script runs commands.

use bytes::Bytes;
use mlua::{Lua, MultiValue, Value};

use super::native::{Call, Context, Library, as_number, field, raise};
use super::{resp, source};
use crate::commands;
use crate::database::Database;
use crate::error::Error;
use crate::key::strong_key;
use crate::number::{format_double, integer};
use crate::reply::{Protocol, Reply};
use crate::spec::Access;
use crate::version::REDIS_VERSION;

const CONSTANTS: [(&str, u32); 10] = [
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", 3),
    ("REDIS_VERSION_NUM", 0x07_02_00),
];

/// The commands that scripts are most likely to try, but that block or concern a connection, a node or a whole database.
const NOT_ALLOWED: &str = "auth blmove blpop brpop brpoplpush bzpopmax bzpopmin client cluster config dbsize discard eval \
    eval_ro evalsha evalsha_ro exec flushall flushdb function hello info keys multi randomkey scan script unwatch wait watch";

const WRONG_ARITY: Error = Error::fixed("ERR Wrong number of args calling Redis command from script");
const WRONG_ARGUMENTS: &str = "ERR wrong number or type of arguments";

/// Adds everything but `call` and `pcall`, which belong to one script.
pub(super) fn install(redis: &Library<'_>) -> mlua::Result<()> {
    CONSTANTS.into_iter().try_for_each(|(name, value)| redis.table.raw_set(name, value))?;
    redis.table.raw_set("REDIS_VERSION", REDIS_VERSION)?;
    redis.add("error_reply", error_reply)?;
    redis.add("status_reply", |call| match (call.args.len(), call.value(1)) {
        (1, status @ Value::String(_)) => field(call.lua, "ok", status),
        _ => field(call.lua, "err", WRONG_ARGUMENTS),
    })?;
    redis.add("sha1hex", |call| {
        require(call.args.len() == 1, "ERR wrong number of arguments")?;
        let text = call.lua.coerce_string(call.value(1).clone())?;
        Ok(text.map_or_else(|| source::digest(b""), |text| source::digest(&text.as_bytes())))
    })?;
    redis.add("setresp", |call| {
        require(call.args.len() == 1, "ERR redis.setresp() requires one argument.")?;
        let version = call.integer(1).unwrap_or(0);
        require(matches!(version, 2 | 3), "ERR RESP version must be 2 or 3.")?;
        call.context.protocol.set(if version == 2 { Protocol::Resp2 } else { Protocol::Resp3 });
        Ok(())
    })?;
    // The message is dropped: a script may be evaluated several times, and must not fill the node's log.
    redis.add("log", |call| {
        require(call.args.len() >= 2, "ERR redis.log() requires two arguments or more.")?;
        require(call.integer(1).is_ok(), "ERR First argument must be a number (log level).")?;
        require(matches!(call.integer(1)?, 0..=3), "ERR Invalid debug level.")
    })?;
    // The effects of a script are always replicated.
    redis.add("replicate_commands", |_| Ok(true))?;
    redis.add("set_repl", |call| {
        require(call.args.len() == 1, "ERR redis.set_repl() requires one argument.")?;
        let message = "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.";
        require(matches!(call.integer(1).unwrap_or(0), 0..=3), message)
    })
}

fn require(condition: bool, error: &'static str) -> mlua::Result<()> {
    if condition { Ok(()) } else { Err(raise(Error::fixed(error))) }
}

/// Returns an error as a table. A single word is a message without a code.
fn error_reply(call: &Call<'_>) -> mlua::Result<Value> {
    let (1, Value::String(text)) = (call.args.len(), call.value(1)) else {
        return field(call.lua, "err", WRONG_ARGUMENTS);
    };
    let text = text.as_bytes();
    let text = text.strip_prefix(b"-").unwrap_or(&text);
    let code: &[u8] = if text.contains(&b' ') { b"" } else { b"ERR " };
    field(call.lua, "err", call.lua.create_string([code, resp::trim_line_breaks(text)].concat())?)
}

/// Runs the commands of one script.
pub(super) struct Commands<'a, 'b> {
    pub(super) db: &'a mut Database<'b>,
    pub(super) context: &'a Context,
    pub(super) is_read_only: bool,
}

impl Commands<'_, '_> {
    /// Implements `redis.call`, which raises an error response, and `redis.pcall`, which returns it.
    pub(super) fn call(&mut self, lua: &Lua, values: MultiValue, raises: bool) -> mlua::Result<Value> {
        let (budget, protocol) = (&self.context.budget, self.context.protocol.get());
        let result = match self.arguments(lua, values)? {
            Some(args) => self.execute(&args),
            None => Err(Error::fixed("ERR Lua redis lib command arguments must be strings or integers")),
        };
        let reply = match Reply::from(result) {
            Reply::Error(error) if raises => return Err(raise(error)),
            reply => reply,
        };
        let mut encoded = Vec::new();
        reply.encode_within(protocol, &mut encoded, budget.memory_left(lua));
        budget.check(lua, encoded.len())?;
        resp::decode(lua, &mut &encoded[..])
    }

    /// Converts the arguments of a command. Returns `None` if one is neither a string nor a number.
    fn arguments(&self, lua: &Lua, values: MultiValue) -> mlua::Result<Option<Vec<Bytes>>> {
        let length = |value: &Value| value.as_string().map_or(0, |string| string.as_bytes().len());
        self.context.budget.check(lua, values.iter().map(length).fold(0, usize::saturating_add))?;
        let convert = |value| match value {
            Value::String(string) => Some(Bytes::copy_from_slice(&string.as_bytes())),
            Value::Integer(number) if number.unsigned_abs() < 1 << 53 => Some(number.to_string().into()),
            other => as_number(&other).map(|number| format_double(number).into()),
        };
        Ok(values.into_iter().map(convert).collect())
    }

    fn execute(&mut self, args: &[Bytes]) -> Result<Reply, Error> {
        let name = args.first();
        let name = name.ok_or(Error::fixed("ERR Please specify at least one argument for this redis lib call"))?;
        let Some(spec) = commands::find(name) else { return self.execute_without_keys(name, &args[1..]) };
        spec.check_arity(args.len()).map_err(|_| WRONG_ARITY)?;
        if self.is_read_only && spec.access == Access::Write {
            return Err(Error::fixed("ERR Write commands are not allowed from read-only scripts."));
        }
        // Checked first, so that a command on several keys does not stop halfway.
        for (database, key) in spec.keys_of(self.db.selected, args) {
            if self.db.declared.binary_search(&strong_key(database, key)?).is_err() {
                let key = String::from_utf8_lossy(key);
                return Err(Error::new(format_args!(
                    "Script attempted to access the key '{key}', which is not in KEYS"
                )));
            }
        }
        self.db.protocol = self.context.protocol.get();
        (spec.run)(self.db, args)
    }

    fn execute_without_keys(&self, name: &[u8], args: &[Bytes]) -> Result<Reply, Error> {
        let name = String::from_utf8_lossy(&name[..name.len().min(16)]).to_ascii_lowercase();
        match (name.as_str(), args) {
            ("ping", []) => Ok(Reply::Status("PONG".into())),
            ("ping" | "echo", [message]) => Ok(Reply::Bulk(message.clone())),
            ("time", []) => {
                let parts = [self.db.now_ms() / 1_000, self.db.now_ms() % 1_000 * 1_000];
                Ok(Reply::Array(parts.map(|part| Reply::text(part.to_string())).into()))
            }
            ("select", [number]) if integer(number)? == i64::from(self.db.selected) => Ok(Reply::OK),
            ("select", [_]) => Err(Error::fixed("ERR a script cannot change the database: send SELECT before it")),
            ("ping", _) => Err(Error::arity("ping")),
            ("echo" | "time" | "select", _) => Err(WRONG_ARITY),
            (name, _) if NOT_ALLOWED.split(' ').any(|known| known == name) => {
                Err(Error::fixed("ERR This Redis command is not allowed from script"))
            }
            _ => Err(Error::fixed("ERR Unknown Redis command called from script")),
        }
    }
}
