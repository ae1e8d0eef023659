//! Collects the figures and sentences of a handout while the demo is played. Pure.

use std::collections::VecDeque;

use yew::AttrValue;

use crate::model::Model;
use crate::playground::demo::control::Positions;
use crate::playground::demo::file::{Demo, Step};
use crate::playground::demo::presenter::{Caption, Presenter};
use crate::playground::demo::sentence::verify;
use crate::render::svg;
use crate::views::catalog;
use crate::views::stage::scale::{NARROW_MIN, WIDE_MIN};

/// The most settings that are played for one step besides its default.
const OUTCOMES_MAX: usize = 6;

/// A step on paper.
pub(super) struct Panel {
    pub(super) step: Step,
    pub(super) caption: Caption,
    /// The drawing in its wide and its narrow layout.
    pub(super) svg: AttrValue,
    pub(super) description: String,
    /// The value of each control in the figure.
    pub(super) settings: Vec<String>,
    /// The sentences for other values, each after the settings that differ.
    pub(super) outcomes: Vec<(String, Caption)>,
    /// The entries of `instead` that are listed, with `None` for `say`. One example of each is enough.
    variants: Vec<Option<usize>>,
}

/// Lists what to play: every step, then each control's other options, or both ends of a slider.
pub(super) fn plan(demo: &Demo) -> Result<VecDeque<(usize, Positions)>, String> {
    let mut plan: VecDeque<_> = (0..demo.step_count()).map(|index| (index, Positions::new())).collect();
    for (index, step) in demo.default_steps()?.iter().enumerate() {
        let defaults = &demo.positions(index, &Positions::new());
        let others = step.controls.iter().flat_map(|name| {
            let control = &demo.controls[name];
            let last = control.options.len() - 1;
            let options = (0..=last).filter(move |at| !control.is_slider() || [0, last].contains(at));
            options.map(|at| Positions::from([(name.clone(), at)]))
        });
        let others = others.filter(|chosen| demo.positions(index, chosen) != *defaults);
        plan.extend(others.take(OUTCOMES_MAX).map(|chosen| (index, chosen)));
    }
    Ok(plan)
}

/// Adds the scene that the presenter has played, if any.
pub(super) fn record(panels: &mut Vec<Panel>, demo: &Demo, presenter: &Presenter, model: &Model) {
    let Some(scene) = presenter.scene() else { return };
    let (caption, facts) = (presenter.caption().clone(), presenter.facts(model));
    let variant = scene.step.instead.iter().position(|variant| verify(&variant.conditions, &facts).is_ok());
    let setting = |name: &String| {
        let control = &demo.controls[name];
        let sign = if control.is_slider() { " =" } else { ":" };
        format!("{}{sign} {}", control.label, control.options[scene.positions[name]].label())
    };
    let mut settings: Vec<_> = scene.step.controls.iter().map(setting).collect();
    if let Some(panel) = panels.get_mut(scene.index) {
        let is_new =
            if scene.step.instead.is_empty() { panel.caption != caption } else { !panel.variants.contains(&variant) };
        if is_new {
            panel.variants.push(variant);
            settings.retain(|setting| !panel.settings.contains(setting));
            panel.outcomes.push((settings.join(", "), caption));
        }
    } else if let Some(drawing) = catalog::drawing(model.stage) {
        let sheets = [WIDE_MIN, NARROW_MIN].map(|size| (drawing.sheet(model, size, model.playback.now), size));
        let images = sheets.iter().map(|(sheet, size)| svg::inline(&sheet.list, (size.width, size.height)));
        let svg = images.collect::<String>().into();
        let (step, description) = (scene.step.clone(), sheets[0].0.words.join(" "));
        panels.push(Panel { step, caption, svg, description, settings, outcomes: Vec::new(), variants: vec![variant] });
    }
}
