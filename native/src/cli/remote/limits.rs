//! The limits and the cluster version that a node reports.

use quorate_api::LimitsResponse;
use quorate_client::Error;
use quorate_client::raw::{Request, parse};
use quorate_client::transport::Response;

pub(crate) fn request() -> Request {
    Request::get("/api/v1/limits?".into())
}

/// Parses the result of [`request`]. A node without the route has cluster version 0, and reports no limit.
pub(crate) fn of(result: Result<Response, Error>) -> Result<LimitsResponse, Error> {
    match result {
        Err(error) if error.code() == Some("not_found") => Ok(LimitsResponse::default()),
        result => parse(&result?.body),
    }
}
