//! Loads lessons, built in or from a teacher's file. Only the file worker links this, so a first visit downloads
//! neither lesson text nor a JSON parser.

use quorate_core::config::Replication;
use quorate_core::time::Time;
use quorate_sim::lesson::{Lesson, LessonTool};
use quorate_sim::node_name;
use serde_json::Value;

use crate::model::clients::CLIENTS;
use crate::model::syllabus::LESSONS;

/// An earlier start is a time in the wrong unit.
const BEGIN_MIN: Time = Time::from_ms(1);

/// Returns a built-in lesson.
///
/// # Errors
/// Fails if no lesson has this id.
pub(crate) fn find(id: &str) -> Result<Lesson, String> {
    match LESSONS.iter().find(|(name, _)| *name == id) {
        Some((_, text)) => read(text),
        None => Err(format!(
            "No lesson here is called “{id}”. Choose one from the list with L. If your teacher gave it to you as a \
             file, open the file first and then the link."
        )),
    }
}

/// Parses and validates a lesson file.
///
/// # Errors
/// Fails with a message that names the problem and its location.
pub(crate) fn read(text: &str) -> Result<Lesson, String> {
    let lesson: Lesson =
        serde_json::from_str(text).map_err(|error| format!("This lesson cannot be read: {error}. Fix the file."))?;
    let mistake = lesson.check().err().map(|error| error.to_string());
    match mistake.or_else(|| unknown_setting(text, &lesson)).or_else(|| mismatch(&lesson)) {
        Some(mistake) => Err(format!("This lesson cannot be played: {mistake}.")),
        None => Ok(lesson),
    }
}

/// Finds a misspelt field of the setting. Saved runs may have fields of other releases, so its parser accepts any.
fn unknown_setting(text: &str, lesson: &Lesson) -> Option<String> {
    let file: Value = serde_json::from_str(text).ok()?;
    let known = serde_json::to_value(&lesson.start.setting).ok()?;
    let name = file["start"]["setting"].as_object()?.keys().find(|name| known.get(name).is_none())?;
    Some(format!("`start.setting` has no field `{name}`"))
}

