//! Plays a demo without a browser, through the same presenter and player as the page, and reports what is wrong with
//! it: sentences that are not true of the state, and labels that cannot be read.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use quorate_sim::Setting;
use quorate_sim::player::{Command, Player, Update};

use super::control::Positions;
use super::file::Demo;
use super::presenter::Presenter;
use crate::model::Model;
use crate::model::regions::RegionState;
use crate::render::text_box::layout_problems;
use crate::views::catalog;
use crate::views::common::drawing::{Facts, Size};
use crate::views::common::sheet::Sheet;
use crate::views::common::subject;
use crate::views::stage::scale::{NARROW_MIN, WIDE_MIN};

/// The canvas of a demo on each screen that it must fit, and the smallest font there.
pub const SCREENS: [(&str, Size, f64); 4] = [
    ("projector", Size::new(1_280.0, 500.0), 16.0),
    ("laptop", Size::new(1_366.0, 430.0), 16.0),
    ("phone", NARROW_MIN, 12.0),
    ("tablet", WIDE_MIN, 12.0),
];
/// The number of frames in a rehearsed animation.
const FRAMES: u32 = 4;

/// A demo on a simulator.
pub struct Rehearsal {
    /// The model of the page.
    pub model: Model,
    presenter: Presenter,
    demo: Rc<Demo>,
    player: Player,
}

impl Rehearsal {
    /// Opens a demo.
    #[must_use]
    pub fn new(demo: &Rc<Demo>) -> Self {
        let (presenter, player) = (Presenter::new(Rc::clone(demo)), Player::new(&Setting::default()));
        Self { presenter, model: Model::default(), demo: Rc::clone(demo), player }
    }

    /// Goes to the end of a step, as its address does.
    ///
    /// # Errors
    /// Fails if the file is invalid with these control positions.
    pub(crate) fn jump(&mut self, index: usize, chosen: &Positions) -> Result<(), String> {
        let commands = self.presenter.go(index, chosen, false)?;
        self.send(commands);
        Ok(())
    }

    /// Goes to a step as the Next button does, and passes some frames of its animation to `see`.
    ///
    /// # Errors
    /// Fails if the file is invalid.
    pub fn animate(&mut self, index: usize, mut see: impl FnMut(&Self)) -> Result<(), String> {
        let commands = self.presenter.go(index, &Positions::new(), true)?;
        self.send(commands);
        let duration_ms = self.presenter.animation().map_or(0.0, |(animation, _)| animation.duration_ms());
        for frame in 1..=FRAMES {
            let Some(command) = self.presenter.tick(duration_ms * f64::from(frame) / f64::from(FRAMES)) else { break };
            self.send(vec![command]);
            see(self);
        }
        Ok(())
    }

    /// Returns the sentence as plain text.
    #[must_use]
    pub fn sentence(&self) -> String {
        self.presenter.caption().phrases.iter().map(|phrase| phrase.text.as_str()).collect()
    }

    /// Returns the facts that a sentence can name.
    #[must_use]
    pub fn facts(&self) -> Facts {
        self.presenter.facts(&self.model)
    }

    /// Draws the current state.
    #[must_use]
    pub fn sheet(&self, size: Size) -> Sheet {
        let drawing = catalog::drawing(self.model.stage).expect("a step has a drawing");
        drawing.sheet(&self.model, size, self.model.playback.now)
    }

    /// Returns every distinct combination of the controls that a step offers.
    ///
    /// # Errors
    /// Fails if the file is invalid with one of them.
    pub(crate) fn combinations(&self, index: usize) -> Result<BTreeSet<Positions>, String> {
        let mut all = vec![Positions::new()];
        for name in self.demo.scene(index, &Positions::new())?.step.controls {
            let with = |chosen: &Positions, at| chosen.clone().into_iter().chain([(name.clone(), at)]).collect();
            let options = 0..self.demo.controls[&name].options.len();
            all = all.iter().flat_map(|chosen| options.clone().map(|at| with(chosen, at))).collect();
        }
        all.iter().map(|chosen| Ok(self.demo.scene(index, chosen)?.positions)).collect()
    }

    /// Describes what is wrong with the step on display.
    #[must_use]
    pub(crate) fn problems(&self) -> Vec<String> {
        let mut problems = Vec::from_iter(self.presenter.caption().problem.clone());
        for (screen, size, font_min) in SCREENS {
            let sheet = self.sheet(size);
            let mut found = layout_problems(&sheet.list, size.width, size.height, font_min);
            found.extend(
                subject::missing(&sheet, &self.model).iter().map(|name| format!("the subject “{name}” is not drawn")),
            );
            problems.extend(found.into_iter().map(|problem| format!("on a {screen}, {problem}")));
        }
        let Some(scene) = self.presenter.scene() else { return problems };
        let label = |name: &String| self.demo.controls[name].options[scene.positions[name]].label();
        let controls: String = scene.step.controls.iter().map(|name| format!(", {name} = {}", label(name))).collect();
        problems.iter().map(|problem| format!("step {}{controls}: {problem}", scene.index + 1)).collect()
    }

    fn send(&mut self, mut commands: Vec<Command>) {
        while !commands.is_empty() {
            commands.drain(..).for_each(|command| self.player.command(command));
            while self.player.is_fast_forwarding() {
                self.player.turn(Duration::ZERO, || false);
            }
            while let Some(update) = self.player.update() {
                if let Update::Frame(frame) = &update {
                    self.model.pacing.regions =
                        RegionState::all_of(self.player.world(), &frame.view, frame.key.as_ref());
                }
                commands.extend(self.presenter.absorb(update, &mut self.model, 0.0));
            }
        }
    }
}

/// Plays a demo forwards, backwards and with every combination of controls, and describes all that is wrong with it.
///
/// # Errors
/// Fails if the file is invalid.
pub fn problems(demo: &Rc<Demo>) -> Result<Vec<String>, String> {
    let (mut rehearsal, mut problems, mut seen) = (Rehearsal::new(demo), Vec::new(), Vec::new());
    let look = |rehearsal: &Rehearsal| (rehearsal.sentence(), rehearsal.sheet(SCREENS[0].1).list);
    for index in 0..demo.step_count() {
        rehearsal.animate(index, |_| {})?;
        problems.extend(rehearsal.problems());
        seen.push(look(&rehearsal));
    }
    // The first jump has no history to build on, like a step that is opened by its address.
    let mut rehearsal = Rehearsal::new(demo);
    for (index, forwards) in seen.iter().enumerate().rev() {
        rehearsal.jump(index, &Positions::new())?;
        if look(&rehearsal) != *forwards {
            problems.push(format!("step {}: it looks different when it is reached backwards", index + 1));
        }
    }
    for index in 0..demo.step_count() {
        for chosen in Some(rehearsal.combinations(index)?).filter(|all| all.len() > 1).into_iter().flatten() {
            rehearsal.jump(index, &chosen)?;
            problems.extend(rehearsal.problems());
        }
    }
    Ok(problems)
}
