//! What a feature is measured on: a new cluster, random inputs and a size.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::http_client::Http;
use super::inputs::Inputs;
use super::meter::{self, Cost};
use super::redis_client::Redis;
use super::servers::{Kind, Servers};
use crate::support::directory;

/// The number of clients that send small requests: four for each node.
pub(super) const CLIENTS: usize = 12;

pub(super) struct Fixture {
    pub(super) servers: Servers,
    pub(super) inputs: Inputs,
    pub(super) size: usize,
    pub(super) directory: PathBuf,
}

impl Fixture {
    pub(super) fn start(binary: &Path, directory: &Path, size: usize, seed: u64) -> Result<Self> {
        let servers = Servers::start(binary, &directory.join("nodes"))?;
        Ok(Self { servers, inputs: Inputs::draw(seed), size, directory: directory.to_owned() })
    }

    /// Starts an empty cluster, to which keys can be copied. Only one may run at a time.
    pub(super) fn start_target(&self) -> Result<Servers> {
        let data = self.directory.join("target");
        directory::remove(&data)?;
        Servers::start(&self.servers.plan.binary, &data)
    }

    /// Returns a random index below the size.
    pub(super) fn pick(&self) -> usize {
        fastrand::usize(..self.size)
    }

    /// Measures an operation that HTTP clients repeat. It returns the number of its units.
    pub(super) fn over_http(
        &self,
        clients: usize,
        operation: impl Fn(&mut Http) -> Result<usize> + Sync,
    ) -> Result<Cost> {
        self.repeat(self.servers.http_clients(clients)?, operation)
    }

    /// Measures an operation that Redis clients repeat. It returns the number of its units.
    pub(super) fn over_redis(
        &self,
        kind: Kind,
        clients: usize,
        operation: impl Fn(&mut Redis) -> Result<usize> + Sync,
    ) -> Result<Cost> {
        self.repeat(self.servers.redis_clients(kind, clients)?, operation)
    }

    fn repeat<C: Send>(&self, clients: Vec<C>, operation: impl Fn(&mut C) -> Result<usize> + Sync) -> Result<Cost> {
        meter::measure(&self.servers.ids(), || {
            meter::in_parallel(clients, |client| meter::repeat(|| operation(client)))
        })
    }
}
