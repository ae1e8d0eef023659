//! Loads the demo that a URL names: a built-in one, a file on the same site, or the file that the user last opened.

use super::catalog;
use super::file::Demo;
use super::url::DemoLink;
use crate::platform::browser::{keep, kept};
use crate::playground::own_file::{Kind, download, is_path};

/// The source of the file that the user last opened.
const LOCAL: &str = "local";
/// Its local storage key. Storing it lets its steps survive a reload.
const LOCAL_KEY: &str = "quorate.demo";

/// Stores the text of a file that the user opened, and returns the link to it.
#[must_use]
pub(crate) fn keep_local(text: &str) -> DemoLink {
    keep(LOCAL_KEY, text);
    DemoLink::to(LOCAL)
}

/// Loads and validates a demo.
///
/// # Errors
/// Fails with a message that names the cause and the fix.
pub(crate) async fn load(source: &str) -> Result<Demo, String> {
    let text = match catalog::find(source) {
        Some(text) => text.to_owned(),
        None if source == LOCAL => kept(LOCAL_KEY).ok_or(
            "This link refers to a file that was opened in another browser. Drop the file on this page to open it.",
        )?,
        None if is_path(source) => download(source).await?,
        None => return Err(format!("There is no demo called “{source}”. Choose one from the list of demos.")),
    };
    Demo::read(&text).map_err(|cause| {
        if Kind::of(&text) == Ok(Kind::Demo) {
            invalid(&cause)
        } else {
            format!("This file is not a demo: {cause}. Runs, lessons and recordings open in the sandbox.")
        }
    })
}

pub(super) fn invalid(cause: &str) -> String {
    format!("This demo file is invalid: {cause}. Fix the file and open it again.")
}
