//! `math.random`, with a state for each script. It is POSIX's `lrand48`, so a seed gives the same numbers as in Redis.

use super::native::{Call, Library};

pub(super) fn install(math: &Library<'_>) -> mlua::Result<()> {
    math.add("random", random)?;
    math.add("randomseed", |call| {
        call.context.random.set(u64::from(call.integer(1)? as u32) << 16 | 0x330e);
        Ok(())
    })
}

fn random(call: &Call<'_>) -> mlua::Result<f64> {
    let state = call.context.random.get().wrapping_mul(0x5_deec_e66d).wrapping_add(0xb) & ((1 << 48) - 1);
    call.context.random.set(state);
    let fraction = f64::from((state >> 17) as i32 % i32::MAX) / f64::from(i32::MAX);
    let (least, most) = match call.args.len() {
        0 => return Ok(fraction),
        1 => (1.0, call.number(1)?.trunc()),
        2 => (call.number(1)?.trunc(), call.number(2)?.trunc()),
        _ => return Err(mlua::Error::runtime("wrong number of arguments")),
    };
    if least > most {
        return Err(call.bad_argument(call.args.len(), "interval is empty"));
    }
    Ok((fraction * (most - least + 1.0)).floor() + least)
}
