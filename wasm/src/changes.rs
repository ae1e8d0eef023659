//! The methods of [`Cluster`] that change a counter, a set, a map or a TTL. Each returns an operation ID, like
//! [`Cluster::put`].

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::change::{Change, Edit, Expiry, Text};
use quorate_sim::ClientOperation;
use wasm_bindgen::prelude::*;

use crate::Cluster;
use crate::convert::{invalid, json_text, key_of, read};
use crate::options::{self, RequestOptions};

#[wasm_bindgen]
impl Cluster {
    /// Starts to add an integer, which may be negative, to a counter.
    ///
    /// # Errors
    /// The amount is not a safe integer, or another argument is invalid.
    pub fn increment(
        &mut self,
        node: &str,
        key: &str,
        #[wasm_bindgen(unchecked_param_type = "number")] amount: &JsValue,
        #[wasm_bindgen(unchecked_optional_param_type = "ChangeOptions")] options: JsValue,
    ) -> Result<f64, JsError> {
        let amount = options::amount(number("the amount", amount)?).map_err(invalid)?;
        self.change(node, key, Edit::Add(amount).into(), read(options)?)
    }

    /// Starts to insert members into a set.
    ///
    /// # Errors
    /// The members are not an array of strings, or another argument is invalid.
    pub fn insert(
        &mut self,
        node: &str,
        key: &str,
        #[wasm_bindgen(unchecked_param_type = "string[]")] members: &JsValue,
        #[wasm_bindgen(unchecked_optional_param_type = "ChangeOptions")] options: JsValue,
    ) -> Result<f64, JsError> {
        let edit = Edit::Set { insert: names(members)?, remove: BTreeSet::new() };
        self.change(node, key, edit.into(), read(options)?)
    }

    /// Starts to set fields of a map. Its other fields are kept.
    ///
    /// # Errors
    /// The fields are not an object of JSON values, or another argument is invalid.
    #[wasm_bindgen(js_name = setFields)]
    pub fn set_fields(
        &mut self,
        node: &str,
        key: &str,
        #[wasm_bindgen(unchecked_param_type = "Record<string, Json>")] fields: &JsValue,
        #[wasm_bindgen(unchecked_optional_param_type = "ChangeOptions")] options: JsValue,
    ) -> Result<f64, JsError> {
        let edit = Edit::Map { set: fields_of(fields)?, remove: BTreeSet::new() };
        self.change(node, key, edit.into(), read(options)?)
    }

    /// Starts to remove members of a set, or fields of a map.
    ///
    /// # Errors
    /// The names are not an array of strings, or another argument is invalid.
    pub fn remove(
        &mut self,
        node: &str,
        key: &str,
        #[wasm_bindgen(unchecked_param_type = "string[]")] members: &JsValue,
        #[wasm_bindgen(unchecked_optional_param_type = "ChangeOptions")] options: JsValue,
    ) -> Result<f64, JsError> {
        self.change(node, key, Edit::Remove(names(members)?).into(), read(options)?)
    }

    /// Starts to set the TTL of an eventual key, in seconds, without rewriting its value.
    ///
    /// # Errors
    /// The TTL is out of range, or another argument is invalid.
    pub fn expire(
        &mut self,
        node: &str,
        key: &str,
        #[wasm_bindgen(unchecked_param_type = "number")] ttl_s: &JsValue,
        #[wasm_bindgen(unchecked_optional_param_type = "Omit<ChangeOptions, \"ttl_s\">")] options: JsValue,
    ) -> Result<f64, JsError> {
        let options = RequestOptions { ttl_s: Some(number("ttl_s", ttl_s)?), ..without_ttl(options)? };
        self.change(node, key, Change::default(), options)
    }

    /// Starts to remove the TTL of an eventual key.
    ///
    /// # Errors
    /// An argument is invalid.
    pub fn persist(
        &mut self,
        node: &str,
        key: &str,
        #[wasm_bindgen(unchecked_optional_param_type = "Omit<ChangeOptions, \"ttl_s\">")] options: JsValue,
    ) -> Result<f64, JsError> {
        self.change(node, key, Change { expiry: Expiry::Never, ..Change::default() }, without_ttl(options)?)
    }
}

impl Cluster {
    fn change(&mut self, node: &str, key: &str, change: Change, options: RequestOptions) -> Result<f64, JsError> {
        if options.informed || options.r.is_some() {
            return Err(invalid("a change takes no context and no read quorum: omit informed and r"));
        }
        self.submit(node, options, ClientOperation::Change { key: key_of(key)?, change })
    }
}

fn without_ttl(options: JsValue) -> Result<RequestOptions, JsError> {
    let options = Some(read::<RequestOptions>(options)?).filter(|options| options.ttl_s.is_none());
    options.ok_or_else(|| invalid("expire and persist change the TTL themselves: omit the option ttl_s"))
}

/// Unlike a parameter of type `f64`, this rejects the strings and nulls that JavaScript would convert.
fn number(name: &str, value: &JsValue) -> Result<f64, JsError> {
    value.as_f64().ok_or_else(|| invalid(format!("{name} must be a number")))
}

fn names(value: &JsValue) -> Result<BTreeSet<Text>, JsError> {
    let array = value.dyn_ref::<js_sys::Array>().filter(|array| array.length() > 0);
    let names = array.and_then(|array| array.iter().map(|name| name.as_string().map(Text::from)).collect());
    names.ok_or_else(|| invalid("members and field names are an array of one or more strings, such as [\"milk\"]"))
}

fn fields_of(value: &JsValue) -> Result<BTreeMap<Text, Text>, JsError> {
    let object = value.dyn_ref::<js_sys::Object>().filter(|_| !js_sys::Array::is_array(value));
    let entries = object.map(js_sys::Object::entries).filter(|entries| entries.length() > 0);
    let entries =
        entries.ok_or_else(|| invalid("fields are an object that is not empty, such as { name: \"Ada\" }"))?;
    let field = |entry: JsValue| {
        let entry: js_sys::Array = entry.unchecked_into();
        if entry.get(1).as_f64().is_some_and(|number| !number.is_finite()) {
            return Err(invalid("a value must be JSON, which has no NaN or Infinity"));
        }
        Ok((entry.get(0).as_string().unwrap_or_default().into(), json_text(&entry.get(1))?.into()))
    };
    entries.iter().map(field).collect()
}
