//! Drives the simulator through the steps of a demo. Pure: it returns the commands to send, and is given the updates
//! and the time.
//!
//! A step is first computed to its end, because its sentence quotes the final state. Only then is it rewound and
//! animated.

use std::rc::Rc;

use quorate_core::time::Time;
use quorate_core::view::TreePair;
use quorate_sim::player::{Command, Update};
use quorate_sim::script::{RUN_MAX, ScriptProgress, WAIT_MAX};

use super::control::Positions;
use super::file::{Demo, Scene};
use super::sentence::{self, Phrase};
use crate::model::Model;
use crate::model::focus::Focus;
use crate::model::pacing::Animation;
use crate::views::common::drawing::Facts;
use crate::views::{catalog, merkle};

/// The progress towards showing a step.
#[derive(Clone, Debug, PartialEq)]
enum Phase {
    /// The simulator is computing the end of the step.
    Computing { animate: bool },
    /// The simulator is returning to the start of the animation.
    Rewinding { from: Time },
    /// The step is being animated. `sought` is the time of the frame that is on its way.
    Animating { clock: Clock, elapsed_ms: f64, sought: Option<Time> },
    /// The end of the step is shown.
    Still,
    /// The run has left the script, and the simulator paces it.
    Forked,
}

/// What moves an animation.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Clock {
    /// The screen's time, from this instant on.
    Since { began_ms: f64 },
    /// The viewer. `has_moved` is true until the position has been requested.
    Dragged { has_moved: bool },
}

/// The sentence of a step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Caption {
    /// Its parts.
    pub(crate) phrases: Vec<Phrase>,
    /// The reason why it is not true of the state, if it is not.
    pub(crate) problem: Option<String>,
}

/// A demo that is being shown.
pub(crate) struct Presenter {
    demo: Rc<Demo>,
    scene: Option<Scene>,
    caption: Caption,
    /// The end of the last step that was computed.
    end: Option<Time>,
    /// Its animation; `None` if it takes no time.
    animation: Option<Animation>,
    phase: Phase,
    /// The number of the latest cue that was sent.
    cue: u32,
    trees: Option<TreePair>,
    /// True if the step is shown for a question about the next one, which may concern any part of it.
    pub(crate) is_asking: bool,
}

impl Presenter {
    /// Creates a presenter that shows no step yet.
    #[must_use]
    pub(crate) fn new(demo: Rc<Demo>) -> Self {
        Self {
            demo,
            scene: None,
            caption: Caption::default(),
            end: None,
            animation: None,
            phase: Phase::Still,
            cue: 0,
            trees: None,
            is_asking: false,
        }
    }

    /// Returns the step that is shown or being computed.
    #[must_use]
    pub(crate) const fn scene(&self) -> Option<&Scene> {
        self.scene.as_ref()
    }

    /// Returns the sentence of the last step that was computed.
    #[must_use]
    pub(crate) const fn caption(&self) -> &Caption {
        &self.caption
    }

    /// Returns the time at which that step ends.
    #[must_use]
    pub(crate) const fn end(&self) -> Option<Time> {
        self.end
    }

    /// Returns true while the model passes through states that must not be shown.
    #[must_use]
    pub(crate) const fn is_preparing(&self) -> bool {
        matches!(self.phase, Phase::Computing { .. } | Phase::Rewinding { .. })
    }

    /// Returns true once the end of the step is shown.
    #[must_use]
    pub(crate) const fn is_still(&self) -> bool {
        matches!(self.phase, Phase::Still)
    }

    pub(crate) const fn is_forked(&self) -> bool {
        matches!(self.phase, Phase::Forked)
    }

    /// Leaves the script at the displayed time, until the next call of `go`.
    pub(crate) fn fork(&mut self, model: &mut Model) {
        (self.phase, model.focus.step_start) = (Phase::Forked, None);
        model.focus.subject.clear();
    }

