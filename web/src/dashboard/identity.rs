//! Verifies that a node belongs to the dashboard's cluster, before it is sent the token. From the browser, an advertised
//! address may lead anywhere.

use quorate_api::{CLUSTER, StatusResponse};

use super::http::{Error, Request};
use super::session::Session;
use crate::platform::browser::now_ms;

/// The timeout of a probe, in milliseconds.
const TIMEOUT_MS: u32 = 3_000;
/// The status of a request that names another cluster.
const MISDIRECTED: u16 = 421;

/// Verifies the node of a session. The page's own node may set the cluster, or report that it has joined another.
/// Returns the ID for requests to name, which is `None` for an earlier release.
pub(super) async fn verify(session: &Session, pinned: Option<String>, is_own: bool) -> Result<Option<String>, Error> {
    let anonymous = Session { token: String::new(), cluster: pinned.clone().filter(|_| is_own), ..session.clone() };
    let (request, started_ms) = (|path: &str| Request::get(path).timeout_ms(TIMEOUT_MS), now_ms());
    let (is_member, id) = match anonymous.send(request("/health")).await {
        Ok(response) if is_own => (response.status != MISDIRECTED, response.header(CLUSTER)),
        Ok(response) => (pinned.is_some() && response.header(CLUSTER) == pinned, pinned),
        // An earlier release's probe has no CORS headers, so it looks like a refused connection.
        Err(_) if !is_own && now_ms() - started_ms < f64::from(TIMEOUT_MS) => {
            let status: StatusResponse = anonymous.call(request("/api/v1/status")).await?;
            (pinned.is_some() && status.cluster.id == pinned, None)
        }
        Err(error) => return Err(error),
    };
    if is_member { Ok(id) } else { Err(Error::NoResponse(format!("{} is not a node of this cluster", session.base))) }
}
