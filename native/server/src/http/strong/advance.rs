//! The route that advances the revision, so that revisions and fencing tokens do not repeat after a restore.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::StrongAdvanceResponse;
use quorate_core::transaction::{Revision, StrongQuery, StrongResponse};

use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::spec::route::{Kind, Parameter, TIMEOUT};

/// The parameters of the route.
pub(crate) const ADVANCE: &[Parameter] = &[
    Parameter(
        "beyond",
        Kind::Whole,
        "a revision to exceed, besides the current one and the wall-clock time in microseconds",
    ),
    TIMEOUT,
];

/// Advances the revision, and compacts the history up to it.
pub(crate) async fn advance(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let query = Query::of(request.uri())?;
    let advance = StrongQuery::Advance { beyond: Revision(query.number("beyond")?.unwrap_or(0)) };
    let StrongResponse { revision, .. } = app.execute_strong(advance, query.bounded_timeout()?).await?;
    tracing::info!("the revision of the strong keys was advanced to {revision}");
    Ok(response::json(&StrongAdvanceResponse { revision: revision.0 }))
}
