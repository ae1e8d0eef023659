//! One of a mirror's two clusters. Requests to it are retried during its outages.

use std::cell::Cell;
use std::time::{Duration, Instant};

use quorate_client::raw::Request;
use quorate_client::transport::{ClusterPin, PROBE};
use quorate_client::{Client, Error, ErrorKind};
use tokio::time::sleep;

use crate::cli::console;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;

const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The least time between two warnings of an outage.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct Side {
    /// `source` or `target`.
    name: &'static str,
    pub(super) client: Client,
    /// The ID of the cluster.
    pub(super) id: String,
    pin: ClusterPin,
    /// The time after which a request is no longer retried.
    retry_for: Duration,
    warned_at: Cell<Option<Instant>>,
}

impl Side {
    /// Connects to a cluster. With `waits`, an unreachable one is not an error.
    pub(super) async fn connect(
        name: &'static str,
        arguments: &ClientArguments,
        waits: bool,
        retry_for: Duration,
    ) -> Result<Self, ClientError> {
        // A failure here is no outage.
        arguments.tls().map_err(|error| failure(name, &error))?;
        let warned_at = Cell::default();
        let client = loop {
            match arguments.connect().await {
                Err(ClientError::Connection(reason)) if waits => pause(name, &warned_at, &reason).await,
                Err(ClientError::Failed(error)) if waits && error.is_transient() => {
                    pause(name, &warned_at, &error).await;
                }
                client => break client.map_err(|error| failure(name, &error))?.strictly(),
            }
        };
        let pin = arguments.pin();
        let id =
            pin.text().ok_or_else(|| failure(name, &"it reports no cluster ID: upgrade it, or let it bootstrap"))?;
        Ok(Self { name, client, id, pin, retry_for, warned_at })
    }

    /// Repeats an idempotent attempt while the cluster is unavailable.
    pub(super) async fn retrying<T>(&self, attempt: impl AsyncFn(&Client) -> Result<T, Error>) -> Result<T, Error> {
        let began = Instant::now();
        loop {
            self.check_cluster()?;
            match attempt(&self.client).await {
                Err(error) if is_outage(&error) && began.elapsed() < self.retry_for => {
                    pause(self.name, &self.warned_at, &error).await;
                }
                result => return self.check_cluster().and(result),
            }
        }
    }

    /// Fails if the cluster has joined another, which its client would follow.
    pub(super) fn check_cluster(&self) -> Result<(), Error> {
        match self.pin.text().filter(|id| *id != self.id) {
            Some(id) => Err(Error::not_understood(format!("cluster {} has joined cluster {id}", self.id))),
            None => Ok(()),
        }
    }

    /// Names this side in an error that ends the mirror.
    pub(super) fn failure(&self, error: &Error) -> ClientError {
        let remedy = match error.kind() {
            ErrorKind::WrongCluster | ErrorKind::InvalidArgument => {
                ". Check its address; for another cluster or region, start with a new state file"
            }
            ErrorKind::Forbidden => ". Check its token, and --prefix",
            _ => "",
        };
        failure(self.name, &format_args!("{error}{remedy}"))
    }

    /// Waits until the cluster responds, and fails if another has taken its place.
    pub(super) async fn probe(&self) -> Result<(), ClientError> {
        let response = self.retrying(async |client| client.execute(Request::get(format!("{PROBE}?")), None).await);
        response.await.map(drop).map_err(|error| self.failure(&error))
    }
}

fn is_outage(error: &Error) -> bool {
    error.is_transient() || error.kind() == ErrorKind::Storage || error.may_appear() && !is_about_the_key(error)
}

/// Returns true if the cluster cannot store this key, but may store others.
pub(super) const fn is_about_the_key(error: &Error) -> bool {
    use ErrorKind::{InvalidArgument, TooLarge, TooManySiblings, WrongType};
    matches!(error.kind(), InvalidArgument | TooLarge | TooManySiblings | WrongType)
}

async fn pause(name: &str, warned_at: &Cell<Option<Instant>>, reason: &impl std::fmt::Display) {
    if warned_at.get().is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
        warned_at.set(Some(Instant::now()));
        console::note(format_args!("quorate: the {name} is unavailable, retrying: {reason}"));
    }
    sleep(RETRY_AFTER).await;
}

fn failure(name: &str, error: &impl std::fmt::Display) -> ClientError {
    ClientError::Backup(format!("the {name} cannot be used: {error}"))
}
