//! Plays a run from one sentence to the next: in slow motion if that is near, and otherwise by skipping the wait once
//! the current sentence has been read.

use quorate_core::id::Key;
use quorate_core::id::NodeId;
use quorate_sim::{node_name, nodes_of};
use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::event::{Event, MessageKind};
use quorate_core::time::Time;
use quorate_core::view::MessageView;
use quorate_sim::World;
use quorate_sim::lesson::Traffic;
use quorate_sim::player::{Command, Player, Speed, Update};
use quorate_sim::{Action, Setting, Step};

use super::animation::SLOW_MOTION;
use super::lookahead::{Lookahead, NEAR, is_calm};
use super::narrator::{Narrator, Notable};
use super::protocol::{Request, Response};
use super::undo::{History, Press};
use crate::model::regions::{self, RegionState};
use crate::model::{Pacing, StageView, traffic};
use crate::text::{describe, format};

const SECOND: Duration = Duration::from_secs(1);
/// The most screen time that one turn catches up on, so that a hidden tab resumes where it was.
const ELAPSED_MAX: Duration = Duration::from_millis(100);
/// The screen time for reading a sentence: per character, at least, and at most.
const READING: [Duration; 3] = [Duration::from_millis(45), Duration::from_millis(1_500), Duration::from_secs(3)];
/// The longest screen time before the next sentence. It leaves a second to compute a skip.
const SHOWN_MAX: Duration = Duration::from_secs(4);
/// How far a step goes beyond its event, so that new messages have left their node.
const STEP_OVERSHOOT: Duration = Duration::from_millis(1);
/// The time that the nodes of a new region get to join, before the layout admits them.
const JOINING: Duration = Duration::from_secs(3);
const BUG_REFUSED: &str =
    "This run has a planted bug, but is shown without it. Only the “Find the bug” exercises run planted bugs.";

/// A player with automatic speed, narration and undo.
pub struct Pacer {
    player: Player,
    pacing: Pacing,
    history: History,
    /// The regions as of the last frame, here and in the branch beside.
    regions: [Vec<RegionState>; 2],
    view: StageView,
    /// The traffic that an exercise is about; `None` in other runs.
    exercise: Option<Vec<Traffic>>,
    /// The key whose synced state is reported.
    synced_key: Option<Key>,
    is_held: bool,
    /// The narrator as of the current sentence; the lookahead's is further on.
    narrator: Option<Narrator>,
    lookahead: Option<Lookahead>,
    /// The simulated time of the current sentence, and the screen time since.
    shown_at: Time,
    shown_for: Duration,
}

impl Pacer {
    /// Starts a simulation at automatic speed.
    #[must_use]
    pub fn new(setting: &Setting) -> Self {
        Self {
            player: Player::new(setting),
            pacing: Pacing { is_auto: true, ..Pacing::default() },
            history: History::default(),
            regions: Default::default(),
            view: StageView::default(),
            exercise: None,
            synced_key: None,
            is_held: false,
            narrator: None,
            lookahead: None,
            shown_at: Time::ZERO,
            shown_for: Duration::ZERO,
        }
    }

    /// Returns the player.
    #[must_use]
    pub const fn player(&self) -> &Player {
        &self.player
    }

    /// Executes a request.
    pub fn request(&mut self, request: Request) {
        match request {
            Request::Command(command) => self.command(*command),
            Request::Act(actions) => self.act(actions),
            Request::Undo if self.history.can_undo(&self.player) => {
                self.history.undo(&mut self.player);
                self.reset(self.pacing.is_auto);
                self.pacing.sentence = self.pacing.is_auto.then(|| "The last action was undone.".into());
            }
            Request::Undo => {}
            Request::Auto => self.reset(true),
            Request::Hold(is_held) => self.is_held = is_held,
            Request::View(view) => (self.view, self.lookahead) = (view, None),
            Request::Wait => self.wait(),
            Request::Step => self.step(),
        }
        if self.pacing.is_auto {
            // The drawings choose their level of detail by the player's speed.
            self.player.command(Command::Speed(Speed::default()));
        }
    }

