//! The state of the UI and everything derived from it: traces, metrics, active faults and explanations. It is pure and
//! tested natively. Geometry, HTML and browser APIs do not belong here.

pub mod annotations;
pub mod camera;
pub mod clients;
pub mod clock;
pub mod event_log;
pub mod exercise;
pub mod explain;
pub mod fault_tools;
pub mod faults;
pub mod filter;
pub mod focus;
pub mod freshness;
pub mod live;
pub mod membership;
pub mod metrics;
pub mod node_status;
pub mod outcome;
pub mod pacing;
mod pacing_state;
pub mod parts;
pub mod raft_log;
mod region_state;
pub(crate) mod regions;
mod selection;
mod snapshot;
mod stage_view;
mod state;
pub(crate) mod syllabus;
pub mod trace;
pub mod traffic;
pub mod ttl;

pub use membership::member;
pub use node_status::NodeStatus;
pub use pacing_state::Pacing;
pub use selection::Selection;
pub use snapshot::Snapshot;
pub use stage_view::StageView;
pub use state::{LastChange, Model};
