//! Reads a file of the user's as text.

use js_sys::Promise;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::JsFuture;
use web_sys::{File, FileReader};

const FILE_BYTES_MAX: f64 = 32e6;

/// The reason why a file gives no text.
pub(crate) enum Unreadable {
    /// It has more than 32 MB.
    TooLarge,
    Failed,
    /// It is not text in that encoding.
    Malformed,
}

/// Reads a file. A byte-order mark overrides the `encoding`.
pub(crate) async fn read(file: &File, encoding: &str) -> Result<String, Unreadable> {
    if file.size() > FILE_BYTES_MAX {
        return Err(Unreadable::TooLarge);
    }
    let text = read_as_text(file, encoding).await.ok().and_then(|text| text.as_string()).ok_or(Unreadable::Failed)?;
    // The browser replaces what it cannot decode. A garbled ID would make a student's own solution foreign.
    if text.contains([char::REPLACEMENT_CHARACTER, '\0']) {
        return Err(Unreadable::Malformed);
    }
    Ok(text)
}

async fn read_as_text(file: &File, encoding: &str) -> Result<JsValue, JsValue> {
    let reader = FileReader::new()?;
    let ended = Promise::new(&mut |resolve, _| reader.set_onloadend(Some(&resolve)));
    reader.read_as_text_with_label(file, encoding)?;
    JsFuture::from(ended).await?;
    reader.result()
}
