//! The file format of demos, which docs/demos.md describes. Files are untrusted: an error names the step and the cause.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::config::Replication;
use quorate_core::id::{Key, NodeId};
use quorate_sim::script::{Instruction, Script};
use quorate_sim::{Schedule, Setting};
use serde::Deserialize;
use serde_json::Value;

use super::control::{Control, Positions, substitute};
use super::instruction::{self, typed};
use super::question::{PaperTask, Question};
use super::sentence::{self, Variant};
use crate::model::StageView;
use crate::model::annotations::Annotations;
use crate::playground::lesson::catalog as lessons;
use crate::views::catalog;

/// The largest file, in bytes.
const FILE_BYTES_MAX: usize = 256 * 1_024;
/// The most steps in a demo.
pub(super) const STEPS_MAX: usize = 60;
/// The most instructions in a demo, with filler keys expanded.
const INSTRUCTIONS_MAX: usize = 10_000;
/// The URL parameters that are not controls.
const RESERVED_NAMES: [&str; 2] = ["demo", "step"];

/// A demo, before the values of its controls are known.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Demo {
    /// Its title.
    pub(crate) title: String,
    /// The question that it answers, in one line.
    #[serde(default)]
    pub(crate) summary: String,
    /// Its rule and what follows from it, for the last screen.
    #[serde(default)]
    pub(crate) takeaways: Vec<String>,
    /// The numbers of the steps whose drawings the handout prints, the decisive one first; all if there is none.
    #[serde(default)]
    pub(crate) figures: Vec<usize>,
    /// The ids of the lessons that practise its subject.
    #[serde(default)]
    pub(crate) lessons: Vec<String>,
    /// The definition of each term that its sentences put in bold.
    #[serde(default)]
    pub(crate) terms: BTreeMap<String, String>,
    /// Its controls, by name.
    #[serde(default)]
    pub(crate) controls: BTreeMap<String, Control>,
    #[serde(default)]
    setting: Option<Value>,
    steps: Vec<Value>,
}

/// A step, with the values of the controls filled in.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Step {
    /// The view whose drawing is shown.
    pub(crate) view: StageView,
    /// The layers of the drawing; its defaults if omitted.
    pub(crate) show: Option<BTreeSet<String>>,
    /// The key that the drawing is about.
    pub(crate) key: Option<Key>,
    /// The nodes that the drawing is about.
    #[serde(default)]
    pub(crate) nodes: Vec<NodeId>,
    /// The events that are picked and the points that are placed when it begins.
    #[serde(default)]
    pub(crate) annotations: Annotations,
    /// The simulated time at the end of the step that is animated; all of it if omitted.
    pub(crate) animate_ms: Option<u64>,
    /// The names of the controls that it offers.
    #[serde(default)]
    pub(crate) controls: Vec<String>,
    #[serde(default)]
    set: BTreeMap<String, Value>,
    #[serde(default)]
    run: Vec<Value>,
    /// Its sentence.
    pub(crate) say: String,
    /// The nodes, clients and labels that the sentence is about. They may be facts.
    #[serde(default)]
    pub(crate) subject: Vec<String>,
    /// The comparisons that make the sentence true.
    #[serde(default)]
    pub(crate) check: Vec<String>,
    /// Sentences for other outcomes of the controls. The first whose conditions hold replaces `say` and `check`.
    #[serde(default)]
    pub(crate) instead: Vec<Variant>,
    pub(crate) question: Option<Question>,
    /// An instruction to act on the drawing or the controls.
    pub(crate) task: Option<String>,
    pub(crate) on_paper: Option<PaperTask>,
    was: Option<FormerNumbers>,
}

/// The numbers that a step had before its demo was rewritten.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(untagged, expecting = "`was` must be a step number, or a list of them")]
enum FormerNumbers {
    One(usize),
    Several(Vec<usize>),
}

/// One step of a demo, ready to be played.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Scene {
    /// The index of the step.
    pub(crate) index: usize,
    /// The step.
    pub(crate) step: Step,
    /// The position of every control.
    pub(crate) positions: Positions,
    /// The script of the whole demo for these positions.
    pub(crate) script: Script,
}

