//! The access check that every request passes: cluster, shutdown state, origin and authorisation. Reads a body only
//! to reject it, on a route that takes none.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, CACHE_CONTROL,
    HeaderValue, ORIGIN, SEC_WEBSOCKET_PROTOCOL, VARY,
};
use hyper::http::Extensions;
use hyper::{HeaderMap, Method, StatusCode};
use prometheus::IntCounter;
use quorate_core::id::Key;

use super::compression;
use super::headers::list_items;
use super::origin::Sender;
use super::request_trace::RequestTrace;
use super::{audit, cluster_id, request_id, unknown_fields};
use crate::http::common::error::ApiError;
use crate::http::common::event_source;
use crate::http::spec::route::{Access, Route};
use crate::http::spec::schema::Field;
use crate::http::{App, InFlight};
use crate::observability::spans;
use crate::peer;
use crate::security::tokens::{Prefixes, Role, Token, Tokens};

/// The response headers that CORS exposes to scripts.
const EXPOSED: &str = "etag, retry-after, traceresponse, x-quorate-context, x-quorate-fallback, x-quorate-ignored, \
                       x-quorate-cluster, x-quorate-former-cluster, x-quorate-layout, x-quorate-ttl-s, x-request-id";
/// The request headers that CORS allows.
const ALLOWED: &str = "accept, authorization, content-encoding, content-type, idempotency-key, idempotency-number, if-match, \
                       if-none-match, last-event-id, traceparent, tracestate, x-quorate-context, x-quorate-layout, \
                       prefer, x-quorate-cluster, x-request-id";

/// The access check of one route.
#[derive(Clone)]
pub(crate) struct Gate {
    pub(crate) app: Arc<App>,
    pub(crate) route: &'static Route,
    pub(crate) method: Method,
    /// The fields of the route's body.
    pub(crate) fields: Arc<[Field]>,
    /// Counts the route's 200 responses.
    pub(crate) usual: IntCounter,
}

/// Runs the access check as router middleware.
pub(crate) async fn admit(State(gate): State<Gate>, request: Request, next: Next) -> Response {
    gate.admit(request, |request| next.run(request)).await
}

impl Gate {
    /// Rejects the request or passes it to the handler, and counts the response.
    pub(crate) async fn admit<A: Future<Output = Response>>(
        &self,
        mut request: Request,
        handler: impl FnOnce(Request) -> A,
    ) -> Response {
        let method = request.method().clone();
        let mut name = request_id::name(request.headers());
        let trace = RequestTrace::start(self.app.runtime.tracer.as_ref(), &mut name, request.headers());
        request.extensions_mut().insert(name);
        let cluster = request.headers().get(cluster_id::HEADER).cloned();
        let browser = event_source::is_event_source(&request).then(|| request.headers().get(ORIGIN).cloned());
        let trail = self.app.audit.get().and_then(|log| log.trail(self.route, &request));
        // Boxed, so that the future of every other request stays small.
        let mut response = match (trail, trace.as_ref().map(RequestTrace::recording)) {
            (Some(trail), recording) => {
                Box::pin(spans::scope(recording, trail.follow(self.pass(request, handler)))).await
            }
            (None, recording @ Some(_)) => Box::pin(spans::scope(recording, self.pass(request, handler))).await,
            (None, None) => self.pass(request, handler).await,
        };
        if let Some(origin) = browser
            && let Some(reconnect) = event_source::reconnect_instead_of(response.status())
        {
            response = reconnect;
            share(response.headers_mut(), origin);
        }
        trace.into_iter().for_each(|trace| trace.finish(&method, self.route.path, response.status()));
        request_id::insert(response.headers_mut(), name);
        self.app.add_cluster(cluster, response.headers_mut());
        // Without this header, a cache may serve stale responses.
        response.headers_mut().entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
        if response.status() == StatusCode::OK && method == self.method {
            self.usual.inc();
        } else {
            self.app.metrics.count_response(method.as_str(), self.route.path, response.status().as_u16());
        }
        response
    }

