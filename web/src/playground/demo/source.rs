//! Loads the demo that a URL names: a built-in one, a file on the same site, or the file that the user last opened.

use std::cell::RefCell;

use gloo::utils::window;
use wasm_bindgen::JsCast;
use wasm_bindgen_futures::JsFuture;
use web_sys::{Response, Url};

use super::catalog;
use super::file::{Demo, is_demo};
use super::url::DemoLink;
use crate::platform::browser::{keep, kept, page_address};

/// The source of the file that the user last opened.
const LOCAL: &str = "local";
/// Its local storage key. Storing it lets its steps survive a reload.
const LOCAL_KEY: &str = "quorate.demo";

thread_local! {
    /// Its text, for browsers that deny local storage.
    static LOCAL_TEXT: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Stores the text of a file that the user opened, and returns the link to it.
#[must_use]
pub(crate) fn keep_local(text: String) -> DemoLink {
    keep(LOCAL_KEY, &text);
    LOCAL_TEXT.set(Some(text));
    DemoLink::to(LOCAL)
}

/// Loads and validates a demo.
///
/// # Errors
/// Fails with a message that names the cause and the fix.
pub(crate) async fn load(source: &str) -> Result<Demo, String> {
    let text = match catalog::find(source) {
        Some(text) => text.to_owned(),
        None if source == LOCAL => LOCAL_TEXT.with_borrow(Clone::clone).or_else(|| kept(LOCAL_KEY)).ok_or(
            "This link refers to a file that was opened in another browser. Drop the file on this page to open it.",
        )?,
        None if source.contains(['.', '/']) => download(source).await?,
        None => return Err(format!("There is no demo called “{source}”. Choose one from the list of demos.")),
    };
    Demo::read(&text).map_err(|cause| {
        if is_demo(&text) {
            invalid(&cause)
        } else {
            format!("This file is not a demo: {cause}. Runs, lessons and recordings open in the sandbox.")
        }
    })
}

pub(super) fn invalid(cause: &str) -> String {
    format!("This demo file is invalid: {cause}. Fix the file and open it again.")
}

async fn download(path: &str) -> Result<String, String> {
    let own_origin = window().location().origin().ok();
    let url = Url::new_with_base(path, &page_address()).ok().filter(|url| Some(url.origin()) == own_origin);
    let url = url.ok_or_else(|| format!("{path} is on another site. Copy the file next to this page."))?.href();
    let unreachable = |_| format!("{url} could not be downloaded. Check your connection and reload the page.");
    let response: Response = JsFuture::from(window().fetch_with_str(&url)).await.map_err(unreachable)?.unchecked_into();
    if !response.ok() {
        return Err(format!("{url} returned status {}. Check the path after “demo=”.", response.status()));
    }
    let text = JsFuture::from(response.text().map_err(unreachable)?).await.map_err(unreachable)?;
    Ok(text.as_string().unwrap_or_default())
}
