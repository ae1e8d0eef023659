//! What the build script has determined: the commit and the web UI.

#[cfg(test)]
#[path = "../server/src/page/content_type.rs"]
mod content_type;
#[cfg(test)]
#[path = "../build/embed.rs"]
mod embed;
#[cfg(test)]
#[path = "../build/wasm_target.rs"]
mod wasm_target;

use quorate_server::build::Build;
use quorate_server::page::Page;

/// The release and the commit, as `--version` prints them.
pub(crate) const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("BUILD_COMMIT"), ")");

pub(crate) const BUILD: Build = Build { commit: env!("BUILD_COMMIT"), page: PAGE };

#[cfg(embedded_page)]
const PAGE: Page = {
    use quorate_server::page::EmbeddedFile as File;

    // The data of a constant would be copied into every codegen unit that uses it.
    static FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/page_files.rs"));

    assert!(!quorate_core::planted::ENABLED, "a release has no planted bugs: add --no-default-features");
    Page::Embedded(FILES)
};

#[cfg(not(embedded_page))]
const PAGE: Page = match option_env!("QUORATE_PAGE_DIRECTORY") {
    Some(directory) => Page::Directory(directory),
    None if cfg!(feature = "page") => Page::Omitted {
        remedy: "run `rustup target add wasm32-unknown-unknown`, repeat `cargo install` with --force, and heed its warnings",
    },
    None => Page::Omitted { remedy: "repeat `cargo install` with --force, and without --no-default-features" },
};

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
        fs::write(page.join("index.html"), &text).expect("written");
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
}