    /// Plays for `elapsed` of screen time, or until `out_of_time` returns true.
    pub fn turn(&mut self, elapsed: Duration, mut out_of_time: impl FnMut() -> bool) {
        let (now, is_playing) = (self.player.world().now(), self.player.playback().playing);
        self.pacing.rate = (self.is_held || self.pacing.is_auto).then_some((Duration::ZERO, now));
        if self.is_held || !is_playing || self.player.is_fast_forwarding() {
            return self.player.turn_by(Duration::ZERO, elapsed, out_of_time);
        }
        if !self.pacing.is_auto {
            return self.player.turn(elapsed, out_of_time);
        }
        let mut lookahead = self.lookahead.take().unwrap_or_else(|| self.look_ahead(0));
        self.pacing.is_resting = lookahead.search(&mut out_of_time);
        let (elapsed, left) = (elapsed.min(ELAPSED_MAX), lookahead.limit().since(now));
        let rate = self.rate(&lookahead);
        let stride = rate.map_or(left, |rate| rate.mul_f64(elapsed.as_secs_f64()).min(left));
        self.player.turn_by(stride, elapsed, out_of_time);
        self.pacing.rate = Some((rate.unwrap_or_default(), lookahead.limit()));
        self.shown_for += elapsed;
        let is_due = rate.is_none() || !left.is_zero() && lookahead.found.is_some();
        let runs_on = self.pacing.is_resting && self.exercise.is_none() && !is_calm(&self.player);
        if self.player.world().now() >= lookahead.now() && (is_due || runs_on) {
            self.arrive(&mut lookahead);
        }
        self.lookahead = Some(lookahead);
    }

    /// Returns the changes since the last call.
    pub fn response(&mut self) -> Option<Response> {
        let mut update = self.player.update()?;
        if let Update::Frame(frame) = &mut update {
            // A skip may take several turns, which is no sign of a slow device.
            frame.playback.behind &= !self.pacing.is_auto;
            let beside = self.player.world_beside().zip(frame.beside.as_ref());
            self.regions = [
                RegionState::all_of(self.player.world(), &frame.view, frame.key.as_ref()),
                beside.map(|(world, it)| RegionState::all_of(world, &it.view, it.key.as_ref())).unwrap_or_default(),
            ];
        }
        // In an exercise, resting means that it is the student's turn.
        let is_resting = self.pacing.is_resting && (self.exercise.is_none() || self.is_still());
        Some(Response {
            update,
            pacing: Pacing {
                can_undo: self.history.can_undo(&self.player),
                is_resting,
                replication: Some(self.player.world().replication()),
                replication_beside: self.player.world_beside().map(World::replication),
                synced: self.synced_key.iter().flat_map(|key| self.player.world().synced(key)).collect(),
                regions: self.regions[0].clone(),
                regions_beside: self.regions[1].clone(),
                ..self.pacing.clone()
            },
        })
    }

    /// Paces an exercise: time pauses after the immediate consequences of an action, so nothing needs timing.
    pub(crate) fn take_turns(&mut self, view: StageView, traffic: Vec<Traffic>, key: Key) {
        (self.view, self.exercise, self.synced_key) = (view, Some(traffic), Some(key));
    }

    /// Returns true if time is paused until the next request.
    pub(crate) fn is_still(&self) -> bool {
        let has_arrived = self.lookahead.as_ref().is_some_and(|ahead| self.player.world().now() >= ahead.limit());
        !self.player.playback().playing || self.pacing.is_resting && has_arrived
    }

    /// Executes a command, and finishes any seek.
    pub(crate) fn complete(&mut self, command: Command) {
        self.command(command);
        while self.player.is_fast_forwarding() {
            self.player.turn(Duration::ZERO, || false);
        }
    }

    /// Plays on to the next consequence.
    fn wait(&mut self) {
        self.command(Command::Play);
        let mut lookahead = self.look_ahead(0);
        (lookahead.is_waiting, self.pacing.is_resting) = (true, false);
        // The current sentence needs no more time to be read.
        self.shown_for = SHOWN_MAX;
        self.lookahead = Some(lookahead);
    }

