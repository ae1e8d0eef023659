//! Computes the build ID of solution links: a hash of the sources that decide a replay.

use std::path::Path;
use std::{fs, io};

const SOURCES: [&str; 4] = ["../core/src", "../core/sim/src", "exercises", "src/model/exercise"];

fn main() -> io::Result<()> {
    let mut text = Vec::new();
    for source in SOURCES {
        println!("cargo::rerun-if-changed={source}");
        append(Path::new(source), &mut text)?;
    }
    // Git may check the files out with CRLF.
    text.retain(|byte| *byte != b'\r');
    // FNV-1a: the standard library's hash may change between compilers.
    let hash = text.iter().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193));
    println!("cargo::rustc-env=QUORATE_EXERCISE_BUILD={hash:08x}");
    Ok(())
}

/// Appends the sources below `path` in a fixed order, without test files and editors' files.
fn append(path: &Path, text: &mut Vec<u8>) -> io::Result<()> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if name.starts_with('.') || name.trim_end_matches(".rs").ends_with("tests") {
        return Ok(());
    }
    if path.is_dir() {
        let mut entries = fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()?;
        entries.sort_by_key(fs::DirEntry::file_name);
        entries.iter().try_for_each(|entry| append(&entry.path(), text))?;
    } else if name.ends_with(".rs") || name.ends_with(".json") {
        text.extend(fs::read(path)?);
    }
    Ok(())
}
