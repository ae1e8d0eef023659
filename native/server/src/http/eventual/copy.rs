//! The route that writes whole keys: all siblings and CRDTs of each at once, with their exact expiry times.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::{CopyOperation, CopyRequest, CrdtType, StoredValue};
use quorate_core::change::{Change, Edit, Expiry, Sibling, SiblingValue};
use quorate_core::id::Key;
use quorate_core::limits::{SIBLING_BYTES_MAX, TTL_S_MAX};
use quorate_core::shard::Request as CoreRequest;
use quorate_core::time::WallTime;

use super::batch::plan_all;
use super::crdt;
use super::single_key::{self, RequestOptions};
use crate::epoch;
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;
use crate::http::common::query::Query;
use crate::http::middleware::access::check_key;
use crate::http::middleware::audit;
use crate::http::middleware::unknown_fields::parse_body;
use crate::limits::{BATCH_OVERHEAD_BYTES, CRDT_BODY_BYTES_MAX};

/// The latest expiry time, from now: the longest TTL, and a day by which the clock that set it may be ahead.
const DEADLINE_AHEAD_MS_MAX: u64 = (TTL_S_MAX + 86_400) * 1_000;

impl<'a> Form<'a> for CopyRequest<'a> {
    const FORMAT: &'static str =
        r#"{"operations": [{"key": KEY, "values": [{"value": ANY JSON, "deadline_ms": MILLISECONDS}]}]}"#;
}

/// Writes the keys of a copy.
pub(crate) async fn execute(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let query = Query::of(&head.uri)?;
    let options = RequestOptions::of_write(&query, app.replication_factor())?;
    let replace = query.flag("replace")?.unwrap_or(false);
    let timeout = query.bounded_timeout()?.unwrap_or(app.settings.core.request_timeout);
    // The largest key must fit.
    let plain_bytes_max = SIBLING_BYTES_MAX + app.settings.core.value_bytes_max;
    let bytes_max = plain_bytes_max.div_ceil(3) * 4 + CRDT_BODY_BYTES_MAX + BATCH_OVERHEAD_BYTES;
    let body = app.read_whole_body(&head, body, bytes_max).await?;
    let CopyRequest { operations } = parse_body(&head.extensions, &body)?;
    let deadline_ms_max = epoch::corrected_ms() + DEADLINE_AHEAD_MS_MAX;
    let plan = |_, operation: CopyOperation<'_>| {
        let siblings = operation.values.iter().map(|value| sibling(value, deadline_ms_max));
        let edit = Edit::Whole(siblings.collect::<Result<_, _>>()?);
        let request = CoreRequest::change_of(Key::new(&operation.key)?, Change { edit, expiry: Expiry::Keep, replace });
        if let Err(denial) = check_key(&head.extensions, &request.key) {
            audit::begin(&request);
            audit::end(request.kind(), &request.key, Some("forbidden"));
            return Err(denial);
        }
        Ok(options.apply(request, single_key::request_id_of(&head)))
    };
    let planned = plan_all(operations, plan).await?;
    Ok(app.execute_all(planned, options.regions, timeout, &head).await)
}

fn sibling(given: &StoredValue<'_>, deadline_ms_max: u64) -> Result<Sibling, ApiError> {
    match (given.deadline_ms, given.ttl_s) {
        (None, Some(_)) => return Err(ApiError::invalid("a copy takes no ttl_s alone: send deadline_ms")),
        (Some(deadline_ms), _) if deadline_ms > deadline_ms_max => {
            return Err(ApiError::invalid(format!("deadline_ms {deadline_ms} is more than ten years ahead")));
        }
        _ => {}
    }
    // A listing shows JSON with surrounding whitespace in both forms, of which only Base64 is exact.
    let json = if given.value_base64.is_some() { None } else { given.value };
    let value = single_key::value_in_fields(json, given.value_base64.as_deref(), given.content_type.as_deref())?;
    let value = value.ok_or_else(|| ApiError::invalid(format!("a value needs {}", single_key::VALUE_FIELDS)))?;
    let value = match given.crdt_type.or_else(|| CrdtType::of(value.content_type.as_str())) {
        Some(kind) => crdt::merged_value(kind, &value)?,
        None => SiblingValue::Plain(single_key::validate_value(value)?),
    };
    Ok(Sibling { value, expires_at: given.deadline_ms.map(WallTime) })
}