    async fn pass<A: Future<Output = Response>>(
        &self,
        mut request: Request,
        handler: impl FnOnce(Request) -> A,
    ) -> Response {
        let Self { app, route, .. } = self;
        if !app.runtime.first_start.is_over() && ![peer::PATH, "/health"].contains(&route.path) {
            Box::pin(app.runtime.first_start.until_over()).await;
        }
        if let Err(error) = app.check_cluster(request.headers()) {
            return error.into_response();
        }
        let origin = request.headers().get(ORIGIN).cloned();
        let accepts_gzip = app.settings.response_compression.then(|| compression::accepts(request.headers(), "gzip"));
        if route.access == Access::Anyone {
            // The dashboard reads the cluster ID from a probe before it fails over.
            let is_allowed = app.sender(request.headers()).await.is_ok();
            let mut response = compressed(handler(request).await, accepts_gzip).await;
            if is_allowed {
                share(response.headers_mut(), origin);
            }
            return response;
        }
        if app.is_stopping() {
            return ApiError::shutting_down().into_response();
        }
        let _in_flight = InFlight::begin(app);
        let sender = match app.known_sender(request.headers()).await {
            Ok(sender) => sender,
            Err(error) => return error.into_response(),
        };
        let mut admitted = app.check_access(route.access, sender, request.headers()).and_then(|token| {
            limit(route, token.as_ref().and_then(|token| token.grant.prefixes.clone()), &mut request)?;
            Ok((token, unknown_fields::check(route, &self.fields, &mut request)?))
        });
        if admitted.is_ok() && unknown_fields::may_have_stray_body(route, &request) {
            let (head, body) = request.into_parts();
            admitted = Box::pin(unknown_fields::check_no_body(&head.headers, body)).await.and(admitted);
            request = Request::from_parts(head, Body::empty());
        }
        let mut response = match admitted {
            Ok((mut token, ignored)) => {
                // A WebSocket outlives its response, so its handler watches the token for revocation.
                if route.about.status == StatusCode::SWITCHING_PROTOCOLS
                    && let Some(token) = token.take()
                {
                    request.extensions_mut().insert(token);
                }
                let response = compressed(handler(request).await, accepts_gzip).await;
                let mut response = crate::http::common::body::charge_response(route, response);
                ignored.add_header(response.headers_mut());
                let is_stream = route.about.content_type == "text/event-stream" && response.status().is_success();
                match token {
                    Some(token) if is_stream => app.end_on_revocation(response, token),
                    _ => response,
                }
            }
            Err(error) => error.into_response(),
        };
        share(response.headers_mut(), origin);
        response
    }
}

/// Applies `--response-compression`, which is off if `accepts_gzip` is `None`.
async fn compressed(response: Response, accepts_gzip: Option<bool>) -> Response {
    match accepts_gzip {
        Some(is_accepted) => Box::pin(compression::compress(response, is_accepted)).await,
        None => response,
    }
}

impl App {
    async fn known_sender(&self, headers: &HeaderMap) -> Result<Sender, ApiError> {
        // With tokens, any host name is fine: a page that got here by DNS rebinding has no token.
        if self.trust.tokens.is_none() {
            self.check_host(headers).await?;
        }
        self.sender(headers).await
    }

    /// Checks that the sender of an admitted request also has another access level.
    pub(crate) async fn may(&self, access: Access, headers: &HeaderMap) -> Result<(), ApiError> {
        self.check_access(access, self.sender(headers).await?, headers).map(drop)
    }

    /// Authorises a request. Returns its token, if it needs one.
    fn check_access(&self, access: Access, sender: Sender, headers: &HeaderMap) -> Result<Option<Token>, ApiError> {
        let Some(needed) = access.role() else { return Ok(None) };
        let token = self.trust.tokens.as_deref().map(|tokens| presented_token(tokens, headers)).transpose()?;
        let role = token.as_ref().inspect(|token| audit::identify(token)).map(|token| token.grant.role);
        if let Some(role) = role.filter(|role| *role < needed) {
            return Err(ApiError::forbidden(format!(
                "this request requires the {needed} role, but the token has the {role} role"
            )));
        }
        let may_write = self.settings.pages.may_write() || role == Some(Role::Admin);
        if sender == Sender::MemberPage && needed > Role::Read && !may_write {
            return Err(ApiError::forbidden(
                "the dashboard is read-only on this node: start the node with --dashboard-write, or send a token with \
                 the admin role",
            ));
        }
        Ok(token)
    }
}

