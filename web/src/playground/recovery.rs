//! Recovery after the simulator has crashed. Its Worker no longer responds, but the UI has enough state to save the
//! run, so that it can be replayed with better diagnostics. Pure.

use quorate_core::time::Time;
use quorate_sim::player::Run;
use quorate_sim::{Action, Schedule, Step};

use crate::model::Model;
use crate::text::{describe, format};

/// Describes where the simulator crashed and how to find the cause.
#[must_use]
pub(crate) fn sentence(model: &Model) -> String {
    let now = model.playback.now;
    let last = model.trace.log().between(Time::ZERO, now).next_back();
    let after = last.map(|(_, event)| format!(", after this event: {}", describe::event(event))).unwrap_or_default();
    format!(
        "The simulator crashed at {}{after}. Save the run (f) and replay it with quorate sim --scenario FILE to see \
         why, or start a new run (n).",
        format::moment(now)
    )
}

/// Rebuilds the run from the actions up to the last frame and those requested since.
#[must_use]
pub(crate) fn run(model: &Model, pending: &[Action]) -> Run {
    let now = model.playback.now;
    let done = model.record.steps.iter().filter(|step| step.at <= now).cloned();
    let requests = pending.iter().map(|action| Step { at: now, action: action.clone() });
    let schedule = Schedule { setting: model.setting.clone(), steps: done.chain(requests).collect() };
    Run { schedule, moment: now, hash: 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, event, key};
    use quorate_core::event::EventKind;
    use quorate_sim::player::{Record, Update};

    #[test]
    fn a_crashed_simulation_is_described_and_can_be_replayed() {
        let stored = event(1, None, 2_400, "A", EventKind::Stored { key: key("cart") });
        let mut frame = cluster(3).frame(vec![stored.clone()]);
        let step = |at| Step { at: Time::from_ms(at), action: Action::Heal };
        frame.record = Some(Record { steps: vec![step(1_000), step(9_000)], ..Record::default() });
        let mut model = Model::default();
        model.absorb(Update::Frame(frame), 0.0);

        let now = model.playback.now;
        let message = sentence(&model);
        assert!(message.contains(&format::moment(now)) && message.contains(&describe::event(&stored)), "{message}");
        let steps = run(&model, &[Action::PowerFailure]).schedule.steps;
        assert_eq!(steps, [step(1_000), Step { at: now, action: Action::PowerFailure }], "future steps are left out");
    }
}
