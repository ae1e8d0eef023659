//! The life of one connection: it reads requests, passes them to the pipeline, and closes when the client, an error, a
//! timeout or a shutdown demands it.

pub(super) mod admission;
pub(super) mod pipeline;
pub(super) mod transaction;

use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_redis::{Error, Reply};
use quorate_storage::locked;

use self::pipeline::Pipeline;
use super::execution::executor::Executor;
use super::execution::group::Label;
use super::limits::STALL_TIMEOUT;
use super::protocol::errors;
use super::protocol::parser::{Parser, ProtocolError, charge_of};
use super::protocol::socket::{Ended, Socket};
use super::state::service::Service;
use super::state::session::Session;
use super::state::statistics::Stopwatch;
use crate::listener::{Activity, Connection, End};
use crate::memory::Account;
use crate::observability::spans::{self, Tracer};
use crate::pace::Pace;
use crate::redis::port::Port;
use crate::security::tokens::TokenChanges;

/// Serves a connection until it closes.
pub(super) async fn serve(service: Arc<Service>, port: Port, connection: Connection) {
    let Connection { accepted, address, local_address, permit: _permit, mut ends } = connection;
    let client = service.clients.add(port, address, local_address);
    let open = service.metrics.redis.connected(port.name());
    let (id, activity, stop) = (client.id, Activity::new(), AtomicBool::new(false));
    let socket = Socket::new(accepted.stream, activity.clone(), Account::current());
    let pipeline = Pipeline::new(Executor::new(&service, Session::new(client, Account::current()), socket));
    let mut running =
        pin!(spans::scope(service.runtime.tracer.as_ref().and_then(Tracer::sample), run(pipeline, &stop)));
    // The set polls its one future only when that was woken, and not for each request.
    let mut ending = FuturesUnordered::from_iter([ends.wait(&activity, timed_out(&activity))]);
    tokio::select! {
        biased;
        () = &mut running => {}
        end = ending.next() => if end == Some(End::Graceful) {
            stop.store(true, Ordering::Relaxed);
            running.await;
        }
    }
    service.clients.remove(id);
    open.dec();
}

/// Returns once the client has kept this node waiting for too long. An idle connection never times out.
async fn timed_out(activity: &Mutex<Activity>) {
    loop {
        let left = STALL_TIMEOUT.saturating_sub(locked(activity).stalled_for());
        if left.is_zero() {
            return;
        }
        tokio::time::sleep(left).await;
    }
}

async fn run(mut pipeline: Pipeline<'_>, stop: &AtomicBool) {
    let served = serve_requests(&mut pipeline, stop).await;
    if let Err(error) = pipeline.executor.socket.close().await.and(served) {
        tracing::trace!("a Redis connection ended: {error}");
    }
}

/// Serves requests. Fails if the connection must close although the client may have sent more.
async fn serve_requests(pipeline: &mut Pipeline<'_>, stop: &AtomicBool) -> io::Result<()> {
    let (mut parser, mut pace) = (Parser::default(), Pace::default());
    let mut token_changes = pipeline.executor.service.tokens.as_ref().map(|tokens| tokens.changes());
    let statistics = &pipeline.executor.service.port(pipeline.executor.session.port).statistics;
    let error = loop {
        if stop.load(Ordering::Relaxed) && !pipeline.executor.socket.unread().is_empty() {
            pipeline.executor.finish().await?;
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        let (bounds, socket) = (pipeline.bounds(), &mut pipeline.executor.socket);
        let mut input = socket.unread();
        let parsed = parser.next(&mut input, bounds);
        let parsed_bytes = socket.unread().len() - input.len();
        statistics.received(parsed_bytes);
        socket.leave(input.len());
        pace.after(parsed_bytes).await;
        match parsed {
            Ok(Some(_)) if is_revoked(&mut token_changes, &mut pipeline.executor.session) => {
                break Error::fixed("NOAUTH the token has been revoked. Closing the connection");
            }
            Ok(Some(request)) => pipeline.accept(request).await?,
            Ok(None) => {
                let buffered = pipeline.executor.socket.unread().len();
                pipeline.executor.finish().await?;
                pipeline.publish_details();
                pipeline.executor.flush().await?;
                let held_bytes = pipeline.held_bytes() + charge_of(parser.bytes(), 0);
                let socket = &mut pipeline.executor.socket;
                // More input may have arrived while responses were sent.
                if socket.unread().len() > buffered {
                    continue;
                }
                match socket.fill(held_bytes, parser.is_within_command(), stop).await {
                    Ok(()) => pipeline.executor.session.stopwatch = Stopwatch::start(),
                    Err(Ended::Closed) => return Ok(()),
                    Err(Ended::OutOfMemory(error)) => break errors::of_memory(error),
                }
            }
            Err(ProtocolError::Http) => {
                tracing::debug!("closed a connection that sent HTTP to a Redis port");
                return Err(io::ErrorKind::InvalidData.into());
            }
            Err(error) => break Error::new(format_args!("Protocol error: {error}")),
        }
    };
    pipeline.executor.finish().await?;
    pipeline.executor.respond(Label::named("unknown"), Reply::Error(error)).await?;
    Err(io::ErrorKind::ConnectionAborted.into())
}

/// Applies a reload of the tokens file to the session. Returns true if its token is revoked.
fn is_revoked(changes: &mut Option<TokenChanges>, session: &mut Session) -> bool {
    changes.as_mut().zip(session.token.as_mut()).is_some_and(|(changes, token)| !changes.refresh(token))
}
