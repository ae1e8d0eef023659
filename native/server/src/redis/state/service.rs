//! The state that the connections of both ports share, and their requests to the runtime.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Instant;

use quorate_core::error::RequestError;
use quorate_core::event::OperationKind;
use quorate_core::limits::{KEY_BYTES_MAX, STEP_ROWS_MAX, TRANSACTION_BYTES_MAX};
use quorate_core::shard::{Reply, Request};
use quorate_core::transaction::{CatalogQuery, ProgramLimits, StrongError, StrongQuery, StrongResponse};
use quorate_redis::Error;

use super::clients::Clients;
use super::combiner::Combiner;
use super::cursors::Cursors;
use super::extra_changes::ExtraChanges;
use super::key_counts::KeyCounts;
use super::quorum::Quorum;
use super::script_cache::ScriptCache;
use super::statistics::Statistics;
use crate::config::Settings;
use crate::memory::{Account, Memory, UNCHARGED_BYTES, returned_bytes};
use crate::observability::audit::AuditLog;
use crate::observability::clocks::Clocks;
use crate::observability::metrics::Metrics;
use crate::operations::{LoggedOperation, OperationLog};
use crate::redis::limits::EVENTUAL_REQUESTS_MAX;
use crate::redis::port::Port;
use crate::runtime::{Regions, ReplyBudget, Runtime};
use crate::security::tokens::Tokens;

const NO_QUORUM: Error =
    Error::fixed("CLUSTERDOWN this node cannot reach a quorum: use another node. Nothing was changed");

/// The state that each port has for itself.
pub(crate) struct PortState {
    pub(crate) quorum: Arc<Quorum>,
    pub(crate) statistics: Statistics,
    pub(crate) key_counts: KeyCounts,
}

pub(crate) struct Service {
    this: Weak<Self>,
    ports: [PortState; 2],
    pub(crate) settings: Settings,
    pub(crate) runtime: Arc<Runtime>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) memory: Arc<Memory>,
    pub(crate) operations: OperationLog,
    pub(crate) tokens: Option<Arc<Tokens>>,
    pub(crate) audit: Option<AuditLog>,
    pub(crate) clients: Clients,
    pub(crate) cursors: Cursors,
    pub(crate) scripts: ScriptCache,
    pub(crate) extra_changes: ExtraChanges,
    combiner: Combiner,
}

impl Service {
    pub(crate) fn new(
        settings: Settings,
        runtime: Arc<Runtime>,
        metrics: Arc<Metrics>,
        memory: Arc<Memory>,
        operations: OperationLog,
        tokens: Option<Arc<Tokens>>,
        audit: Option<AuditLog>,
    ) -> Arc<Self> {
        let ports = Port::ALL.map(|port| PortState {
            quorum: Quorum::start(runtime.clone(), &settings, port),
            statistics: Statistics::default(),
            key_counts: KeyCounts::default(),
        });
        Arc::new_cyclic(|this| Self {
            this: this.clone(),
            ports,
            clients: Clients::default(),
            cursors: Cursors::new(runtime.instance()),
            scripts: ScriptCache::default(),
            extra_changes: ExtraChanges::default(),
            combiner: Combiner::start(runtime.clone()),
            settings,
            runtime,
            metrics,
            memory,
            operations,
            tokens,
            audit,
        })
    }

    /// Returns a handle for a background task.
    pub(crate) fn shared(&self) -> Arc<Self> {
        self.this.upgrade().expect("the caller holds it")
    }

    pub(crate) const fn port(&self, port: Port) -> &PortState {
        &self.ports[port as usize]
    }

    /// Returns true if a local address is the standby of a port.
    pub(crate) fn is_standby(&self, port: Port, address: SocketAddr) -> bool {
        port.address(&self.settings).is_some_and(|main| main.port() != address.port())
    }

    /// Fails if this node has lost the quorum of a port.
    pub(crate) async fn check_quorum(&self, port: Port) -> Result<(), Error> {
        if self.port(port).quorum.is_lost().await {
            return Err(NO_QUORUM);
        }
        Ok(())
    }

    /// Returns the size of the largest string on a port.
    pub(crate) fn string_bytes_max(&self, port: Port) -> usize {
        let configured = self.settings.core.value_bytes_max;
        match port {
            Port::Strong => configured.min(TRANSACTION_BYTES_MAX),
            Port::Eventual => configured,
        }
    }

