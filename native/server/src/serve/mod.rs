//! The lifecycle of a node: startup, serving, and graceful shutdown. Every startup error is reported in one sentence.

mod check;
mod fixed_settings;
mod monitor;
mod supervisor;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{OptionFuture, join_all, join3};
use quorate_core::node::StartError;
use quorate_storage::{OpenError, Store};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

pub use self::check::check;
use self::supervisor::Supervisor;
use crate::build::Build;
use crate::config::{Options, Settings, StorageCompression};
use crate::dashboard::Gatherer;
use crate::discovery::Registry;
use crate::http::{App, Routes, Server, Trust};
use crate::listener::Listener;
use crate::loops::Loops;
use crate::observability::audit::AuditLog;
use crate::observability::logging::LogFileError;
use crate::observability::metrics::Metrics;
use crate::observability::watch::Watch;
use crate::operations::OperationLog;
use crate::page::Page;
use crate::peer::{PeerCredentials, Secret, SecretError};
use crate::process::reload::Reloads;
use crate::process::{allocator, descriptors};
use crate::redis::{self, Port, Service, sweeper};
use crate::runtime::restart;
use crate::runtime::{Runtime, RuntimeError};
use crate::security::revocations::Revocations;
use crate::security::tls::{Tls, TlsError};
use crate::security::tokens::jwt::Jwt;
use crate::security::tokens::{Tokens, TokensError};

/// The time that in-flight requests get to finish at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(6);
/// The timeout for flushing the operation log, and the spans, at shutdown.
const LOG_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout of the whole shutdown, including the delivery of the last responses.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(9_500);

