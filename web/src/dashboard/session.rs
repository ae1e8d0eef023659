//! `Session`, through which pages send requests: the serving node, the token and the user's rights.

use quorate_api::{CLUSTER, encoded};
use serde::de::DeserializeOwned;
use web_sys::AbortController;
use yew::Callback;

use super::http::{Chunks, Error, Exchange, Request, Response};
use super::rights::Rights;

/// The status of a request without a valid token.
pub(crate) const UNAUTHORIZED: u16 = 401;

/// A node and the credentials for it. It changes only on failover, on sign-in, and when the rights change.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Session {
    /// `http://host:port`, without a trailing slash.
    pub(crate) base: String,
    /// What the user may do.
    pub(crate) rights: Rights,
    /// The bearer token; empty for none.
    pub(super) token: String,
    /// The cluster ID that every request names; `None` until the node has a cluster.
    pub(super) cluster: Option<String>,
    /// True while the sign-in is shown. The pages behind it send nothing.
    pub(super) is_suspended: bool,
    /// Aborted once another node has taken over, so that nothing waits for a node that hangs.
    pub(super) failover: Option<AbortController>,
    /// Called when the node rejects the token, or does not respond.
    pub(super) on_doubt: Callback<()>,
}

impl Session {
    /// Gets and parses a JSON resource.
    ///
    /// # Errors
    /// Fails like [`Self::call`].
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        self.call(Request::get(path)).await
    }

    /// Gets a JSON resource of any member, through the serving node. The route must have the parameter `node`.
    ///
    /// # Errors
    /// Fails like [`Self::call`].
    pub(crate) async fn get_from<T: DeserializeOwned>(&self, node: &str, path: &str) -> Result<T, Error> {
        let separator = if path.contains('?') { '&' } else { '?' };
        self.get(&format!("{path}{separator}node={}", encoded(node))).await
    }

    /// Sends a request and parses the JSON response.
    ///
    /// # Errors
    /// Fails if the node does not respond, responds with an error, or sends something other than a `T`.
    pub(crate) async fn call<T: DeserializeOwned>(&self, request: Request) -> Result<T, Error> {
        self.send(request).await?.success()?.json()
    }

    /// Sends a request and returns the response, whatever its status.
    ///
    /// # Errors
    /// Fails if the node does not respond.
    pub(crate) async fn send(&self, request: Request) -> Result<Response, Error> {
        self.start(request).await?.finish().await
    }

    /// Sends a request and returns the response's body as a stream.
    ///
    /// # Errors
    /// Fails if the node does not respond, or responds with an error.
    pub(crate) async fn stream(&self, request: Request) -> Result<Chunks, Error> {
        let exchange = self.start(request).await?;
        if exchange.status() == 200 {
            return exchange.into_chunks();
        }
        let response = exchange.finish().await?;
        Err(Error::of(response.status, &response.body))
    }

    async fn start(&self, mut request: Request) -> Result<Exchange, Error> {
        if self.is_suspended {
            return Err(Error::Invalid("you are not signed in".into()));
        }
        if !self.token.is_empty() {
            request = request.header("authorization", format!("Bearer {}", self.token));
        }
        if let Some(cluster) = &self.cluster {
            request = request.header(CLUSTER, cluster.as_str());
        }
        let result = Exchange::start(&self.base, &request, self.failover.as_ref().map(AbortController::signal)).await;
        let is_unauthorized = result.as_ref().is_ok_and(|exchange| exchange.status() == UNAUTHORIZED);
        if is_unauthorized || matches!(result, Err(Error::NoResponse(_))) {
            self.on_doubt.emit(());
        }
        result
    }
}
