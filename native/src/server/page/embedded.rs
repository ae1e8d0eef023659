//! Serves the web UI that the build script embedded in this binary.

use bytes::Bytes;

use super::Asset;

const _: () = assert!(!quorate_core::planted::ENABLED, "a release has no planted bugs: add --no-default-features");

/// One file, as `build/embed.rs` writes it.
struct File {
    path: &'static str,
    content_type: &'static str,
    etag: &'static str,
    raw: &'static [u8],
    brotli: Option<&'static [u8]>,
}

/// Every file, sorted by path.
const FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/page_files.rs"));

pub(super) fn file(path: &str) -> Option<Asset> {
    let file = &FILES[FILES.binary_search_by(|file| file.path.cmp(path)).ok()?];
    Some(Asset {
        content_type: file.content_type,
        etag: file.etag.to_owned(),
        raw: Bytes::from_static(file.raw),
        brotli: file.brotli.map(Bytes::from_static),
    })
}

/// Returns the paths of all files.
pub(super) fn paths() -> Vec<String> {
    FILES.iter().map(|file| file.path.to_owned()).collect()
}

pub(super) fn without_page() -> Asset {
    unreachable!("the build script rejects a web UI without index.html")
}