    /// Pauses just after the next message is sent, delivered or lost.
    fn step(&mut self) {
        let (now, mut preview, mut found) = (self.player.world().now(), self.player.preview(), Vec::new());
        let is_shown = |kind| kind != MessageKind::Membership && traffic::is_followed(kind, self.view);
        let is_followed = |event: &Event| event.at > now && event.kind.message().is_some_and(is_shown);
        let mut end = now + NEAR;
        while preview.player().world().now() < end {
            found.extend(preview.advance(end).into_iter().filter(is_followed));
            end = found.last().map_or(end, |last| (last.at + STEP_OVERSHOOT).min(now + NEAR * 2));
        }
        self.command(Command::Pause);
        self.complete(Command::Seek(end));
        let latest = &found[found.len().saturating_sub(3)..];
        let sentences: Vec<_> = latest.iter().map(|event| format::sentence(&describe::event(event)) + ".").collect();
        self.pacing.sentence = Some(if found.is_empty() {
            "No new message was sent. Press Wait to reach a timeout.".into()
        } else {
            sentences.join(" ")
        });
    }

    fn command(&mut self, mut command: Command) {
        let refused = setting_of(&mut command).filter(|_| self.exercise.is_none()).and_then(|it| it.planted.take());
        match &command {
            Command::Play | Command::Pause | Command::Share => {}
            Command::Watch(_) | Command::WatchTrees(_) | Command::Beside(_) => {}
            Command::Workload(workload) if !self.player.has_script() => {
                let step = Step { at: self.player.world().now(), action: Action::Clients { workload: *workload } };
                self.history.push(&self.player, Press::Steps(self.player.applied().len(), Box::new(step)));
                self.reset(self.pacing.is_auto);
            }
            Command::Change(setting) => {
                let settings = [self.player.schedule().setting.clone(), setting.clone()];
                self.history.push(&self.player, Press::Setting(Box::new(settings)));
                self.reset(self.pacing.is_auto);
            }
            Command::Speed(_) => self.reset(false),
            _ => self.reset(self.pacing.is_auto),
        }
        if let Command::Change(setting) = &command {
            self.pacing.sentence = self.note_on_missing_nodes(setting.nodes);
        }
        self.player.command(command);
        if refused.is_some() {
            self.pacing.sentence = Some(BUG_REFUSED.into());
        }
    }

    /// Says which actions lose their effect in a cluster that starts with this many nodes.
    fn note_on_missing_nodes(&self, mut count: u8) -> Option<String> {
        let mut missing = BTreeSet::new();
        let mut lost = 0;
        for step in &self.player.schedule().steps {
            count = count.saturating_add(step.action.adds_node().into());
            let is_missing = |node: &&NodeId| (0..count).all(|index| node_name(index) != **node);
            let nodes: Vec<_> = nodes_of(&step.action).into_iter().filter(is_missing).collect();
            lost += usize::from(!nodes.is_empty());
            missing.extend(nodes);
        }
        let (actions, nodes) = (format::count(lost, "action"), format::list(&Vec::from_iter(missing)));
        (lost > 0).then(|| format!("This cluster lacks {nodes}, so it skips {actions}. Undo restores the earlier one."))
    }

    fn act(&mut self, mut actions: Vec<Action>) {
        let starts = actions.iter().take_while(|action| regions::starts_node(action)).count();
        let first_start = (1..actions.len()).contains(&starts).then(|| self.start_nodes(actions.drain(..starts)));
        let count = actions.len();
        actions.into_iter().for_each(|action| self.player.command(Command::Act(action)));
        let first = first_start.unwrap_or_else(|| self.player.applied().len() - count);
        let Some(step) = self.player.applied().get(first) else { return };
        self.history.push(&self.player, Press::Steps(first, Box::new(step.clone())));
        if self.pacing.is_auto {
            let mut lookahead = self.look_ahead(count);
            (self.shown_at, self.pacing.is_resting) = (lookahead.now(), false);
            self.arrive(&mut lookahead);
            self.lookahead = Some(lookahead);
        }
    }

