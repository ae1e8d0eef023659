//! One command on eventual keys: what it must read, the input of its evaluation, and the requests for its writes.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};

use quorate_core::change::{Change, Edit, Expiry};
use quorate_core::config::{Strategies, Strategy};
use quorate_core::id::Key;
use quorate_core::shard::Request;
use quorate_core::time::WallTime;
use quorate_core::transaction::{Execution, Snapshot, StrongKey, Write};
use quorate_redis::key::{self, stored_name};
use quorate_redis::object::type_name;
use quorate_redis::{Batch, Command, Error, Protocol, Spec, Step, table};

use super::kind::{self, Kind};
use super::reads::Reads;
use super::requests::{self, Response};
use crate::commuting::Commuting;
use crate::epoch;
use crate::memory::OPERATION_BYTES;
use crate::redis::limits::{EVENTUAL_REQUESTS_MAX, INLINE_WORK_MAX};
use crate::redis::protocol::parser::memory_of;

/// A command that the eventual port supports.
pub(super) struct KeyCommand {
    pub(super) command: Command,
    spec: &'static Spec,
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
        Ok(Self { spec, kind: Kind::of(spec, &command.args, epoch::corrected_ms())?, command, keys })
    }

    /// Returns the memory that its execution takes, without the values that it reads. Its arguments are copied into
    /// requests, rows and messages.
    pub(super) fn memory(&self) -> usize {
        self.keys.len().min(EVENTUAL_REQUESTS_MAX) * OPERATION_BYTES + 2 * memory_of(&self.command.args)
    }

    /// Returns what it does to each of its keys, as far as other commands can share a wave with that.
    pub(super) fn commuting(&self) -> Commuting {
        match self.kind {
            Kind::Read => Commuting::reads(),
            Kind::Change if let Ok((_, request)) = self.change(epoch::corrected_ms()) => Commuting::of(&request),
            _ => Commuting::default(),
        }
    }

    fn changes_ttl(&self) -> bool {
        self.kind != Kind::Read && (kind::is_expire(self.spec) || matches!(self.spec.name, "persist" | "getex"))
    }

    /// Returns the keys that must be read before it runs.
    pub(super) fn read_keys(&self) -> &[Key] {
        if matches!(self.kind, Kind::Overwrite | Kind::Change) { &[] } else { &self.keys }
    }

    /// Refuses a read-modify-write unless the operator has accepted lost writes for its keys.
    pub(super) fn check_strategy(&self, strategies: &Strategies) -> Result<(), Error> {
        let keeps_siblings = |key: &&Key| self.kind == Kind::ReadModifyWrite && strategies.of(key) != Strategy::Lww;
        let Some(key) = self.keys.iter().find(keeps_siblings) else { return Ok(()) };
        // The longest prefix applies, so a longer one than the database's must be changed itself.
        let database = stored_name(self.command.database, b"");
        let prefixes = strategies.iter().map(|(prefix, _)| prefix).filter(|prefix| key.as_str().starts_with(prefix));
        let prefix = prefixes.chain([database.as_str()]).max_by_key(|prefix| prefix.len()).unwrap_or_default();
        let name = self.spec.name.to_uppercase();
        let subject = match self.spec.name {
            "set" => "SET with NX, XX or KEEPTTL".into(),
            _ if kind::is_expire(self.spec) && self.command.args.len() > 3 => format!("{name} with NX, XX, GT or LT"),
            _ => name,
        };
        Err(Error::new(format_args!(
            "{subject} is not atomic on the eventual port, and can lose a concurrent write: use --redis-port, or accept lost \
             writes with `quorate layout apply --strategy {prefix}=lww`"
        )))
    }

    /// Translates the command into a change of its key.
    pub(super) fn change(&self, now_ms: u64) -> Result<(Response, Request), Error> {
        let (Some(translate), [key]) = (self.spec.change, &self.keys[..]) else { return Err(Error::SYNTAX) };
        let change = translate(&self.command.args, now_ms.cast_signed())?;
        let response = match change.edit {
            Edit::Add(_) => Response::Counter,
            _ if self.spec.name == "hmset" => Response::Encoded("+OK\r\n".into()),
            _ => Response::Count,
        };
        Ok((response, requests::change(key, change, now_ms)?))
    }

    pub(super) fn batch(&self, protocol: Protocol, string_bytes_max: usize) -> Batch {
        let (seed, steps) = (RandomState::new().hash_one(0), vec![Step::Command(self.command.clone())]);
        Batch { protocol, string_bytes_max, seed, steps }
    }

    /// Returns the state of its keys, from the results of reading [`Self::read_keys`].
    pub(super) fn snapshot(&self, reads: &Reads, now_ms: u64) -> Snapshot {
        let item = |key| reads.item(key, now_ms).and_then(|item| Some((strong_key(key)?, item)));
        let items = self.read_keys().iter().filter_map(item).collect();
        Snapshot { clock_ms: now_ms, wall: WallTime(now_ms), items, ..Snapshot::default() }
    }

    /// Returns true if it reads too many keys, or too large collections, to evaluate it on the event loop.
    pub(super) fn is_slow(&self, snapshot: &Snapshot) -> bool {
        let collections = snapshot.items.values().filter(|item| type_name(&item.value.content_type) != "string");
        let bytes: usize = collections.map(|item| item.value.bytes.len()).sum();
        let has_large_collections = bytes.saturating_mul(memory_of(&self.command.args)) > INLINE_WORK_MAX;
        let has_many_arguments = self.command.args.len() > 2 * EVENTUAL_REQUESTS_MAX;
        self.kind == Kind::Read && (has_large_collections || has_many_arguments)
    }

    /// Evaluates the command. A TTL that it sets is written even if the key seems to have it already, because it must win
    /// over a TTL change that the read has missed.
    pub(super) fn evaluate(&self, batch: &Batch, snapshot: &Snapshot) -> Execution {
        let Execution { mut writes, reply } = batch.run(snapshot);
        if writes.is_empty() && self.changes_ttl() && reply != ":0\r\n" {
            writes.extend(snapshot.items.iter().map(|(key, item)| (key.clone(), Write::Expire(item.deadline_ms))));
        }
        Execution { writes, reply }
    }

    /// Returns the requests for the writes of its evaluation on `snapshot`.
    pub(super) fn requests(
        &self,
        writes: Vec<(StrongKey, Write)>,
        snapshot: &Snapshot,
        reads: &Reads,
    ) -> Result<Vec<Request>, Error> {
        if self.kind == Kind::Read {
            return Ok(Vec::new());
        }
        // The last write of a key decides.
        let mut writes: BTreeMap<StrongKey, Write> = writes.into_iter().collect();
        let (mut requests, now_ms) = (Vec::new(), snapshot.clock_ms);
        for key in &self.keys {
            let name = strong_key(key).ok_or_else(key::too_long)?;
            let write = |item| requests::write(key, item, reads.context(key), now_ms);
            requests.push(match (writes.remove(&name), snapshot.items.get(&name)) {
                // `HSETNX` has checked its condition, and must write only its own field.
                (Some(Write::Put(_)), _) if self.spec.change.is_some() => self.change(now_ms)?.1,
                (Some(Write::Put(item)), _) => write(Some(item))?,
                (Some(Write::Expire(deadline_ms)), _) => {
                    let expiry = deadline_ms.map_or(Expiry::Never, |at| Expiry::At(WallTime(at)));
                    requests::change(key, Change { expiry, ..Change::default() }, now_ms)?
                }
                (None, _) if matches!(self.kind, Kind::Expire | Kind::ReadModifyWrite) => continue,
                // A key that looks absent is deleted too: under `lww`, that overrides a write which the read missed.
                (Some(Write::Delete) | None, _) => write(None)?,
            });
        }
        Ok(requests)
    }
}

