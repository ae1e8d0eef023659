//! Behaviour that one node can show, such as limits, background jobs and conflict resolution. `machine` drives the
//! node.

mod background;
mod knowledge;
mod limits;
mod machine;
mod strategies;