impl Demo {
    /// Parses and validates a demo file.
    ///
    /// # Errors
    /// Fails with a message that names the problem and its location.
    pub fn read(text: &str) -> Result<Self, String> {
        if text.len() > FILE_BYTES_MAX {
            return Err(format!("the file is larger than {} KiB; split it into several demos", FILE_BYTES_MAX / 1_024));
        }
        let demo: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if !(1..=STEPS_MAX).contains(&demo.steps.len()) {
            return Err(format!("`steps` must list 1 to {STEPS_MAX} steps"));
        }
        for (name, control) in &demo.controls {
            demo.validate_control(name, control).map_err(|cause| format!("control `{name}`: {cause}"))?;
        }
        if let Some(id) = demo.lessons.iter().find(|id| lessons::all().all(|lesson| lesson.id != *id)) {
            return Err(format!("`lessons`: there is no lesson `{id}`; use the id from a lesson's address"));
        }
        if let Some(number) = demo.figures.iter().find(|number| !(1..=demo.steps.len()).contains(number)) {
            return Err(format!("`figures`: there is no step {number}"));
        }
        demo.scene(0, &Positions::new())?;
        Ok(demo)
    }

    /// Returns the number of steps.
    #[must_use]
    pub const fn step_count(&self) -> usize {
        self.steps.len()
    }

    /// Prepares a step. Of `chosen`, only the controls that the step offers count, so no other step's sentence can
    /// become false.
    ///
    /// # Errors
    /// Fails if the file is invalid with these values.
    pub(crate) fn scene(&self, index: usize, chosen: &Positions) -> Result<Scene, String> {
        let index = index.min(self.steps.len() - 1);
        let positions = self.positions(index, chosen);
        let filled = |json: &Value| self.filled(json, &positions);
        let setting = self.setting.as_ref().map_or_else(|| Ok(Setting::default()), |json| setting(&filled(json)));
        let setting =
            Setting { unlimited_faults: true, trace: true, ..setting.map_err(|cause| format!("setting: {cause}"))? };
        let (mut steps, mut script) = (Vec::new(), Script { setting, steps: Vec::new() });
        let mut nodes = script.setting.nodes;
        for (number, json) in (1..).zip(&self.steps) {
            let located = |cause| format!("step {number}: {cause}");
            let step = self.parse_step(&filled(json), number).map_err(located)?;
            let mut instructions = Vec::new();
            step.run.iter().try_for_each(|json| instruction::parse(json, &mut instructions)).map_err(located)?;
            for _ in instructions.iter().filter(|next| matches!(next, Instruction::Do(action) if action.adds_node())) {
                nodes = (nodes + 1).min(Schedule::NODES_MAX);
            }
            // Other steps may be written for other values of the controls.
            if number == index + 1 {
                instruction::check_nodes(&instructions, &step.nodes, nodes).map_err(located)?;
            }
            script.steps.push(instructions);
            if script.steps.iter().map(Vec::len).sum::<usize>() > INSTRUCTIONS_MAX {
                return Err(located(format!("a demo may run at most {INSTRUCTIONS_MAX} instructions")));
            }
            steps.push(step);
        }
        Ok(Scene { index, step: steps.swap_remove(index), positions, script })
    }

    /// Returns true if the step offers the control and gives it no value of its own, so that the viewer's choice in a
    /// neighbouring step carries over.
    #[must_use]
    pub(crate) fn continues(&self, index: usize, control: &str) -> bool {
        self.steps.get(index).is_some_and(|step| offers(step, control) && step["set"][control].is_null())
    }

    /// Returns every step, with its controls at their defaults.
    pub(super) fn default_steps(&self) -> Result<Vec<Step>, String> {
        (0..self.steps.len()).map(|index| self.default_step(index)).collect()
    }

    /// Returns the terms in alphabetical order, whatever their case.
    pub(super) fn glossary(&self) -> impl Iterator<Item = (&String, &String)> {
        self.terms.iter().map(|entry| (entry.0.to_lowercase(), entry)).collect::<BTreeMap<_, _>>().into_values()
    }

