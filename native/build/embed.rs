//! Generates the table of web UI files that `src/build.rs` includes: content type, raw bytes and compressed bytes.

use std::fmt::Write as _;
use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::thread;

use sha2::{Digest, Sha256};

use super::content_type::content_type;

/// Writes the files below `page` to `out` in their embedded form. Returns the table as Rust source.
pub(crate) fn table(page: &Path, out: &Path) -> io::Result<String> {
    let mut files = Vec::new();
    collect(page, "", &mut files)?;
    if !files.iter().any(|(path, _)| path == "index.html") {
        return Err(io::Error::other(format!("{} has no index.html: it is not a build of the web UI", page.display())));
    }
    files.sort();
    let lines: io::Result<String> = thread::scope(|scope| {
        let threads =
            files.iter().enumerate().map(|(index, (path, bytes))| scope.spawn(move || file(out, index, path, bytes)));
        threads
            .collect::<Vec<_>>()
            .into_iter()
            .map(|thread| thread.join().expect("compression does not panic"))
            .collect()
    });
    Ok(format!("&[\n{}]\n", lines?))
}

/// Collects every file below `directory`, with its path relative to the root of the web UI.
fn collect(directory: &Path, prefix: &str, files: &mut Vec<(String, Vec<u8>)>) -> io::Result<()> {
    let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", directory.display()));
    for entry in fs::read_dir(directory).map_err(named)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_str().ok_or_else(|| io::Error::other(format!("{} is not UTF-8", entry.path().display())))?;
        let path = format!("{prefix}{name}");
        if entry.file_type()?.is_dir() {
            collect(&entry.path(), &format!("{path}/"), files)?;
        } else {
            files.push((path, fs::read(entry.path())?));
        }
    }
    Ok(())
}

/// Writes one file, raw and compressed, and returns its line of the table.
fn file(out: &Path, index: usize, path: &str, bytes: &[u8]) -> io::Result<String> {
    let content_type = content_type(path).ok_or_else(|| {
        io::Error::other(format!("{path}: the extension has no content type in native/server/src/page/content_type.rs"))
    })?;
    let raw = out.join(format!("page_{index}.raw"));
    fs::write(&raw, bytes)?;
    let compressed = compress(bytes)?;
    let brotli = if compressed.len() < bytes.len() {
        let file = out.join(format!("page_{index}.br"));
        fs::write(&file, &compressed)?;
        format!("Some(include_bytes!({file:?}))")
    } else {
        "None".to_owned()
    };
    let mut etag = String::from("W/\\\"");
    for byte in &Sha256::digest(bytes)[..16] {
        write!(etag, "{byte:02x}").expect("writing to a String cannot fail");
    }
    etag.push_str("\\\"");
    Ok(format!(
        "    File {{ path: {path:?}, content_type: {content_type:?}, etag: \"{etag}\", raw: include_bytes!({raw:?}), brotli: {brotli} }},\n"
    ))
}

/// Compresses with Brotli at the highest quality: the cost is paid once at build time, and every page load benefits.
fn compress(bytes: &[u8]) -> io::Result<Vec<u8>> {
    const WINDOW_BITS: u32 = 22;
    const QUALITY: u32 = 11;
    let mut writer = brotli::CompressorWriter::new(Vec::new(), 64 * 1024, QUALITY, WINDOW_BITS);
    writer.write_all(bytes)?;
    Ok(writer.into_inner())
}
