//! `CONFIG`: the settings that clients look for, under Redis's names. They cannot be changed here.

use bytes::Bytes;
use quorate_redis::limits::DATABASES;
use quorate_redis::{Error, Reply, glob};
use quorate_storage::Durability;

use crate::redis::commands::command::Call;
use crate::redis::commands::subcommand;
use crate::redis::limits::{DESCRIBED_NAMES_MAX, NAME_PATTERN_BYTES_MAX};

const SUBCOMMANDS: &[(&str, i8)] = &[("get", -3), ("set", -4)];

/// The settings that tune Redis's encodings in memory. No response depends on them, so setting them is harmless.
const ENCODING_SETTINGS: [&str; 4] =
    ["*-max-ziplist-*", "*-max-listpack-*", "set-max-intset-entries", "list-compress-depth"];

pub(super) fn run(Call { service, session, args, .. }: Call<'_>) -> Result<Reply, Error> {
    let name = subcommand::find("config", SUBCOMMANDS, args)?;
    if args.len() - 2 > DESCRIBED_NAMES_MAX {
        return Err(Error::new(format_args!("name at most {DESCRIBED_NAMES_MAX} settings at once")));
    }
    if name == "set" {
        return set(&args[2..]);
    }
    let fsync = match service.settings.durability {
        Durability::Sync => "always",
        Durability::Interval(_) => "everysec",
        Durability::Os => "no",
    };
    let is_durable = service.runtime.store().durability().is_some();
    let settings = [
        ("appendfsync", fsync.to_owned()),
        ("appendonly", if is_durable { "yes" } else { "no" }.into()),
        ("databases", DATABASES.to_string()),
        ("maxmemory", "0".into()),
        ("maxmemory-policy", "noeviction".into()),
        ("notify-keyspace-events", String::new()),
        ("proto-max-bulk-len", service.string_bytes_max(session.port).to_string()),
        ("save", String::new()),
    ];
    let patterns: Vec<_> = args[2..].iter().map(|pattern| short_pattern(pattern)).collect::<Result<_, _>>()?;
    let is_wanted = |name: &str| patterns.iter().any(|pattern| glob::matches(pattern, name.as_bytes()));
    let wanted = settings.into_iter().filter(|(name, _)| is_wanted(name));
    Ok(Reply::Map(wanted.map(|(name, value)| (Reply::text(name), Reply::text(value))).collect()))
}

fn set(pairs: &[Bytes]) -> Result<Reply, Error> {
    for pair in pairs.chunks(2) {
        let [name, value] = pair else { return Err(Error::arity("config|set")) };
        let name = short_pattern(name)?;
        let disables_snapshots = name == b"save" && value.is_empty();
        if !disables_snapshots && !ENCODING_SETTINGS.iter().any(|pattern| glob::matches(pattern.as_bytes(), &name)) {
            return Err(Error::fixed("ERR CONFIG SET is not supported: configure the node with its flags or its file"));
        }
    }
    Ok(Reply::OK)
}

/// Returns a pattern for names in lower case. Its length is bounded, because matching takes quadratic time.
pub(super) fn short_pattern(pattern: &[u8]) -> Result<Vec<u8>, Error> {
    if pattern.len() > NAME_PATTERN_BYTES_MAX {
        return Err(Error::new(format_args!("a name or pattern may have at most {NAME_PATTERN_BYTES_MAX} bytes here")));
    }
    Ok(pattern.to_ascii_lowercase())
}
