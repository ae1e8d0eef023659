//! The guidelines that make a demo easy to follow. Built-in demos must meet them; for other files they are advice.

use std::collections::BTreeSet;

use super::catalog::FILES;
use super::file::Demo;
use super::sentence;

/// Describes where a demo departs from the guidelines. A built-in one may use the terms of those before it.
///
/// # Errors
/// Fails if the file is invalid.
pub fn advice(demo: &Demo) -> Result<Vec<String>, String> {
    let course: Vec<Demo> = FILES.iter().filter_map(|(_, text)| Demo::read(text).ok()).collect();
    let earlier = &course[..course.iter().position(|other| other.title == demo.title).unwrap_or(0)];
    let mut known: BTreeSet<&String> = earlier.iter().flat_map(|demo| demo.terms.keys()).collect();
    let (mut advice, mut passive) = (Vec::new(), 0);
    for (number, step) in (1..).zip(demo.default_steps()?) {
        let mut note = |text: &str| advice.push(format!("step {number}: {text}"));
        let question = step.question.as_ref();
        let asked = question.into_iter().flat_map(|question| question.choices.iter().chain([&question.text]));
        let mut early: BTreeSet<_> = asked.flat_map(|text| unknown_terms(text, demo, &known)).collect();
        let bold = step.sentences().flat_map(|text| text.split("**").skip(1).step_by(2));
        if bold.filter_map(|term| sentence::entry(term, &demo.terms)).filter(|(term, _)| known.insert(term)).count() > 1
        {
            note("it introduces several terms; give each a step");
        }
        let shown = step.sentences().chain(&step.task).chain(question.map(|question| &question.explanation));
        early.extend(shown.flat_map(|text| unknown_terms(text, demo, &known)));
        early.iter().for_each(|term| note(&format!("“{term}” is used before it is introduced in bold")));
        if step.subject.is_empty() {
            note("it names no `subject`");
        }
        let has_action = step.task.is_some() || !step.controls.is_empty();
        passive = if has_action || question.is_some() { 0 } else { passive + 1 };
        if passive >= 3 {
            note("the viewer has only watched for three steps; add a question, a control or a task");
        }
        if question.is_some() && (has_action || step.check.is_empty()) {
            note("a question needs a `check` that proves its answer, and a step without controls or task");
        }
    }
    Ok(advice)
}

/// Returns the terms in a text that are not yet known. Longer terms match first: "strict quorum" is no use of "quorum".
fn unknown_terms<'a>(text: &str, demo: &'a Demo, known: &BTreeSet<&'a String>) -> Vec<&'a String> {
    let words = |text: &str| {
        let text = text.to_lowercase();
        let words = text.split(|c: char| !c.is_alphanumeric() && !"-_{$".contains(c)).filter(|word| !word.is_empty());
        words.fold(" ".to_owned(), |all, word| all + word.strip_suffix('s').unwrap_or(word) + " ")
    };
    let (mut text, mut terms) = (words(text), Vec::from_iter(known.iter().copied().chain(demo.terms.keys())));
    terms.sort_by_key(|term| std::cmp::Reverse(term.len()));
    terms.retain(|term| {
        let occurs = text.contains(&words(term));
        text = text.replace(&words(term), " | ");
        occurs && !known.contains(term)
    });
    terms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_built_in_demos_meet_the_guidelines() {
        let all = FILES.map(|(id, text)| (id, advice(&Demo::read(text).expect(id)).expect(id)));
        assert!(all.iter().all(|(_, advice)| advice.is_empty()), "{all:#?}");
    }

    #[test]
    fn each_departure_is_reported_at_its_step() {
        const QUESTION: &str = r#""question": {"text": "?", "choices": ["a", "b"], "correct": 0, "explanation": ""}"#;
        let file = format!(
            r#"{{"title": "T", "terms": {{"log": "", "log entry": ""}}, "steps": [{{"view": "ring", "subject": ["A"], "say": "Hi {{log}}"}},
            {{"view": "ring", "subject": ["A"], "say": "A **log entry**"}}, {{"view": "ring", "subject": ["A"], "say": "**Logs**", "check": ["1 < 2"], {QUESTION}}}]}}"#
        );
        for (good, bad, expected) in [
            ("Hi", "Logs.", "step 1: “log” is used before"),
            ("?", "Which log?", "step 3: “log” is used before"),
            ("A ", "**log** ", "step 2: it introduces several"),
            (r#""subject": ["A"], "say": "Hi"#, r#""say": "Hi"#, "step 1: it names no `subject`"),
            (QUESTION, r#""run": []"#, "step 3: the viewer has only watched"),
            (r#""1 < 2""#, "", "step 3: a question needs a `check`"),
        ] {
            let advice = advice(&Demo::read(&file.replace(good, bad)).expect(bad)).expect(bad);
            assert!(matches!(&advice[..], [only] if only.starts_with(expected)), "{bad}: {advice:?}");
        }
    }
}
