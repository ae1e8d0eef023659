//! The Worker of the exercises, the only one that enables planted bugs.

mod simulator;

use quorate_web::model::exercise::Homework as Simulator;

fn main() {
    simulator::run(Simulator::default());
}
