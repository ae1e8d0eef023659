//! The Worker of demos, lessons and the sandbox.

mod simulator;

use quorate_sim::Setting;
use quorate_web::model::pacing::Pacer as Simulator;

fn main() {
    simulator::run(Simulator::new(&Setting::playground().with_optimistic_writes()));
}
