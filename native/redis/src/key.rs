//! The keys and database numbers in commands. [`quorate_core::redis_key`] defines their stored names.

use quorate_core::limits::KEY_BYTES_MAX;
pub use quorate_core::redis_key::{PREFIX, from_stored_name, stored_name};
use quorate_core::transaction::StrongKey;

use crate::error::Error;
use crate::limits::DATABASES;
use crate::number::integer;

/// Parses the number of a database.
///
/// # Errors
/// It is not a number, or there is no such database.
pub fn database_number(arg: &[u8]) -> Result<u8, Error> {
    let number = i32::try_from(integer(arg)?)
        .map_err(|_| Error::fixed("ERR value is out of range, value must between -2147483648 and 2147483647"))?;
    u8::try_from(number).ok().filter(|number| *number < DATABASES).ok_or(Error::fixed("ERR DB index is out of range"))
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
