//! The subcommands of a command such as `CLIENT`.

use bytes::Bytes;
use quorate_redis::Error;

/// The most bytes of an unknown subcommand that its error quotes.
const QUOTED_BYTES_MAX: usize = 128;

/// Returns the subcommand in the first argument, and checks its arity. `known` has each name with its arity, which counts
/// the command too.
pub(crate) fn find(command: &str, known: &[(&'static str, i8)], args: &[Bytes]) -> Result<&'static str, Error> {
    let given = args.get(1).ok_or_else(|| Error::arity(command))?;
    let Some(&(name, arity)) = known.iter().find(|(name, _)| given.eq_ignore_ascii_case(name.as_bytes())) else {
        let given = String::from_utf8_lossy(&given[..given.len().min(QUOTED_BYTES_MAX)]);
        let names: Vec<_> = known.iter().map(|(name, _)| name.to_uppercase()).collect();
        return Err(Error::new(format_args!("unknown subcommand '{given}'. Supported: {}", names.join(", "))));
    };
    let least = usize::from(arity.unsigned_abs());
    if args.len() < least || arity > 0 && args.len() > least {
        return Err(Error::arity(&format!("{command}|{name}")));
    }
    Ok(name)
}
