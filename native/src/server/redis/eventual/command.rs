//! One command on eventual keys: what it must read, its evaluation, and the requests for its writes.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::config::{Strategies, Strategy};
use quorate_core::id::Key;
use quorate_core::limits::TTL_S_MAX;
use quorate_core::shard::{Request, Success};
use quorate_core::time::WallTime;
use quorate_core::transaction::{Execution, Item, Snapshot, StrongKey, Write};
use quorate_redis::key::{self, stored_name};
use quorate_redis::{Access, Batch, Command, Error, Eventual, Protocol, Spec, Step, table};

use crate::epoch;

const SET_GET: Error = Error::fixed(
    "ERR SET with GET is not available on the eventual port, where two clients could get the same old value: use \
     --redis-port",
);

/// How a command uses its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// It only reads them.
    Read,
    /// It replaces them, whatever they hold.
    Overwrite,
    /// It reads them for its response, and deletes the versions that it read.
    Delete,
    /// Its write depends on its read, so it can lose a concurrent write. It needs the strategy `lww`.
    ReadModifyWrite,
}

/// A command that the eventual port supports.
pub(super) struct KeyCommand {
    command: Command,
    name: &'static str,
    pub(super) kind: Kind,
    /// Its keys, each once.
    pub(super) keys: Vec<Key>,
}

impl KeyCommand {
    pub(super) fn new(command: Command) -> Result<Self, Error> {
        let spec = command.args.first().and_then(|name| table::find(name)).ok_or(Error::SYNTAX)?;
        let keys = spec.keys_of(command.database, &command.args);
        let keys = keys.map(|(database, key)| Key::new(&stored_name(database, key)).map_err(|_| key::too_long()));
        let mut keys: Vec<Key> = keys.collect::<Result<_, _>>()?;
        keys.sort_unstable();
        keys.dedup();
        Ok(Self { name: spec.name, kind: kind(spec, &command.args)?, command, keys })
    }

    /// Returns the keys that must be read before it runs.
    pub(super) fn read_keys(&self) -> &[Key] {
        if self.kind == Kind::Overwrite { &[] } else { &self.keys }
    }

    /// Refuses a read-modify-write unless the operator has accepted lost writes for its keys.
    pub(super) fn check_strategy(&self, strategies: &Strategies) -> Result<(), Error> {
        let keeps_siblings = |key: &&Key| self.kind == Kind::ReadModifyWrite && strategies.of(key) != Strategy::Lww;
        let Some(key) = self.keys.iter().find(keeps_siblings) else { return Ok(()) };
        // The longest prefix applies, so a longer one than the database's must be changed itself.
        let database = stored_name(self.command.database, b"");
        let prefixes = strategies.iter().map(|(prefix, _)| prefix).filter(|prefix| key.as_str().starts_with(prefix));
        let prefix = prefixes.chain([database.as_str()]).max_by_key(|prefix| prefix.len()).unwrap_or_default();
        let name = if self.name == "set" { "SET with NX, XX or KEEPTTL".into() } else { self.name.to_uppercase() };
        Err(Error::new(format_args!(
            "{name} is not atomic on the eventual port, and can lose a concurrent write: use --redis-port, or accept lost \
             writes with `quorate layout apply --strategy {prefix}=lww`"
        )))
    }

    /// Runs the command on the results of reading [`Self::read_keys`]. Returns its response, which holds once the
    /// returned writes have succeeded.
    pub(super) fn run(
        &self,
        reads: &[Success],
        protocol: Protocol,
        string_bytes_max: usize,
    ) -> Result<(Bytes, Vec<Request>), Error> {
        let now_ms = epoch::now_ms();
        let item = |(key, read): (&Key, &Success)| Some((strong_key(key)?, newest(read, now_ms)?));
        let items = self.keys.iter().zip(reads).filter_map(item).collect();
        let snapshot = Snapshot { clock_ms: now_ms, wall: WallTime(now_ms), items, has_watched_change: false };
        let batch = Batch { protocol, string_bytes_max, seed: 0, steps: vec![Step::Command(self.command.clone())] };
        let Execution { writes, reply } = batch.run(&snapshot);
        if self.kind == Kind::Read || reply.starts_with(b"-") {
            return Ok((reply, Vec::new()));
        }
        // The last write of a key decides.
        let mut writes: BTreeMap<StrongKey, Write> = writes.into_iter().collect();
        let mut requests = Vec::new();
        for (index, key) in self.keys.iter().enumerate() {
            let name = strong_key(key).ok_or_else(key::too_long)?;
            let item = match (writes.remove(&name), snapshot.items.get(&name)) {
                (Some(Write::Put(item)), _) => Some(item),
                (Some(Write::Expire(deadline_ms)), Some(item)) => Some(Item { deadline_ms, ..item.clone() }),
                (None, _) if self.kind == Kind::ReadModifyWrite => continue,
                // A key that looks absent is deleted too: under `lww`, that overrides a write which the read missed.
                _ => None,
            };
            requests.push(request(key, item, reads.get(index), now_ms)?);
        }
        Ok((reply, requests))
    }
}

