//! The Worker of demos, lessons and the sandbox.

mod simulator;

use std::time::Duration;

use quorate_core::sim::Setting;
use quorate_core::sim::player::Player;
use quorate_web::model::pacing::{Pacer, Request, Response};

impl simulator::Simulator for Pacer {
    type Request = Request;
    type Response = Response;

    fn player(&self) -> &Player {
        self.player()
    }

    fn request(&mut self, request: Request) {
        self.request(request);
    }

    fn turn(&mut self, elapsed: Duration, out_of_time: impl FnMut() -> bool) {
        self.turn(elapsed, out_of_time);
    }

    fn responses(&mut self) -> Vec<Response> {
        Vec::from_iter(self.response())
    }
}

fn main() {
    simulator::run(Pacer::new(&Setting::playground().with_optimistic_writes()));
}
