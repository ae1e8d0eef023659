//! [`Client`], which sends each request directly to an owner of its key, and retries it on the next node with the same
//! idempotency key. It never resolves conflicts: a write's context determines what it replaces.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout_at};

use crate::api::LAYOUT;
use crate::error::{Error, ErrorKind};
use crate::group::{Group, KnownGroup};
use crate::layout::Layout;
use crate::names::check_token;
use crate::pool::Nodes;
use crate::request::{Regions, Request, random};
use crate::response::check_status;
use crate::sessions::Sessions;
use crate::transport::tls::TlsClient;
use crate::transport::{Access, ClusterPin, Connection, ConnectionError, Endpoint, Response, first_success};

/// The silence after which an attempt fails, and the next node is tried. It doubles after each round over all nodes.
pub const TRY_MAX: Duration = Duration::from_secs(2);
/// The minimum timeout of one attempt.
pub(crate) const TRY_MIN: Duration = Duration::from_millis(100);
/// The timeout of a change. It exceeds the timeout of a connect, after which another node can safely be tried.
const CHANGE_TRY_MAX: Duration = Duration::from_secs(5);
/// The initial backoff after a round in which every node failed. It doubles with each round.
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(10);
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The minimum interval between layout refreshes.
const REFRESH_INTERVAL: Duration = Duration::from_millis(200);
/// The time for which a new client waits for its probes of the advertised addresses.
const PROBES_WAIT: Duration = Duration::from_millis(200);

/// Options for a [`Client`].
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The access token, if the nodes require one. Defaults to none.
    pub token: Option<String>,
    /// The TLS settings. Defaults to no TLS.
    pub tls: Option<TlsClient>,
    /// The total timeout of a request, including retries. Defaults to 10 s. The transfer of a large value may exceed
    /// it, unlike a timeout in the options of a request.
    pub timeout: Duration,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self { token: None, tls: None, timeout: Duration::from_secs(10) }
    }
}

/// A client for a Quorate cluster. It must be used inside a Tokio runtime. Clones share their connections and their
/// cached layout.
///
/// The client sends each request directly to an owner of the key, and refreshes its layout when a response reports a
/// change. Connections are pooled.
///
/// It stays with the cluster of the first endpoint that responds. It uses an advertised address only once that cluster
/// has responded there, and its endpoints otherwise. See [`ErrorKind::WrongCluster`].
///
/// After a transient failure, a request is retried immediately on the next node, and with exponential backoff once all
/// nodes have been tried, until its timeout expires. Each plain write carries an idempotency key, so retries are safe.
/// A [`Change`](crate::Change), or a put of a CRDT, is retried only if it certainly was not applied.
///
/// See the [crate documentation](crate) for examples.
#[derive(Clone, Debug)]
pub struct Client(pub(crate) Arc<Shared>, pub(crate) Regions);

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) timeout: Duration,
    pub(crate) nodes: Nodes,
    layout: RwLock<Arc<Layout>>,
    /// The time of the last layout refresh. Locked while a refresh is in progress.
    refreshed_at: Mutex<Option<Instant>>,
    /// The sessions for transactions on strong keys.
    pub(crate) sessions: Sessions,
    /// The cached Raft group.
    group: KnownGroup,
    /// See [`Client::probing_watches`].
    pub(crate) probes_watches: AtomicBool,
}

