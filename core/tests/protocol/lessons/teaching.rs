//! Plays the example lesson in `docs/teaching.md` verbatim.

use std::fs;
use std::path::Path;
use std::time::Duration;

use quorate_sim::lesson::Lesson;

use super::play::Learner;

#[test]
fn the_example_for_teachers_can_be_played() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/teaching.md");
    let page = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let (_, rest) = page.split_once("```json\n").expect("an example in JSON");
    let (text, _) = rest.split_once("```").expect("its end");
    let lesson: Lesson = serde_json::from_str(text).expect("a lesson");
    assert_eq!(lesson.check().map_err(|error| error.to_string()), Ok(()));
    let solved = Learner::doing(&lesson, &lesson.solution, lesson.chosen, Duration::from_secs(10));
    assert!(solved.view().reached.is_some(), "{:?}", solved.view());
    for near in &lesson.near {
        let learner = Learner::doing(&lesson, &near.example, near.chosen, Duration::from_secs(10));
        assert!(learner.view().near.is_some() && learner.view().reached.is_none(), "{:?}", learner.view());
    }
}
