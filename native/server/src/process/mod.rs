//! The node as a process of the operating system: signals, reloading files, resource limits and scheduling.

pub mod allocator;
pub mod descriptors;
pub mod memory;
pub mod reload;
pub mod signals;
