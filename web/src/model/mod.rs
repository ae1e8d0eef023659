//! The state of the UI and everything derived from it: traces, metrics, active faults and explanations. It is pure and
//! tested natively. Geometry, HTML and browser APIs do not belong here.

pub(crate) mod annotations;
pub(crate) mod camera;
pub(crate) mod clients;
pub(crate) mod clock;
pub(crate) mod event_log;
pub mod exercise;
pub(crate) mod explain;
pub(crate) mod fault_tools;
pub(crate) mod faults;
pub(crate) mod filter;
pub(crate) mod focus;
pub(crate) mod freshness;
pub mod lab;
pub(crate) mod live;
pub(crate) mod membership;
pub(crate) mod metrics;
pub(crate) mod node_status;
pub(crate) mod outcome;
pub mod pacing;
mod pacing_state;
pub(crate) mod parts;
pub(crate) mod raft_log;
mod region_state;
pub(crate) mod regions;
mod selection;
mod snapshot;
mod stage_view;
mod state;
pub(crate) mod syllabus;
pub(crate) mod trace;
pub(crate) mod traffic;
pub(crate) mod ttl;

pub(crate) use membership::member;
pub(crate) use node_status::NodeStatus;
pub(crate) use pacing_state::Pacing;
pub use selection::Selection;
pub use snapshot::Snapshot;
pub use stage_view::StageView;
pub use state::Model;
