//! Wrappers around browser APIs: focus, preferences, local storage, clocks, URL, clipboard and files.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use gloo::events::EventListener;
use gloo::timers::callback::Timeout;
use gloo::utils::{document, window};
use js_sys::{Array, Function, Reflect};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::{JsFuture, spawn_local};
use web_sys::{
    Blob, Element, Event, File, HtmlAnchorElement, HtmlElement, HtmlInputElement, HtmlSelectElement, MouseEvent,
    PointerEvent, Url,
};
use yew::TargetCast;

/// Local storage key of the theme, `light` or `dark`. `boot.js` reads it before the first paint.
const THEME_KEY: &str = "quorate.theme";

/// Returns a listener that blurs a button after a mouse click, so that Space and the arrow keys still control playback.
/// Tabs and the operations in History keep the focus, because the arrow keys move between them.
pub(crate) fn on_mouse_press() -> EventListener {
    EventListener::new(&document(), "click", |event| {
        let is_mouse = event.dyn_ref::<PointerEvent>().is_some_and(|event| event.pointer_type() == "mouse");
        let pressed = event.target_dyn_into::<Element>();
        let button =
            pressed.and_then(|element| element.closest("button:not([role=tab], .interval), summary").ok().flatten());
        if let Some(button) = button.filter(|_| is_mouse).and_then(|button| button.dyn_into::<HtmlElement>().ok()) {
            drop(button.blur());
        }
    })
}

/// Like [`on_mouse_press`], for a `select` that was changed with the mouse.
pub(crate) fn on_mouse_choice() -> EventListener {
    EventListener::new(&document(), "change", |event| {
        let list = event.target_dyn_into::<HtmlSelectElement>();
        // A keyboard user has a visible focus ring and keeps the focus.
        if let Some(list) = list.filter(|list| !list.matches(":focus-visible").unwrap_or(true)) {
            drop(list.blur());
        }
    })
}

/// Returns the value of the `input` or `select` that fired an event.
#[must_use]
pub(crate) fn value_of(event: &Event) -> String {
    let typed = event.target_dyn_into::<HtmlInputElement>().map(|input| input.value());
    typed.or_else(|| event.target_dyn_into::<HtmlSelectElement>().map(|list| list.value())).unwrap_or_default()
}

/// Switches to the other theme and stores the choice.
pub(crate) fn toggle_theme() {
    let root = document().document_element();
    let shown = root.as_ref().and_then(|root| root.get_attribute("data-theme"));
    let dark = shown.map_or_else(|| media_matches("(prefers-color-scheme: dark)"), |theme| theme == "dark");
    let theme = if dark { "light" } else { "dark" };
    if let Some(root) = root {
        // Setting a `data-` attribute cannot fail.
        drop(root.set_attribute("data-theme", theme));
    }
    keep(THEME_KEY, theme);
}

thread_local! {
    /// The values that local storage rejected, because it is blocked or full.
    static UNSAVED: RefCell<BTreeMap<String, String>> = const { RefCell::new(BTreeMap::new()) };
}

/// Reads a value from local storage.
#[must_use]
pub(crate) fn kept(name: &str) -> Option<String> {
    let unsaved = UNSAVED.with_borrow(|unsaved| unsaved.get(name).cloned());
    unsaved.or_else(|| window().local_storage().ok()??.get_item(name).ok()?)
}

/// Writes a value to local storage. If that is unavailable, the value lasts until the page is unloaded.
pub(crate) fn keep(name: &str, value: &str) {
    let is_saved = window().local_storage().ok().flatten().is_some_and(|storage| storage.set_item(name, value).is_ok());
    UNSAVED.with_borrow_mut(
        |unsaved| if is_saved { unsaved.remove(name) } else { unsaved.insert(name.into(), value.into()) },
    );
}

/// Removes the values whose names start with a prefix.
pub(crate) fn forget(prefix: &str) {
    UNSAVED.with_borrow_mut(|unsaved| unsaved.retain(|name, _| !name.starts_with(prefix)));
    let Ok(Some(storage)) = window().local_storage() else { return };
    let names = (0..storage.length().unwrap_or(0)).filter_map(|index| storage.key(index).ok()?);
    for name in names.filter(|name| name.starts_with(prefix)).collect::<Vec<_>>() {
        drop(storage.remove_item(&name));
    }
}

/// Focuses an element as soon as it is visible. That can take several renders: a view first measures its canvas.
pub(crate) fn focus_on(selector: &'static str) {
    const ATTEMPTS: u32 = 60;
    const RETRY_MS: u32 = 16;
    thread_local! {
        /// The pending retry. A newer request replaces it.
        static RETRY: Cell<Option<Timeout>> = const { Cell::new(None) };
    }
    fn attempt(selector: &'static str, number: u32) {
        let is_over = try_focus(selector) || number == ATTEMPTS;
        let delay_ms = if number == 0 { 0 } else { RETRY_MS };
        RETRY.set((!is_over).then(|| Timeout::new(delay_ms, move || attempt(selector, number + 1))));
    }
    attempt(selector, 0);
}

/// Focuses an element, and returns false if it is absent or hidden.
pub(crate) fn try_focus(selector: &str) -> bool {
    let found = document().query_selector(selector).ok().flatten();
    let Some(element) = found.and_then(|element| element.dyn_into::<HtmlElement>().ok()) else { return false };
    drop(element.focus());
    document().active_element().is_some_and(|active| active.is_same_node(Some(&element)))
}

/// Blurs the active input field, so that letters act as shortcuts again.
pub(crate) fn blur_field() {
    let active =
        document().active_element().filter(|element| matches!(element.tag_name().as_str(), "INPUT" | "SELECT"));
    if let Some(field) = active.and_then(|element| element.dyn_into::<HtmlElement>().ok()) {
        drop(field.blur());
    }
}

