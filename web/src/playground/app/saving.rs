//! Keeps the run in the browser's history entry, so that it survives a reload and Back. The address names a run only
//! while that run is shown unchanged.

use gloo::timers::callback::Timeout;
use quorate_core::time::Time;
use quorate_sim::Schedule;
use yew::prelude::*;

use super::App;
use crate::model::Model;
use crate::platform::browser::{address, after, now_ms, remember, remembered, show_address};
use crate::playground::lesson::course::{ActionSource, Course};
use crate::playground::lesson::url::LessonLink;
use crate::playground::msg::Msg;
use crate::playground::share::{self, Look, Shared};

/// The least time between two saves of new actions, in milliseconds. Browsers limit the rate of changes to the history.
const ACTIONS_INTERVAL_MS: f64 = 350.0;
/// The same, while only time passes.
const CLOCK_INTERVAL_MS: f64 = 1_500.0;

/// Tells the versions of a run apart: its number, its branch and the number of its actions.
type Version = (u32, u32, usize);

#[derive(Default)]
pub(super) struct Saving {
    /// The address that the app has last seen or set. Any other belongs to a page that is about to open.
    address: Option<String>,
    /// The version that this address opens. `None` until it has been shown.
    linked: Option<Version>,
    saved: Option<(Version, Time)>,
    saved_at_ms: f64,
    timer: Option<Timeout>,
}

fn version(model: &Model) -> Version {
    (model.playback.run, model.record.branch, model.record.steps.len())
}

/// Returns the run that was saved under the current address.
pub(super) fn saved_run() -> Option<Shared> {
    share::decode_any_length(&remembered()?).ok()
}

impl App {
    /// Notes that the address has changed. `is_restored` is true if the run that opens is not the one that it names.
    pub(super) fn follow_address(&mut self, is_restored: bool) {
        self.saving = Saving { address: address(), linked: is_restored.then(Version::default), ..Saving::default() };
    }

    /// Sets the address to one that opens what is shown, or is loading.
    pub(super) fn link_address(&mut self, fragment: &str) {
        show_address(fragment);
        self.follow_address(false);
    }

    /// Saves the run if it has changed, now or shortly.
    pub(super) fn save(&mut self, context: &Context<Self>) {
        let model = self.model.borrow();
        let is_loading = self.opening.is_some() || self.course.as_ref().is_some_and(Course::is_loading);
        let is_moving = model.frames == 0 || model.playback.settling || model.playback.seeking;
        if self.embedded || is_loading || is_moving || address() != self.saving.address {
            return;
        }
        let (version, now) = (version(&model), model.playback.now);
        drop(model);
        let interval_ms = match self.saving.saved {
            None if *self.saving.linked.get_or_insert(version) == version => return,
            Some(saved) if saved == (version, now) => return,
            Some((saved, _)) if saved == version => CLOCK_INTERVAL_MS,
            _ => ACTIONS_INTERVAL_MS,
        };
        let wait_ms = self.saving.saved_at_ms + interval_ms - now_ms();
        if wait_ms > 0.0 {
            let link = context.link().clone();
            self.saving.timer = Some(after(wait_ms, move || link.send_message(Msg::Refresh)));
            return;
        }
        self.write_entry();
        self.saving =
            Saving { address: address(), saved: Some((version, now)), saved_at_ms: now_ms(), ..Saving::default() };
    }

    fn write_entry(&self) {
        let model = self.model.borrow();
        let fragment = match self.course.as_ref().filter(|course| course.is_shown() && !model.is_real) {
            Some(course) if course.source != ActionSource::Own => return,
            Some(course) => LessonLink { solution: None, ..course.invitation.clone() }.to_string(),
            None => "sandbox".into(),
        };
        // A recording stays in its file.
        if model.is_real {
            show_address(&fragment);
            return;
        }
        let schedule = Schedule { setting: model.setting.clone(), steps: model.record.steps.clone() };
        let look = Look { view: model.stage, selection: model.selection.clone() };
        let bookmarks = model.bookmarks.iter().copied().collect();
        remember(
            &fragment,
            &share::encode(&Shared { schedule, moment: model.playback.now, hash: None, look, bookmarks }),
        );
    }
}
