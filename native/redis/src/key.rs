//! The names under which Redis keys are stored. The key `k` of database 3 is `redis/3/k`. A `%`, and any byte that is not
//! part of valid UTF-8, is percent-encoded, so that every key can be named over HTTP.

use std::fmt::Write as _;

use bytes::Bytes;
use quorate_core::limits::KEY_BYTES_MAX;
use quorate_core::transaction::StrongKey;

use crate::error::Error;
use crate::limits::DATABASES;
use crate::number::integer;

/// The prefix of the keys of all databases.
pub const PREFIX: &str = "redis/";

/// Parses the number of a database.
///
/// # Errors
/// It is not a number, or there is no such database.
pub fn database_number(arg: &[u8]) -> Result<u8, Error> {
    let number = i32::try_from(integer(arg)?)
        .map_err(|_| Error::fixed("ERR value is out of range, value must between -2147483648 and 2147483647"))?;
    u8::try_from(number).ok().filter(|number| *number < DATABASES).ok_or(Error::fixed("ERR DB index is out of range"))
}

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

/// Returns the strong key that stores a key.
///
/// # Errors
/// The stored name is too long.
pub fn strong_key(database: u8, key: &[u8]) -> Result<StrongKey, Error> {
    StrongKey::new(stored_name(database, key)).map_err(|_| too_long())
}

/// Returns the error for a key whose stored name is too long.
#[must_use]
pub fn too_long() -> Error {
    Error::new(format_args!("key is too long: with its prefix '{PREFIX}DB/' it may have {KEY_BYTES_MAX} bytes"))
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn stored_names_are_stable() {
        let cases: [(&[u8], &str); 4] = [
            (b"", "redis/3/"),
            ("é /".as_bytes(), "redis/3/é /"),
            (b"5%", "redis/3/5%25"),
            (b"\xff\0", "redis/3/%FF\0"),
        ];
        for (key, name) in cases {
            assert_eq!(stored_name(3, key), name);
        }
        for name in ["redis/31/k", "redis/3/%41", "redis/3/%ff", "redis/3/%", "other"] {
            assert_eq!(from_stored_name(3, name.as_bytes()), None, "{name}");
        }
    }

    proptest! {
        #[test]
        fn every_key_comes_back(key in prop::collection::vec(prop_oneof![any::<u8>(), Just(b'%')], 0..12)) {
            prop_assert_eq!(from_stored_name(0, stored_name(0, &key).as_bytes()), Some(key.into()));
        }
    }
}
