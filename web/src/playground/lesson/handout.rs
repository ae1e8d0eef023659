//! `Handout`, the text of a lesson and the encoded commands that start it. The playground forwards the commands to the
//! simulator unchanged, so it needs no code for goal conditions and mistakes.

use std::time::Duration;

use quorate_core::id::{Key, NodeId};
use quorate_core::time::Time;
use quorate_sim::lesson::{Lesson, LessonStage, LessonTool, Traffic};
use quorate_sim::player::Command;
use quorate_sim::{Schedule, Setting, Step};
use serde::{Deserialize, Serialize};

use crate::model::StageView;
use crate::model::focus::Focus;
use crate::playground::own_file::is_path;

/// The time that a solution has after its last action.
const GOAL_TIMEOUT: Duration = Duration::from_secs(60);

/// The part of a lesson that the learner sees.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handout {
    /// The id used in URLs.
    pub(crate) id: String,
    /// The title in the list.
    pub(crate) title: String,
    /// The task.
    pub(crate) task: String,
    /// The description of the situation.
    #[serde(rename = "told")]
    pub(crate) scenario: String,
    /// The goal.
    pub(crate) goal: String,
    /// The tips for a learner who is stuck.
    pub(crate) tips: Vec<String>,
    /// The tools that the learner may use.
    pub(crate) tools: Vec<LessonTool>,
    /// The key that the lesson is about.
    pub(crate) key: Option<Key>,
    /// True if clients use strong keys.
    pub(crate) is_strong: bool,
    /// The view that the lesson opens.
    pub(crate) view: StageView,
    /// The layers of that view to show; `None` shows its defaults.
    pub(crate) layers: Option<Vec<String>>,
    /// The nodes that the view is about.
    pub(crate) nodes: Vec<NodeId>,
    /// The kinds of traffic to show; `None` shows all.
    pub(crate) traffic: Option<Vec<Traffic>>,
    /// The cluster's setting.
    pub(crate) setting: Setting,
    /// The moment at which the learner takes over.
    pub(crate) begin: Time,
    /// The title once the goal is reached.
    pub(crate) solved: String,
    /// The takeaway, shown once the goal is reached.
    pub(crate) insight: String,
    /// The follow-up question about the learner's run.
    pub(crate) bet: Option<Question>,
    /// The encoded command that starts the lesson.
    pub(crate) opening: Vec<u8>,
    /// The encoded command that plays the stored solution.
    pub(crate) demonstration: Vec<u8>,
    /// The time by which it must have reached the goal.
    pub(crate) solution_deadline: Time,
    /// The setting that the stored solution switches to, if any.
    pub(crate) chosen: Option<Setting>,
    /// The contents of the lesson's file; `None` for a built-in lesson.
    pub(crate) source: Option<String>,
}

/// A what-if question about the learner's run with other quorums.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Question {
    /// The question.
    pub(crate) ask: String,
    /// The choices.
    pub(crate) choices: Vec<Choice>,
}

/// One option of a question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Choice {
    /// The label.
    pub(crate) label: String,
    /// The quorums R and W to replay the run with.
    pub(crate) quorums: Option<[u8; 2]>,
    /// True if, in the replay, the leader confirms its leadership with a majority before it serves a read.
    #[serde(rename = "leaders_ask")]
    pub(crate) leaders_confirm: bool,
    /// The explanation shown for this option.
    pub(crate) answer: String,
}

impl Choice {
    /// Returns true if this option is answered by a replay.
    #[must_use]
    pub(crate) const fn is_played(&self) -> bool {
        self.quorums.is_some() || self.leaders_confirm
    }
}

impl Handout {
    /// Builds the handout for a lesson.
    #[must_use]
    pub(crate) fn of(lesson: &Lesson, source: Option<String>) -> Self {
        let chosen = lesson.run_of(&lesson.solution, lesson.chosen);
        let demonstration = learn(lesson, steps_of(lesson, &chosen), lesson.begin);
        Self {
            id: lesson.id.clone(),
            title: lesson.title.clone(),
            task: lesson.task.clone(),
            scenario: lesson.scenario.clone(),
            goal: lesson.goal.said.clone(),
            tips: lesson.hints.clone(),
            tools: lesson.tools.clone(),
            key: lesson.key.clone(),
            is_strong: lesson.strong,
            view: view(lesson.stage()),
            layers: lesson.show.clone(),
            nodes: lesson.nodes.clone(),
            traffic: lesson.traffic.clone(),
            setting: lesson.start.setting.clone(),
            begin: lesson.begin,
            solved: lesson.solved.clone(),
            insight: lesson.insight.clone(),
            bet: lesson.bet.as_ref().map(|quiz| Question {
                ask: quiz.ask.clone(),
                choices: quiz
                    .choices
                    .iter()
                    .map(|choice| Choice {
                        label: choice.label.clone(),
                        quorums: choice.quorums,
                        leaders_confirm: choice.leaders_confirm,
                        answer: choice.answer.clone(),
                    })
                    .collect(),
            }),
            opening: learn(lesson, Vec::new(), lesson.begin),
            demonstration,
            solution_deadline: chosen.steps.last().map_or(lesson.begin, |step| step.at.max(lesson.begin))
                + GOAL_TIMEOUT,
            source,
            chosen: Some(chosen.setting).filter(|setting| *setting != lesson.start.setting),
        }
    }

    /// Returns true if only this browser has the lesson's file.
    #[must_use]
    pub(crate) fn is_local(&self) -> bool {
        self.source.is_some() && !is_path(&self.id)
    }

    /// Returns true if the learner may use a tool.
    #[must_use]
    pub(crate) fn allows(&self, tool: LessonTool) -> bool {
        self.tools.contains(&tool)
    }

    /// Returns the focus while `view` is on the stage. The layers and nodes apply only to the lesson's own view.
    #[must_use]
    pub(crate) fn focus(&self, view: StageView) -> Focus {
        let (traffic, tools) = (self.traffic.clone(), Some(self.tools.clone()));
        let focus = Focus { traffic, tools, is_strong: self.is_strong, ..Focus::default() };
        if view != self.view {
            return focus;
        }
        let layers = self.layers.as_ref().map(|names| names.iter().cloned().collect());
        Focus { layers, nodes: self.nodes.clone(), ..focus }
    }
}

const fn view(stage: LessonStage) -> StageView {
    match stage {
        LessonStage::Ring => StageView::Ring,
        LessonStage::Quorum => StageView::Quorum,
        LessonStage::Versions => StageView::Versions,
        LessonStage::Merkle => StageView::Merkle,
        LessonStage::Gossip => StageView::Gossip,
        LessonStage::Raft => StageView::Raft,
    }
}

/// Returns the learner's steps in a run.
fn steps_of(lesson: &Lesson, run: &Schedule) -> Vec<Step> {
    run.steps.iter().filter(|step| step.at >= lesson.begin).cloned().collect()
}

/// Encodes the command that starts a lesson.
fn learn(lesson: &Lesson, timed_actions: Vec<Step>, moment: Time) -> Vec<u8> {
    let command = Command::Learn { lesson: Box::new(lesson.clone()), actions: timed_actions, moment };
    postcard::to_allocvec(&command).expect("commands are serialisable")
}

/// Encodes the command that replays the learner's steps up to `moment`.
#[must_use]
pub(crate) fn replay(lesson: &Lesson, run: &Schedule, moment: Time) -> Vec<u8> {
    learn(lesson, steps_of(lesson, run), moment)
}
