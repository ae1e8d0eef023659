//! The commands that act on a running cluster. Each sends requests to the first responsive endpoint and prints the
//! responses. All decisions are left to the nodes.

mod alerts;
pub(super) mod changes;
mod command;
mod crdts;
mod events;
pub(super) mod fork;
mod health;
mod keys;
mod list;
pub(crate) mod load;
pub(crate) mod lock;
mod other_kind;
mod ownership;
pub(crate) mod page;
mod record;
mod selection;
mod status;
mod strong_keys;
mod upgrade;

pub(crate) use command::{ClientCommand, run};