    /// Starts the nodes of a new region, and skips the time in which they join. Returns the index of the first step.
    fn start_nodes(&mut self, starts: impl ExactSizeIterator<Item = Action>) -> usize {
        let (count, was_playing) = (starts.len(), self.player.playback().playing);
        starts.for_each(|action| self.player.command(Command::Act(action)));
        let first = self.player.applied().len() - count;
        self.player.command(Command::Play);
        self.player.turn_by(JOINING, Duration::ZERO, || false);
        if !was_playing {
            self.player.command(Command::Pause);
        }
        self.reset(self.pacing.is_auto);
        first
    }

    /// Drops the narration, which no longer leads up to the displayed time.
    fn reset(&mut self, is_auto: bool) {
        (self.narrator, self.lookahead, self.pacing) = (None, None, Pacing { is_auto, ..Pacing::default() });
    }

    /// Starts a search. The last `new_steps` steps have not been narrated yet.
    fn look_ahead(&mut self, new_steps: usize) -> Lookahead {
        let narrator = self.narrator.get_or_insert_with(|| {
            (self.shown_at, self.shown_for) = (self.player.world().now(), Duration::ZERO);
            Narrator::new(&self.player)
        });
        (narrator.view, narrator.steps) = (self.view, self.player.applied().len() - new_steps);
        narrator.exercise.clone_from(&self.exercise);
        Lookahead::new(&self.player, narrator.clone())
    }

    /// Returns the simulated time to play per second; `None` to go to the next sentence at once.
    fn rate(&self, lookahead: &Lookahead) -> Option<Duration> {
        let (now, in_flight) = (self.player.world().now(), self.player.in_flight());
        let is_moving = |message: &MessageView| message.due_at < now + NEAR;
        if self.pacing.is_resting && self.exercise.is_some() {
            return Some(NEAR / 2);
        }
        if self.pacing.is_resting {
            // Routine traffic is slow enough to see, and the gaps in it pass faster. Raft's heartbeats leave none.
            let is_busy = self.view == StageView::Raft || in_flight.iter().any(is_moving);
            return Some(SECOND / if is_busy { 100 } else { 20 });
        }
        let letters = self.pacing.sentence.as_ref().map_or(0, |sentence| sentence.chars().count());
        let reading = (READING[0] * u32::try_from(letters).unwrap_or(u32::MAX)).clamp(READING[1], READING[2]);
        let gap = lookahead.now().since(self.shown_at);
        let duration = match lookahead.found {
            None => return Some(SECOND / SLOW_MOTION),
            Some(_) if gap > NEAR => {
                let is_followed =
                    |message: &MessageView| is_moving(message) && traffic::is_followed(message.kind, self.view);
                let dwell = if in_flight.iter().any(is_followed) { SHOWN_MAX } else { reading };
                return (self.shown_for < dwell).then_some(SECOND / SLOW_MOTION);
            }
            Some(Notable::Goal(_)) => READING[1],
            Some(Notable::Sentence(_)) => (gap * SLOW_MOTION).clamp(reading, SHOWN_MAX),
        };
        let left = duration.checked_sub(self.shown_for).filter(|left| !left.is_zero())?;
        Some(lookahead.now().since(now).div_f64(left.as_secs_f64()))
    }

    /// Shows what the lookahead has found, now that playback has reached it.
    fn arrive(&mut self, lookahead: &mut Lookahead) {
        self.narrator = Some(lookahead.narrator.clone());
        let skipped = Some(lookahead.now().since(self.shown_at)).filter(|gap| *gap > NEAR);
        let sentence = match lookahead.resume() {
            Some(Notable::Sentence(sentence)) => sentence,
            // Otherwise the current sentence says how the goal was reached.
            Some(Notable::Goal(sentence)) if skipped.is_some() => sentence.into(),
            _ => return,
        };
        (self.pacing.sentence, self.pacing.skipped) = (Some(sentence), skipped);
        (self.shown_at, self.shown_for) = (lookahead.now(), Duration::ZERO);
    }
}

/// Returns the setting of the run that a command starts.
fn setting_of(command: &mut Command) -> Option<&mut Setting> {
    match command {
        Command::New(setting) | Command::Change(setting) => Some(setting),
        Command::Open(schedule, _) => Some(&mut schedule.setting),
        Command::Learn { lesson, .. } => Some(&mut lesson.start.setting),
        Command::Script(script) => Some(&mut script.setting),
        _ => None,
    }
}
