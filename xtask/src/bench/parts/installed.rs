//! The loads of typical clients, which send no context, each beside the bare quorum.

use anyhow::Result;

use super::{CONNECTIONS, FEW_CONNECTIONS, OVERWRITES, REREADS, Run, SIZE, STEADY, VALUE_BYTES, WRITES};
use crate::bench::bare_quorum::Bare;
use crate::bench::load::Load;
use crate::support::progress::Progress;

/// The name, connections, value size and flags of each load. The first preloads the keys.
const LOADS: [(&str, u32, u32, &[&str]); 5] = [
    ("eventual writes", CONNECTIONS, VALUE_BYTES, WRITES),
    ("writes, 8 connections", FEW_CONNECTIONS, VALUE_BYTES, OVERWRITES),
    ("eventual reads", CONNECTIONS, VALUE_BYTES, REREADS),
    ("1,000/s, half writes", CONNECTIONS, VALUE_BYTES, STEADY),
    ("writes of 10 kB", CONNECTIONS, 10_000, WRITES),
];

impl Run<'_> {
    pub(in crate::bench) fn installed(&mut self, progress: &mut Progress) -> Result<()> {
        self.run_rounds(progress, |run| {
            // New servers in each round, so that no load pays for the compactions of the large values.
            let nodes = run.start(SIZE, "installed", &[])?;
            let bare = Bare::start(&run.bare, SIZE, Some(&run.data.join("bare")))?;
            let mut lines = Vec::new();
            for (what, connections, value_bytes, flags) in LOADS {
                let [own, other] = [run.nodes_of(&nodes), run.bare_of(&bare)].map(|servers| {
                    let load = Load { value_bytes, ..run.load(servers.addresses, connections, run.length, flags) };
                    run.measure_profiled(&servers.ids, what, &load)
                });
                let (own, other) = (own?, other?);
                lines.extend([(what.into(), own, Some(other)), (format!("bare: {what}"), other, None)]);
            }
            nodes.cluster.stop()?;
            crate::support::directory::remove(&run.data)?;
            Ok(lines)
        })
    }
}
