//! Plays the solution of a teacher's lesson on a simulator of its own, to find out whether it reaches the goal.

use quorate_sim::player::{Command, Update};
use yew::Callback;

use super::handout::Handout;
use crate::model::pacing::{Request, Response};
use crate::platform::worker::{self, Link};

pub(crate) const MISSED: &str = "This lesson’s “solution” does not reach its “goal” within a minute of its last action. \
    Check both, and that “tools” allow what the goal needs.";

/// Starts the rehearsal, which ends when the link is dropped. `on_end` gets true if the goal was reached.
pub(crate) fn start(handout: &Handout, on_end: Callback<bool>) -> Option<Link> {
    let deadline = handout.solution_deadline;
    let receive = move |response: Option<Response>| {
        let Some(Response { update: Update::Frame(frame), .. }) = response else { return };
        let Some(lesson) = &frame.lesson else { return };
        if lesson.reached.is_some() || frame.playback.now >= deadline {
            on_end.emit(lesson.reached.is_some());
        }
    };
    let simulator = Link::open(worker::CLUSTER, receive).ok()?;
    simulator.pass_on(&Request::wrap_encoded(&handout.demonstration));
    let commands = handout.chosen.clone().map(Command::Change).into_iter().chain([Command::Seek(deadline)]);
    commands.for_each(|command| simulator.say(&Request::from(command)));
    Some(simulator)
}
