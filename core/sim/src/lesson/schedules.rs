//! Builds the schedules of a lesson: its opening, and the run that follows from given actions.

use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::Key;
use quorate_core::time::Time;

use super::{Chosen, Lesson, TimedAction};
use crate::{Action, ClientOperation, RequestOptions, Schedule, Step, node_name};

/// The time at which the first filler key is written. The nodes are serving by then.
const FILLER_FROM: Time = Time::from_ms(1_000);
/// The interval between filler keys.
const FILLER_INTERVAL: Duration = Duration::from_millis(2);
/// The client that writes the filler keys.
const FILLER_CLIENT: &str = "storekeeper";

impl Lesson {
    /// Returns the schedule up to the moment at which the learner takes over.
    #[must_use]
    pub fn opening(&self) -> Schedule {
        let stock = (0..self.stock).map(|number| self.filler_write(number));
        let mut steps: Vec<Step> = stock.chain(self.start.steps.iter().cloned()).collect();
        steps.sort_by_key(|step| step.at);
        Schedule { setting: self.start.setting.clone(), steps }
    }

    /// Returns the full schedule in which a learner takes these actions.
    #[must_use]
    pub fn run_of(&self, timed_actions: &[TimedAction], chosen: Chosen) -> Schedule {
        let mut run = self.opening();
        let at = |timed_action: &TimedAction| self.begin + Duration::from_millis(timed_action.after_ms);
        run.steps.extend(
            timed_actions.iter().map(|timed_action| Step { at: at(timed_action), action: timed_action.action.clone() }),
        );
        run.setting = chosen.within(&run.setting);
        run
    }

    fn filler_write(&self, number: u16) -> Step {
        let key = Key::new(&format!("item-{}", number + 1)).expect("a short key");
        let operation = ClientOperation::Put { key, value: "in stock".into(), informed: false };
        let node = node_name(u8::try_from(number % u16::from(self.start.setting.nodes.max(1))).unwrap_or_default());
        let options = RequestOptions::default();
        let action = Action::Client { client: FILLER_CLIENT.into(), node, operation, options };
        Step { at: FILLER_FROM + FILLER_INTERVAL * u32::from(number), action }
    }
}