    /// Returns the limits of a command on the strong port.
    pub(crate) fn program_limits(&self) -> ProgramLimits {
        ProgramLimits::at(self.runtime.replication.cluster_version())
    }

    /// Executes a request for strong keys, records it in the metrics, and charges its result to the connection.
    pub(crate) async fn strong(&self, query: StrongQuery) -> Result<StrongResponse, StrongError> {
        let reserved_bytes = match &query {
            StrongQuery::Read { bytes_max, .. } => usize::try_from(*bytes_max).unwrap_or(usize::MAX),
            StrongQuery::List { .. } => 2 * TRANSACTION_BYTES_MAX,
            StrongQuery::Catalog(CatalogQuery::Names { .. } | CatalogQuery::Sample { .. }) => {
                2 * STEP_ROWS_MAX as usize * KEY_BYTES_MAX
            }
            _ => 0,
        };
        if reserved_bytes > UNCHARGED_BYTES {
            // Boxed, so that the task of every connection stays small.
            return Box::pin(self.large_read(query, reserved_bytes)).await;
        }
        let write = query.writes();
        let reply = self.measured(query).await;
        if self.charge(returned_bytes(&reply)).await {
            reply
        } else {
            Err(if write { StrongError::NoMajority { write } } else { StrongError::Overloaded })
        }
    }

    /// Reads values within a reservation. If their memory is not free, it waits without them, and reads again.
    async fn large_read(&self, query: StrongQuery, reserved_bytes: usize) -> Result<StrongResponse, StrongError> {
        let account = Account::current();
        loop {
            let mark = account.spent();
            let reserved = account.reserve_strong_read(reserved_bytes).await.map_err(|_| StrongError::Overloaded)?;
            let reply = self.measured(query.clone()).await;
            if account.try_spend(returned_bytes(&reply)) {
                return reply;
            }
            drop((reply, reserved));
            account.prepare_retry(mark).await.map_err(|_| StrongError::Overloaded)?;
        }
    }

    async fn measured(&self, query: StrongQuery) -> Result<StrongResponse, StrongError> {
        let (operation, begun) = (Metrics::strong_operation(&query), Instant::now());
        let is_bounded_read = matches!(query, StrongQuery::Read { .. });
        let reply = self.combiner.execute(query).await;
        let failure = reply.as_ref().err().map(StrongError::code);
        // Such a read is repeated with a larger reservation, so the client sees no failure.
        if !(is_bounded_read && failure == Some("too_large")) {
            self.metrics.strong_requested(operation, failure, begun.elapsed());
        }
        reply
    }

    /// Executes requests for eventual keys concurrently, and records them in the metrics and the operation log.
    pub(crate) async fn eventual(&self, requests: Vec<Request>, budget: &ReplyBudget) -> Vec<Reply> {
        let mut replies = Vec::with_capacity(requests.len());
        for requests in requests.chunks(EVENTUAL_REQUESTS_MAX) {
            for (request, (reply, took)) in
                requests.iter().zip(self.runtime.batch(requests.to_vec(), Regions::Local, budget).await)
            {
                let (kind, key) = (request.kind(), &request.key);
                self.metrics.requested(kind, reply.as_ref().as_ref().err().map(RequestError::code), took);
                if let Ok(success) = &*reply {
                    let (mut value, siblings) = (request.value(), success.set.value_count());
                    if kind == OperationKind::Get {
                        self.metrics.found(siblings);
                    }
                    if kind == OperationKind::Get || request.change().is_some() {
                        value = success.set.values().first().and_then(|(_, version)| version.value.value());
                    }
                    let clocks = Arc::new(Clocks::of(success.set.context(), &success.issuers));
                    self.operations.add(LoggedOperation { kind, key, value, clocks, siblings });
                }
                replies.push(*reply);
            }
        }
        replies
    }

    /// Charges the connection for bytes that it holds already, and for their copy in its output. Returns false if they
    /// must be dropped.
    pub(crate) async fn charge(&self, bytes: usize) -> bool {
        let account = Account::current();
        let mark = account.spent();
        if bytes == 0 || account.try_spend(2 * bytes) {
            return true;
        }
        let Some(_kept) = self.memory.strong_reads.try_take(bytes) else { return false };
        account.resize(account.spent(), mark).await.is_ok()
    }
}
