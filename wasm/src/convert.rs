//! Conversion between JavaScript values and Rust values.

use std::fmt::Display;

use quorate_core::id::Key;
use serde::Serialize;
use wasm_bindgen::prelude::*;

use crate::options::{self, Options};

pub(crate) fn key_of(key: &str) -> Result<Key, JsError> {
    Key::new(key).map_err(invalid)
}

/// Parses an options object. Undefined and null yield the defaults.
pub(crate) fn read<T: Options>(value: JsValue) -> Result<T, JsError> {
    if value.is_undefined() || value.is_null() {
        return Ok(T::default());
    }
    let Some(object) = value.dyn_ref::<js_sys::Object>() else {
        return Err(JsError::new(&format!("{} are an object with any of {}", T::WHAT, T::NAMES.join(", "))));
    };
    let names: Vec<String> = js_sys::Object::keys(object).iter().filter_map(|name| name.as_string()).collect();
    options::check_names::<T>(&names).map_err(invalid)?;
    serde_wasm_bindgen::from_value(value).map_err(|error| JsError::new(&format!("{}: {error}", T::WHAT)))
}

/// Converts a value to plain JavaScript objects, arrays, strings and numbers.
pub(crate) fn plain(value: &impl Serialize) -> Result<JsValue, JsError> {
    let serializer = serde_wasm_bindgen::Serializer::json_compatible();
    value.serialize(&serializer).map_err(invalid)
}

/// Encodes a value with `JSON.stringify`.
pub(crate) fn json_text(value: &JsValue) -> Result<String, JsError> {
    let text = js_sys::JSON::stringify(value).ok().and_then(|text| text.as_string());
    text.ok_or_else(|| invalid("a value must be JSON: no undefined, function, BigInt or cycle"))
}

pub(crate) fn object<'a>(fields: impl IntoIterator<Item = (&'a str, JsValue)>) -> JsValue {
    let object = js_sys::Object::new();
    for (name, value) in fields {
        js_sys::Reflect::set(&object, &name.into(), &value).expect_throw("a new object accepts any field");
    }
    object.into()
}

pub(crate) fn array(elements: impl Iterator<Item = Result<JsValue, JsError>>) -> Result<JsValue, JsError> {
    elements.collect::<Result<js_sys::Array, JsError>>().map(JsValue::from)
}

/// Returns the error to throw for an invalid argument.
pub(crate) fn invalid(reason: impl Display) -> JsError {
    JsError::new(&reason.to_string())
}
