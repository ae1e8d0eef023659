//! The Worker of the exercises, whose core has the planted bugs.

mod simulator;

fn main() {
    simulator::run();
}
