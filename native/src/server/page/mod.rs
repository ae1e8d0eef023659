//! The files of the web UI and their HTTP header values.
//!
//! A release embeds them (`build/main.rs`). Other builds read `dist/` on every request, so running nodes serve a web UI
//! that is built later.

#[cfg(any(test, not(embedded_page)))]
mod content_type;
#[cfg(not(embedded_page))]
mod directory;
#[cfg(test)]
#[path = "../../../build/embed.rs"]
mod embed;
#[cfg(embedded_page)]
mod embedded;
mod export;
#[cfg(test)]
#[path = "../../../build/wasm_target.rs"]
mod wasm_target;

use bytes::Bytes;

#[cfg(not(embedded_page))]
use directory as source;
#[cfg(embedded_page)]
use embedded as source;
pub use export::{ExportError, export};

/// The entry document of the web UI. The HTTP server decides which URLs lead to it.
pub const DOCUMENT: &str = "index.html";

/// True for a release build that has no web UI.
pub(crate) const IS_OMITTED: bool = !cfg!(embedded_page) && option_env!("QUORATE_PAGE_DIRECTORY").is_none();
/// How to get the web UI if it [is omitted](IS_OMITTED).
pub(crate) const REMEDY: &str = if cfg!(feature = "page") {
    "run `rustup target add wasm32-unknown-unknown`, repeat `cargo install` with --force, and heed its warnings"
} else {
    "repeat `cargo install` with --force, and without --no-default-features"
};

/// One file of the web UI.
#[derive(Debug, Clone)]
pub struct Asset {
    /// Value of the `Content-Type` header.
    pub content_type: &'static str,
    /// Value of the `ETag` header, with its quotes. It is weak (RFC 9110, section 8.8.1) because both encodings share
    /// it. The response must include `Vary: Accept-Encoding`.
    pub etag: String,
    /// The uncompressed bytes, for clients that do not accept Brotli. Browsers request Brotli only over TLS or from
    /// localhost.
    pub raw: Bytes,
    /// The bytes compressed with Brotli (RFC 7932); `None` if compression saves nothing.
    pub brotli: Option<Bytes>,
}

/// Value of the document's `Content-Security-Policy` header: same-origin resources only, no inline scripts and no
/// framing.
pub const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; \
    worker-src 'self'; connect-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; font-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Returns the file at `path` (relative to the root of the web UI, without a leading slash), if it exists.
pub fn file(path: &str) -> Option<Asset> {
    source::file(path)
}

/// Returns the entry document, or a placeholder that explains why the web UI is missing.
pub fn document() -> Asset {
    file(DOCUMENT).unwrap_or_else(source::without_page)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn files_are_embedded_raw_and_also_compressed_if_smaller() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let (page, out) = (directory.path().join("page"), directory.path().join("out"));
        fs::create_dir_all(page.join("snippets")).expect("created");
        fs::create_dir_all(&out).expect("created");
        let error = embed::table(&page, &out).expect_err("the directory is empty").to_string();
        assert!(error.ends_with("has no index.html: it is not a build of the web UI"), "{error}");

        let text = "the same again, ".repeat(100);
        fs::write(page.join(DOCUMENT), &text).expect("written");
        fs::write(page.join("snippets/a.js"), "1").expect("written");
        let table = embed::table(&page, &out).expect("a page");
        let lines: Vec<&str> = table.lines().collect();
        let [_, document, snippet, _] = lines[..] else { panic!("{table}") };
        assert!(document.contains("path: \"index.html\", content_type: \"text/html; charset=utf-8\""), "{document}");
        assert!(document.contains("page_0.raw") && document.contains("page_0.br"), "{document}");
        assert!(snippet.contains("path: \"snippets/a.js\"") && snippet.contains("brotli: None"), "{snippet}");
        assert_eq!(fs::read(out.join("page_0.raw")).expect("written"), text.as_bytes());
        let (compressed, mut bytes) = (fs::read(out.join("page_0.br")).expect("written"), Vec::new());
        brotli::BrotliDecompress(&mut &compressed[..], &mut bytes).expect("Brotli");
        assert!(bytes == text.as_bytes() && compressed.len() < bytes.len());

        fs::write(page.join("a.exe"), "1").expect("written");
        let error = embed::table(&page, &out).expect_err("an unknown extension").to_string();
        assert!(error.starts_with("a.exe: the extension has no content type"), "{error}");
    }

    #[test]
    fn every_build_has_a_document() {
        let document = document();
        assert_eq!(document.content_type, "text/html; charset=utf-8");
        assert!(document.raw.starts_with(b"<!doctype html>"));
    }

    #[test]
    fn only_files_of_the_web_ui_are_served() {
        for path in
            ["", "/", "/index.html", "index", "../dist/index.html", "./index.html", "a/../index.html", "index.html/"]
        {
            assert!(file(path).is_none(), "{path:?}");
        }
    }
}