/// Finds a field that does not fit the lesson's cluster or the page.
fn mismatch(lesson: &Lesson) -> Option<String> {
    let setting = &lesson.start.setting;
    let Replication { n, r, w } = setting.replication;
    if r > n || w > n {
        return Some(format!("`start.setting.replication` has r = {r} and w = {w}, but neither may exceed n = {n}"));
    }
    if lesson.strong && !setting.strong {
        return Some("`strong` needs `\"strong\": true` in `start.setting` too".into());
    }
    if lesson.begin < BEGIN_MIN {
        return Some("`begin` is before the nodes serve: it is in nanoseconds, so one second is 1000000000".into());
    }
    let mut nodes = setting.nodes;
    for timed in &lesson.solution {
        let action = serde_json::to_value(&timed.action).ok()?;
        nodes = nodes.saturating_add(lesson.tools.contains(&LessonTool::Add).into());
        let Some(fields) = action.as_object().and_then(|variant| variant.values().next()) else { continue };
        if let Some(client) = fields["client"].as_str().filter(|client| !CLIENTS.contains(client)) {
            return Some(format!("`solution` names the client {client:?}: use one of {}", CLIENTS.join(", ")));
        }
        let groups = fields["groups"].as_array().into_iter().flatten().filter_map(Value::as_array).flatten();
        let mut named = ["node", "from", "to"].iter().map(|name| &fields[name]).chain(groups).filter_map(Value::as_str);
        if let Some(node) = named.find(|node| (0..nodes).all(|index| node_name(index).as_str() != *node)) {
            return Some(format!("`solution` names the node {node}, which this cluster does not have"));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;
    use crate::model::StageView;
    use crate::model::focus::Focus;
    use crate::model::syllabus::{self, Kind};
    use crate::playground::demo;
    use crate::playground::lesson::catalog;
    use crate::playground::lesson::handout::Handout;
    use crate::views;

    #[test]
    fn the_index_matches_the_lesson_files() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("lessons");
        let files = directory
            .read_dir()
            .expect("the lessons directory exists")
            .filter_map(|file| file.ok()?.file_name().into_string().ok()?.strip_suffix(".json").map(ToOwned::to_owned));
        assert_eq!(files.collect::<BTreeSet<_>>(), LESSONS.iter().map(|(id, _)| (*id).to_owned()).collect());
        let listed: Vec<_> = catalog::all().map(|entry| (entry.id, entry.title, entry.task, entry.minutes)).collect();
        let lessons = LESSONS.map(|(id, _)| find(id).unwrap_or_else(|reason| panic!("{id}: {reason}")));
        let loaded = lessons.iter().map(|lesson| (&*lesson.id, &*lesson.title, &*lesson.task, lesson.minutes));
        assert_eq!(listed, loaded.collect::<Vec<_>>());
    }

    #[test]
    fn the_groups_follow_the_course_and_each_demo_leads_to_its_group() {
        assert!(catalog::all().map(|entry| entry.id).eq(syllabus::ids(Kind::Lesson)));
        for group in catalog::GROUPS {
            let id = group.demo;
            let lessons = demo::file::Demo::read(demo::catalog::find(id).expect(id)).expect(id).lessons;
            for entry in group.lessons {
                assert!(lessons.iter().any(|lesson| lesson == entry.id), "{id} does not lead to {}", entry.id);
            }
        }
    }

    #[test]
    fn each_lesson_names_its_view_its_traffic_and_only_layers_that_exist() {
        for (id, _) in LESSONS {
            let lesson = find(id).expect(id);
            assert!(lesson.view.is_some() && lesson.traffic.is_some(), "{id}");
            let drawing = views::catalog::drawing(Handout::of(&lesson, None).view).expect("a drawing");
            assert_eq!(drawing.check_layers(lesson.show.iter().flatten()), Ok(()), "{id}");
        }
    }

    #[test]
    fn a_file_without_a_view_opens_the_ring_or_raft_with_all_traffic() {
        for (id, view) in [("old-news", StageView::Ring), ("who-may-lead", StageView::Raft)] {
            let mut file = serde_json::to_value(find(id).expect(id)).expect("JSON");
            let fields = file.as_object_mut().expect("an object");
            fields.retain(|name, _| !["view", "show", "nodes", "traffic"].contains(&name.as_str()));
            let handout = Handout::of(&read(&file.to_string()).expect(id), None);
            assert_eq!(
                (handout.view, handout.focus(view)),
                (view, Focus { tools: Some(handout.tools), is_strong: handout.is_strong, ..Focus::default() })
            );
        }
    }

    #[test]
    fn an_invalid_lesson_is_rejected_with_cause_and_fix() {
        let (_, good) = LESSONS[1];
        for (text, part) in [
            (good.replacen("\"task\"", "\"tusk\"", 1), "unknown field `tusk`"),
            (good.replacen("\"hints\": [", "\"hints\": [,", 1), "at line"),
            (good.replacen("\"view\": \"quorum\"", "\"view\": \"quorums\"", 1), "expected one of `ring`, `quorum`"),
            (good.replacen("\"view\"", "\"nodes\": [\"K\"], \"view\"", 1), "`nodes` names the node K"),
            (good.replacen("\"id\": \"old-news\"", "\"id\": \"Old news\"", 1), "lowercase letters"),
            (good.replacen("\"hints\"", "\"tips\"", 1), "unknown field `tips`"),
            (good.replacen("\"strict\"", "\"strikt\"", 1), "`start.setting` has no field `strikt`"),
            (good.replacen("\"w\": 1", "\"w\": 5", 1), "w = 5, but neither may exceed n = 3"),
            (good.replacen("\"calm\"", "\"strong\": true, \"calm\"", 1), "`strong` needs"),
            (good.replace("\"bob\"", "\"Bob\""), "`solution` names the client \"Bob\""),
            (good.replace("\"node\": \"D\"", "\"node\": \"K\""), "`solution` names the node K"),
            (good.replacen("900000000", "900", 1).replacen("1000000000", "1000", 1), "`begin` is before"),
        ] {
            let reason = read(&text).expect_err(part);
            assert!(reason.contains(part), "{reason}");
        }
        assert!(find("no-such").is_err_and(|reason| reason.contains("Choose one from the list")));
    }
}
