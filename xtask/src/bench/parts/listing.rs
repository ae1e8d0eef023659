//! The CPU time of listing the ten keys of a prefix, in a small store and in a large one.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_local::http;
use quorate_local::usage;
use serde_json::Value;

use super::scale::fill;
use super::{MANY_KEYS, Nodes, REQUEST_TIMEOUT, Run, SIZE};
use crate::support::progress::Progress;

const FEW_KEYS: u32 = 1_000;
const WANTED: usize = 10;
const LISTINGS: u32 = 500;

/// Returns the CPU time of all nodes for one listing, which must take one request.
fn listing_time(nodes: &Nodes, order: &str) -> Result<Duration> {
    let (ids, request) =
        (nodes.cluster.process_ids(), format!("GET /api/v1/keys?prefix=bench-5:&order={order} HTTP/1.0"));
    let before = usage::cpu_time(&ids)?;
    for address in nodes.addresses.iter().cycle().take(LISTINGS as usize) {
        let page: Value = serde_json::from_slice(&http::send(*address, &request, &[], b"", REQUEST_TIMEOUT)?.body)?;
        ensure!(page["keys"].as_array().map(Vec::len) == Some(WANTED) && page["after"].is_null(), "incomplete: {page}");
    }
    Ok(usage::cpu_time(&ids)?.saturating_sub(before) / LISTINGS)
}

impl Run<'_> {
    pub(in crate::bench) fn listing(&mut self, progress: &mut Progress) -> Result<()> {
        let (small, large) = (self.start(SIZE, "small", &[])?, self.start(SIZE, "large", &[])?);
        for (nodes, keys) in [(&small, FEW_KEYS), (&large, MANY_KEYS)] {
            for number in 0..WANTED {
                let request = format!("PUT /api/v1/data/bench-5:{number} HTTP/1.0");
                http::send(nodes.addresses[0], &request, &[], b"1", REQUEST_TIMEOUT)?;
            }
            progress.part(&format!("{keys} keys"), |_| fill(&nodes.addresses, 0..keys))?;
        }
        for order in (0..self.rounds).flat_map(|_| ["key", "ring"]) {
            let (few, many) = (listing_time(&small, order)?, listing_time(&large, order)?);
            let ratio = many.as_secs_f64() / few.as_secs_f64();
            self.remarks.push(format!(
                "{WANTED} keys, order={order}: {few:.1?} of CPU time among {FEW_KEYS}, {many:.1?} among {MANY_KEYS} ({ratio:.2}x)"
            ));
        }
        small.cluster.stop()?;
        large.cluster.stop()
    }
}
