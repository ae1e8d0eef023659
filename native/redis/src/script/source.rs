//! The text of a script: its digest, its `#!lua` line, and its compilation.

use mlua::chunk::ChunkMode;
use mlua::{Function, Lua, LuaOptions, StdLib};

use crate::error::Error;
use crate::limits::SCRIPT_BYTES_MAX;

/// The flags that allow what no script is denied here.
const IGNORED_FLAGS: [&str; 4] = ["allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

/// A compiled script.
#[derive(Clone)]
pub(super) struct Compiled {
    pub(super) function: Function,
    /// True if it has the flag `no-writes`.
    pub(super) is_read_only: bool,
}

/// Returns the name of a script: its SHA-1 digest in lower-case hexadecimal.
#[must_use]
pub fn digest(source: &[u8]) -> String {
    sha1_smol::Sha1::from(source).digest().to_string()
}

/// Compiles a script without running it.
///
/// # Errors
/// The error that `EVAL` would return.
pub fn check(source: &[u8]) -> Result<(), Error> {
    check_size(source)?;
    let lua = Lua::new_with(StdLib::NONE, LuaOptions::new()).map_err(Error::new)?;
    compile(&lua, source).map(drop)
}

/// Checks the size of code, before it is compiled or cached.
///
/// # Errors
/// If it exceeds `SCRIPT_BYTES_MAX`.
pub fn check_size(source: &[u8]) -> Result<(), Error> {
    if source.len() > SCRIPT_BYTES_MAX {
        return Err(Error::new(format_args!("the script is too large: it may have {SCRIPT_BYTES_MAX} bytes")));
    }
    Ok(())
}

pub(super) fn compile(lua: &Lua, source: &[u8]) -> Result<Compiled, Error> {
    let (is_read_only, body) = split_shebang(source)?;
    let function = load(lua, body, "@user_script")
        .map_err(|message| Error::new(format_args!("Error compiling script (new function): {message}")))?;
    Ok(Compiled { function, is_read_only })
}

/// Compiles Lua source code. Bytecode is rejected, because Lua does not verify it.
pub(super) fn load(lua: &Lua, code: &[u8], name: &str) -> Result<Function, String> {
    lua.load(code).set_name(name).set_mode(ChunkMode::Text).into_function().map_err(|error| match error {
        mlua::Error::SyntaxError { message, .. } | mlua::Error::MemoryError(message) => message,
        other => other.to_string(),
    })
}

/// Returns whether a script has the flag `no-writes`, and its code. The line break stays, to keep the line numbers.
fn split_shebang(source: &[u8]) -> Result<(bool, &[u8]), Error> {
    if !source.starts_with(b"#!") {
        return Ok((false, source));
    }
    let end = source.iter().position(|byte| *byte == b'\n').ok_or(Error::fixed("ERR Invalid script shebang"))?;
    let line = String::from_utf8_lossy(&source[..end]);
    let mut words = line.split_ascii_whitespace();
    if let Some(engine) = words.next().filter(|engine| *engine != "#!lua") {
        return Err(Error::new(format_args!("Unexpected engine in script shebang: {engine:.128}")));
    }
    let mut is_read_only = false;
    for word in words {
        let unknown = || Error::new(format_args!("Unknown lua shebang option: {word:.128}"));
        for flag in word.strip_prefix("flags=").ok_or_else(unknown)?.split_terminator(',') {
            if flag == "no-writes" {
                is_read_only = true;
            } else if !IGNORED_FLAGS.contains(&flag) {
                return Err(Error::new(format_args!("Unexpected flag in script shebang: {flag:.128}")));
            }
        }
    }
    Ok((is_read_only, &source[end..]))
}
