//! The commands that treat a string as an array of bits. Bit 0 is the most significant bit of the first byte.

use std::ops::Range;

use bytes::Bytes;

use super::strings::{clamp_range, is_reversed_from_end, overwrite};
use crate::database::Database;
use crate::error::Error;
use crate::number::integer;
use crate::reply::Reply;
use crate::spec::Spec;

pub(super) const COMMANDS: &[Spec] = &[
    Spec::reads("bitcount", -2, bitcount),
    Spec::reads("bitpos", -3, bitpos),
    Spec::reads("getbit", 3, getbit),
    Spec::writes("setbit", 4, setbit),
];

/// Parses an offset of a bit into the index of its byte, and its mask. Redis accepts offsets of 32 bits.
fn locate(offset: &[u8]) -> Result<(usize, u8), Error> {
    let offset = integer(offset).ok().and_then(|offset| u32::try_from(offset).ok());
    let offset = offset.ok_or(Error::fixed("ERR bit offset is not an integer or out of range"))?;
    Ok((offset as usize / 8, 0x80 >> (offset % 8)))
}

fn getbit(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (index, mask) = locate(&args[2])?;
    Ok(Reply::Integer(db.string_or_empty(&args[1])?.get(index).is_some_and(|byte| byte & mask != 0).into()))
}

fn setbit(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (index, mask) = locate(&args[2])?;
    let bit = match &args[3][..] {
        b"0" => 0,
        b"1" => mask,
        _ => return Err(Error::fixed("ERR bit is not an integer or out of range")),
    };
    let value = db.string_or_empty(&args[1])?;
    let old = value.get(index).copied();
    let new = old.unwrap_or(0) & !mask | bit;
    if old != Some(new) {
        overwrite(db, &args[1], &value, index, &[new])?;
    }
    Ok(Reply::Integer(old.is_some_and(|byte| byte & mask != 0).into()))
}

fn bitcount(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let Some(value) = db.string(&args[1])?.cloned() else { return Ok(Reply::Integer(0)) };
    let (start, end) = match &args[2..] {
        [] => (0, -1),
        [start, end] | [start, end, _] => (integer(start)?, integer(end)?),
        _ => return Err(Error::SYNTAX),
    };
    if is_reversed_from_end(start, end) {
        return Ok(Reply::Integer(0));
    }
    let bits = bit_range(start, end, unit_bits(args.get(4))?, &value);
    db.charge(bits.len() / 8)?;
    Ok(Reply::count(masked_bytes(&value, &bits, 0).map(|byte| byte.count_ones() as usize).sum()))
}

fn bitpos(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let seeks_zero = match integer(&args[2])? {
        bit @ (0 | 1) => bit == 0,
        _ => return Err(Error::fixed("ERR The bit argument must be 1 or 0.")),
    };
    let Some(value) = db.string(&args[1])?.cloned() else { return Ok(Reply::Integer(if seeks_zero { 0 } else { -1 })) };
    if args.len() > 6 {
        return Err(Error::SYNTAX);
    }
    let number = |index: usize| args.get(index).map(|arg| integer(arg)).transpose();
    let (start, unit, end) = (number(3)?, unit_bits(args.get(5))?, number(4)?);
    let bits = bit_range(start.unwrap_or(0), end.unwrap_or(-1), unit, &value);
    db.charge(bits.len() / 8)?;
    let bytes = masked_bytes(&value, &bits, if seeks_zero { 0xff } else { 0 });
    let found = (bits.start / 8..).zip(bytes).find(|(_, byte)| *byte != 0);
    // Without an explicit end, the string counts as padded with zeros.
    let padding = (seeks_zero && end.is_none() && !bits.is_empty()).then_some(bits.end);
    let position = found.map(|(index, byte)| 8 * index + byte.leading_zeros() as usize).or(padding);
    Ok(position.map_or(Reply::Integer(-1), Reply::count))
}

/// Parses the unit of a range into its number of bits.
fn unit_bits(unit: Option<&Bytes>) -> Result<usize, Error> {
    match unit {
        Some(unit) if unit.eq_ignore_ascii_case(b"bit") => Ok(1),
        Some(unit) if !unit.eq_ignore_ascii_case(b"byte") => Err(Error::SYNTAX),
        _ => Ok(8),
    }
}

fn bit_range(start: i64, end: i64, unit_bits: usize, value: &[u8]) -> Range<usize> {
    let range = clamp_range(start, end, value.len() * 8 / unit_bits);
    range.start * unit_bits..range.end * unit_bits
}

/// Returns the bytes that contain a range of bits, with the bits of `flip` inverted and those outside the range cleared.
fn masked_bytes(value: &[u8], bits: &Range<usize>, flip: u8) -> impl Iterator<Item = u8> {
    let bytes = &value[bits.start / 8..bits.end.div_ceil(8)];
    let (first_mask, last_mask) = (0xff >> (bits.start % 8), 0xff << (bits.end.next_multiple_of(8) - bits.end));
    bytes.iter().enumerate().map(move |(index, byte)| {
        (byte ^ flip)
            & if index == 0 { first_mask } else { 0xff }
            & if index + 1 == bytes.len() { last_mask } else { 0xff }
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::transcript::check;

    #[test]
    fn bits_are_set_counted_and_found() {
        check(&[
            ("BITPOS k 0", ":0"),
            ("SETBIT k 4294967295 1", "-ERR string exceeds"),
            ("SETBIT k 4294967296 1", "-ERR bit offset is not"),
            ("SETBIT k 0 2", "-ERR bit is not"),
            ("SETBIT k 15 1", ":0"),
            ("SETBIT k 15 1", ":1"),
            ("SETBIT k 1 1", ":0"),
            ("GET k", "$2 @\x01"),
            ("GETBIT k 1", ":1"),
            ("GETBIT k 4294967295", ":0"),
            ("BITCOUNT k", ":2"),
            ("BITCOUNT k 2 -1 BIT", ":1"),
            ("BITCOUNT k 0", "-ERR syntax"),
            ("BITPOS k 1 1", ":15"),
            ("BITPOS k 0 1 9 BIT", ":2"),
            ("BITPOS k 0 15 15 BIT", ":-1"),
            ("BITPOS k 0 2", ":-1"),
        ]);
    }

    proptest! {
        #[test]
        fn masks_keep_exactly_the_bits_of_the_range(value: [u8; 3], start in -30..30_i64, end in -30..30_i64) {
            let bits = bit_range(start, end, 1, &value);
            let expected = bits.clone().filter(|bit| value[bit / 8] & 0x80 >> (bit % 8) != 0).count();
            prop_assert_eq!(masked_bytes(&value, &bits, 0).map(u8::count_ones).sum::<u32>() as usize, expected);
        }
    }
}
