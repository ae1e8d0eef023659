//! The dashboard of a real cluster: its connection to the nodes and its pages. `app` is its root component. It makes no
//! decisions for a cluster, and contacts only its members. The stream's state belongs in `model::live`.

pub mod app;
pub mod banner;
pub mod charts;
pub mod connection;
pub mod drawings;
pub mod event_stream;
pub mod failover;
pub mod frame;
mod grid;
pub mod header;
pub mod health;
pub mod http;
mod identity;
pub mod keys;
pub mod live;
pub mod nodes;
pub mod notice;
pub mod overview;
pub mod poll;
pub mod raft_status;
pub mod raft_table;
pub mod recorder;
pub mod rights;
pub mod route;
pub mod session;
pub mod sign_in;
pub mod vector_clocks;
pub mod verdict;
