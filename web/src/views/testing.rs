//! Setup and queries that the tests of the views share.

use std::time::Duration;

use quorate_core::event::Event;
use quorate_sim::player::Update;
use quorate_sim::script::Instruction;
use quorate_sim::{Action, CrashEffect};

use crate::fixture::{Fixture, node};
use crate::model::Model;
use crate::render::draw_list::{DrawList, Shape};

pub(super) fn model_with(fixture: Fixture, events: Vec<Event>) -> Model {
    let mut model = Model::default();
    model.absorb(Update::Frame(fixture.frame(events)), 0.0);
    model
}

pub(super) const fn wait(ms: u64) -> Instruction {
    Instruction::Wait(Duration::from_millis(ms))
}

pub(super) fn count(list: &DrawList, is: impl Fn(&Shape) -> bool) -> usize {
    list.marks.iter().filter(|mark| is(&mark.shape)).count()
}

pub(super) fn crash(name: &str) -> Action {
    Action::Crash { node: node(name), disk: CrashEffect::Kept }
}

pub(super) fn split(side: &[&str]) -> Action {
    Action::Partition { groups: vec![side.iter().map(|name| node(name)).collect()] }
}

pub(super) fn has_word(list: &DrawList, wanted: &str) -> bool {
    list.words().any(|word| word == wanted)
}

#[track_caller]
pub(super) fn assert_words(list: &DrawList, wanted: &[&str]) {
    assert!(wanted.iter().all(|word| has_word(list, word)), "{wanted:?} in {:?}", Vec::from_iter(list.words()));
}