    /// Makes up for a time in which the animation was held.
    pub(crate) fn postpone(&mut self, by_ms: f64) {
        if let Phase::Animating { clock: Clock::Since { began_ms }, .. } = &mut self.phase {
            *began_ms += by_ms;
        }
    }

    /// Returns the animation in progress, and the screen time of its latest frame.
    pub(crate) fn animation(&self) -> Option<(&Animation, f64)> {
        let Phase::Animating { elapsed_ms, .. } = self.phase else { return None };
        Some((self.animation.as_ref()?, elapsed_ms))
    }

    /// Returns the position in the step's animation, from 0 to 1; `None` if it has none.
    pub(crate) fn position(&self) -> Option<f64> {
        let duration_ms = self.animation.as_ref()?.duration_ms();
        Some(self.animation().map_or(1.0, |(_, elapsed_ms)| (elapsed_ms / duration_ms).min(1.0)))
    }

    /// Holds the animation at a position from 0 to 1.
    pub(crate) fn drag(&mut self, position: f64) {
        let Some(animation) = &self.animation else { return };
        let sought = match self.phase {
            Phase::Animating { sought, .. } => sought,
            Phase::Still => None,
            Phase::Computing { .. } | Phase::Rewinding { .. } | Phase::Forked => return,
        };
        let elapsed_ms = position * animation.duration_ms();
        self.phase = Phase::Animating { clock: Clock::Dragged { has_moved: true }, elapsed_ms, sought };
    }

    /// Goes to a step.
    ///
    /// # Errors
    /// Fails if the file is invalid with these control positions.
    pub(crate) fn go(&mut self, index: usize, chosen: &Positions, animate: bool) -> Result<Vec<Command>, String> {
        let scene = self.demo.scene(index, chosen)?;
        let mut commands = Vec::new();
        if self.scene.as_ref().is_none_or(|shown| shown.script != scene.script) {
            commands.push(Command::Script(Box::new(scene.script.clone())));
            self.trees = None;
        }
        commands.push(Command::Watch(scene.step.key.clone()));
        commands.push(self.next_cue(scene.index));
        (self.scene, self.phase) = (Some(scene), Phase::Computing { animate });
        Ok(commands)
    }

    /// Applies an update from the simulator to the model.
    pub(crate) fn absorb(&mut self, update: Update, model: &mut Model, now_ms: f64) -> Vec<Command> {
        let progress = match &update {
            Update::Frame(frame) => frame.script.clone().filter(|progress| progress.cue == self.cue),
            Update::Clock(_) | Update::Shared(_) => None,
        };
        model.absorb(update, now_ms);
        if self.is_forked() && merkle::wanted(model) != self.trees {
            self.trees = merkle::wanted(model);
            return vec![Command::WatchTrees(self.trees.clone())];
        }
        let Some(progress) = progress else { return Vec::new() };
        let duration_ms = self.animation.as_ref().map_or(0.0, Animation::duration_ms);
        match &mut self.phase {
            Phase::Computing { animate } => {
                let animate = *animate;
                return self.arrive(&progress, model, animate);
            }
            Phase::Rewinding { from } if model.playback.now == *from => {
                self.phase =
                    Phase::Animating { clock: Clock::Since { began_ms: now_ms }, elapsed_ms: 0.0, sought: None };
            }
            Phase::Animating { elapsed_ms, sought, .. }
                if *elapsed_ms >= duration_ms && Some(model.playback.now) == self.end && *sought == self.end =>
            {
                self.phase = Phase::Still;
            }
            Phase::Animating { sought, .. } => _ = sought.take_if(|sought| *sought == model.playback.now),
            Phase::Rewinding { .. } | Phase::Still | Phase::Forked => {}
        }
        Vec::new()
    }