    pub(super) fn question(&self, index: usize) -> Option<Question> {
        self.steps.get(index).and_then(|_| self.default_step(index).ok()?.question)
    }

    /// Returns each `was` number with the index of its step.
    pub(super) fn former_numbers(&self) -> Vec<(usize, usize)> {
        let numbers = |index| match self.default_step(index).ok().and_then(|step| step.was) {
            Some(FormerNumbers::One(number)) => vec![number],
            Some(FormerNumbers::Several(numbers)) => numbers,
            None => Vec::new(),
        };
        (0..self.steps.len()).flat_map(|index| numbers(index).into_iter().map(move |was| (was, index))).collect()
    }

    fn default_step(&self, index: usize) -> Result<Step, String> {
        let json = self.filled(&self.steps[index], &self.positions(index, &Positions::new()));
        self.parse_step(&json, index + 1).map_err(|cause| format!("step {}: {cause}", index + 1))
    }

    fn filled(&self, json: &Value, positions: &Positions) -> Value {
        let values = self.controls.iter().map(|(name, control)| (&**name, control.options[positions[name]].value()));
        let mut json = json.clone();
        substitute(&mut json, &values.collect());
        json
    }

    pub(super) fn positions(&self, index: usize, chosen: &Positions) -> Positions {
        let step = &self.steps[index];
        let position = |name: &String, control: &Control| {
            let chosen = chosen.get(name).copied().filter(|at| offers(step, name) && *at < control.options.len());
            let preset = || control.position_in_file(step["set"].get(name).or(control.default.as_ref())?);
            chosen.or_else(preset).unwrap_or(0)
        };
        let limited = |(name, control): (&String, &Control)| {
            let limit = control.at_most.as_ref().and_then(|other| self.controls.get_key_value(other));
            let limit = limit.map(|(name, other)| &other.options[position(name, other)]);
            let wanted = position(name, control);
            (name.clone(), limit.map_or(wanted, |limit| control.limited(wanted, limit)))
        };
        self.controls.iter().map(limited).collect()
    }

    fn validate_control(&self, name: &str, control: &Control) -> Result<(), String> {
        if RESERVED_NAMES.contains(&name) || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            Err("a name consists of letters, digits and `_`, and is neither `demo` nor `step`".into())
        } else if control.options.is_empty() {
            Err("`options` is empty".into())
        } else if control.default.as_ref().is_some_and(|default| control.position_in_file(default).is_none()) {
            Err("`default` must be the number or the label of an option".into())
        } else if control.at_most.as_ref().is_some_and(|other| !self.controls.contains_key(other)) {
            Err("`at_most` must name another control".into())
        } else {
            Ok(())
        }
    }

    fn parse_step(&self, json: &Value, number: usize) -> Result<Step, String> {
        let step: Step = typed(json)?;
        let drawing = catalog::drawing(step.view).ok_or(
            "this view has no drawing; use ring, quorum, versions, merkle, gossip, raft, causality or linearization",
        )?;
        drawing.check_layers(step.show.iter().flatten())?;
        if let Some(name) = step.controls.iter().find(|name| !self.controls.contains_key(*name)) {
            return Err(format!("there is no control `{name}`; define it under `controls`"));
        }
        for (name, option) in &step.set {
            let position = self.controls.get(name).and_then(|control| control.position_in_file(option));
            position.ok_or_else(|| format!("`set`: there is no control `{name}` with the option {option}"))?;
        }
        step.question.iter().try_for_each(|question| question.validate(number == 1))?;
        step.sentences().try_for_each(|text| sentence::validate_terms(text, &self.terms))?;
        Ok(step)
    }
}

impl Step {
    pub(super) fn sentences(&self) -> impl Iterator<Item = &String> {
        self.instead.iter().map(|variant| &variant.say).chain([&self.say])
    }
}

fn offers(step: &Value, control: &str) -> bool {
    step["controls"].as_array().is_some_and(|names| names.iter().any(|name| name == control))
}

