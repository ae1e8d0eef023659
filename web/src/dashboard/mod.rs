//! The dashboard of a real cluster: its connection to the nodes and its pages. `app` is its root component. It makes no
//! decisions for a cluster, and contacts only its members. The stream's state belongs in `model::live`.

pub mod app;
pub(crate) mod banner;
pub(crate) mod charts;
pub(crate) mod connection;
pub(crate) mod drawings;
pub(crate) mod event_stream;
pub(crate) mod failover;
pub(crate) mod frame;
mod grid;
pub(crate) mod header;
pub(crate) mod health;
pub(crate) mod http;
mod identity;
pub(crate) mod keys;
mod late_failures;
pub(crate) mod live;
mod merkle_trees;
pub(crate) mod nodes;
pub(crate) mod notice;
pub(crate) mod overview;
pub(crate) mod poll;
pub(crate) mod raft_status;
pub(crate) mod raft_table;
pub(crate) mod recorder;
pub(crate) mod rights;
pub(crate) mod route;
pub(crate) mod session;
pub(crate) mod sign_in;
mod task;
pub(crate) mod vector_clocks;
pub(crate) mod verdict;
