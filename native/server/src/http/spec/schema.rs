//! The JSON schemas of the types in `quorate_api`, and the fields of a request body that a schema allows.

use std::sync::Arc;

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{Schema, SchemaGenerator};
use serde_json::Value;

/// A function that returns the schema of one type, or a reference to it.
pub(crate) type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

/// Returns the settings for the schemas of `/openapi.json`.
pub(crate) fn settings() -> SchemaSettings {
    let settings = SchemaSettings::draft2020_12().with_transform(RecursiveTransform(for_generators));
    settings.with(|settings| settings.definitions_path = "/components/schemas".into())
}

/// Adapts a schema to client generators. They do not know Rust's integer formats, and fall back to 32 bits. They also
/// copy defaults into requests, where an absent field can mean something else than a null.
fn for_generators(schema: &mut Schema) {
    if schema.get("format").and_then(Value::as_str).is_some_and(|format| format.contains("int")) {
        schema.insert("format".into(), "int64".into());
    }
    schema.remove("default");
    // They merge the alternatives of `anyOf` into one object; those of this API exclude each other. The TypeScript
    // generator also forgets to import an alternative that has a description.
    if let Some(Value::Array(alternatives)) = schema.get_mut("anyOf")
        && alternatives.iter().all(|one| one["type"] != "null")
    {
        alternatives.iter_mut().filter_map(Value::as_object_mut).for_each(|one| drop(one.remove("description")));
        let alternatives = schema.remove("anyOf");
        schema.insert("oneOf".into(), alternatives.into());
    }
    // An enum with descriptions is a choice of constants, of which the Python generator accepts only the first.
    if let Some(Value::Array(alternatives)) = schema.get("oneOf")
        && let Some(names) = alternatives.iter().map(|one| one.get("const").cloned()).collect::<Option<Vec<_>>>()
    {
        schema.remove("oneOf");
        schema.insert("type".into(), "string".into());
        schema.insert("enum".into(), names.into());
    }
    if let Some(Value::String(description)) = schema.get_mut("description") {
        *description = description.replace('\n', " ");
    }
}

/// A field of a JSON request body.
#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) name: String,
    /// True if it can hold any JSON, as a user's value does.
    pub(crate) is_any: bool,
    /// Its own fields if it is an object, or those of its items if it is a list.
    pub(crate) fields: Vec<Self>,
}

/// Returns the fields of a request body.
pub(crate) fn fields(body: Option<SchemaOf>) -> Arc<[Field]> {
    let mut generator = settings().with(|settings| settings.inline_subschemas = true).into_generator();
    body.map(|schema| properties(schema(&mut generator).as_value())).unwrap_or_default().into()
}

fn properties(schema: &Value) -> Vec<Field> {
    let field = |(name, schema): (&String, &Value)| Field {
        name: name.clone(),
        is_any: schema.get("type").is_none(),
        fields: properties(schema.get("items").unwrap_or(schema)),
    };
    schema["properties"].as_object().into_iter().flatten().map(field).collect()
}
