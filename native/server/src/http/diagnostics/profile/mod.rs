//! `/debug/pprof`: a CPU profile from stack samples of all threads. The overhead is negligible while profiling,
//! and zero otherwise.

mod encode;
mod messages;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::Response;
use pprof::{ProfilerGuard, ProfilerGuardBuilder};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::http::App;
use crate::http::common::departure::unless_gone;
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::common::response;

/// Samples per second of CPU time. Not a round number, to avoid sampling in lockstep with periodic work.
const FREQUENCY_HZ: i32 = 99;
const SECONDS_DEFAULT: u64 = 10;
const SECONDS_MAX: u64 = 60;
/// The libraries in which no samples are taken, because a thread there may hold a lock that stack unwinding needs.
const NOT_WALKED: [&str; 4] = ["libc", "libgcc", "pthread", "vdso"];

/// Lists the available profiles.
pub(crate) async fn index() -> Response {
    let text = format!(
        "Profiles for `go tool pprof`:\n\n\
         /debug/pprof/profile?seconds={SECONDS_DEFAULT}    CPU time of all threads, for 1 to {SECONDS_MAX} seconds\n"
    );
    response::typed("text/plain; charset=utf-8", text.into_bytes())
}

/// Profiles the process for the requested time, and responds in the pprof format.
pub(crate) async fn profile(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let seconds = Query::of(request.uri())?.number("seconds")?.unwrap_or(SECONDS_DEFAULT);
    if !(1..=SECONDS_MAX).contains(&seconds) {
        return Err(ApiError::invalid(format!("seconds must be 1 to {SECONDS_MAX}, not {seconds}")));
    }
    let _turn =
        app.profiling.try_lock().map_err(|_| ApiError::conflict("another profile is in progress: retry later"))?;
    let profiler = ProfilerGuardBuilder::default().frequency(FREQUENCY_HZ).blocklist(&NOT_WALKED).build();
    let profiler = profiler.map_err(|error| failed(&error))?;
    unless_gone(sleep(Duration::from_secs(seconds))).await?;
    // Symbolisation is slow.
    let encoded = spawn_blocking(move || encoded(&profiler)).await.map_err(|error| failed(&error))??;
    Ok(response::typed("application/octet-stream", encoded))
}

fn encoded(profiler: &ProfilerGuard<'_>) -> Result<Vec<u8>, ApiError> {
    profiler.report().build().map(|report| encode::encode(&report)).map_err(|error| failed(&error))
}

fn failed(error: &dyn std::fmt::Display) -> ApiError {
    ApiError::internal(format!("profiling failed: {error}"))
}
