//! Builds the web UI from `index.html`, where each `<link data-trunk` line names a WebAssembly binary or an asset.
//!
//! Trunk reads the same links for `trunk serve`. This builder serves all other cases, because Trunk takes minutes to
//! compile.

mod manual;
mod program;

use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::Args;

use crate::build::page::program::Program;
use crate::support::progress::Progress;
use crate::support::tools;
use crate::support::workspace::Workspace;

/// The files of the web UI, as relative path and content.
type Files = Vec<(String, Vec<u8>)>;

/// The HTML document.
const DOCUMENT: &str = "index.html";
/// Prefix of the lines in `index.html` that Trunk replaces.
const LINK: &str = "<link data-trunk ";

#[derive(Args)]
pub(crate) struct Options {
    /// Optimise for size, which takes minutes [default: a quick build into dist/, which unoptimised servers read]
    #[arg(long)]
    release: bool,
    /// Output directory of a release build [default: page/dist in Cargo's target directory]
    #[arg(long, value_name = "DIRECTORY", requires = "release")]
    into: Option<PathBuf>,
    /// Build with the test profile
    #[arg(long, hide = true, conflicts_with = "release")]
    tested: bool,
    /// Use only installed tools; without rust-src or wasm-opt the web UI is larger
    #[arg(long, requires = "release")]
    install_nothing: bool,
}

#[derive(Args)]
pub(crate) struct Manual {
    /// Directory of the web UI [default: the one that Trunk is building]
    #[arg(long, value_name = "DIRECTORY")]
    into: Option<PathBuf>,
}

/// The kind of build, which determines its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quality {
    /// For development: unoptimised, so that it builds quickly.
    Dev,
    /// For tests: with a core that is fast enough to simulate minutes.
    Tested,
    /// For users: small and fast.
    Release,
}

impl Quality {
    /// Returns the output directory.
    pub(crate) fn directory(self, workspace: &Workspace) -> PathBuf {
        match self {
            Self::Dev | Self::Tested => workspace.root().join("dist"),
            Self::Release => workspace.target().join("page/dist"),
        }
    }
}

/// Runs `cargo xtask web`.
pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<()> {
    let quality = match options {
        Options { release: true, .. } => Quality::Release,
        Options { tested: true, .. } => Quality::Tested,
        _ => Quality::Dev,
    };
    let directory = options.into.clone().unwrap_or_else(|| quality.directory(workspace));
    if !options.install_nothing {
        install(progress, quality)?;
    }
    build_into(workspace, progress, quality, &directory)
}

/// Runs `cargo xtask site`. The dashboard is left out, because only a node can serve it.
pub(crate) fn site(workspace: &Workspace, progress: &mut Progress) -> Result<()> {
    // The npm packages provide wasm-opt, without which the web UI is larger.
    if tools::node().is_ok() {
        tools::ensure_npm_packages(workspace, progress)?;
    }
    let (built, site) = (build(workspace, progress, Quality::Release)?, workspace.target().join("site"));
    let names = list(&built)?.into_iter().filter(|name| !name.starts_with("dashboard"));
    let files = names.map(|name| fs::read(built.join(&name)).map(|bytes| (name, bytes)));
    write(&site, &files.collect::<io::Result<Files>>()?)?;
    progress.log(&format!("the site is in {}: copy it to any web server, under any path", site.display()));
    Ok(())
}

/// Runs `cargo xtask manual`, which Trunk calls after each build.
pub(crate) fn add_manual(workspace: &Workspace, options: &Manual) -> Result<()> {
    let directory = options.into.clone().or_else(|| env::var_os("TRUNK_STAGING_DIR").map(PathBuf::from));
    let directory = directory.context("name the directory of the web UI with --into")?;
    manual::build(workspace.root())?.iter().try_for_each(|(name, bytes)| write_file(&directory.join(name), bytes))
}

/// Builds the web UI and returns its directory.
pub(crate) fn build(workspace: &Workspace, progress: &mut Progress, quality: Quality) -> Result<PathBuf> {
    let directory = quality.directory(workspace);
    install(progress, quality)?;
    build_into(workspace, progress, quality, &directory)?;
    Ok(directory)
}

fn install(progress: &mut Progress, quality: Quality) -> Result<()> {
    match quality {
        Quality::Dev | Quality::Tested => tools::ensure_wasm_target(progress),
        Quality::Release => tools::ensure_std_source(progress),
    }
}

fn build_into(workspace: &Workspace, progress: &mut Progress, quality: Quality, directory: &Path) -> Result<()> {
    let read = |name: &str| {
        fs::read(workspace.root().join(name)).with_context(|| format!("cannot read {name}, a part of the web UI"))
    };
    let source = String::from_utf8(read(DOCUMENT)?).context("index.html is not UTF-8")?;
    let page = describe(&source)?;
    let mut files = program::build(workspace, progress, &page.programs, quality)?;
    for href in page.copies {
        files.push((file_name(href).to_owned(), read(href)?));
    }
    files.extend(manual::build(workspace.root())?);
    // Write the document last, so that a server that finds it also finds everything it loads.
    files.push((DOCUMENT.to_owned(), page.document.into_bytes()));
    write(directory, &files)?;
    let size: usize = files.iter().map(|(_, bytes)| bytes.len()).sum();
    progress.log(&format!("web UI: {} files in {}, {} KiB", files.len(), directory.display(), size.div_ceil(1024)));
    Ok(())
}

