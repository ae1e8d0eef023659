//! The files of the web UI and their HTTP header values.
//!
//! A release embeds them (`native/build`). Other builds read `dist/` on every request, so running nodes serve a web UI
//! that is built later.

mod content_type;
mod directory;

use std::path::Path;

use bytes::Bytes;

/// The entry document of the web UI. The HTTP server decides which URLs lead to it.
pub(crate) const DOCUMENT: &str = "index.html";

/// The placeholder shown until the web UI is built. It reloads itself.
const NOT_YET: &str = "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<meta name=\"color-scheme\" content=\"light dark\">\n\
    <meta http-equiv=\"refresh\" content=\"2\">\n<title>Quorate</title>\n<h1>The web UI is not built yet</h1>\n\
    <p>The nodes are running. <code>cargo xtask demo</code> builds the web UI after starting them; \
    <code>cargo xtask web</code> builds it at any time. This page reloads automatically.</p>\n";

/// The start of the placeholder in a release build without the web UI.
const OMITTED: &str = "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<title>Quorate</title>\n\
    <h1>This binary was built without the web UI</h1>\n<p>The HTTP API is not affected.</p>\n";

/// The place from which a binary takes the web UI.
#[derive(Clone, Copy, Debug)]
pub enum Page {
    /// The binary itself. The files are sorted by path.
    Embedded(&'static [EmbeddedFile]),
    /// A directory, which is read on every request.
    Directory(&'static str),
    /// None: this is a release build without the web UI.
    Omitted {
        /// How to get it.
        remedy: &'static str,
    },
}

/// One embedded file, as `native/build/embed.rs` writes it. The fields are those of [`Asset`].
#[derive(Debug)]
pub struct EmbeddedFile {
    /// The path, relative to the root of the web UI.
    pub path: &'static str,
    /// Value of the `Content-Type` header.
    pub content_type: &'static str,
    /// Value of the `ETag` header.
    pub etag: &'static str,
    /// The uncompressed bytes.
    pub raw: &'static [u8],
    /// The bytes compressed with Brotli, if that makes them smaller.
    pub brotli: Option<&'static [u8]>,
}

/// One file of the web UI.
#[derive(Debug, Clone)]
pub struct Asset {
    /// Value of the `Content-Type` header.
    pub(crate) content_type: &'static str,
    /// Value of the `ETag` header, with its quotes. It is weak (RFC 9110, section 8.8.1) because both encodings share
    /// it. The response must include `Vary: Accept-Encoding`.
    pub(crate) etag: String,
    /// The uncompressed bytes, for clients that do not accept Brotli. Browsers request Brotli only over TLS or from
    /// localhost.
    pub raw: Bytes,
    /// The bytes compressed with Brotli (RFC 7932); `None` if compression saves nothing.
    pub(crate) brotli: Option<Bytes>,
}

/// Value of the document's `Content-Security-Policy` header: same-origin resources only, no inline scripts and no
/// framing.
pub(crate) const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; \
    worker-src 'self'; connect-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; font-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The frame that runs a student's code in a lab. Its own `meta` element denies it all resources.
pub(crate) const LAB_SANDBOX: &str = "/lab-sandbox.html";
/// The policy of that frame, which never gets the node's origin, even as a tab of its own.
pub(crate) const LAB_SANDBOX_POLICY: &str = "sandbox allow-scripts";

impl Page {
    /// Returns the file at `path` (relative to the root of the web UI, without a leading slash), if it exists.
    pub fn file(self, path: &str) -> Option<Asset> {
        match self {
            Self::Embedded(files) => {
                let file = &files[files.binary_search_by(|file| file.path.cmp(path)).ok()?];
                Some(Asset {
                    content_type: file.content_type,
                    etag: file.etag.to_owned(),
                    raw: Bytes::from_static(file.raw),
                    brotli: file.brotli.map(Bytes::from_static),
                })
            }
            Self::Directory(directory) => directory::read(Path::new(directory), path),
            Self::Omitted { .. } => None,
        }
    }

    /// Returns the paths of all files.
    pub fn paths(self) -> Vec<String> {
        match self {
            Self::Embedded(files) => files.iter().map(|file| file.path.to_owned()).collect(),
            Self::Directory(directory) => directory::below(Path::new(directory), ""),
            Self::Omitted { .. } => Vec::new(),
        }
    }

    /// Returns the entry document, or a placeholder that explains why the web UI is missing.
    pub(crate) fn document(self) -> Asset {
        if let Some(document) = self.file(DOCUMENT) {
            return document;
        }
        let raw = match self {
            Self::Omitted { remedy } => format!("{OMITTED}<p>To get the web UI, {remedy}.</p>\n").into(),
            Self::Embedded(_) | Self::Directory(_) => NOT_YET.into(),
        };
        Asset { content_type: "text/html; charset=utf-8", etag: "W/\"none\"".to_owned(), raw, brotli: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EMBEDDED: Page = Page::Embedded(&[EmbeddedFile {
        path: DOCUMENT,
        content_type: "text/html; charset=utf-8",
        etag: "W/\"1\"",
        raw: b"<!doctype html>the web UI",
        brotli: None,
    }]);

    #[test]
    fn every_build_has_a_document() {
        for (page, expected) in [
            (EMBEDDED, "the web UI"),
            (Page::Directory("no-such-directory"), "not built yet"),
            (Page::Omitted { remedy: "install again" }, "To get the web UI, install again."),
        ] {
            let document = page.document();
            let text = String::from_utf8_lossy(&document.raw);
            assert_eq!(document.content_type, "text/html; charset=utf-8");
            assert!(text.starts_with("<!doctype html>") && text.contains(expected), "{text}");
        }
    }

    #[test]
    fn only_files_of_the_web_ui_are_served() {
        for path in
            ["", "/", "/index.html", "index", "../dist/index.html", "./index.html", "a/../index.html", "index.html/"]
        {
            assert!(EMBEDDED.file(path).is_none(), "{path:?}");
        }
    }
}
