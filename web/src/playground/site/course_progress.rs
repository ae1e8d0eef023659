//! Adds the viewer's progress to the start page's static list of lectures.

use gloo::events::EventListener;
use gloo::utils::{document, window};
use yew::prelude::*;

use crate::model::syllabus;
use crate::platform::browser::focus_on;
use crate::playground::progress;

/// Renders a mark on each completed item, their count, and a link to the next one.
#[component]
pub(super) fn CourseProgress() -> Html {
    let update = use_force_update();
    let on_storage = update.clone();
    use_memo((), |()| EventListener::new(&window(), "storage", move |_| on_storage.force_update()));
    let reset = move |_| {
        progress::reset();
        update.force_update();
        focus_on(".lectures a");
    };
    let (addresses, done): (Vec<_>, Vec<_>) =
        syllabus::items().map(|(kind, id)| (kind.address(id), progress::is_complete(kind, id))).unzip();
    let (count, total) = (done.iter().filter(|is_done| **is_done).count(), done.len());
    if count == 0 {
        return Html::default();
    }
    let link = |index: usize| format!(".lectures [href='{}']", addresses[index]);
    let mark = |index| portal(&link(index), html! { <i class="completed" role="img" aria-label="done"></i> });
    let resume = next(&done).and_then(|index| {
        let title = document().query_selector(&format!("{} b", link(index))).ok()??.text_content()?;
        Some(html! { <a class="button" href={addresses[index].clone()}>{"Continue · "}{title}</a> })
    });
    let summary = html! {<>
        <label><progress max={total.to_string()} value={count.to_string()} />{format!("{count} of {total} done")}</label>
        <button class="beside" onclick={reset}>{"Reset progress"}</button>
        {resume.clone()}
    </>};
    let portals = [portal("#course-progress", summary), portal("#course-start", resume.unwrap_or_default())];
    portals.into_iter().chain((0..total).filter(|index| done[*index]).map(mark)).collect()
}

/// Appends `content` to an element of the start page.
pub(super) fn portal(selector: &str, content: Html) -> Html {
    document().query_selector(selector).ok().flatten().map(|host| create_portal(content, host)).unwrap_or_default()
}

/// Returns the item after the furthest completed one. Skipped items come last, since a class may leave some out.
fn next(done: &[bool]) -> Option<usize> {
    let furthest = done.iter().rposition(|is_done| *is_done).unwrap_or(0);
    (furthest..done.len()).chain(0..furthest).find(|index| !done[*index])
}
