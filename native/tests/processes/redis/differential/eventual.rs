//! Adapts the commands of the differential test to the eventual port, which has fewer of them, and shorter TTLs.

use std::time::{SystemTime, UNIX_EPOCH};

use quorate_redis::number::integer;
use quorate_redis::{Eventual, table};

const DAY_S: u64 = 24 * 60 * 60;

/// Returns false for what the eventual port refuses.
pub(super) fn supports(args: &[Vec<u8>], is_lww: bool) -> bool {
    let has = |option: &str| args.iter().skip(3).any(|arg| arg == option.as_bytes());
    match (&args[0][..], table::find(&args[0]).map(|spec| spec.eventual)) {
        (b"set", _) => !has("get") && (is_lww || !["nx", "xx", "keepttl"].into_iter().any(has)),
        (b"expire" | b"pexpire" | b"expireat" | b"pexpireat", _) => is_lww || args.len() <= 3,
        (_, Some(Eventual::Partly(_))) => is_lww,
        (b"watch", _) | (_, Some(Eventual::No)) => false,
        _ => true,
    }
}

/// Replaces each time from `time_min` upwards by a random one between a day and eight years from now.
pub(super) fn shorten_ttls(args: &mut [Vec<u8>], time_min: u64, mut below: impl FnMut(u64) -> u64) {
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
    for index in 2..args.len() {
        let (origin_s, per_second) = match &args[if index == 2 { 0 } else { index - 1 }][..] {
            b"ex" | b"setex" | b"expire" => (0, 1),
            b"px" | b"psetex" | b"pexpire" => (0, 1_000),
            b"exat" | b"expireat" => (now_s, 1),
            b"pxat" | b"pexpireat" => (now_s, 1_000),
            _ => continue,
        };
        if integer(&args[index]).is_ok_and(|time| time >= time_min.cast_signed()) {
            args[index] = ((origin_s + DAY_S + below(3_000 * DAY_S)) * per_second).to_string().into();
        }
    }
}
