//! Maps addresses to steps. `slide` counts a demo's current steps. `step` keeps the numbers that the demo had before
//! it was rewritten, so that published links open the same content.

use super::catalog;
use super::file::{Demo, STEPS_MAX};
use super::url::DemoLink;

/// A control with this name takes precedence over the parameter.
const SLIDE: &str = "slide";
/// The demos that replace `raft`. Their `was` numbers are those of its steps.
const RAFT: [&str; 3] = ["raft-elections", "raft-replication", "raft-safety"];

/// Redirects a link to `raft` to the demo that has its step. Other links are unchanged.
pub(crate) fn redirect(link: &DemoLink) -> DemoLink {
    if link.source != "raft" {
        return link.clone();
    }
    let mut numbers = Vec::new();
    for (id, demo) in RAFT.into_iter().filter_map(|id| Some((id, Demo::read(catalog::find(id)?).ok()?))) {
        numbers.extend(demo.former_numbers().into_iter().map(|(was, index)| (was, (id, index))));
    }
    let (id, step) = locate(&numbers, link.step, (RAFT[0], 0)).unwrap_or((RAFT[2], STEPS_MAX));
    DemoLink { source: id.into(), step, controls: link.controls.clone() }
}

/// Returns the index of the step that a link opens, and whether its question is asked first.
pub(super) fn resolve(demo: &Demo, link: &DemoLink) -> (usize, bool) {
    let slide = link.controls.get(SLIDE).filter(|_| !demo.controls.contains_key(SLIDE));
    let (slide, numbers) = (slide.and_then(|number| number.parse::<usize>().ok()), demo.former_numbers());
    let index = match slide {
        Some(number) => number.saturating_sub(1),
        None if numbers.is_empty() || RAFT.contains(&&*link.source) => link.step,
        None => locate(&numbers, link.step, 0).unwrap_or(STEPS_MAX),
    };
    (index.min(demo.step_count()), slide.is_some())
}

/// Returns the address of a link whose `step` is a current index.
pub(super) fn fragment(demo: &Demo, link: &DemoLink) -> String {
    let name = if demo.controls.contains_key(SLIDE) { "step" } else { SLIDE };
    link.to_string().replacen("&step=", &format!("&{name}="), 1)
}

/// Finds the step that had this index, or else the nearest one before it. Returns `None` for the summary.
fn locate<T: Copy>(numbers: &[(usize, T)], index: usize, first: T) -> Option<T> {
    let earlier = numbers.iter().rev().filter(|(was, _)| index > 0 && *was <= index + 1);
    let place = earlier.max_by_key(|(was, _)| was).map_or(first, |(_, place)| *place);
    numbers.iter().any(|(was, _)| *was > index).then_some(place)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::playground::demo::control::Positions;

    #[test]
    fn step_follows_the_former_numbers_and_slide_the_current_ones() {
        let steps =
            ["null", "1", "[2, 5]", "null", "3"].map(|was| format!(r#"{{"view":"ring","say":"","was":{was}}}"#));
        let demo = Demo::read(&format!(r#"{{"title": "T", "steps": [{}]}}"#, steps.join(","))).expect("valid");
        let opened = |fragment: &str| resolve(&demo, &DemoLink::read(fragment).expect("a link")).0;
        for (rest, index) in [("", 0), ("step=2", 2), ("step=4", 4), ("step=5", 2), ("step=6", 5), ("slide=99", 5)] {
            assert_eq!(opened(&format!("demo=t&{rest}")), index, "{rest}");
        }
        for step in 0..=5 {
            assert_eq!(opened(&fragment(&demo, &DemoLink { step, ..DemoLink::to("t") })), step);
        }
    }

    #[test]
    fn published_addresses_open_a_step_with_the_same_controls() {
        // The controls of each published step.
        for (id, steps) in [
            ("consistent-hashing", ",,,,,,,,,vnodes,replicas,change vnodes"),
            ("quorums", ",,,,,,,,,n w r,n w r"),
            ("vector-clocks", ",,,,,,,,,,read,read node"),
            ("merkle-trees", ",,,,,,,,missed,,,keys missed"),
            ("gossip", ",,,,,,,pause,,,,nodes"),
            ("hinted-handoff", ",,,,,,quorum,,,,hint reader,"),
            ("crdts", ",,,,,,,last,,,,,bob"),
            ("raft", ",,,,,,,,,,,,,crashes"),
        ] {
            for (step, controls) in steps.split(',').map(Some).chain([None]).enumerate() {
                let link = redirect(&DemoLink { step, ..DemoLink::to(id) });
                let demo = Demo::read(catalog::find(&link.source).expect("built in")).expect("valid");
                let (index, _) = resolve(&demo, &link);
                assert_eq!(index == demo.step_count(), controls.is_none(), "{id}, step {}", step + 1);
                let offered = demo.scene(index, &Positions::new()).expect("valid").step.controls;
                for name in controls.unwrap_or_default().split_whitespace() {
                    assert!(offered.contains(&name.into()), "{id}, step {}: {name}", step + 1);
                }
            }
        }
    }
}
