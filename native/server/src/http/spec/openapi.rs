//! `/openapi.json`: the OpenAPI 3.1 description of the HTTP API, generated from the same table as the router.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use axum::body::Body;
use axum::response::Response;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use quorate_api::ErrorResponse;
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::error_codes::Failure;
use super::route::{Access, Kind, Parameter, Route, Tag};
use super::schema;

const BYTES: &str = "application/octet-stream";

/// The headers that the response to any request to the API can have.
const COMMON_HEADERS: &[Parameter] = &[
    Parameter("X-Request-Id", Kind::Text, "the id of the request in the logs of all nodes"),
    Parameter("traceresponse", Kind::Text, "the W3C trace context of the request, if it had a traceparent header"),
    Parameter("X-Quorate-Cluster", Kind::Text, "the cluster's ID; other clusters reject a request with this header"),
    Parameter("X-Quorate-Ignored", Kind::Text, "the unknown parameters, fields and headers that the node ignored"),
];
const ERROR_HEADERS: &[Parameter] = &[
    Parameter("WWW-Authenticate", Kind::Text, "with status 401: the authentication scheme, Bearer"),
    Parameter(
        "X-Quorate-Context",
        Kind::Text,
        "for an eventual key that is absent or has siblings: its causal context",
    ),
];

/// Returns the OpenAPI document, with the unnamed routes if `has_all`. There is only one route table, so each text is
/// generated once.
pub(crate) fn document(routes: &[Route], has_all: bool) -> Response {
    static TEXTS: [OnceLock<String>; 2] = [const { OnceLock::new() }; 2];
    let text = TEXTS[usize::from(has_all)].get_or_init(|| {
        let routes: Vec<_> = routes.iter().copied().filter(|route| has_all || route.about.name.is_some()).collect();
        describe(&routes).to_string()
    });
    let mut response = Response::new(Body::from(text.as_str()));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

fn describe(routes: &[Route]) -> Value {
    let mut paths: Map<String, Value> = Map::new();
    // A field with a default is optional in a request, and always present in a response.
    let mut requests = schema::settings().for_deserialize().into_generator();
    let mut responses = schema::settings().for_serialize().into_generator();
    for route in routes {
        let path = paths.entry(route.path.replace("{*", "{")).or_insert_with(|| json!({}));
        path[route.method] = operation(route, &mut requests, &mut responses);
    }
    responses.subschema_for::<ErrorResponse>();
    let mut schemas = requests.take_definitions(true);
    schemas.extend(responses.take_definitions(true));
    list_codes(&mut schemas["ErrorResponse"]["properties"]["error"]["properties"]["code"]);
    // Clients know the schema as `Error`, but the TypeScript generator drops that name from the results of a batch.
    schemas.insert("Error".into(), schemas["ErrorResponse"].clone());
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Quorate",
            "version": crate::build::RELEASE,
            "description": "A replicated key-value store with Dynamo-style eventual keys and linearizable strong keys. \
                A node started with --tokens-file requires a bearer token: x-role is the role that an operation needs, \
                and x-limited is what it permits a token that is limited to key prefixes. To identify a request in \
                the logs of all nodes, send X-Request-Id or a W3C Trace Context traceparent; the response to the \
                latter includes a traceresponse.",
        },
        "tags": Tag::ALL.map(Tag::text).map(|(name, description)| json!({ "name": name, "description": description })),
        "paths": paths,
        "components": {
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
            "schemas": schemas,
            "responses": {
                "Error": {
                    "description": "The request failed; the error code identifies the cause.",
                    "headers": headers(COMMON_HEADERS.iter().chain(ERROR_HEADERS)),
                    "content": { "application/json": { "schema": { "$ref": "#/components/schemas/Error" } } },
                },
            },
        },
    })
}

fn operation(route: &Route, requests: &mut SchemaGenerator, responses: &mut SchemaGenerator) -> Value {
    let about = &route.about;
    let mut text = json!({
        "summary": about.summary,
        "parameters": parameters(route),
        "responses": {
            about.status.to_string(): success(route, responses),
            "default": { "$ref": "#/components/responses/Error" },
        },
    });
    if let Some((tag, name)) = about.name {
        text["tags"] = json!([tag.text().0]);
        text["operationId"] = json!(name);
    }
    if let Some(schema) = about.body {
        text["requestBody"] = json!({ "content": { "application/json": { "schema": schema(requests) } } });
        if about.has_bytes {
            text["requestBody"]["content"][BYTES] = json!({ "schema": { "type": "string", "format": "binary" } });
            text["requestBody"]["description"] = json!(
                "JSON, or the bytes of the value with any other content type, which the parameter content_type can \
                 also give. For an eventual key, the content types application/vnd.quorate.counter+json, .set+json and .map+json replace the key by that CRDT."
            );
        }
    }
    if let Some(role) = route.access.role() {
        text["security"] = json!([{}, { "token": [] }]);
        text["x-role"] = json!(role.to_string());
        text["x-limited"] = json!(route.limited);
    }
    if route.access == Access::Anyone {
        text["description"] = json!("Needs no token, and stays available while the node shuts down.");
    }
    text
}

