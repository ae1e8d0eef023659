//! Ends the streams of a token once it is revoked.

use std::future::pending;

use axum::body::Body;
use axum::response::Response;
use futures_util::StreamExt as _;
use futures_util::future::Either;

use crate::http::App;
use crate::security::tokens::Token;

impl App {
    /// Returns once the token of a request is removed or its rights change; never if the request needed none.
    pub(crate) fn until_revoked(&self, token: Option<Token>) -> impl Future<Output = ()> + Send + use<> {
        match self.trust.tokens.as_ref().zip(token) {
            Some((tokens, token)) => Either::Left(tokens.until_revoked(token)),
            None => Either::Right(pending()),
        }
    }

    /// Makes a stream of events end when its token is revoked. The client then reconnects, and is rejected.
    pub(crate) fn end_on_revocation(&self, response: Response, token: Token) -> Response {
        let revoked = self.until_revoked(Some(token));
        response.map(|body| Body::from_stream(body.into_data_stream().take_until(revoked)))
    }
}