/// A failure to start a node or to shut it down cleanly.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The port is taken.
    #[error("the port {} is in use on {}: stop the process using it, or choose another --port", .0.port(), .0.ip())]
    PortInUse(SocketAddr),
    /// The node cannot listen for another reason.
    #[error("this node cannot listen on {address}: {source}")]
    Listen {
        /// The listen address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// The tokens file is unreadable or invalid.
    #[error(transparent)]
    Tokens(#[from] TokensError),
    /// The peer secret is unreadable or invalid.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// The audit log cannot be opened.
    #[error(transparent)]
    Audit(#[from] LogFileError),
    /// The TLS files are unreadable or invalid.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The JWT keys or the audit chain cannot be used.
    #[error("{0}")]
    Integration(String),
    /// [`check`] has found a problem.
    #[error("{0}")]
    Check(String),
    /// The store cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The state machines did not start.
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    /// A basic system call failed.
    #[error("operating system error: {0}")]
    System(#[from] io::Error),
    /// The final flush failed.
    #[error("the last writes could not be made durable, and were not acknowledged: {0}")]
    Flush(#[from] quorate_core::storage::StorageError),
}

impl ServeError {
    /// Returns true if the settings conflict with the data directory, so that a restart would fail too.
    #[must_use]
    pub const fn is_mismatch(&self) -> bool {
        match self {
            Self::Open(OpenError::Directory(error)) => error.is_mismatch(),
            Self::Runtime(RuntimeError::Core(StartError::OtherNode { .. } | StartError::OtherConfig { .. })) => true,
            _ => false,
        }
    }
}

fn not_bound(address: SocketAddr) -> impl FnOnce(io::Error) -> ServeError {
    move |source| match source.kind() {
        io::ErrorKind::AddrInUse => ServeError::PortInUse(address),
        _ => ServeError::Listen { address, source },
    }
}

fn bind_redis(settings: &mut Settings, server: &Server) -> Result<Vec<(Port, SocketAddr, Listener)>, ServeError> {
    let bind = |(port, address)| match server.listener().beside(address) {
        Ok(listener) => Ok((port, address, listener)),
        // `PortInUse` would advise another --port.
        Err(source) => Err(ServeError::Listen { address, source }),
    };
    let mut open: Vec<_> = Port::ALL.into_iter().filter_map(|port| Some((port, port.address(settings)?))).collect();
    open.extend(Port::ALL.into_iter().filter_map(|port| Some((port, redis::publish_standby(settings, port)?))));
    open.into_iter().map(bind).collect()
}

/// Starts to serve the Redis ports. Awaiting the result closes them, and waits for the commands in flight.
fn serve_redis(
    service: &Arc<Service>,
    runtime: &Arc<Runtime>,
    listeners: Vec<(Port, SocketAddr, Listener)>,
) -> impl Future<Output = ()> + use<> {
    let (stop, stopped) = watch::channel(false);
    let spawn = |(port, address, listener): (Port, _, _)| {
        let kind = if service.is_standby(port, address) { ", a standby port for phpredis" } else { "" };
        tracing::info!("serving the Redis protocol for {} keys on {address}{kind}", port.name());
        let first_start = runtime.first_start.clone();
        let serving = redis::serve(service.clone(), port, listener, stopped.clone());
        tokio::spawn(async move {
            first_start.until_over().await;
            serving.await;
        })
    };
    let serving = join_all(listeners.into_iter().map(spawn));
    async move {
        stop.send_replace(true);
        let _ = timeout(DRAIN_TIMEOUT, serving).await;
    }
}

/// Starts to serve the HTTP port, and that of `--kv-listen` if there is one.
fn serve_http(
    app: &Arc<App>,
    server: Server,
    second: Option<Server>,
    stopped: watch::Receiver<bool>,
) -> JoinHandle<()> {
    let routes = Routes::of(app.clone());
    let server = server.charging(app.memory());
    let second = second.map(|second| second.charging(app.memory()));
    tokio::spawn(async move {
        let beside = second.map(|second| second.run(routes.clone(), stopped.clone()));
        tokio::join!(server.run(routes, stopped), OptionFuture::from(beside));
    })
}

async fn open_store(settings: &Settings) -> Result<Store, ServeError> {
    let path = settings.data_dir.clone();
    let kind = settings.storage;
    let durability = settings.durability;
    let cache = settings.cache_size;
    // Replaying the journal takes up to 100 MiB.
    let open = move || Store::open(&path, kind, durability, cache).inspect(|_| allocator::release_free());
    let store = tokio::task::spawn_blocking(open).await.map_err(io::Error::other)??;
    if settings.storage_compression == StorageCompression::Lz4 {
        store.enable_compression();
    }
    if store.durability().is_some() {
        tracing::info!("caching up to {} MiB of stored data (--cache-size)", cache.bytes() >> 20);
        restart::watch(&settings.data_dir);
    }
    Ok(store)
}

fn watch_tokens(
    settings: &Settings,
    reloads: &Reloads,
    revocations: &Revocations,
) -> Result<Option<Arc<Tokens>>, ServeError> {
    let Some(path) = settings.tokens_file.clone() else { return Ok(None) };
    let jwt = settings.integrations.jwt.clone().map(Jwt::watch).transpose().map_err(ServeError::Integration)?;
    if let Some(jwt) = &jwt {
        reloads.add(jwt.clone());
    }
    let tokens = Tokens::watch(path, jwt, revocations.clone())?;
    reloads.add(tokens.clone());
    Ok(Some(tokens))
}

/// Loads the credentials, and adds their files to `reloads`.
fn watch_credentials(settings: &Settings, reloads: &Reloads) -> Result<(PeerCredentials, Option<Tls>), ServeError> {
    let revocations = Revocations::default();
    let tokens = watch_tokens(settings, reloads, &revocations)?;
    let secret = settings.peer_secret_file.clone().map(|path| Secret::watch(path, revocations.clone())).transpose()?;
    let watch_tls = |files| Tls::watch(files, Some(&settings.advertise), revocations.clone());
    let tls = settings.tls.clone().map(watch_tls).transpose()?;
    if let Some(secret) = &secret {
        reloads.add(secret.reader());
    }
    if let Some(tls) = &tls {
        reloads.add(tls.reader());
    }
    Ok((PeerCredentials { tls: tls.as_ref().and_then(Tls::client), secret, tokens, revocations }, tls))
}

fn open_audit_log(settings: &Settings, reloads: &Reloads) -> Result<Option<AuditLog>, ServeError> {
    let Some(path) = &settings.audit_log else { return Ok(None) };
    let log = AuditLog::open(path, settings.node_id.clone(), reloads)?;
    Ok(Some(if settings.integrations.audit_chain { log.chained(path).map_err(ServeError::Integration)? } else { log }))
}

/// Keeps the node in its registry until it has left its cluster. Awaiting the result waits for its deregistration, if it
/// has left.
fn register(registry: Option<Arc<Registry>>, runtime: Arc<Runtime>) -> impl Future<Output = ()> + use<> {
    let registration = registry.map(|registry| {
        let runtime = runtime.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = registry.keep_registered() => {}
                () = runtime.until_left() => registry.deregister().await,
            }
        })
    });
    async move {
        // A node that only stops is still a member, so it stays registered and the task never ends.
        if let Some(registration) = registration
            && runtime.has_left()
        {
            let _ = registration.await;
        }
    }
}

fn log_start(settings: &Settings, page: Page) {
    let Settings { node_id, listen, advertise, client_memory, .. } = settings;
    let scheme = if settings.tls.is_some() { "https" } else { "http" };
    tracing::info!("{node_id} listens on {scheme}://{listen}, advertised as {advertise}");
    tracing::info!("using up to {} MiB for clients (--client-memory)", client_memory >> 20);
    if let Page::Omitted { remedy } = page {
        tracing::warn!("this binary was built without the web UI; to get it, {remedy}");
    }
}

/// Runs a node until SIGINT or SIGTERM, or until it has left its cluster, then shuts it down. Its reloadable files are
/// added to `reloads`. It reports those of the explicitly `given` options that are not in effect.
///
/// # Errors
/// [`ServeError`] if startup or shutdown failed.
pub async fn serve(
    mut settings: Settings,
    build: Build,
    given: Arc<Options>,
    reloads: &Reloads,
) -> Result<(), ServeError> {
    let listen = settings.listen;
    // Catch the signals first: a stop request may arrive right after the process starts.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let supervisor = Arc::new(Supervisor::of_environment());
    let (credentials, tls) = watch_credentials(&settings, reloads)?;
    let audit = open_audit_log(&settings, reloads)?;
    let trust = Trust { tokens: credentials.tokens.clone(), tls: credentials.tls.clone() };
    let tokens = credentials.tokens.clone();
    let connections_max = descriptors::raise_limit().min(settings.memory_shares().connections);
    let server = Server::bind(listen, connections_max, tls.clone()).await.map_err(not_bound(listen))?;
    let loops = Loops::start(settings.shards.into())?;
    let server = server.spread_over(loops.clone());
    let second = match settings.kv_listen {
        Some(address) => Some(server.beside(address).await.map_err(not_bound(address))?),
        None => None,
    };
    let redis_listeners = bind_redis(&mut settings, &server)?;
    tracing::info!("starting Quorate {} (commit {})", crate::build::RELEASE, build.commit);
    let store = supervisor.keep_alive_during(open_store(&settings)).await?;
    let operations = OperationLog::open(settings.node_id.clone(), store.clone())?;
    let metrics = Arc::new(Metrics::new(build.commit, store.meters()));
    let (watch, watched) = Watch::new();
    let registry = Registry::of(&settings).map(Arc::new);
    let runtime =
        Runtime::start(&settings, &loops, (credentials, tls), registry.clone(), store, &metrics, watch.clone());
    let runtime = runtime.inspect_err(|_| restart::if_corrupt())?;
    Gatherer::start(&runtime, &metrics, &settings, watch, watched);
    log_start(&settings, build.page);
    let app = App::new(settings.clone(), build, runtime.clone(), operations.clone(), metrics.clone(), trust);
    app.check_options(given.clone());
    if let Some(log) = &audit {
        app.audit_to(log.clone());
    }
    let recording = fixed_settings::record(runtime.clone(), &settings);
    let deregistered = register(registry, runtime.clone());
    let service =
        Service::new(settings, runtime.clone(), metrics, app.memory(), operations.clone(), tokens, audit.clone());
    let stop_redis = serve_redis(&service, &runtime, redis_listeners);
    tokio::spawn(app.clone().record_history());
    let (stop, stopped) = watch::channel(false);
    let serving = serve_http(&app, server, second, stopped);
    let monitoring =
        tokio::spawn(join3(monitor::run(runtime.clone(), given), recording, sweeper::run(runtime.clone())));
    supervisor.listens();
    let reporting = {
        let supervisor = supervisor.clone();
        let runtime = runtime.clone();
        tokio::spawn(async move { supervisor.report(runtime).await })
    };
    until_stop(&mut interrupt, &mut terminate, &runtime).await;
    monitoring.abort();
    reporting.abort();
    supervisor.stops();
    let end = Instant::now() + SHUTDOWN_TIMEOUT;
    // Requests for strong keys that this node still accepts go to the next leader.
    tokio::join!(runtime.transfer_leadership(), app.stop(DRAIN_TIMEOUT), stop_redis, deregistered);
    if let Some(log) = &audit {
        log.record_hash();
    }
    let ended = runtime.stop().await;
    operations.flush(LOG_FLUSH_TIMEOUT);
    // Stop the server last: this closes peer connections, and the shutdown announcement had to be sent first.
    let _ = stop.send(true);
    let spans = OptionFuture::from(runtime.tracer.as_ref().map(|tracer| timeout(LOG_FLUSH_TIMEOUT, tracer.flush())));
    let _ = tokio::join!(timeout_at(end, serving), timeout_at(end, spans));
    ended?;
    runtime.store().checkpoint()?;
    tracing::info!("stopped");
    Ok(())
}

/// Waits for a reason to stop, and logs it.
async fn until_stop(interrupt: &mut Signal, terminate: &mut Signal, runtime: &Runtime) {
    tokio::select! {
        _ = interrupt.recv() => tracing::info!("stopping: received SIGINT"),
        _ = terminate.recv() => tracing::info!("stopping: received SIGTERM"),
        () = runtime.left() => tracing::info!("stopping: this node has left its cluster permanently"),
    }
}