impl Client {
    /// Connects to a cluster through any of its nodes; one must respond. Each endpoint is `host:port` or a URL.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidArgument`] if an endpoint is malformed. If all endpoints fail, the error of one of them.
    pub async fn connect(endpoints: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, Error> {
        Self::connect_with(endpoints, ClientOptions::default()).await
    }

    /// As [`Self::connect`], with a token, TLS or a custom timeout.
    ///
    /// # Errors
    /// As [`Self::connect`].
    pub async fn connect_with(
        endpoints: impl IntoIterator<Item = impl AsRef<str>>,
        options: ClientOptions,
    ) -> Result<Self, Error> {
        let parse = |text: String| {
            if options.tls.is_none() && text.to_ascii_lowercase().contains("https://") {
                return Err(Error::invalid(format!("{text:?} needs TLS in the client's options")));
            }
            Endpoint::from_url(&text).map_err(|error| Error::invalid(format!("{text:?}: {error}")))
        };
        let endpoints =
            endpoints.into_iter().map(|text| parse(text.as_ref().to_owned())).collect::<Result<Vec<Endpoint>, _>>()?;
        let ClientOptions { token, tls, timeout } = options;
        if let Some(token) = &token {
            check_token(token).map_err(Error::invalid)?;
        }
        let pin = Some(ClusterPin::new(None, &endpoints));
        Self::connect_to(endpoints, Access { token: token.map(Into::into), tls, pin }, timeout).await
    }

    /// As [`Self::connect_with`], for a caller whose other connections share the pinned cluster.
    #[doc(hidden)]
    pub async fn connect_to(endpoints: Vec<Endpoint>, access: Access, timeout: Duration) -> Result<Self, Error> {
        let nodes = Nodes::new(access);
        let (layout, refreshed_at, sessions, group) = Default::default();
        let probes_watches = AtomicBool::new(false);
        let shared = Shared { endpoints, timeout, nodes, layout, refreshed_at, sessions, group, probes_watches };
        let attempts = shared.endpoints.iter().map(|endpoint| shared.fetch_layout(endpoint)).collect();
        let (first, ()) = first_success(attempts).await.map_err(|errors: Vec<Error>| {
            // An error response is more informative than a failed connection.
            let error = errors
                .into_iter()
                .max_by_key(|error| !matches!(error.kind(), ErrorKind::Unreachable | ErrorKind::WrongCluster));
            error.unwrap_or_else(|| Error::invalid("a client needs at least one endpoint, host:port"))
        })?;
        for endpoint in shared.endpoints[..first].iter().filter(|endpoint| !shared.nodes.is_silent(endpoint)) {
            shared.nodes.hangs(endpoint);
        }
        let shared = Arc::new(shared);
        let probes = shared.keep_confirmed(&mut shared.layout().endpoints().cloned().collect());
        // Slower probes finish in the background.
        let _ = tokio::time::timeout(PROBES_WAIT, join_all(probes)).await;
        Ok(Self(shared, Regions::Local))
    }

    /// Returns a client whose reads and writes of eventual keys need a strict quorum in every region. It shares this
    /// one's connections. Listings stay within the region of the endpoints.
    #[must_use]
    pub fn in_all_regions(&self) -> Self {
        Self(self.0.clone(), Regions::All)
    }

    /// Returns a client whose reads and writes of eventual keys need a strict quorum.
    #[doc(hidden)]
    pub fn strictly(self) -> Self {
        Self(self.0, Regions::LocalOwners)
    }

    /// Makes idle watches probe their node, so they fail over within 2 s if it hangs. That costs a connection for each watch.
    #[doc(hidden)]
    pub fn probing_watches(self) -> Self {
        self.0.probes_watches.store(true, Ordering::Relaxed);
        self
    }

    /// Sends a request, and retries it until it completes or the timeout expires.
    #[doc(hidden)]
    pub async fn execute(&self, request: Request, timeout: Option<Duration>) -> Result<Response, Error> {
        let mut deadline = Deadline::new(timeout, self.0.timeout);
        let mut failure = None::<Error>;
        let mut pause = PAUSE_MIN;
        let mut attempt_timeout = TRY_MAX;
        loop {
            let nodes = if request.is_strong {
                self.nodes_for_strong(request.is_read())
            } else {
                self.0.nodes_for(request.key.as_deref())
            };
            let mut foreign = Vec::new();
            for endpoint in nodes {
                let left = deadline.at.saturating_duration_since(Instant::now());
                if let (true, Some(failure)) = (left.is_zero(), &failure) {
                    return Err(failure.clone());
                }
                let limit = attempt_limit(left, attempt_timeout, request.is_change);
                let tried = deadline.attempt(&endpoint, limit, self.try_at(&endpoint, &request, limit)).await;
                if tried.as_ref().is_err_and(|error| error.kind() == ErrorKind::WrongCluster) {
                    foreign.push(endpoint);
                }
                match tried.map_err(|error| request.failed(error)) {
                    Ok(response) => return Ok(response),
                    Err(error) if !error.is_retryable() => return Err(error.after(failure)),
                    Err(error) => failure = Some(error.after(failure)),
                }
            }
            let is_replaced = self.0.endpoints.iter().all(|endpoint| foreign.contains(endpoint));
            if let Some(error) = failure.take_if(|error| is_replaced && error.kind() == ErrorKind::WrongCluster) {
                return Err(error.permanent());
            }
            // The nodes' addresses may have changed.
            self.refresh_layout(None);
            self.pause(&mut pause, deadline.at).await;
            attempt_timeout = attempt_timeout.saturating_mul(2);
        }
    }

    /// Returns the nodes to try for a request on strong keys, in order.
    fn nodes_for_strong(&self, is_read: bool) -> Vec<Endpoint> {
        if self.0.group.is_due() {
            // Refresh in the background, so that requests do not wait.
            tokio::spawn(refresh_group(self.0.clone()));
        }
        let turn = usize::try_from(random() >> 33).expect("31 bits");
        let mut order = self.0.group.nodes_for(is_read, turn);
        let others = self.0.all_nodes().into_iter().filter(|endpoint| !order.contains(endpoint)).collect::<Vec<_>>();
        order.extend(others);
        self.0.usable(order)
    }

    /// Returns all known nodes, each with a flag that is true if it recently failed to respond. Those come last.
    #[doc(hidden)]
    #[must_use]
    pub fn nodes(&self) -> Vec<(Endpoint, bool)> {
        let with_flag = |endpoint| (Endpoint::clone(endpoint), self.0.nodes.is_silent(endpoint));
        self.0.all_nodes().iter().map(with_flag).collect()
    }

    /// Sleeps before a retry, and doubles the backoff.
    pub(crate) async fn pause(&self, pause: &mut Duration, deadline: Instant) {
        let left = deadline.saturating_duration_since(Instant::now());
        // Jitter keeps clients from retrying in lockstep.
        let part = u32::try_from(random() % 50).expect("below 50") + 51;
        sleep((*pause * part / 100).min(left)).await;
        *pause = (*pause * 2).min(PAUSE_MAX);
    }

    /// Sends a request once, to one node.
    #[doc(hidden)]
    pub async fn try_at(&self, endpoint: &Endpoint, request: &Request, limit: Duration) -> Result<Response, Error> {
        let layout = self.0.layout().version;
        let send = async |connection: &mut Connection| request.send(connection, layout, self.1, limit).await;
        check_status(self.send_to(endpoint, send).await?)
    }

    /// Sends a request to a node, and records whether it responded. Refreshes the layout if the node has a newer one.
    pub(crate) async fn send_to(
        &self,
        endpoint: &Endpoint,
        send: impl AsyncFnOnce(&mut Connection) -> Result<Response, ConnectionError>,
    ) -> Result<Response, Error> {
        let mut connection = self.0.nodes.connection(endpoint);
        let response = match send(&mut connection).await {
            Ok(response) => response,
            Err(error) => {
                // A broken connection may only mean that the node closed it while it was idle.
                if !matches!(error, ConnectionError::Broken { .. }) {
                    self.0.nodes.silent(endpoint);
                }
                return Err(error.into());
            }
        };
        self.0.nodes.responded(connection);
        if response.headers.contains_key(LAYOUT) {
            self.refresh_layout(Some(endpoint.clone()));
        }
        Ok(response)
    }

    /// Refreshes the layout in the background, trying first the node `from`, which is known to have a newer one.
    pub(crate) fn refresh_layout(&self, from: Option<Endpoint>) {
        let shared = self.0.clone();
        tokio::spawn(async move {
            // A refresh is already in progress.
            let Ok(mut refreshed_at) = shared.refreshed_at.try_lock() else { return };
            if refreshed_at.is_some_and(|refreshed_at| refreshed_at.elapsed() < REFRESH_INTERVAL) {
                return;
            }
            let mut candidates = shared.all_nodes();
            candidates.splice(0..0, from);
            for endpoint in &candidates {
                if shared.fetch_layout(endpoint).await.is_ok() {
                    break;
                }
            }
            *refreshed_at = Some(Instant::now());
        });
    }
}

impl Shared {
    pub(crate) fn layout(&self) -> Arc<Layout> {
        self.layout.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns all known nodes, with recently unresponsive ones last.
    pub(crate) fn all_nodes(self: &Arc<Self>) -> Vec<Endpoint> {
        let mut all: Vec<_> = self.layout().endpoints().cloned().collect();
        all.extend(self.endpoints.iter().filter(|endpoint| !all.contains(endpoint)).cloned().collect::<Vec<_>>());
        self.usable(all)
    }

    /// Returns the nodes to try for a key, in order: its owners, then the other nodes, which forward the request.
    pub(crate) fn nodes_for(self: &Arc<Self>, key: Option<&str>) -> Vec<Endpoint> {
        let Some(key) = key else { return self.all_nodes() };
        let layout = self.layout();
        let mut order = layout.replicas_of(key).to_vec();
        for endpoint in layout.endpoints().chain(&self.endpoints) {
            if !order.contains(endpoint) {
                order.push(endpoint.clone());
            }
        }
        self.usable(order)
    }

    /// Returns the addresses that may be sent requests, with recently unresponsive ones last.
    fn usable(self: &Arc<Self>, mut addresses: Vec<Endpoint>) -> Vec<Endpoint> {
        self.keep_confirmed(&mut addresses);
        self.nodes.sort(&mut addresses);
        addresses
    }

    /// Removes the unconfirmed addresses and probes them in the background, so that no request waits for one.
    fn keep_confirmed(self: &Arc<Self>, addresses: &mut Vec<Endpoint>) -> Vec<JoinHandle<()>> {
        let probe = |address| {
            let shared = self.clone();
            let mut connection = self.nodes.connection(&address);
            tokio::spawn(async move {
                if connection.open(TRY_MAX).await.is_ok() {
                    shared.nodes.responded(connection);
                }
            })
        };
        self.nodes.remove_unconfirmed(addresses, &self.endpoints).into_iter().map(probe).collect()
    }

    async fn fetch_layout(&self, endpoint: &Endpoint) -> Result<(), Error> {
        let mut connection = self.nodes.connection(endpoint);
        let fetched = Layout::fetch(&mut connection, TRY_MAX).await.inspect_err(|_| self.nodes.silent(endpoint))?;
        self.nodes.responded(connection);
        let layout = fetched?;
        *self.layout.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(layout);
        Ok(())
    }
}

/// The time after which a request is not retried.
#[derive(Clone, Copy)]
pub(crate) struct Deadline {
    pub(crate) at: Instant,
    /// True if it also ends a transfer in progress.
    is_strict: bool,
    is_extended: bool,
}

impl Deadline {
    pub(crate) fn new(of_request: Option<Duration>, of_client: Duration) -> Self {
        Self {
            at: Instant::now() + of_request.unwrap_or(of_client),
            is_strict: of_request.is_some(),
            is_extended: false,
        }
    }

