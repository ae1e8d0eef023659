//! The commands that treat a string as a number. The table of `strings` declares them.

use bytes::Bytes;

use crate::database::{Database, Expiry};
use crate::error::Error;
use crate::number::{LongDouble, integer};
use crate::object::Object;
use crate::reply::Reply;

pub(super) fn add(db: &mut Database<'_>, key: &[u8], increment: i64) -> Result<Reply, Error> {
    let value = db.string(key)?.map_or(Ok(0), |text| integer(text))?;
    let sum = value.checked_add(increment).ok_or(Error::OVERFLOW)?;
    db.put(key, Object::String(sum.to_string().into()), Expiry::Keep)?;
    Ok(Reply::Integer(sum))
}

pub(super) fn decrby(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    add(db, &args[1], negated(&args[2])?)
}

/// Parses the argument of `DECRBY` as an increment.
pub(super) fn negated(decrement: &[u8]) -> Result<i64, Error> {
    integer(decrement)?.checked_neg().ok_or(Error::fixed("ERR decrement would overflow"))
}

pub(super) fn incrbyfloat(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let value = db.string(&args[1])?.cloned().map_or(Ok(LongDouble::ZERO), |text| db.long_double(&text))?;
    let sum = Bytes::from(value.sum_text(db.long_double(&args[2])?)?);
    db.put(&args[1], Object::String(sum.clone()), Expiry::Keep)?;
    Ok(Reply::Bulk(sum))
}

#[cfg(test)]
mod tests {
    use crate::transcript::check;

    #[test]
    fn counters_keep_their_ttl_and_never_overflow() {
        check(&[
            ("DECR n", ":-1"),
            ("EXPIRE n 5", ":1"),
            ("DECRBY n 9223372036854775807", ":-9223372036854775808"),
            ("INCRBY n -1", "-ERR increment or decrement would overflow"),
            ("DECRBY n -9223372036854775808", "-ERR decrement would overflow"),
            ("INCRBY n 9223372036854775807", ":-1"),
            ("INCRBYFLOAT n 1.25", "$4 0.25"),
            ("INCRBYFLOAT n inf", "-ERR increment would produce NaN or Infinity"),
            ("INCR n", "-ERR value is not an integer"),
            ("TTL n", ":5"),
        ]);
    }
}
