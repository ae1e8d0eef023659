//! Builds the web UI's WebAssembly binaries: runs Cargo, generates bindings and, for a release, runs `wasm-opt`.

use std::collections::hash_map::DefaultHasher;
use std::fs;
use std::hash::{Hash as _, Hasher as _};
use std::path::Path;
use std::thread;

use anyhow::{Context, Result};

use crate::build::page::{Files, Quality, list};
use crate::build::{bindings, wasm, wasm_opt};
use crate::support::progress::Progress;
use crate::support::tools;
use crate::support::workspace::Workspace;

/// The file that holds a hash of the inputs from which its directory was built.
const STAMP: &str = "made-of";

/// A binary as declared in `index.html`.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Program<'a> {
    /// Path of the package's `Cargo.toml`, relative to the repository root.
    pub(crate) manifest: &'a str,
    /// The name of the binary and of its output files.
    pub(crate) name: &'a str,
    /// The level for `wasm-opt -O`.
    pub(crate) level: &'a str,
    /// True if it runs as a Worker, which needs its own loader script.
    pub(crate) is_worker: bool,
}

/// Builds the binaries and returns their files.
pub(crate) fn build(
    workspace: &Workspace,
    progress: &mut Progress,
    programs: &[Program<'_>],
    quality: Quality,
) -> Result<Files> {
    let built = progress.part("web UI: compile", |_| match quality {
        Quality::Dev => wasm::for_dev(workspace),
        Quality::Tested => wasm::for_tests(workspace),
        Quality::Release => wasm::for_release(workspace),
    })?;
    let wasm_opt = if quality == Quality::Release { tools::wasm_opt(workspace) } else { None };
    if quality == Quality::Release {
        // The server's build script passes these lines on to Cargo.
        for tool in missing_tools(wasm_opt.is_some())? {
            progress.log(&format!("warning: the web UI is a larger download, because it is built without {tool}"));
        }
    }
    progress.part("web UI: bindings", |_| {
        let bindgen = bindings::tool(workspace)?;
        let make = |program: &Program<'_>| {
            let wasm = built.file(&workspace.root().join(program.manifest), program.name)?;
            let out = workspace.target().join(format!("page/{quality:?}")).join(program.name);
            make(program, &wasm, &bindgen, wasm_opt.as_deref(), &out)
        };
        let made: Result<Vec<Files>> = thread::scope(|scope| {
            let threads: Vec<_> = programs.iter().map(|program| scope.spawn(|| make(program))).collect();
            threads.into_iter().map(|thread| thread.join().expect("the build thread does not panic")).collect()
        });
        Ok(made?.concat())
    })
}

/// Names the missing tools that would make a release smaller.
fn missing_tools(has_wasm_opt: bool) -> Result<Vec<&'static str>> {
    let all = [
        (tools::has_pinned_compiler()?, concat!("Rust ", env!("CARGO_PKG_RUST_VERSION"))),
        (tools::has_std_source()?, "rust-src (`rustup component add rust-src`)"),
        (has_wasm_opt, "wasm-opt (`npm install --global binaryen@123`)"),
    ];
    Ok(all.into_iter().filter(|(is_present, _)| !is_present).map(|(_, tool)| tool).collect())
}

/// Generates one binary's files, unless they were already built from the same WebAssembly with the same settings.
fn make(program: &Program<'_>, wasm: &Path, bindgen: &Path, wasm_opt: Option<&Path>, out: &Path) -> Result<Files> {
    let flags = if wasm_opt.is_some() { bindings::PAGE } else { bindings::STRIPPED };
    let mut hasher = DefaultHasher::new();
    let bytes = fs::read(wasm).with_context(|| format!("cannot read {}", wasm.display()))?;
    let modified = |tool: &Path| fs::metadata(tool).and_then(|file| file.modified());
    (bytes, program, flags, modified(bindgen)?, wasm_opt.map(modified).transpose()?).hash(&mut hasher);
    let stamp = hasher.finish().to_string();
    if !fs::read_to_string(out.join(STAMP)).is_ok_and(|old| old == stamp) {
        bindings::make(bindgen, wasm, out, program.name, flags)?;
        if let Some(wasm_opt) = wasm_opt {
            wasm_opt::run(wasm_opt, program.level, &out.join(format!("{}_bg.wasm", program.name)))?;
        }
        fs::write(out.join(STAMP), stamp)?;
    }
    let mut files = Files::new();
    for file in list(out)?.into_iter().filter(|file| file != STAMP) {
        let bytes = fs::read(out.join(&file))?;
        files.push((file, bytes));
    }
    if program.is_worker {
        let loader = format!("import init from './{}.js';await init();", program.name);
        files.push((format!("{}_loader.js", program.name), loader.into_bytes()));
    }
    Ok(files)
}
