//! The built-in demos.

use super::file::Demo;
use crate::model::syllabus::{self, DEMOS, Kind};

/// The id and the file of each built-in demo, in the order of a course.
pub(crate) const FILES: [(&str, &str); DEMOS.len()] = DEMOS;

/// Returns the file of a built-in demo.
#[must_use]
pub(crate) fn find(id: &str) -> Option<&'static str> {
    FILES.iter().find(|(name, _)| *name == id).map(|(_, text)| *text)
}

/// Returns the built-in demo that follows this one, with its id.
#[must_use]
pub(crate) fn after(id: &str) -> Option<(&'static str, Demo)> {
    let next = syllabus::after(Kind::Demo, id)?;
    Some((next, Demo::read(find(next)?).ok()?))
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;
    use crate::model::StageView;
    use crate::playground::demo::rehearsal;
    use crate::views;

    #[test]
    fn the_manual_names_every_layer_and_every_fact_that_the_demos_use() {
        let manual = include_str!("../../../../docs/drawings.md");
        let layers = StageView::ALL
            .into_iter()
            .chain([StageView::Causality, StageView::Linearization])
            .filter_map(views::catalog::drawing)
            .flat_map(|drawing| drawing.layers);
        let quoted =
            FILES.iter().flat_map(|(_, text)| text.split('{')).filter_map(|rest| rest.split(['}', '.']).next());
        let facts = quoted.filter(|name| !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c == '_'));
        for name in layers.map(|layer| layer.name).chain(facts) {
            assert!(manual.contains(&format!("`{name}`")) || manual.contains(&format!("`{name}.")), "{name}");
        }
    }

    #[test]
    fn every_sentence_is_true_and_every_label_is_readable() {
        let example =
            include_str!("../../../../docs/demos.md").split("```").find_map(|block| block.strip_prefix("json"));
        for (id, text) in FILES.into_iter().chain([("the manual's example", example.expect("an example"))]) {
            let problems = Demo::read(text).and_then(|demo| rehearsal::problems(&Rc::new(demo)));
            assert_eq!(problems, Ok(Vec::new()), "{id}");
        }
    }
}
