//! How a command uses its keys, which decides whether it needs a read, and whether it can lose a concurrent write.

use bytes::Bytes;
use quorate_core::change::Expiry;
use quorate_redis::{Access, Error, Eventual, Spec};

const SET_GET: Error = Error::fixed(
    "ERR SET with GET is not available on the eventual port, where two clients could get the same old value: use \
     --redis-port",
);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// It only reads them.
    Read,
    /// It replaces them, whatever they hold.
    Overwrite,
    /// It is one change, which merges with concurrent ones. The core reports its effect.
    Change,
    /// It reads them for its response, and deletes the versions that it read.
    Delete,
    /// It reads its key for its response. Then it changes the TTL, or deletes the key if the time has passed.
    Expire,
    /// Its write depends on its read, so it can lose a concurrent write. It needs the strategy `lww`.
    ReadModifyWrite,
}

impl Kind {
    pub(super) fn of(spec: &Spec, args: &[Bytes], now_ms: u64) -> Result<Self, Error> {
        let has_option = |name: &str| args.iter().skip(3).any(|option| option.eq_ignore_ascii_case(name.as_bytes()));
        Ok(match (spec.name, spec.eventual, spec.change) {
            _ if spec.access == Access::Read => Self::Read,
            ("set", ..) if has_option("get") => return Err(SET_GET),
            ("set", ..) if !["nx", "xx", "keepttl"].into_iter().any(has_option) => Self::Overwrite,
            ("getex", ..) if args.len() == 2 => Self::Read,
            ("getex", ..) => Self::Expire,
            ("del" | "unlink", ..) => Self::Delete,
            (.., Some(translate)) if is_expire(spec) && args.len() == 3 => {
                match translate(args, now_ms.cast_signed())?.expiry {
                    Expiry::At(at) if at.0 > now_ms => Self::Change,
                    _ => Self::Expire,
                }
            }
            (_, Eventual::Yes, Some(_)) => Self::Change,
            (_, Eventual::Yes, None) => Self::Overwrite,
            _ => Self::ReadModifyWrite,
        })
    }
}

pub(super) fn is_expire(spec: &Spec) -> bool {
    matches!(spec.name, "expire" | "pexpire" | "expireat" | "pexpireat")
}

#[cfg(test)]
mod tests {
    use quorate_redis::table;

    use super::*;

    #[test]
    fn only_commands_that_ignore_the_old_value_skip_the_read() {
        for (text, kind) in [
            ("GET k", Some(Kind::Read)),
            ("GETEX k", Some(Kind::Read)),
            ("GETEX k PERSIST", Some(Kind::Expire)),
            ("SET nx get EX 5", Some(Kind::Overwrite)),
            ("SET k v EX 5 nx", Some(Kind::ReadModifyWrite)),
            ("SET k v KEEPTTL", Some(Kind::ReadModifyWrite)),
            ("SET k v GET", None),
            ("EXPIRE k 5", Some(Kind::Change)),
            ("EXPIREAT k 5", Some(Kind::Expire)),
            ("EXPIRE k 5 GT", Some(Kind::ReadModifyWrite)),
            ("PERSIST k", Some(Kind::Change)),
            ("INCR k", Some(Kind::Change)),
            ("HSETNX k f v", Some(Kind::ReadModifyWrite)),
            ("UNLINK k", Some(Kind::Delete)),
        ] {
            let args: Vec<_> = text.split(' ').map(Bytes::from).collect();
            assert_eq!(Kind::of(table::find(&args[0]).expect(text), &args, 5_000).ok(), kind, "{text}");
        }
        let specs = table::groups().flat_map(|(_, specs)| specs).filter(|spec| spec.eventual != Eventual::No);
        let mut blind: Vec<_> =
            specs.filter(|spec| Kind::of(spec, &[], 0) == Ok(Kind::Overwrite)).map(|spec| spec.name).collect();
        blind.sort_unstable();
        assert_eq!(blind, ["mset", "psetex", "set", "setex"]);
    }
}
