//! Interactive runs for the playground: playing at a chosen speed, seeking, branching and automatic faults. It reads no
//! clock and draws nothing.

mod archive;
mod nemesis;
pub mod player;
pub mod script;
mod timeline;
