//! The table `redis`, through which a script runs commands.

use bytes::Bytes;
use mlua::{Lua, MultiValue, Value};
use quorate_core::transaction::StrongKey;

use super::budget::Limit;
use super::native::{Call, Context, Library, as_number, field, raise};
use super::{resp, source};
use crate::commands;
use crate::database::Database;
use crate::error::Error;
use crate::key::database_number;
use crate::number::format_double;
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

/// The commands that Redis does not allow in scripts.
const NOT_ALLOWED: &str = "acl auth bgrewriteaof bgsave blmove blpop brpop brpoplpush bzpopmax bzpopmin client config \
    debug discard eval eval_ro evalsha evalsha_ro exec failover fcall fcall_ro function hello latency module monitor \
    multi psubscribe psync punsubscribe quit replconf replicaof reset role save script shutdown slaveof ssubscribe \
    subscribe sunsubscribe sync unsubscribe unwatch wait watch";
/// The commands that scripts can call only on Redis.
const UNSUPPORTED: &str = "asking bitfield bitfield_ro bitop blmpop bzmpop cluster command dbsize dump flushall flushdb \
    geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch \
    geosearchstore info keys lastsave lolwut migrate object pfadd pfcount pfdebug pfmerge pfselftest publish pubsub \
    randomkey readonly readwrite restore restore-asking scan slowlog sort sort_ro spublish swapdb xack xadd xautoclaim \
    xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim zdiff zdiffstore zinter \
    zintercard zinterstore zunion zunionstore";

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
    // As in Redis outside a debugging session.
    redis.add("debug", |_| Ok(()))?;
    redis.add("breakpoint", |_| Ok(false))?;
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
    db: &'a mut Database<'b>,
    context: &'a Context,
    is_read_only: bool,
    /// The stored names of `KEYS`, in order.
    declared: Vec<StrongKey>,
    /// The result of `TIME`, which does not advance during a script.
    time_us: Option<u64>,
}

impl<'a, 'b> Commands<'a, 'b> {
    pub(super) fn new(db: &'a mut Database<'b>, context: &'a Context, is_read_only: bool) -> Self {
        Self { declared: std::mem::take(&mut db.declared), db, context, is_read_only, time_us: None }
    }

    /// Implements `redis.call`, which raises an error response, and `redis.pcall`, which returns it.
    pub(super) fn call(&mut self, lua: &Lua, values: MultiValue, raises: bool) -> mlua::Result<Value> {
        let (budget, protocol) = (&self.context.budget, self.context.protocol.get());
        let result = match self.arguments(lua, values)? {
            Some(args) => self.execute(&args),
            None => Err(Error::fixed("ERR Lua redis lib command arguments must be strings or integers")),
        };
        if self.db.budget.is_exhausted() {
            return Err(budget.exceed(Limit::Unsupported("a command was rejected")));
        }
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
        self.db.declare(spec.keys_of(self.db.selected, args))?;
        for key in self.db.declared.iter().filter(|key| self.declared.binary_search(key).is_err()) {
            self.db.discovery.add(key, spec.access == Access::Write).map_err(|error| self.db.budget.reject(error))?;
        }
        self.db.protocol = self.context.protocol.get();
        (spec.run)(self.db, args)
    }

    fn execute_without_keys(&mut self, name: &[u8], args: &[Bytes]) -> Result<Reply, Error> {
        let name = String::from_utf8_lossy(&name[..name.len().min(32)]).to_ascii_lowercase();
        match (name.as_str(), args) {
            ("ping", []) => Ok(Reply::Status("PONG".into())),
            ("ping" | "echo", [message]) => Ok(Reply::Bulk(message.clone())),
            ("time", []) => {
                let time_us = *self.time_us.get_or_insert_with(|| self.db.discovery.next_time_us());
                let parts = [time_us / 1_000_000, time_us % 1_000_000];
                Ok(Reply::Array(parts.map(|part| Reply::text(part.to_string())).into()))
            }
            ("select", [number]) => {
                self.db.selected = database_number(number)?;
                Ok(Reply::OK)
            }
            ("ping", _) => Err(Error::arity("ping")),
            ("echo" | "time" | "select", _) => Err(WRONG_ARITY),
            (name, _) if NOT_ALLOWED.split(' ').any(|known| known == name) => {
                Err(Error::fixed("ERR This Redis command is not allowed from script"))
            }
            (name, _) if UNSUPPORTED.split(' ').any(|known| known == name) => {
                Err(self.db.budget.reject(Error::new(format_args!("the '{name}' command is not supported in scripts"))))
            }
            _ => Err(Error::fixed("ERR Unknown Redis command called from script")),
        }
    }
}
