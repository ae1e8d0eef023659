//! Integration tests of the core, through its public API only. They form one test binary, because each binary would
//! compile the generic core again.

mod bootstrap;
mod causality;
mod collection;
mod gossip;
mod layouts;
mod lessons;
mod model;
mod nodes;
mod outage;
mod partitions;
mod placement;
mod recorded;
mod repair;
mod requests;
mod ring;
mod single_node;
mod soak;
mod store_identity;
mod strong;
mod support;
mod user_events;
mod versions;
mod voters;
mod voting;
mod world;
