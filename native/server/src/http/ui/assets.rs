//! Serves the web UI: the HTML document and its assets. They never change while the process runs, so a browser's cached
//! file is revalidated with a 304.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::{Arc, Mutex, PoisonError};

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse as _, Redirect, Response};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::header::{
    ALLOW, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderValue, IF_NONE_MATCH,
    VARY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{HeaderMap, Method, StatusCode};

use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::middleware::compression;
use crate::http::middleware::headers::list_items;
use crate::page::{self, Asset, Page};

/// The minimum size of a file that is worth compressing.
const COMPRESS_MIN_BYTES: usize = 1_024;
/// The most compressed files to cache: more than the web UI has.
const COMPRESSED_FILES_MAX: usize = 128;

/// The most members that the dashboard can fail over to, and that its content security policy lists.
pub(super) const NAMED_MAX: usize = 64;

/// Turns the playground's document into the dashboard's, by marking it and replacing its script.
fn as_dashboard(playground: &str) -> String {
    playground.replacen("<html ", "<html data-live ", 1).replace("./quorate-web", "./dashboard")
}

/// Serves the dashboard. It may connect to every member, because the one that serves it may fail.
pub(crate) async fn dashboard(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let document = as_dashboard(&String::from_utf8_lossy(&app.build.page.document().raw));
    let own = "connect-src 'self'";
    let policy = page::CONTENT_SECURITY_POLICY.replace(own, &format!("{own}{}", app.members_to_connect_to().await?));
    let mut response = revalidated("text/html; charset=utf-8", document.into());
    let policy = policy.parse().map_err(|_| ApiError::not_ready("a member's address is not valid in a header"))?;
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, policy);
    Ok(response)
}

impl App {
    /// Returns the dashboard's additional `connect-src` sources. If tokens are required, allows any host, so that
    /// member addresses are not disclosed to unauthenticated clients.
    async fn members_to_connect_to(&self) -> Result<String, ApiError> {
        let secure = if self.settings.tls.is_some() { "s" } else { "" };
        let any = || format!(" http{secure}: ws{secure}:");
        if self.trust.tokens.is_some() {
            return Ok(any());
        }
        let members = self.member_addresses().await?;
        // A policy cannot list an IPv6 address: browsers ignore such a source.
        if members.iter().any(|address| address.as_str().starts_with('[')) {
            return Ok(any());
        }
        let named = members.iter().take(NAMED_MAX);
        Ok(named.map(|address| format!(" http{secure}://{address} ws{secure}://{address}")).collect())
    }
}

/// Serves the playground. Any page may frame it: it connects to no node, so clickjacking has no effect.
pub(crate) async fn document(State(app): State<Arc<App>>, headers: HeaderMap) -> Response {
    let policy = page::CONTENT_SECURITY_POLICY.replace("frame-ancestors 'none'", "frame-ancestors *; frame-src 'self'");
    respond(app.build.page.document(), &policy, &headers).await
}

/// Serves the asset at this path, if there is one.
pub(crate) async fn file(page: Page, method: &Method, path: &str, headers: &HeaderMap) -> Option<Response> {
    // The page names its files relative to its address, so it cannot be served one level down.
    if path == "/playground/" {
        return Some(Redirect::permanent("../playground").into_response());
    }
    Some(serve_asset(page.file(path.strip_prefix('/')?)?, method, path, headers).await)
}

async fn serve_asset(asset: Asset, method: &Method, path: &str, headers: &HeaderMap) -> Response {
    if *method == Method::GET || *method == Method::HEAD {
        let policy = if path == page::LAB_SANDBOX { page::LAB_SANDBOX_POLICY } else { page::CONTENT_SECURITY_POLICY };
        return respond(asset, policy, headers).await;
    }
    ([(ALLOW, "GET, HEAD")], ApiError::method_not_allowed(method, path)).into_response()
}

/// Responds with a file. `policy` is its `Content-Security-Policy`, if it is a document.
async fn respond(asset: Asset, policy: &str, request_headers: &HeaderMap) -> Response {
    let known = list_items(request_headers, IF_NONE_MATCH).any(|tag| tag.trim() == asset.etag || tag.trim() == "*");
    let takes = |encoding| compression::accepts(request_headers, encoding);
    let (bytes, encoding) = match &asset.brotli {
        Some(brotli) if takes("br") => (brotli.clone(), Some("br")),
        // Browsers accept Brotli only over TLS or from localhost.
        _ if asset.raw.len() >= COMPRESS_MIN_BYTES && takes("gzip") => compress_in_background(asset.clone()).await,
        _ => (asset.raw, None),
    };
    let mut response = revalidated(asset.content_type, if known { Body::empty() } else { Body::from(bytes) });
    let headers = response.headers_mut();
    headers.insert(ETAG, asset.etag.parse().expect("a tag is hexadecimal digits in quotes"));
    headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
    if let Some(encoding) = encoding {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static(encoding));
    }
    if asset.content_type.starts_with("text/html") {
        headers.insert(CONTENT_SECURITY_POLICY, policy.parse().expect("a policy is ASCII"));
    }
    if known {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    }
    response
}

