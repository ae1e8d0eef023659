//! The names under which Redis keys are stored. The key `k` of database 3 is `redis/3/k`. A `%`, and any byte that is not
//! part of valid UTF-8, is percent-encoded, so that every key can be named over HTTP.

use alloc::string::String;
use core::fmt::Write as _;

use bytes::Bytes;

use crate::limits::REDIS_DATABASES;

/// The prefix of the keys of all databases.
pub const PREFIX: &str = "redis/";

/// Returns the stored name of a key. The empty key gives the prefix of its database.
#[must_use]
pub fn stored_name(database: u8, key: &[u8]) -> String {
    let mut name = String::with_capacity(PREFIX.len() + 3 + key.len());
    write!(name, "{PREFIX}{database}/").expect("a string grows");
    for chunk in key.utf8_chunks() {
        let mut parts = chunk.valid().split('%');
        name.extend(parts.next());
        parts.for_each(|part| name.extend(["%25", part]));
        chunk.invalid().iter().for_each(|byte| write!(name, "%{byte:02X}").expect("a string grows"));
    }
    name
}

/// Returns the key that a name stores. `None` if it is in another database, or if no key is stored under that name.
#[must_use]
pub fn from_stored_name(database: u8, name: &[u8]) -> Option<Bytes> {
    let mut parts = name.strip_prefix(stored_name(database, b"").as_bytes())?.split(|byte| *byte == b'%');
    let mut key = parts.next()?.to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        key.push(u8::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()?);
        key.extend_from_slice(rest);
    }
    (stored_name(database, &key).as_bytes() == name).then(|| key.into())
}

/// Returns the database of the key that a name stores. `None` if no key is stored under that name.
#[must_use]
pub fn database_of(name: &[u8]) -> Option<u8> {
    let (number, _) = str::from_utf8(name.strip_prefix(PREFIX.as_bytes())?).ok()?.split_once('/')?;
    let database = number.parse().ok().filter(|database| *database < REDIS_DATABASES)?;
    from_stored_name(database, name).map(|_| database)
}