/// Describes the response to a successful request.
fn success(route: &Route, generator: &mut SchemaGenerator) -> Value {
    let about = &route.about;
    let common = if route.access.role().is_some() { COMMON_HEADERS } else { &[] };
    let headers = headers(common.iter().chain(about.headers));
    let mut description = "The request succeeded.".to_owned();
    let schema = match (about.content_type, about.response.map(|schema| schema(generator).to_value())) {
        _ if about.status == 101 => return json!({ "description": "The connection is upgraded." }),
        ("application/json", schema) => schema.unwrap_or_else(|| json!({ "type": "object" })),
        (BYTES, _) => json!({ "type": "string", "format": "binary" }),
        (_, None) => json!({ "type": "string" }),
        // OpenAPI 3.1 has no way to describe the items of a stream.
        (_, Some(data)) => {
            let name = data["$ref"].as_str().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
            description = format!("Server-sent events. The data of each is JSON of the schema {name}.");
            json!({ "type": "string" })
        }
    };
    let mut content = json!({ about.content_type: { "schema": schema } });
    if about.has_bytes && about.body.is_none() {
        content[BYTES] = json!({ "schema": { "type": "string", "format": "binary" } });
        description = "JSON, or with raw=true the stored bytes with their own content type.".into();
    }
    json!({ "description": description, "headers": headers, "content": content })
}

fn headers<'a>(headers: impl Iterator<Item = &'a Parameter>) -> Map<String, Value> {
    let header = |kind, meaning| json!({ "schema": parameter_schema(kind), "description": meaning });
    headers.map(|&Parameter(name, kind, meaning)| (name.to_owned(), header(kind, meaning))).collect()
}

fn parameter_schema(kind: Kind) -> Value {
    match kind {
        Kind::Text | Kind::Needed => json!({ "type": "string" }),
        Kind::Whole => json!({ "type": "integer", "format": "int64", "minimum": 0 }),
        Kind::Flag => json!({ "type": "boolean" }),
        // Generators mishandle a parameter that has two types, and in a query a number is a string as well.
        Kind::Quorum => json!({ "type": "string", "pattern": "^([1-9][0-9]*|all)$" }),
    }
}

fn parameters(route: &Route) -> Vec<Value> {
    let in_path = route.path.split_once('{').map(|(_, name)| {
        let name = name.trim_matches(['*', '}']);
        let meaning = match name {
            "key" => "the key: 1 to 1,024 bytes of UTF-8, percent-encoded",
            _ => "the node id of a member",
        };
        json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" }, "description": meaning })
    });
    let named = route.about.parameters.iter().map(|parameter| {
        let Parameter(name, kind, meaning) = parameter;
        let place = if parameter.is_header() { "header" } else { "query" };
        let needed = *kind == Kind::Needed;
        json!({ "name": name, "in": place, "required": needed, "schema": parameter_schema(*kind), "description": meaning })
    });
    in_path.into_iter().chain(named).collect()
}

/// Adds the error codes and their meanings to the schema of the code.
fn list_codes(schema: &mut Value) {
    let meaning = |failure: &Failure| json!({ "code": failure.code(), "status": failure.status().as_u16(), "description": failure.about() });
    schema["enum"] = json!(Failure::ALL.iter().map(|failure| failure.code()).collect::<BTreeSet<_>>());
    schema["x-meanings"] = Failure::ALL.iter().map(meaning).collect();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::routes::ROUTES;

    #[test]
    fn every_operation_is_described_once_with_a_unique_id() {
        let document = describe(ROUTES);
        let mut names = BTreeSet::new();
        for route in ROUTES {
            let text = &document["paths"][route.path.replace("{*", "{")][route.method];
            assert!(text["summary"].as_str().is_some_and(|summary| summary.ends_with('.')), "{}", route.path);
            match text["operationId"].as_str() {
                Some(name) => assert!(names.insert(name.to_owned()) && text["tags"][0].is_string(), "{name}"),
                None => assert!(!route.path.starts_with("/api/"), "{} has no name", route.path),
            }
        }
        let described: usize = document["paths"]
            .as_object()
            .expect("paths")
            .values()
            .filter_map(|path| path.as_object())
            .map(Map::len)
            .sum();
        assert_eq!(described, ROUTES.len(), "no two operations share a method and a path");
    }

    /// Returns every object in a document, with its JSON pointer.
    fn objects<'a>(value: &'a Value, pointer: &str) -> Vec<(String, &'a Value)> {
        let children: Vec<(String, &Value)> = match value {
            Value::Object(fields) => fields.iter().map(|(name, field)| (name.clone(), field)).collect(),
            Value::Array(items) => items.iter().enumerate().map(|(index, item)| (index.to_string(), item)).collect(),
            _ => return Vec::new(),
        };
        let below = children.into_iter().flat_map(|(name, child)| objects(child, &format!("{pointer}/{name}")));
        below.chain([(pointer.to_owned(), value)]).collect()
    }

    #[test]
    fn integers_are_int64_and_fields_and_headers_are_described() {
        let document = describe(ROUTES);
        let mut faults = Vec::new();
        for (pointer, object) in objects(&document, "") {
            let is_integer = object["type"] == "integer" || object["type"][0] == "integer";
            let is_named = matches!(pointer.rsplit('/').nth(1), Some("properties" | "headers" | "parameters"));
            let is_dangling = object["$ref"].as_str().is_some_and(|path| document.pointer(&path[1..]).is_none());
            if is_integer && object["format"] != "int64"
                || is_named && !object["description"].is_string()
                || is_dangling
            {
                faults.push(pointer);
            }
        }
        assert_eq!(faults, [""; 0]);
    }
}