    /// Runs an attempt with the timeout `limit`. The first long transfer does not use up the time for retries.
    pub(crate) async fn attempt<T>(
        &mut self,
        endpoint: &Endpoint,
        limit: Duration,
        attempt: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let due = Instant::now() + limit + TRY_MIN;
        if self.is_strict {
            let late = |_| ConnectionError::Timeout { endpoint: endpoint.as_ref().into(), limit };
            return timeout_at(self.at.max(due).into(), attempt).await.map_err(late)?;
        }
        let result = attempt.await;
        if !self.is_extended && due.elapsed() > TRY_MAX {
            self.at += due.elapsed();
            self.is_extended = true;
        }
        result
    }
}

/// Returns the timeout of one attempt. An unresponsive node must leave time to try another one, unless a timeout ends
/// the request anyway.
pub(crate) fn attempt_limit(left: Duration, attempt_timeout: Duration, is_change: bool) -> Duration {
    if is_change { left.clamp(TRY_MIN, CHANGE_TRY_MAX) } else { (left / 2).clamp(TRY_MIN, attempt_timeout) }
}

async fn refresh_group(shared: Arc<Shared>) {
    for endpoint in shared.all_nodes() {
        let mut connection = shared.nodes.connection(&endpoint);
        let Ok(fetched) = Group::fetch(&mut connection, &shared.layout(), TRY_MAX).await else {
            shared.nodes.silent(&endpoint);
            continue;
        };
        shared.nodes.responded(connection);
        if let Ok(group) = fetched {
            shared.group.set(group);
            return;
        }
    }
}
