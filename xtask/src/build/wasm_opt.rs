//! Shrinks WebAssembly with binaryen's `wasm-opt`, if it is installed.
//!
//! The output replaces the input atomically, so the file is never left half-written.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::support::command;

/// Optimises the file in place, with `wasm-opt -O` at `level`. This also strips the function names.
pub(crate) fn run(wasm_opt: &Path, level: &str, wasm: &Path) -> Result<()> {
    let smaller = wasm.with_extension("smaller");
    let mut tool = Command::new(wasm_opt);
    tool.arg(format!("-O{level}")).arg(format!("--output={}", smaller.display())).arg(wasm);
    command::run(&mut tool)?;
    fs::rename(&smaller, wasm).with_context(|| format!("cannot replace {}", wasm.display()))
}
