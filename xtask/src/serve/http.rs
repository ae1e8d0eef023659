//! Serves a directory over HTTP, one request per connection, and reloads open pages through server-sent events.

use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{fs, process, thread};

use super::content_type::content_type;

const HEAD_BYTES_MAX: usize = 64 * 1_024;
const HEADERS_MAX: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(30);
/// The stream that names the current build. It ends at once and the browser reconnects, because open streams would use
/// up the six connections that all tabs share.
const BUILD_PATH: &str = "/.build";

/// A build of the web UI.
pub(super) struct Site {
    directory: PathBuf,
    builds: AtomicU32,
}

impl Site {
    pub(super) const fn new(directory: PathBuf) -> Self {
        Self { directory, builds: AtomicU32::new(0) }
    }

    /// Makes open pages load again.
    pub(super) fn reload(&self) {
        self.builds.fetch_add(1, Ordering::Relaxed);
    }

    /// Responds to requests in the background.
    pub(super) fn serve(self: Arc<Self>, listener: TcpListener) {
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let site = self.clone();
                thread::spawn(move || site.respond(stream));
            }
        });
    }

    fn respond(&self, mut stream: TcpStream) -> io::Result<()> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let (method, target) = read_request(&mut stream)?;
        let (status, (kind, body)) = match (method.as_str(), self.content(&target)) {
            ("GET" | "HEAD", Some(content)) => ("200 OK", content),
            _ => (
                "404 Not Found",
                ("text/plain", b"Not found. This is the playground; `cargo xtask demo` runs real nodes.\n".into()),
            ),
        };
        let headers = format!("content-type: {kind}\r\ncontent-length: {}\r\ncache-control: no-cache", body.len());
        stream.write_all(format!("HTTP/1.1 {status}\r\n{headers}\r\nconnection: close\r\n\r\n").as_bytes())?;
        stream.write_all(if method == "HEAD" { &[] } else { &body })
    }

    /// Returns the content type and the body for a request target.
    fn content(&self, target: &str) -> Option<(&'static str, Vec<u8>)> {
        let build = format!("{}-{}", process::id(), self.builds.load(Ordering::Relaxed));
        let path = match target.split('?').next()? {
            BUILD_PATH => return Some(("text/event-stream", format!("retry: 1000\ndata: {build}\n\n").into())),
            "/playground" => "/index.html".to_owned(),
            directory if directory.ends_with('/') => format!("{directory}index.html"),
            file => file.to_owned(),
        };
        let is_name = |part: &str| !part.is_empty() && !part.starts_with('.') && !part.contains(['\\', ':']);
        let path = path.strip_prefix('/').filter(|path| path.split('/').all(is_name))?;
        let (kind, mut body) = (content_type(path)?, fs::read(self.directory.join(path)).ok()?);
        if path.ends_with(".html") {
            let listen = format!("new EventSource('{BUILD_PATH}').onmessage");
            writeln!(body, "<script>{listen} = ({{ data }}) => data === '{build}' || location.reload();</script>")
                .ok()?;
        }
        Some((kind, body))
    }
}

/// Returns the method and the target of a request.
fn read_request(stream: &mut TcpStream) -> io::Result<(String, String)> {
    let (mut head, mut length) = (vec![0; HEAD_BYTES_MAX], 0);
    loop {
        match stream.read(&mut head[length..])? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            read => length += read,
        }
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut request = httparse::Request::new(&mut headers);
        if request.parse(&head[..length]).map_err(io::Error::other)?.is_complete() {
            return Ok((request.method.unwrap_or_default().into(), request.path.unwrap_or_default().into()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_of_the_site_are_served_and_each_build_has_another_name() {
        let root = tempfile::tempdir().expect("a directory");
        fs::create_dir_all(root.path().join("site/manual")).expect("created");
        for name in ["secret.txt", "site/index.html", "site/a.wasm", "site/manual/index.html"] {
            fs::write(root.path().join(name), name).expect("written");
        }
        let site = Site::new(root.path().join("site"));
        for (target, file) in [
            ("/", "site/index.html"),
            ("/playground?embed=1", "site/index.html"),
            ("/a.wasm", "site/a.wasm"),
            ("/manual/", "site/manual/index.html"),
        ] {
            assert!(site.content(target).expect(target).1.starts_with(file.as_bytes()), "{target}");
        }
        for target in ["/../secret.txt", &format!("/{}/secret.txt", root.path().display()), "/b.wasm", "a.wasm", ""] {
            assert_eq!(site.content(target), None, "{target}");
        }
        let before = site.content(BUILD_PATH);
        site.reload();
        assert_ne!(site.content(BUILD_PATH), before);
    }
}