    /// Advances the animation. A slow simulator gets fewer frames, not a backlog.
    pub(crate) fn tick(&mut self, now_ms: f64) -> Option<Command> {
        let Phase::Animating { clock, elapsed_ms, sought: sought @ None } = &mut self.phase else {
            return None;
        };
        match *clock {
            Clock::Since { began_ms } => *elapsed_ms = (now_ms - began_ms).max(0.0),
            Clock::Dragged { has_moved: true } => *clock = Clock::Dragged { has_moved: false },
            Clock::Dragged { has_moved: false } => return None,
        }
        Some(Command::Seek(*sought.insert(self.animation.as_ref()?.at(*elapsed_ms))))
    }

    /// Returns the facts of the current state, including the controls.
    #[must_use]
    pub(crate) fn facts(&self, model: &Model) -> Facts {
        let mut facts = catalog::drawing(model.stage).map(|drawing| (drawing.facts)(model)).unwrap_or_default();
        for (name, position) in self.scene.iter().flat_map(|scene| &scene.positions) {
            facts.set(format!("${name}"), self.demo.controls[name].options[*position].label());
        }
        facts
    }

    fn next_cue(&mut self, step: usize) -> Command {
        self.cue += 1;
        Command::Cue { step, number: self.cue }
    }

    /// Handles the frame with the end of the step.
    fn arrive(&mut self, progress: &ScriptProgress, model: &mut Model, animate: bool) -> Vec<Command> {
        let Some(Scene { index, step, .. }) = &self.scene else { return Vec::new() };
        let (index, animate_ms) = (*index, step.animate_ms);
        let (start, end) = progress.steps[index];
        (model.stage, model.topic) = (step.view, step.key.clone());
        model.focus =
            Focus { layers: step.show.clone(), nodes: step.nodes.clone(), step_start: Some(start), ..Focus::default() };
        model.focus.has_short_menus = true;
        model.focus.annotations = step.annotations.clone();
        let trees = merkle::wanted(model);
        if trees != self.trees {
            self.trees.clone_from(&trees);
            return vec![Command::WatchTrees(trees), self.next_cue(index)];
        }
        let subject = sentence::subject(&step.subject, &self.facts(model));
        (self.caption, self.end) = (self.compose(model, progress), Some(end));
        match subject {
            Ok(_) if self.is_asking => {}
            Ok(subject) => model.focus.subject = subject,
            Err(cause) => self.caption.problem = Some(format!("`subject`: {cause}")),
        }
        let from = animate_ms.map_or(start, |ms| start.max(Time(end.0.saturating_sub(ms.saturating_mul(1_000_000)))));
        self.animation = (from < end).then(|| Animation::of(model, from, end));
        if animate && from < end {
            self.phase = Phase::Rewinding { from };
            return vec![Command::Seek(from)];
        }
        self.phase = Phase::Still;
        Vec::new()
    }

    fn compose(&self, model: &Model, progress: &ScriptProgress) -> Caption {
        let Some(Scene { index, step, .. }) = &self.scene else { return Caption::default() };
        let facts = self.facts(model);
        let (mut say, mut checks, mut problem) = (&step.say, &step.check, None);
        for variant in &step.instead {
            match variant.conditions.iter().try_fold(true, |all, next| Ok(all && sentence::holds(next, &facts)?)) {
                Ok(false) => continue,
                Ok(true) => (say, checks) = (&variant.say, &variant.check),
                Err(cause) => problem = Some(cause),
            }
            break;
        }
        let timed_out = progress.timed_out.filter(|late| late <= index).map(|late| {
            let (number, wait_s, run_s) = (late + 1, WAIT_MAX.as_secs(), RUN_MAX.as_secs());
            format!(
                "step {number} waited {wait_s} s for an event that never occurred, or ran beyond the limit of {run_s} s"
            )
        });
        let phrases = sentence::phrases(say, &facts, &self.demo.terms);
        let problem =
            timed_out.or(problem).or_else(|| phrases.clone().err()).or_else(|| sentence::verify(checks, &facts).err());
        Caption { phrases: phrases.unwrap_or_else(|_| vec![Phrase { text: say.clone(), definition: None }]), problem }
    }
}
