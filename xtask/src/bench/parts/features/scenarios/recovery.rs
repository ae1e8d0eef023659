//! Changes of the cluster: a start after a crash, and a node that joins.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_local::poll;

use crate::bench::parts::features::fixture::Fixture;
use crate::bench::parts::features::load::VALUE_BYTES;
use crate::bench::parts::features::meter::{self, Cost};
use crate::bench::parts::features::servers::Kind::Eventual;
use crate::bench::parts::growth::has_settled;
use crate::support::cluster::{Plan, SIZE};

const JOIN_TIMEOUT: Duration = Duration::from_secs(120);
/// Long enough that polling adds little to the measured CPU time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Kills all nodes, and measures their start until all are ready.
pub(super) fn restart(fixture: &mut Fixture) -> Result<Cost> {
    let index = fixture.pick();
    let servers = &mut fixture.servers;
    servers.kill();
    let began = Instant::now();
    servers.cluster = servers.plan.start()?;
    servers.wait_until_ready()?;
    let cost = Cost { units: 1, wall: began.elapsed(), ..meter::since_start(&servers.ids())? };
    let value = servers.redis(Eventual)?.call(&["GET", &fixture.inputs.key(index)])?;
    value.check(fixture.inputs.value(index, VALUE_BYTES))?;
    Ok(cost)
}

/// Measures all four nodes, from the start of the fourth until the rebalancing has finished.
pub(super) fn join(fixture: &mut Fixture) -> Result<Cost> {
    let servers = &mut fixture.servers;
    let plan = Plan { size: SIZE + 1, first_redis_port: None, ..servers.plan.clone() };
    let mut cost = meter::measure(&servers.ids(), || {
        servers.cluster.grow(&plan)?;
        for node in plan.addresses() {
            poll(JOIN_TIMEOUT, POLL_INTERVAL, || has_settled(node, plan.size).then_some(()))
                .with_context(|| format!("the rebalancing has not finished within {JOIN_TIMEOUT:?}"))?;
        }
        Ok(fixture.size)
    })?;
    let new_node = meter::since_start(&servers.ids()[SIZE.into()..])?;
    cost.cpu += new_node.cpu;
    cost.bytes_read += new_node.bytes_read;
    cost.bytes_written += new_node.bytes_written;
    Ok(cost)
}
