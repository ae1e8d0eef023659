//! The library `bit`: operations on signed integers of 32 bits, as in Lua BitOp.

use super::native::{Call, Library};

type Unary = fn(i32) -> i32;
type Binary = fn(i32, i32) -> i32;

const UNARY: [(&str, Unary); 3] = [("tobit", |bits| bits), ("bnot", |bits| !bits), ("bswap", i32::swap_bytes)];
const VARIADIC: [(&str, Binary); 3] = [("band", |a, b| a & b), ("bor", |a, b| a | b), ("bxor", |a, b| a ^ b)];
/// Only the lowest five bits of the distance count.
const SHIFTS: [(&str, Binary); 5] = [
    ("lshift", |bits, by| bits.wrapping_shl(by.cast_unsigned())),
    ("rshift", |bits, by| bits.cast_unsigned().wrapping_shr(by.cast_unsigned()).cast_signed()),
    ("arshift", |bits, by| bits.wrapping_shr(by.cast_unsigned())),
    ("rol", |bits, by| bits.rotate_left(by.cast_unsigned())),
    ("ror", |bits, by| bits.rotate_right(by.cast_unsigned())),
];

pub(super) fn install(bit: &Library<'_>) -> mlua::Result<()> {
    for (name, operation) in UNARY {
        bit.add(name, move |call| bits(call, 1).map(operation))?;
    }
    for (name, operation) in VARIADIC {
        bit.add(name, move |call| {
            (2..=call.args.len())
                .try_fold(bits(call, 1)?, |result, at| bits(call, at).map(|next| operation(result, next)))
        })?;
    }
    for (name, operation) in SHIFTS {
        bit.add(name, move |call| Ok(operation(bits(call, 1)?, bits(call, 2)?)))?;
    }
    bit.add("tohex", |call| {
        let (value, width) = (bits(call, 1)?, if call.args.len() < 2 { 8 } else { bits(call, 2)? });
        let digits = if width < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
        Ok(digits[8 - width.unsigned_abs().min(8) as usize..].to_owned())
    })
}

/// Returns an argument, rounded and modulo 2^32. Adding 2^52 + 2^51 moves it into the low bits of the mantissa.
fn bits(call: &Call<'_>, position: usize) -> mlua::Result<i32> {
    Ok((call.number(position)? + 6_755_399_441_055_744.0).to_bits() as i32)
}
