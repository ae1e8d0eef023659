//! Serves the web UI from a directory, reading each file on every request. Used by development builds.

use std::fs;
use std::path::{Component, Path};
use std::time::UNIX_EPOCH;

use bytes::Bytes;

use super::Asset;
use super::content_type::content_type;

/// Reads a file below `directory`. Returns `None` for a path that escapes it or is not in canonical form.
pub(super) fn read(directory: &Path, path: &str) -> Option<Asset> {
    let content_type = content_type(path)?;
    let names: Vec<&str> = Path::new(path)
        .components()
        .map(|component| if let Component::Normal(name) = component { name.to_str() } else { None })
        .collect::<Option<_>>()?;
    if names.join("/") != path {
        return None;
    }
    let file = directory.join(path);
    let metadata = fs::metadata(&file).ok().filter(fs::Metadata::is_file)?;
    let changed = metadata.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
    let etag = format!("W/\"{:x}-{:x}\"", metadata.len(), changed.as_nanos());
    Some(Asset { content_type, etag, raw: Bytes::from(fs::read(file).ok()?), brotli: None })
}

/// Returns the paths of all files below `directory`, each after `prefix`.
pub(super) fn below(directory: &Path, prefix: &str) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let paths = entries.flat_map(|entry| {
        let path = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.path().is_dir() { below(&entry.path(), &format!("{path}/")) } else { vec![path] }
    });
    paths.filter(|path| content_type(path).is_some()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_on_every_request() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let (root, inner) = (directory.path().join("page"), directory.path().join("page/snippets"));
        fs::create_dir_all(&inner).expect("created");
        fs::write(directory.path().join("secret.txt"), "secret").expect("written");
        assert!(read(&root, "snippets/a.js").is_none());
        fs::write(inner.join("a.js"), "one").expect("written");
        let one = read(&root, "snippets/a.js").expect("it is there");
        assert_eq!((one.content_type, &*one.raw), ("text/javascript; charset=utf-8", &b"one"[..]));
        fs::write(inner.join("a.js"), "another").expect("written");
        let another = read(&root, "snippets/a.js").expect("it is there");
        assert_eq!(&*another.raw, b"another");
        assert_ne!(another.etag, one.etag);
        for path in [
            "../secret.txt",
            "snippets/../../secret.txt",
            "snippets//a.js",
            "/snippets/a.js",
            "snippets",
            "a.js",
            "snippets/a.js/",
            "./snippets/a.js",
        ] {
            assert!(read(&root, path).is_none(), "{path}");
        }
    }
}