/// The parsed `index.html`.
#[derive(Debug, Default)]
struct Description<'a> {
    /// The document to write.
    document: String,
    programs: Vec<Program<'a>>,
    /// Files that are copied unchanged.
    copies: Vec<&'a str>,
}

fn describe(source: &str) -> Result<Description<'_>> {
    let mut page = Description::default();
    for line in source.lines() {
        if !line.starts_with(LINK) {
            page.document.extend([line, "\n"]);
            continue;
        }
        let value = |name| attribute(line, name).with_context(|| format!("index.html: no {name} in {line}"));
        let (rel, href) = (value("rel")?, value("href")?);
        let name = file_name(href);
        match rel {
            "rust" => {
                let (name, level) = (value("data-bin")?, value("data-wasm-opt")?);
                let is_worker = value("data-type")? == "worker";
                page.programs.push(Program { manifest: href, name, level, is_worker });
                continue;
            }
            "css" => page.document.push_str(&format!("<link rel=\"stylesheet\" href=\"./{name}\"/>\n")),
            "icon" => page.document.push_str(&format!("<link rel=\"icon\" href=\"./{name}\"/>\n")),
            "copy-file" => {}
            _ => bail!("index.html: `cargo xtask web` does not support rel=\"{rel}\" of {line}"),
        }
        page.copies.push(href);
    }
    Ok(page)
}

/// Returns the value of an attribute in a line of `index.html`.
fn attribute<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = line.split_once(&format!(" {name}=\""))?;
    rest.split_once('"').map(|(value, _)| value)
}

/// Returns the last component of a path.
fn file_name(href: &str) -> &str {
    href.rsplit('/').next().unwrap_or(href)
}

/// Makes the directory contain exactly these files. Unchanged files are not rewritten, so that Cargo does not embed
/// them again.
fn write(directory: &Path, files: &Files) -> Result<()> {
    for name in list(directory)? {
        if files.iter().all(|(file, _)| *file != name) {
            fs::remove_file(directory.join(&name)).with_context(|| format!("cannot remove the old file {name}"))?;
        }
    }
    files.iter().try_for_each(|(name, bytes)| write_file(&directory.join(name), bytes))
}

fn write_file(path: &Path, bytes: &[u8]) -> Result<()> {
    if fs::read(path).is_ok_and(|old| old == bytes) {
        return Ok(());
    }
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, bytes).with_context(|| format!("cannot write {}", path.display()))
}

/// Returns the sorted relative paths of all files below a directory. A missing directory counts as empty.
pub(crate) fn list(directory: &Path) -> Result<Vec<String>> {
    fn walk(directory: &Path, prefix: &str, names: &mut Vec<String>) -> io::Result<()> {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
            if entry.file_type()?.is_dir() {
                walk(&entry.path(), &format!("{name}/"), names)?;
            } else {
                names.push(name);
            }
        }
        Ok(())
    }
    let mut names = Vec::new();
    if directory.exists() {
        walk(directory, "", &mut names).with_context(|| format!("cannot list {}", directory.display()))?;
    }
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trunk_links_are_expanded() {
        let source = r#"<head>
<link data-trunk rel="rust" href="web/Cargo.toml" data-bin="files" data-type="worker" data-wasm-opt="z"/>
<link data-trunk rel="css" href="web/style/a.css"/>
<link data-trunk rel="icon" href="web/i.svg"/>
<link data-trunk rel="copy-file" href="web/b.js"/>
</head>
"#;
        let page = describe(source).expect("valid links");
        assert_eq!(page.programs, [Program { manifest: "web/Cargo.toml", name: "files", level: "z", is_worker: true }]);
        assert_eq!(page.copies, ["web/style/a.css", "web/i.svg", "web/b.js"]);
        let links = "<link rel=\"stylesheet\" href=\"./a.css\"/>\n<link rel=\"icon\" href=\"./i.svg\"/>";
        assert_eq!(page.document, format!("<head>\n{links}\n</head>\n"));
        for (line, part) in [("rel=\"css\"", "no href"), ("rel=\"sass\" href=\"a\"", "does not support rel=\"sass\"")] {
            let error = describe(&format!("{LINK}{line}>")).expect_err(line).to_string();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn the_directory_ends_up_with_exactly_the_given_files() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let dist = directory.path().join("dist");
        for names in [&["a.js", "snippets/b/c.js", "index.html"][..], &["a.js", "index.html"]] {
            let files = names.iter().map(|name| ((*name).to_owned(), name.as_bytes().to_vec())).collect();
            write(&dist, &files).expect("written");
            assert_eq!(list(&dist).expect("listed").len(), names.len());
        }
        assert_eq!(fs::read(dist.join("index.html")).expect("read"), b"index.html");
    }
}