fn kind(spec: &Spec, args: &[Bytes]) -> Result<Kind, Error> {
    let has_option = |name: &str| args.iter().skip(3).any(|option| option.eq_ignore_ascii_case(name.as_bytes()));
    Ok(match (spec.name, spec.access, spec.eventual) {
        ("set", ..) if has_option("get") => return Err(SET_GET),
        ("set", ..) if !["nx", "xx", "keepttl"].into_iter().any(has_option) => Kind::Overwrite,
        ("getex", ..) if args.len() == 2 => Kind::Read,
        ("del" | "unlink", ..) => Kind::Delete,
        (_, Access::Read, _) => Kind::Read,
        (_, Access::Write, Eventual::Yes) => Kind::Overwrite,
        (_, Access::Write, _) => Kind::ReadModifyWrite,
    })
}

/// Returns the name of a key in a snapshot.
fn strong_key(key: &Key) -> Option<StrongKey> {
    StrongKey::new(key.as_str().to_owned()).ok()
}

/// Returns the newest sibling.
fn newest(read: &Success, now_ms: u64) -> Option<Item> {
    read.set.values().into_iter().find_map(|(_, version)| {
        let item = Item { value: version.value.value()?.clone(), deadline_ms: version.value.deadline().map(|at| at.0) };
        item.deadline_ms.is_none_or(|at| at > now_ms).then_some(item)
    })
}

/// Returns the request that writes a key, or deletes it. It replaces the versions of `read`, if there was one.
fn request(key: &Key, item: Option<Item>, read: Option<&Success>, now_ms: u64) -> Result<Request, Error> {
    let ttl_ms = item.as_ref().and_then(|item| item.deadline_ms).map(|at| at.saturating_sub(now_ms).max(1));
    if ttl_ms > Some(TTL_S_MAX * 1_000) {
        return Err(Error::new(format_args!("invalid expire time: a TTL may have at most {TTL_S_MAX} seconds")));
    }
    let write = Request::write(key.clone(), item.map(|item| item.value), read.map(|read| read.context.clone()));
    Ok(Request { ttl_ms, ..write })
}

#[cfg(test)]
mod tests {
    use quorate_core::event::OperationKind::{Delete, Put};

    use super::*;

    fn command(text: &'static str) -> Result<KeyCommand, Error> {
        KeyCommand::new(Command { database: 0, args: text.split(' ').map(Bytes::from).collect() })
    }

    #[test]
    fn only_commands_that_ignore_the_old_value_skip_the_read() {
        for (text, kind) in [
            ("GET k", Some(Kind::Read)),
            ("GETEX k", Some(Kind::Read)),
            ("GETEX k PERSIST", Some(Kind::ReadModifyWrite)),
            ("SET nx get EX 5", Some(Kind::Overwrite)),
            ("SET k v EX 5 nx", Some(Kind::ReadModifyWrite)),
            ("SET k v KEEPTTL", Some(Kind::ReadModifyWrite)),
            ("SET k v GET", None),
            ("EXPIRE k 5", Some(Kind::ReadModifyWrite)),
            ("UNLINK k", Some(Kind::Delete)),
        ] {
            assert_eq!(command(text).ok().map(|command| command.kind), kind, "{text}");
        }
        let specs = table::groups().flat_map(|(_, specs)| specs).filter(|spec| spec.eventual != Eventual::No);
        let mut blind: Vec<_> =
            specs.filter(|spec| kind(spec, &[]) == Ok(Kind::Overwrite)).map(|spec| spec.name).collect();
        blind.sort_unstable();
        assert_eq!(blind, ["mset", "psetex", "set", "setex"]);
    }

    #[test]
    fn an_overwrite_becomes_one_request_for_each_key() {
        for (text, expected) in [
            ("SET k v PX 1500", vec![(Put, Some(1_500))]),
            ("SET k v EXAT 1", vec![(Delete, None)]),
            ("SET k v EX 0", vec![]),
            ("MSET a 1 b 2 a 3", vec![(Put, None); 2]),
        ] {
            let (_, requests) = command(text).and_then(|command| command.run(&[], Protocol::Resp2, 9)).expect(text);
            assert_eq!(requests.iter().map(|one| (one.kind(), one.ttl_ms)).collect::<Vec<_>>(), expected, "{text}");
        }
    }

    #[test]
    fn the_refusal_names_the_prefix_that_decides() {
        let lww = |prefix: &str| (prefix.to_owned(), Strategy::Lww);
        for (entries, expected) in [
            (vec![], Some("redis/0/=lww")),
            (vec![lww("redis/")], None),
            (vec![lww("redis/"), ("redis/0/lock:".into(), Strategy::Siblings)], Some("redis/0/lock:=lww")),
        ] {
            let strategies = Strategies::new(entries).expect("valid strategies");
            let error = command("SETNX lock:1 v").expect("a valid command").check_strategy(&strategies).err();
            let named = error.as_ref().and_then(|error| error.0.rsplit(' ').next()?.strip_suffix('`'));
            assert_eq!(named, expected);
        }
    }
}
