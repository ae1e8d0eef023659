//! Compatibility with every release: its stored data, and programs written against its client and core. A release's folder
//! is named after its commit, and never changes. See "Make a release" in `docs/contributing.md`.

pub(crate) mod data;

use crate::support::{Cluster, TIMEOUT, wait_until};

#[rustfmt::skip]
#[allow(warnings, reason = "generated, or frozen at its release")]
mod v490d8f9 {
    mod core_api;
    pub(super) mod program;
}

#[rustfmt::skip]
#[allow(warnings, reason = "generated, or frozen at its release")]
mod v6a3a325 {
    mod core_api;
    pub(super) mod program;
}

#[rustfmt::skip]
#[allow(warnings, reason = "generated, or frozen at its release")]
mod v09c4ff0 {
    mod client_api;
    mod core_api;
    pub(super) mod program;
}

#[rustfmt::skip]
#[allow(warnings, reason = "generated, or frozen at its release")]
mod v3bf6d2e {
    mod client_api;
    mod core_api;
    pub(super) mod program;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_programs_of_every_release_work() {
    let cluster = Cluster::start(1, &[]);
    cluster.wait_voters();
    let endpoint = cluster.nodes[0].address();
    v490d8f9::program::client(&endpoint).await.expect("490d8f9");
    v6a3a325::program::client(&endpoint).await.expect("6a3a325");
    v09c4ff0::program::client(&endpoint).await.expect("09c4ff0");
    wait_until("the feed is enabled", || {
        cluster.nodes[0].cli(&["layout", "apply", "--feed-retention", "1h", "--yes"]).is_ok()
    });
    let program = tokio::time::timeout(TIMEOUT, v3bf6d2e::program::client(&endpoint));
    program.await.expect("the feed reports the changes").expect("3bf6d2e");
}

#[test]
fn the_core_programs_of_every_release_work() {
    v490d8f9::program::core();
    v6a3a325::program::core();
    v09c4ff0::program::core();
    v3bf6d2e::program::core();
}
