//! The claims of the mirrors that write to this cluster, by which they refuse loops and each other's prefixes.
//!
//! A mirror renews its claim with every node. Claims are kept only in memory and only briefly, so they need no quorum,
//! and a mirror that has been retired blocks nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::{CLAIM_MS, MirrorClaim, MirrorClaimResponse, MirrorSource, MirrorsResponse};

use crate::epoch;
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::middleware::access::check_prefix;
use crate::limits::{MIRROR_CLAIM_BYTES_MAX, MIRROR_CLAIMS_MAX};

impl Form<'_> for MirrorClaim {
    const FORMAT: &'static str = r#"{"source": CLUSTER ID, "upstream": [{"cluster": CLUSTER ID, "prefix": PREFIX}]}"#;
}

/// The claims by their prefixes, each with the time of its last renewal.
type ByPrefix = BTreeMap<String, (MirrorClaim, Instant)>;

pub(crate) struct Claims {
    started_ms: u64,
    by_prefix: Mutex<ByPrefix>,
}

impl Claims {
    pub(crate) fn new() -> Self {
        Self { started_ms: epoch::now_ms(), by_prefix: Mutex::default() }
    }

    /// Returns the claims that have not expired.
    fn current(&self) -> MutexGuard<'_, ByPrefix> {
        let mut claims = self.by_prefix.lock().unwrap_or_else(PoisonError::into_inner);
        claims.retain(|_, (_, renewed_at)| renewed_at.elapsed() < Duration::from_millis(CLAIM_MS));
        claims
    }
}

/// Returns the prefix of the keys that have both prefixes, if there are any.
fn overlap<'a>(one: &'a str, other: &'a str) -> Option<&'a str> {
    if one.starts_with(other) {
        Some(one)
    } else if other.starts_with(one) {
        Some(other)
    } else {
        None
    }
}

fn permitted_prefix(request: &Request) -> Result<String, ApiError> {
    let prefix = Query::of(request.uri())?.prefix()?.to_owned();
    check_prefix(request.extensions(), &prefix)?;
    Ok(prefix)
}

/// Lists the clusters whose keys with a prefix are mirrored into this one.
pub(crate) async fn list(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let wanted = permitted_prefix(&request)?;
    let mut sources = BTreeSet::new();
    for (claimed, (claim, _)) in app.mirrors.current().iter() {
        let Some(claimed) = overlap(claimed, &wanted) else { continue };
        sources.insert(MirrorSource { cluster: claim.source.clone(), prefix: claimed.into() });
        for MirrorSource { cluster, prefix } in &claim.upstream {
            if let Some(prefix) = overlap(prefix, claimed) {
                sources.insert(MirrorSource { cluster: cluster.clone(), prefix: prefix.into() });
            }
        }
    }
    Ok(response::json(&MirrorsResponse { sources: sources.into_iter().collect() }))
}

/// Accepts or renews a claim.
pub(crate) async fn claim(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let prefix = permitted_prefix(&request)?;
    let claim: MirrorClaim = app.read_json(request, MIRROR_CLAIM_BYTES_MAX).await?;
    let mut claims = app.mirrors.current();
    for (claimed, (other, _)) in claims.iter() {
        // Mirrors of the same source write the same values, so one may take over from another.
        if let Some(shared) = overlap(claimed, &prefix)
            && other.source != claim.source
        {
            let source = &other.source;
            return Err(ApiError::conflict(format!("a mirror of cluster {source} writes the prefix {shared:?}")));
        }
    }
    if claims.len() >= MIRROR_CLAIMS_MAX && !claims.contains_key(&prefix) {
        return Err(ApiError::too_many(MIRROR_CLAIMS_MAX, "mirrors"));
    }
    claims.insert(prefix, (claim, Instant::now()));
    Ok(response::json(&MirrorClaimResponse {
        node_id: app.settings.node_id.to_string(),
        started_ms: app.mirrors.started_ms,
        layout_version: app.runtime.replication.layout_version(),
    }))
}