/// Returns the name of a key in a snapshot.
fn strong_key(key: &Key) -> Option<StrongKey> {
    StrongKey::new(key.as_str().to_owned()).ok()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorate_core::event::OperationKind::{Delete, Put};
    use quorate_core::transaction::Item;
    use quorate_core::value::Value;

    use super::*;

    fn command(text: &'static str) -> Result<KeyCommand, Error> {
        KeyCommand::new(Command { database: 0, args: text.split(' ').map(Bytes::from).collect() })
    }

    /// Returns the requests of a command whose keys hold `value`.
    fn requests(command: &KeyCommand, value: Option<Value>) -> Vec<Request> {
        let mut snapshot = command.snapshot(&Reads::default(), epoch::corrected_ms());
        let item = value.map(|value| Item { value, deadline_ms: None });
        snapshot.items.extend(strong_key(&command.keys[0]).zip(item));
        let writes = command.evaluate(&command.batch(Protocol::Resp2, 9), &snapshot).writes;
        command.requests(writes, &snapshot, &Reads::default()).expect("valid requests")
    }

    #[test]
    fn a_ttl_is_written_even_if_the_key_has_it_already() {
        for (text, deadline_ms, expected) in [
            ("GETEX k PERSIST", None, 1),
            ("GETEX k PX 5", Some(5), 1),
            ("PEXPIRE k 5 XX", Some(5), 1),
            ("PEXPIRE k 5 GT", Some(5), 0),
            ("GETEX k", Some(5), 0),
        ] {
            let command = command(text).expect(text);
            let mut snapshot = command.snapshot(&Reads::default(), 0);
            snapshot
                .items
                .extend(strong_key(&command.keys[0]).zip(Some(Item { value: Value::json("1"), deadline_ms })));
            let writes = command.evaluate(&command.batch(Protocol::Resp2, 9), &snapshot).writes;
            let requests = command.requests(writes, &snapshot, &Reads::default()).expect(text);
            let changes: Vec<_> = requests.iter().map(|one| (one.change().is_some(), one.ttl_ms)).collect();
            assert_eq!(changes, vec![(true, deadline_ms); expected], "{text}");
        }
    }

    #[test]
    fn an_overwrite_becomes_one_request_for_each_key() {
        for (text, expected) in [
            ("SET k v PX 1500", vec![(Put, Some(1_500))]),
            ("SET k v EXAT 1", vec![(Delete, None)]),
            ("MSET a 1 b 2 a 3", vec![(Put, None); 2]),
        ] {
            let requests = requests(&command(text).expect(text), None);
            assert_eq!(requests.iter().map(|one| (one.kind(), one.ttl_ms)).collect::<Vec<_>>(), expected, "{text}");
        }
    }

    #[test]
    fn a_new_ttl_does_not_rewrite_the_value() {
        for text in ["GETEX k EX 5", "EXPIRE k 5 NX"] {
            let command = command(text).expect(text);
            let [request] = &requests(&command, Some(Value::json("1")))[..] else { panic!("{text}") };
            assert_eq!((request.change().is_some(), request.ttl_ms), (true, Some(5_000)), "{text}");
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
