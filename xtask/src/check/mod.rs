//! Tests and static checks. `test` runs them.

pub(super) mod background;
pub(super) mod browser;
pub(super) mod bugs;
pub(super) mod clients;
pub(super) mod components;
pub(super) mod cross;
pub(super) mod demo_test;
pub(super) mod deploy;
pub(super) mod fuzz;
pub(super) mod generated_clients;
pub(super) mod kubernetes;
pub(super) mod lint;
mod panics;
pub(super) mod redis_failover;
pub(super) mod redis_suite;
pub(super) mod sim;
pub(super) mod suites;
pub(super) mod test;
pub(super) mod trunk;
