//! The Worker of demos, lessons and the sandbox.

mod simulator;

fn main() {
    simulator::run();
}
