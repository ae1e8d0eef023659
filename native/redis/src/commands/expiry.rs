//! The commands that set and return the expiry time of a key. The table of `keyspace` declares them.

use bytes::Bytes;

use crate::database::{Database, Expiry};
use crate::error::Error;
use crate::number::integer;
use crate::reply::Reply;
use crate::spec::Eventual;

/// The support of a command that reads a key and then writes it, which is not atomic on eventual keys.
pub(super) const UNDER_LWW: Eventual = Eventual::Partly("under `lww`");

/// The form of an expiry time in a command or response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeUnit {
    Seconds,
    Milliseconds,
    UnixSeconds,
    UnixMilliseconds,
}

impl TimeUnit {
    /// Returns the unit of an option of `SET` or `GETEX`.
    pub(super) fn of_option(option: &[u8]) -> Option<Self> {
        [
            ("ex", Self::Seconds),
            ("px", Self::Milliseconds),
            ("exat", Self::UnixSeconds),
            ("pxat", Self::UnixMilliseconds),
        ]
        .into_iter()
        .find_map(|(name, unit)| option.eq_ignore_ascii_case(name.as_bytes()).then_some(unit))
    }

    /// Returns its length, and the Unix time from which it counts, both in milliseconds.
    const fn length_and_origin(self, now_ms: i64) -> (i64, i64) {
        match self {
            Self::Seconds => (1_000, now_ms),
            Self::Milliseconds => (1, now_ms),
            Self::UnixSeconds => (1_000, 0),
            Self::UnixMilliseconds => (1, 0),
        }
    }

    /// Returns `None` on overflow.
    pub(super) fn to_unix_ms(self, time: i64, now_ms: i64) -> Option<i64> {
        let (length, origin) = self.length_and_origin(now_ms);
        time.checked_mul(length)?.checked_add(origin)
    }
}

pub(super) fn invalid_time(command: &str) -> Error {
    Error::new(format_args!("invalid expire time in '{}' command", command.to_ascii_lowercase()))
}

/// Runs `EXPIRE`, `PEXPIRE`, `EXPIREAT` or `PEXPIREAT`.
pub(super) fn expire(db: &mut Database<'_>, args: &[Bytes], unit: TimeUnit) -> Result<Reply, Error> {
    let [if_none, if_any, if_later, if_earlier] = conditions(&args[3..])?;
    let at_ms = expiry_time(args, unit, db.now_ms())?;
    let is_excluded = match db.expires_at(&args[1])? {
        None => if_any || if_later,
        Some(old_ms) => if_none || if_later && at_ms <= old_ms || if_earlier && at_ms >= old_ms,
    };
    Ok(Reply::Integer((!is_excluded && db.set_expiry(&args[1], Expiry::At(at_ms))?).into()))
}

/// Returns the time after the key as Unix time in milliseconds.
pub(super) fn expiry_time(args: &[Bytes], unit: TimeUnit, now_ms: i64) -> Result<i64, Error> {
    unit.to_unix_ms(integer(&args[2])?, now_ms).ok_or_else(|| invalid_time(&String::from_utf8_lossy(&args[0])))
}

/// Returns which of `NX`, `XX`, `GT` and `LT` are given.
fn conditions(options: &[Bytes]) -> Result<[bool; 4], Error> {
    let mut given = [false; 4];
    for option in options {
        let index = [b"nx", b"xx", b"gt", b"lt"].iter().position(|name| option.eq_ignore_ascii_case(*name));
        let unsupported = || Error::new(format_args!("Unsupported option {:.128}", String::from_utf8_lossy(option)));
        given[index.ok_or_else(unsupported)?] = true;
    }
    match given {
        [true, others @ ..] if others.contains(&true) => {
            Err(Error::fixed("ERR NX and XX, GT or LT options at the same time are not compatible"))
        }
        [.., true, true] => Err(Error::fixed("ERR GT and LT options at the same time are not compatible")),
        _ => Ok(given),
    }
}

/// Runs `TTL`, `PTTL`, `EXPIRETIME` or `PEXPIRETIME`, which round to the nearest unit.
pub(super) fn ttl(db: &mut Database<'_>, args: &[Bytes], unit: TimeUnit) -> Result<Reply, Error> {
    let (length, origin) = unit.length_and_origin(db.now_ms());
    Ok(Reply::Integer(match db.expires_at(&args[1])? {
        Some(at_ms) => (at_ms - origin) / length + i64::from(2 * ((at_ms - origin) % length) >= length),
        None if db.exists(&args[1])? => -1,
        None => -2,
    }))
}

pub(super) fn persist(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    Ok(Reply::Integer((db.expires_at(&args[1])?.is_some() && db.set_expiry(&args[1], Expiry::Never)?).into()))
}

#[cfg(test)]
mod tests {
    use crate::transcript::check;

    #[test]
    fn expiry_times_are_set_under_their_conditions_and_rounded() {
        check(&[
            ("EXPIRE k 1", ":0"),
            ("TTL k", ":-2"),
            ("SET k v", "+OK"),
            ("EXPIRE k 9 XX", ":0"),
            ("EXPIRE k 9 GT", ":0"),
            ("EXPIRE k 9 LT", ":1"),
            ("EXPIRE k 5 NX", ":0"),
            ("EXPIREAT k 1009 GT", ":0"),
            ("EXPIREAT k 1009 LT", ":0"),
            ("PEXPIRE k 9500 XX GT", ":1"),
            ("TTL k", ":10"),
            ("EXPIRETIME k", ":1010"),
            ("PEXPIREAT k 9223372036854775807", ":1"),
            ("PEXPIRETIME k", ":9223372036854775807"),
            ("EXPIRETIME k", ":9223372036854776"),
            ("PERSIST k", ":1"),
            ("PERSIST k", ":0"),
            ("EXPIRE k -9223372036854775808", "-ERR invalid expire time in 'expire' command"),
            ("EXPIRE k x NX LT", "-ERR NX and XX, GT or LT"),
            ("EXPIRE k 1 GT LT", "-ERR GT and LT"),
            ("EXPIRE k 1 soon", "-ERR Unsupported option soon"),
            ("PEXPIRE k 0", ":1"),
            ("EXISTS k", ":0"),
        ]);
    }
}