/// Returns true if an element matches the selector.
#[must_use]
pub(crate) fn is_present(selector: &str) -> bool {
    document().query_selector(selector).is_ok_and(|found| found.is_some())
}

/// Navigates to a URL fragment, as a link does.
pub(crate) fn follow_fragment(fragment: &str) {
    drop(window().location().set_hash(fragment));
}

/// Evaluates a media query.
#[must_use]
pub(crate) fn media_matches(query: &str) -> bool {
    window().match_media(query).ok().flatten().is_some_and(|media| media.matches())
}

/// Returns the browser's monotonic time in milliseconds.
#[must_use]
pub(crate) fn now_ms() -> f64 {
    window().performance().map_or(0.0, |performance| performance.now())
}

/// Returns the URL fragment, unless it is empty.
#[must_use]
pub(crate) fn address() -> Option<String> {
    window().location().hash().ok().filter(|text| text.len() > 1)
}

/// Returns the URL without its query and fragment.
#[must_use]
pub(crate) fn page_address() -> String {
    let location = window().location();
    location.origin().unwrap_or_default() + &location.pathname().unwrap_or_default()
}

/// Sets the URL fragment without reloading, and returns the full URL.
pub(crate) fn show_address(text: &str) -> String {
    if let Ok(history) = window().history() {
        // A same-page URL is always accepted, unless the browser rate-limits the changes.
        drop(history.replace_state_with_url(&JsValue::NULL, "", Some(&format!("#{text}"))));
    }
    window().location().href().unwrap_or_default()
}

/// Like [`show_address`], and keeps a text in this entry of the history. It is back after a reload or Back, but no link
/// has it.
pub(crate) fn remember(fragment: &str, text: &str) {
    if let Ok(history) = window().history() {
        drop(history.replace_state_with_url(&text.into(), "", Some(&format!("#{fragment}"))));
    }
}

/// Returns the text of this entry of the history.
#[must_use]
pub(crate) fn remembered() -> Option<String> {
    window().history().ok()?.state().ok()?.as_string()
}

/// Selects the text of an element or an input field, and copies it. Returns false if it is only selected. Unlike the
/// Clipboard API, this works on pages served over plain HTTP.
pub(crate) fn copy_contents(element: &Element) -> bool {
    let copy = || {
        match element.dyn_ref::<HtmlInputElement>() {
            Some(field) => field.select(),
            None => _ = call(&call(&document(), "getSelection", &[])?, "selectAllChildren", &[element])?,
        }
        call(&document(), "execCommand", &[&"copy".into()])?.as_bool()
    };
    copy().unwrap_or(false)
}

/// Replaces the selection of the focused field as typing does, so that Undo works.
pub(crate) fn type_text(text: &str) {
    let command = if text.is_empty() { "delete" } else { "insertText" };
    call(&document(), "execCommand", &[&command.into(), &JsValue::FALSE, &text.into()]);
}

fn call(object: &JsValue, method: &str, arguments: &[&JsValue]) -> Option<JsValue> {
    let method: Function = Reflect::get(object, &method.into()).ok()?.dyn_into().ok()?;
    method.apply(object, &arguments.iter().collect()).ok()
}

/// Copies the element before the button that was pressed.
pub(crate) fn copy_previous(event: &MouseEvent) -> bool {
    let button = event.target_dyn_into::<Element>();
    let previous = button.and_then(|button| button.previous_element_sibling());
    previous.is_some_and(|previous| copy_contents(&previous.query_selector("input").ok().flatten().unwrap_or(previous)))
}

/// Downloads text as a file.
pub(crate) fn save(name: &str, text: &str) {
    if let Ok(blob) = Blob::new_with_str_sequence(&Array::of1(&text.into())) {
        save_blob(name, &blob);
    }
}

/// Downloads a blob as a file.
pub(crate) fn save_blob(name: &str, blob: &Blob) {
    let Ok(url) = Url::create_object_url_with_blob(blob) else { return };
    let link = document().create_element("a").ok().and_then(|link| link.dyn_into::<HtmlAnchorElement>().ok());
    if let Some(link) = link {
        link.set_href(&url);
        link.set_download(name);
        link.click();
    }
    drop(Url::revoke_object_url(&url));
}

/// Reads a file as text and passes it to `read`, or `None` on failure.
pub(crate) fn read(file: &File, read: impl FnOnce(Option<String>) + Clone + 'static) {
    let text = JsFuture::from(file.text());
    spawn_local(async move { read(text.await.ok().and_then(|text| text.as_string())) });
}

/// Returns whether the UI is embedded in another page, and shows only the stage and the playback controls.
#[must_use]
pub(crate) fn is_embedded() -> bool {
    window()
        .location()
        .search()
        .is_ok_and(|search| search.trim_start_matches('?').split('&').any(|part| part == "embed=1"))
}

/// Posts a line to the embedding page, if there is one.
pub(crate) fn post_to_parent(line: &str) {
    if let Ok(Some(parent)) = window().parent() {
        drop(parent.post_message(&line.into(), "*"));
    }
}

/// Returns the local time zone's offset from UTC, in milliseconds.
#[must_use]
#[expect(clippy::cast_possible_truncation, reason = "a day has few minutes")]
pub fn zone_ms() -> i64 {
    js_sys::Date::new_0().get_timezone_offset() as i64 * -60_000
}

/// Calls `then` after `wait_ms`, rounded up, unless the result is dropped first.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
pub(crate) fn after(wait_ms: f64, then: impl FnOnce() + 'static) -> Timeout {
    Timeout::new(wait_ms.ceil() as u32, then)
}
