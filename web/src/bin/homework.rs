//! The Worker of the exercises, whose core has the planted bugs.

mod simulator;

use quorate_web::model::exercise::Homework as Simulator;

fn main() {
    simulator::run(Simulator::default());
}