/// Rejects a prefix-limited token on routes that it may not use. On the others, [`check_key`] checks each key.
fn limit(route: &Route, prefixes: Option<Prefixes>, request: &mut Request) -> Result<(), ApiError> {
    let Some(prefixes) = prefixes else { return Ok(()) };
    if route.limited.is_none() {
        return Err(ApiError::forbidden(format!(
            "the token is limited to keys that begin with {prefixes}, but this route is not restricted to them: use a \
             token without prefixes"
        )));
    }
    request.extensions_mut().insert(prefixes);
    Ok(())
}

/// Checks that the token of a request allows a key.
pub(crate) fn check_key(request: &Extensions, key: &Key) -> Result<(), ApiError> {
    match request.get::<Prefixes>() {
        Some(prefixes) if !prefixes.allow(key.as_str()) => {
            audit::deny(key);
            Err(ApiError::forbidden(format!(
                "the token is limited to keys that begin with {prefixes}, and {key:?} does not"
            )))
        }
        _ => Ok(()),
    }
}

/// Checks that the token of a request allows listing the keys with a prefix.
pub(crate) fn check_prefix(request: &Extensions, prefix: &str) -> Result<(), ApiError> {
    match request.get::<Prefixes>() {
        Some(prefixes) if !prefixes.allow(prefix) => Err(ApiError::forbidden(format!(
            "the token is limited to keys that begin with {prefixes}: add one of these as ?prefix="
        ))),
        _ => Ok(()),
    }
}

/// Looks up the token of a request.
pub(crate) fn presented_token(tokens: &Tokens, headers: &HeaderMap) -> Result<Token, ApiError> {
    let how = "send the header Authorization: Bearer TOKEN (quorate: --token or QUORATE_TOKEN)";
    let Some(shown) = headers.get(AUTHORIZATION) else {
        let token = token_of_socket(headers).ok_or_else(|| format!("this node requires a token: {how}"));
        return token.and_then(|token| tokens.find(&token)).map_err(ApiError::unauthenticated);
    };
    let (scheme, token) = shown.to_str().ok().and_then(|text| text.split_once(' ')).unwrap_or_default();
    if !scheme.eq_ignore_ascii_case("bearer") {
        return Err(ApiError::unauthenticated(format!("invalid Authorization header: {how}")));
    }
    tokens.find(token.trim()).map_err(ApiError::unauthenticated)
}

/// Extracts the token from a browser's WebSocket handshake. Browsers cannot set headers there, so they offer a
/// subprotocol made of `bearer.` and the token in Base64.
fn token_of_socket(headers: &HeaderMap) -> Option<String> {
    let shown = list_items(headers, SEC_WEBSOCKET_PROTOCOL).find_map(|name| name.trim().strip_prefix("bearer."))?;
    String::from_utf8(URL_SAFE_NO_PAD.decode(shown).ok()?).ok()
}

/// Adds the CORS response headers. A request without an origin needs none.
fn share(headers: &mut HeaderMap, origin: Option<HeaderValue>) {
    if let Some(origin) = origin {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.append(VARY, HeaderValue::from_static("Origin"));
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED));
    }
}

/// Handles a CORS preflight request. Returns `None` for any other request.
pub(crate) async fn preflight(app: &App, method: &Method, headers: &HeaderMap) -> Option<Response> {
    let origin = headers.get(ORIGIN)?.clone();
    if method != Method::OPTIONS || !headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD) {
        return None;
    }
    let mut response = match app.known_sender(headers).await {
        Ok(_) => StatusCode::NO_CONTENT.into_response(),
        Err(error) => return Some(error.into_response()),
    };
    let cors = response.headers_mut();
    share(cors, Some(origin));
    cors.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET, HEAD, PUT, POST, DELETE"));
    cors.insert(ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static(ALLOWED));
    cors.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
    Some(response)
}
