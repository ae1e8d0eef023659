//! The commands on whole databases. They work page by page, so none of them is atomic. A token with prefixes sees and
//! deletes only its own keys.
//!
//! ```text
//! census     counts the keys for INFO
//! pages      reads and deletes the pages of either port
//! selection  the keys that a command concerns
//! ```

mod census;
mod pages;
mod selection;

use std::time::Instant;

use bytes::Bytes;
use quorate_core::limits::LIST_TIME_MAX;
use quorate_redis::key::{PREFIX, stored_name};
use quorate_redis::number::integer;
use quorate_redis::{Error, Eventual, Reply};

pub(super) use self::census::count_keys;
use self::pages::{Cursor, Pages};
use self::selection::Selection;
use super::command::{Call, ServerCommand};
use crate::redis::limits::{
    COUNTED_KEYS_MAX, FLUSH_TIME_MAX, KEYSPACE_TIME_MAX, LISTED_KEYS_MAX, RANDOM_KEY_CANDIDATES, SCAN_COUNT_MAX,
};
use crate::redis::port::Port;
use crate::redis::protocol::errors;
use crate::security::tokens::Role;

const ADMIN_ONLY: Eventual = Eventual::Partly("with the role `admin`");

pub(crate) const COMMANDS: &[ServerCommand] = &[
    ServerCommand::asynchronous("scan", -2, |call| Box::pin(scan(call))).keyspace(),
    ServerCommand::asynchronous("keys", 2, |call| Box::pin(keys(call))).keyspace(),
    ServerCommand::asynchronous("randomkey", 1, |call| Box::pin(random_key(call))).keyspace(),
    ServerCommand::asynchronous("dbsize", 1, |call| Box::pin(size(call))).keyspace(),
    ServerCommand::asynchronous("flushdb", -1, |call| Box::pin(flush(call, "flushdb")))
        .role(Role::Write)
        .eventual(ADMIN_ONLY)
        .keyspace(),
    ServerCommand::asynchronous("flushall", -1, |call| Box::pin(flush(call, "flushall")))
        .role(Role::Write)
        .eventual(ADMIN_ONLY)
        .keyspace(),
];

/// Redis's default for `COUNT`.
const SCAN_COUNT_DEFAULT: usize = 10;
/// The memory of a key in a response, beyond its bytes and their copy.
const ENTRY_BYTES: usize = 64;

async fn scan(Call { service, session, args, .. }: Call<'_>) -> Result<Reply, Error> {
    let number = str::from_utf8(&args[1]).ok().and_then(|text| text.parse().ok()).ok_or(pages::INVALID_CURSOR)?;
    let (mut pattern, mut type_name, mut count) = (None, None, SCAN_COUNT_DEFAULT);
    for option in args[2..].chunks(2) {
        let [name, value] = option else { return Err(Error::SYNTAX) };
        match &name.to_ascii_lowercase()[..] {
            b"match" => pattern = Some(value.clone()),
            b"type" => type_name = Some(value.clone()),
            b"count" => count = integer(value)?.try_into().ok().filter(|count| *count > 0).ok_or(Error::SYNTAX)?,
            _ => return Err(Error::SYNTAX),
        }
    }
    let (selection, count) = (Selection::of_database(session, pattern, type_name)?, count.min(SCAN_COUNT_MAX));
    let pages = Pages { service, session, selection: &selection };
    let (mut cursor, mut keys, mut listed) = (Some(pages.resume(number)?), Vec::new(), 0);
    let begun = Instant::now();
    while let Some(at) = cursor.take() {
        let page = pages.read(at, count - listed).await?;
        listed += page.keys.len();
        keys.extend(selection.matching(&page.keys)?);
        cursor = page.next;
        if listed >= count || begun.elapsed() >= LIST_TIME_MAX {
            break;
        }
    }
    session.account.spend(memory_of(&keys)).await.map_err(errors::of_memory)?;
    Ok(Reply::Array(vec![Reply::text(pages.suspend(cursor).to_string()), array(keys)]))
}

async fn keys(Call { service, session, args, .. }: Call<'_>) -> Result<Reply, Error> {
    let selection = Selection::of_database(session, Some(args[1].clone()), None)?;
    let mut walk = Walk::new(Pages { service, session, selection: &selection }, Cursor::FIRST);
    let mut keys = Vec::new();
    while let Some(page) = walk.next().await? {
        session.account.spend(memory_of(&page)).await.map_err(errors::of_memory)?;
        keys.extend(page);
        if keys.len() > LISTED_KEYS_MAX {
            return Err(Error::new(format_args!("more than {LISTED_KEYS_MAX} keys match: use SCAN")));
        }
    }
    Ok(array(keys))
}

