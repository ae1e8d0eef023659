//! Downloads and uploads values as files.

use js_sys::{Array, Uint8Array};
use wasm_bindgen_futures::JsFuture;
use web_sys::{Blob, BlobPropertyBag, File};

use crate::dashboard::keys::model::value::{BINARY, Value};
use crate::platform::browser::save_blob;

/// The size of the largest file that is read into memory. The node applies its own limit when the value is saved.
const UPLOAD_MIB_MAX: u32 = 64;

/// Downloads a value. It is typed as plain bytes, so that the browser never renders it.
pub(crate) fn download(key: &str, value: &Value) {
    let options = BlobPropertyBag::new();
    options.set_type(BINARY);
    let parts = Array::of1(&Uint8Array::from(&value.bytes[..]));
    if let Ok(blob) = Blob::new_with_u8_array_sequence_and_options(&parts, &options) {
        save_blob(key, &blob);
    }
}

/// Reads a file as a value.
pub(crate) async fn read(file: &File) -> Result<Value, String> {
    if file.size() > f64::from(UPLOAD_MIB_MAX << 20) {
        return Err(format!("the file is larger than {UPLOAD_MIB_MAX} MiB"));
    }
    let buffer = JsFuture::from(file.array_buffer()).await.map_err(|_| "the browser cannot read the file")?;
    let content_type = file.type_();
    Ok(Value::new(if content_type.is_empty() { BINARY } else { &content_type }, Uint8Array::new(&buffer).to_vec()))
}
