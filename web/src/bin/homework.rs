//! The Worker of the exercises, whose core has the planted bugs.

mod simulator;

use std::time::Duration;

use quorate_core::sim::player::Player;
use quorate_web::model::exercise::{Homework, Request, Response};

impl simulator::Simulator for Homework {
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
        self.responses()
    }
}

fn main() {
    simulator::run(Homework::default());
}
