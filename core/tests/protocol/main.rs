//! The core as its users meet it, by public interfaces only. One program of tests, because each would compile the generic core anew.

mod alone;
mod causality;
mod collection;
mod founding;
mod gossip;
mod layouts;
mod lessons;
mod lives;
mod nodes;
mod outage;
mod partitions;
mod placement;
mod recorded;
mod repair;
mod requests;
mod ring;
mod strong;
mod talk;
mod versions;
mod voters;
mod voting;
mod waiting;
mod world;
