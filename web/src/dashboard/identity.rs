//! Verifies that a node belongs to the dashboard's cluster, before it is sent the token. From the browser, an advertised
//! address may lead anywhere.

use quorate_api::CLUSTER;

use super::failover::Obstacle;
use super::http::Request;
use super::session::Session;

/// The timeout of a probe, in milliseconds.
const TIMEOUT_MS: u32 = 3_000;
/// The status of a request that names another cluster.
const MISDIRECTED: u16 = 421;

/// Verifies the node of a session. The page's own node may set the cluster, or report that it has joined another.
/// Returns the ID for requests to name, which is `None` until the node has a cluster.
pub(super) async fn verify(
    session: &Session,
    pinned: Option<String>,
    is_own: bool,
) -> Result<Option<String>, Obstacle> {
    let anonymous = Session { token: String::new(), cluster: None, ..session.clone() };
    let probe = Request::get("/health").timeout_ms(TIMEOUT_MS);
    if is_own {
        return match (Session { cluster: pinned, ..anonymous }).send(probe).await {
            Ok(response) if response.status != MISDIRECTED => Ok(response.header(CLUSTER)),
            _ => Err(Obstacle::Silence),
        };
    }
    // A browser reports a rejected origin like a node that is down, unless the page does not ask to read the response.
    anonymous.send(probe.clone().opaque()).await.map_err(|_| Obstacle::Silence)?;
    match anonymous.send(probe).await {
        Ok(response) if pinned.is_some() && response.header(CLUSTER) == pinned => Ok(pinned),
        Ok(_) => Err(Obstacle::Silence),
        Err(_) => Err(Obstacle::Origin),
    }
}