async fn size(Call { service, session, .. }: Call<'_>) -> Result<Reply, Error> {
    let selection = Selection::of_database(session, None, None)?;
    let pages = Pages { service, session, selection: &selection };
    if let Some(databases) = pages.counts().await? {
        let keys = databases.get(&session.database).map_or(0, |count| count.keys);
        return Ok(Reply::Integer(keys.cast_signed()));
    }
    let (mut walk, mut count) = (Walk::new(pages, Cursor::FIRST), 0);
    while let Some(page) = walk.next().await? {
        count += page.len();
    }
    Ok(Reply::count(count))
}

/// Chooses among the keys that follow a random position of the catalog or the ring. Without a catalog, or for a token
/// that sees only part of the database, it chooses among all strong keys.
async fn random_key(Call { service, session, .. }: Call<'_>) -> Result<Reply, Error> {
    let selection = Selection::of_database(session, None, None)?;
    let random = || getrandom::u64().map_err(Error::new);
    let pages = Pages { service, session, selection: &selection };
    let mut sample = selection.matching(&pages.sample(random()?).await?)?;
    if !sample.is_empty() {
        let index = usize::try_from(random()? >> 32).unwrap_or_default() % sample.len();
        return Ok(Reply::Bulk(sample.swap_remove(index)));
    }
    let (starts, enough) = match session.port {
        Port::Strong => (vec![Cursor::FIRST], usize::MAX),
        Port::Eventual => (vec![Cursor::on_ring(random()?), Cursor::FIRST], RANDOM_KEY_CANDIDATES),
    };
    let (mut chosen, mut seen) = (None, 0);
    for start in starts {
        let mut walk = Walk::new(Pages { service, session, selection: &selection }, start);
        while seen < enough
            && let Some(page) = walk.next().await?
        {
            // Reservoir sampling: each key seen so far is equally likely.
            seen += page.len();
            let index = usize::try_from(random()? >> 32).unwrap_or_default() % seen.max(1);
            chosen = page.into_iter().nth(index).or(chosen);
        }
    }
    Ok(chosen.into())
}

async fn flush(Call { service, session, args, .. }: Call<'_>, name: &'static str) -> Result<Reply, Error> {
    match &args[1..] {
        [] => {}
        [mode] if mode.eq_ignore_ascii_case(b"sync") || mode.eq_ignore_ascii_case(b"async") => {}
        _ => return Err(Error::SYNTAX),
    }
    if session.port == Port::Eventual {
        session.check_role(Role::Admin, name)?;
    }
    let prefix = if name == "flushall" { PREFIX.into() } else { stored_name(session.database, b"") };
    let selection = Selection::of_prefix(session, prefix)?;
    let (mut cursor, begun) = (Some(Cursor::FIRST), Instant::now());
    while let Some(at) = cursor {
        if begun.elapsed() >= FLUSH_TIME_MAX {
            let seconds = FLUSH_TIME_MAX.as_secs();
            return Err(Error::new(format_args!("only some keys were deleted within {seconds} s: repeat the command")));
        }
        let deleted = Pages { service, session, selection: &selection }.delete(at).await;
        cursor = deleted.map_err(|Error(reason)| {
            // A delete may still be in flight, and must not overtake this connection's next write.
            session.is_closing = true;
            Error::new(format_args!("some keys may have been deleted; repeat the command ({reason})"))
        })?;
    }
    Ok(Reply::OK)
}

fn memory_of(keys: &[Bytes]) -> usize {
    keys.iter().map(|key| 2 * key.len() + ENTRY_BYTES).sum()
}

fn array(keys: Vec<Bytes>) -> Reply {
    Reply::Array(keys.into_iter().map(Reply::Bulk).collect())
}

/// A bounded iteration within one command.
struct Walk<'a> {
    pages: Pages<'a>,
    cursor: Option<Cursor>,
    listed: usize,
    begun: Instant,
}

impl<'a> Walk<'a> {
    fn new(pages: Pages<'a>, start: Cursor) -> Self {
        Self { pages, cursor: Some(start), listed: 0, begun: Instant::now() }
    }

    /// Returns the matching keys of the next page, or `None` after the last.
    async fn next(&mut self) -> Result<Option<Vec<Bytes>>, Error> {
        let Some(cursor) = self.cursor.take() else { return Ok(None) };
        let page = self.pages.read(cursor, SCAN_COUNT_MAX).await?;
        (self.cursor, self.listed) = (page.next, self.listed + page.keys.len());
        if self.listed > COUNTED_KEYS_MAX || self.cursor.is_some() && self.begun.elapsed() >= KEYSPACE_TIME_MAX {
            return Err(Error::new(format_args!(
                "this command reads at most {COUNTED_KEYS_MAX} keys, for at most {} s: use SCAN",
                KEYSPACE_TIME_MAX.as_secs()
            )));
        }
        self.pages.selection.matching(&page.keys).map(Some)
    }
}