fn setting(json: &Value) -> Result<Setting, String> {
    let schedule = Schedule { setting: instruction::exactly(json)?, steps: Vec::new() };
    let Replication { n, r, w } = schedule.setting.replication;
    Replication::new(n.get(), r.get(), w.get()).map_err(|error| error.to_string())?;
    let is_playable = schedule.is_playable();
    is_playable.then_some(schedule.setting).ok_or_else(|| "use 1 to 64 nodes, and intervals above zero".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"{"title": "T", "terms": {"quorum": "Enough."}, "setting": {"nodes": "$n"},
        "controls": {"n": {"label": "N", "options": [2, 3, 5], "default": 3},
                     "w": {"label": "W", "options": [1, 2, 3, 4], "at_most": "n"}},
        "steps": [{"view": "ring", "show": ["keys"], "run": [{"wait_ms": 5}], "say": "A **quorum**."},
                  {"view": "ring", "controls": ["n", "w"], "set": {"w": 2}, "say": "Try it.", "was": 1,
                   "question": {"text": "?", "choices": ["a", "b"], "correct": 1, "explanation": "So."}}]}"#;

    #[test]
    fn a_choice_counts_only_in_steps_that_offer_its_control() {
        let demo = Demo::read(&FILE.replace('\n', "\r\n")).expect("valid, with the line endings of Windows");
        for (step, chosen, nodes, w_position) in
            [(0, Some((2, 3)), 3, 0), (1, None, 3, 1), (1, Some((2, 3)), 5, 3), (1, Some((0, 3)), 2, 1)]
        {
            let chosen = chosen.map(|(n, w)| Positions::from([("n".into(), n), ("w".into(), w)])).unwrap_or_default();
            let scene = demo.scene(step, &chosen).expect("valid");
            assert_eq!((scene.script.setting.nodes, scene.positions["w"]), (nodes, w_position), "{step} {chosen:?}");
        }
    }

    #[test]
    fn an_invalid_file_is_rejected_with_its_place_and_cause() {
        for (good, bad, message) in [
            ("\"title\"", "\"titel\"", "unknown field `titel`"),
            ("\"nodes\"", "\"node\"", "setting: unknown field `node`"),
            ("\"$n\"", "99", "setting: use 1 to 64 nodes"),
            ("[\"keys\"]", "[\"key\"]", "step 1: this view has no layer `key`; it has: "),
            ("\"ring\"", "\"history\"", "step 1: this view has no drawing"),
            ("\"wait_ms\": 5", "\"wait_ms\": 999999", "step 1: `wait_ms` may be at most"),
            ("\"wait_ms\": 5", "\"until\": {\"event\": \"done\"}", "step 1: unknown variant `done`"),
            ("\"nodes\"", "\"replication\": {\"n\": 3, \"r\": 5, \"w\": 1}, \"nodes\"", "setting: "),
            ("\"title\"", "\"lessons\": [\"old\"], \"title\"", "`lessons`: there is no lesson `old`"),
            ("\"wait_ms\": 5", r#""pause": {"node": "D"}"#, "step 1: there is no node D; the nodes are A to C"),
            ("\"wait_ms\": 5", r#""pause": {"node": "A", "ms": 5}"#, "step 1: unknown field `ms`"),
            (
                "\"wait_ms\": 5",
                r#""client": {"client": "$who", "node": "A", "operation": {"get": {"key": "k"}}}"#,
                "step 1: there is no control `who`",
            ),
            ("**quorum**", "**quota**", "step 1: “quota” is in bold, but has no definition"),
            ("[\"n\", \"w\"]", "[\"r\"]", "step 2: there is no control `r`"),
            ("{\"w\": 2}", "{\"w\": 9}", "step 2: `set`: there is no control `w` with the option 9"),
            ("\"default\": 3", "\"default\": 4", "control `n`: `default` must be"),
            ("\"a\", ", "", "step 2: `choices` must list 2 to 4"),
            ("\"correct\": 1", "\"correct\": 2", "step 2: `correct` counts the choices from 0"),
            ("\"was\": 1", "\"was\": -1", "step 2: `was` must be a step number"),
            ("[1, 2, 3, 4]", "[]", "control `w`: `options` is empty"),
        ] {
            let error = Demo::read(&FILE.replacen(good, bad, 1)).expect_err(bad);
            assert!(error.starts_with(message), "{error}");
        }
    }
}
