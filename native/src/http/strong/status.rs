//! The state of the strong keys, as the asked node sees it.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_core::id::NodeId;
use quorate_core::limits;
use quorate_core::raft::Index;
use quorate_core::strong::{SeatStatus, StrongStatus};
use quorate_core::view::SeatView;
use serde::Serialize;
use tokio::time::timeout;

use crate::http::error::ApiError;
use crate::http::query::Query;
use crate::http::{App, answer};
use crate::runtime::NoAnswer;

/// Null where the asked node keeps no copy: it knows the leader, and hands requests on.
#[derive(Debug, Serialize)]
struct StatusText<'a> {
    node_id: &'a NodeId,
    open: bool,
    not_ready_reason: Option<&'a str>,
    leader: Option<&'a NodeId>,
    term: u64,
    /// False while the node with a new or lost disk still gets its copy.
    votes: Option<bool>,
    revision: Option<u64>,
    first_revision: Option<u64>,
    /// Changes that this node has not carried out yet, though it knows that they are decided.
    lag: Option<u64>,
    seats: Vec<SeatText<'a>>,
    requests: u64,
    /// What is corrupt in this node's replica, until it is repaired.
    corruption: Option<&'a str>,
}

#[derive(Debug, Serialize)]
struct SeatText<'a> {
    node_id: &'a NodeId,
    votes: bool,
    /// Entries of the log that the node is not known to have; only the leader knows that.
    lag: Option<u64>,
}

impl<'a> SeatText<'a> {
    fn of(seat: &'a SeatStatus, status: &StrongStatus) -> Self {
        let lag = seat.match_index.filter(|_| status.leads).map(|index| status.last_index.0.saturating_sub(index.0));
        Self { node_id: &seat.node, votes: seat.votes, lag }
    }
}

/// Tells who leads, who has a copy, and how far each of them is.
pub(crate) async fn status(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let status = in_time(&Query::of(request.uri())?, app.runtime.strong_status()).await?;
    let has_copy = status.seat.is_some();
    let text = StatusText {
        node_id: &app.settings.node_id,
        open: status.is_open,
        not_ready_reason: status.closed.as_deref(),
        leader: status.leader.as_ref(),
        term: status.term.0,
        votes: has_copy.then_some(status.votes),
        revision: has_copy.then_some(status.revision.0),
        first_revision: has_copy.then_some(status.floor.0),
        lag: has_copy.then(|| lag(&status)),
        seats: status.seats.iter().map(|seat| SeatText::of(seat, &status)).collect(),
        requests: status.requests,
        corruption: status.corruption.as_deref(),
    };
    Ok(answer::json(&text))
}

/// The answer to a question for the log.
#[derive(Debug, Serialize)]
struct LogText<'a> {
    node_id: &'a NodeId,
    /// Null where the asked node keeps no copy.
    seat: Option<SeatView>,
}

/// Tells what this node's seat believes, and some entries of its log.
pub(crate) async fn log(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let query = Query::of(request.uri())?;
    let from = query.number("from")?.map(Index);
    let seat = in_time(&query, app.runtime.strong_seat(from)).await?;
    Ok(answer::json(&LogText { node_id: &app.settings.node_id, seat }))
}

/// Waits for the strong keys as long as the request does.
async fn in_time<T>(query: &Query, answer: impl Future<Output = Result<T, NoAnswer>>) -> Result<T, ApiError> {
    let patience = query.bounded_timeout()?.unwrap_or(limits::TIMEOUT_MAX);
    Ok(timeout(patience, answer).await.map_err(|_| NoAnswer)??)
}

/// Entries that are committed, and not applied here.
pub(crate) const fn lag(status: &StrongStatus) -> u64 {
    status.commit_index.0.saturating_sub(status.applied_index.0)
}
