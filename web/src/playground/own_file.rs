//! Files that a user opens or links to: which kind one is, and its download.

use gloo::utils::window;
use serde::Deserialize;
use serde::de::IgnoredAny;
use wasm_bindgen::JsCast;
use wasm_bindgen_futures::JsFuture;
use web_sys::{Response, Url};

use crate::model::live::recording::is_recording;
use crate::platform::browser::page_address;

/// What a file is meant to be. It may still be invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Demo,
    Lesson,
    Recording,
    Run,
}

/// The fields that only some kinds have. Any one of them suffices, so that a missing one is reported by its name.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    title: Option<IgnoredAny>,
    summary: Option<IgnoredAny>,
    task: Option<IgnoredAny>,
    goal: Option<IgnoredAny>,
    solution: Option<IgnoredAny>,
}

impl Kind {
    /// Fails with a message for the user if the text is not JSON.
    pub(crate) fn of(text: &str) -> Result<Self, String> {
        if is_recording(text) {
            return Ok(Self::Recording);
        }
        // The browser replaces what it cannot decode.
        if let Some(line) = text.lines().position(|line| line.contains([char::REPLACEMENT_CHARACTER, '\0'])) {
            return Err(format!("Line {} of this file is not UTF-8. Save the file as UTF-8.", line + 1));
        }
        if !text.trim_start().starts_with('{') {
            return Ok(Self::Run);
        }
        let fields: Fields = serde_json::from_str(text)
            .map_err(|error| format!("This file is not valid JSON: {error}. Fix the file."))?;
        Ok(match (fields.task.or(fields.goal).or(fields.solution), fields.title.or(fields.summary)) {
            (Some(_), _) => Self::Lesson,
            (None, Some(_)) => Self::Demo,
            (None, None) => Self::Run,
        })
    }
}

/// Returns true if an address names a file on this site, and not something built in or opened before.
pub(crate) fn is_path(name: &str) -> bool {
    name.contains(['.', '/'])
}

/// Downloads a file from the site of this page. Fails with a message for the user.
pub(crate) async fn download(path: &str) -> Result<String, String> {
    let own_origin = window().location().origin().ok();
    let url = Url::new_with_base(path, &page_address()).ok().filter(|url| Some(url.origin()) == own_origin);
    let url = url.ok_or_else(|| format!("{path} is on another site. Copy the file next to this page."))?.href();
    let unreachable = |_| format!("{url} could not be downloaded. Check your connection and reload the page.");
    let response: Response = JsFuture::from(window().fetch_with_str(&url)).await.map_err(unreachable)?.unchecked_into();
    if !response.ok() {
        return Err(format!("{url} returned status {}. Check the path in the address.", response.status()));
    }
    let text = JsFuture::from(response.text().map_err(unreachable)?).await.map_err(unreachable)?;
    let text = text.as_string().unwrap_or_default();
    Kind::of(&text).map(|_| text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kind_follows_from_the_fields_and_not_from_the_words() {
        for (text, expected) in [
            (r#"{"title": "t", "goal": {}, "tips": []}"#, Ok(Kind::Lesson)),
            (r#"{"title": "t", "task": "t", "hints": []}"#, Ok(Kind::Lesson)),
            (r#"{"title": "t", "steps": [{"say": "goal"}]}"#, Ok(Kind::Demo)),
            (r#"{"about": "goal", "steps": [{"value": "hints"}, {"value": "say"}]}"#, Ok(Kind::Run)),
            ("{\"type\":\"hello\"}\n{}", Ok(Kind::Recording)),
            ("[1]", Ok(Kind::Run)),
            ("{\"goal\": 1,\n}", Err("at line 2")),
            ("{\n\"title\": \"caf\u{fffd}\"}", Err("Line 2 of this file is not UTF-8")),
        ] {
            match (Kind::of(text), expected) {
                (Err(message), Err(part)) => assert!(message.contains(part), "{message}"),
                (found, expected) => assert_eq!(found.ok(), expected.ok(), "{text}"),
            }
        }
    }
}
