//! The HTTP upgrade that turns a request into a peer connection.

use axum::body::Body;
use axum::response::Response;
use hyper::header::UPGRADE;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;

use super::{Peers, Receive, handshake};

/// Handles a request to [`handshake::PATH`]. Returns a 101 response and hands the connection to `peers`, or `None` if
/// the request is not a peer upgrade. `permit` is held until the connection closes.
pub(crate) fn upgrade<R: Receive>(
    peers: &Peers<R>,
    request: &mut Request<Body>,
    permit: impl Send + 'static,
) -> Option<Response> {
    let requested = request.headers().get(UPGRADE).and_then(|value| value.to_str().ok());
    if !requested.is_some_and(|requested| requested.eq_ignore_ascii_case(handshake::UPGRADE)) {
        return None;
    }
    let demands = peers.0.requires_tokens();
    let offer = handshake::Offer::of(request.headers(), demands);
    let headers = peers.0.offer(*peers.0.cluster.borrow());
    let (peers, upgraded) = (peers.clone(), hyper::upgrade::on(request));
    tokio::spawn(async move {
        if let Ok(stream) = upgraded.await {
            peers.0.serve(TokioIo::new(stream), offer).await;
        }
        drop(permit);
    });
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    *response.headers_mut() = headers;
    Some(response)
}