/// Returns a response that browsers always revalidate, so that a new binary's web UI takes effect at once.
fn revalidated(content_type: &'static str, body: Body) -> Response {
    let headers = [(CONTENT_TYPE, content_type), (CACHE_CONTROL, "no-cache"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    (headers, body).into_response()
}

/// Compresses a file on another thread. The event loop also carries gossip, so blocking it would make peers
/// suspect this node. Returns the bytes and their encoding, uncompressed if the runtime is shutting down.
async fn compress_in_background(asset: Asset) -> (Bytes, Option<&'static str>) {
    let raw = asset.raw.clone();
    tokio::task::spawn_blocking(move || (packed(&asset), Some("gzip"))).await.unwrap_or((raw, None))
}

/// Returns the gzipped file, which is compressed on first use and cached.
fn packed(asset: &Asset) -> Bytes {
    static PACKED: Mutex<BTreeMap<String, Bytes>> = Mutex::new(BTreeMap::new());
    let mut all = PACKED.lock().unwrap_or_else(PoisonError::into_inner);
    // Repeated rebuilds of the web UI leave stale entries.
    if all.len() >= COMPRESSED_FILES_MAX {
        all.clear();
    }
    let pack = || {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&asset.raw).and_then(|()| encoder.finish()).expect("writing to memory").into()
    };
    all.entry(asset.etag.clone()).or_insert_with(pack).clone()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use hyper::header::ACCEPT_ENCODING;
    use hyper::header::HeaderName;

    use super::*;

    fn request_headers(headers: &[(HeaderName, &str)]) -> HeaderMap {
        headers.iter().map(|(name, value)| (name.clone(), value.parse().expect("good"))).collect()
    }

    fn asset() -> Asset {
        Asset {
            content_type: "text/html; charset=utf-8",
            etag: "W/\"1\"".to_owned(),
            raw: "<!doctype html>".into(),
            brotli: Some("compressed".into()),
        }
    }

    #[test]
    fn files_honour_accept_encoding_and_if_none_match() {
        let get = |headers: &[(HeaderName, &str)]| {
            serve_asset(asset(), &Method::GET, "/a.html", &request_headers(headers))
                .now_or_never()
                .expect("nothing is compressed")
        };
        let plain = get(&[]);
        assert_eq!(plain.headers()[CONTENT_TYPE], "text/html; charset=utf-8");
        assert_eq!(plain.headers()[VARY], "Accept-Encoding");
        assert!(plain.headers().contains_key(CONTENT_SECURITY_POLICY));
        assert!(!plain.headers().contains_key(CONTENT_ENCODING));
        for (offered, taken) in [("gzip, br", true), ("br;q=0.5", true), ("br;q=0, gzip", false), ("gzip", false)] {
            let encoded = get(&[(ACCEPT_ENCODING, offered)]);
            assert_eq!(encoded.headers().contains_key(CONTENT_ENCODING), taken, "{offered}");
        }
        assert_eq!(get(&[(IF_NONE_MATCH, "W/\"1\"")]).status(), StatusCode::NOT_MODIFIED);
        assert_eq!(get(&[(IF_NONE_MATCH, "W/\"2\"")]).status(), StatusCode::OK);
    }

    #[tokio::test]
    async fn a_browser_without_brotli_gets_gzip() {
        let raw = Bytes::from("the same again, ".repeat(100));
        let asset = || Asset { raw: raw.clone(), etag: "W/\"long\"".to_owned(), ..asset() };
        for (offered, encoding) in
            [("gzip, deflate", Some("gzip")), ("gzip, br", Some("br")), ("gzip;q=0", None), ("", None)]
        {
            let response =
                serve_asset(asset(), &Method::GET, "/a.html", &request_headers(&[(ACCEPT_ENCODING, offered)])).await;
            let found = response.headers().get(CONTENT_ENCODING).and_then(|value| value.to_str().ok());
            assert_eq!(found, encoding, "{offered}");
        }
        let mut text = Vec::new();
        std::io::Read::read_to_end(&mut flate2::read::GzDecoder::new(&packed(&asset())[..]), &mut text).expect("gzip");
        assert_eq!(text, raw);
    }

    #[test]
    fn compression_does_not_run_on_the_connection_thread() {
        let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).build().expect("a runtime");
        let _entered = runtime.enter();
        let (_release, released) = std::sync::mpsc::channel::<()>();
        runtime.spawn_blocking(move || released.recv());
        let asset = Asset { raw: vec![0; COMPRESS_MIN_BYTES].into(), etag: "W/\"aside\"".to_owned(), ..asset() };
        let response = respond(asset, "", &request_headers(&[(ACCEPT_ENCODING, "gzip")])).now_or_never();
        assert!(response.is_none(), "it was compressed although the only other thread is busy");
    }

    #[tokio::test]
    async fn files_are_read_only() {
        let put = serve_asset(asset(), &Method::PUT, "/a.html", &HeaderMap::new()).await;
        let allowed = put.headers().get(ALLOW).and_then(|value| value.to_str().ok());
        assert_eq!((put.status(), allowed), (StatusCode::METHOD_NOT_ALLOWED, Some("GET, HEAD")));
    }

    #[tokio::test]
    async fn only_assets_of_the_web_ui_are_served() {
        for path in ["/nothing", "//index.html", "/../index.html", ""] {
            assert!(
                file(Page::Omitted { remedy: "" }, &Method::GET, path, &HeaderMap::new()).await.is_none(),
                "{path:?}"
            );
        }
    }
}
