//! Interpretation of responses: their status, context and values.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, StatusCode};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::api::{BatchResponse, BatchResult, CONTEXT, ErrorBody, ReadResponse, Sibling, StoredValue};
use crate::error::Error;
use crate::transport::Response;
use crate::value::{Context, Found, Value};

/// Parses part of a response.
pub fn parse<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, Error> {
    serde_json::from_slice(json).map_err(|error| Error::not_understood(format!("malformed response: {error}")))
}

/// Returns the response if it reports the state of the key, and turns any other into an error.
pub(crate) fn check_status(response: Response) -> Result<Response, Error> {
    match response.status {
        status if status.is_success() => Ok(response),
        // Not failures: the key has no value, or has siblings.
        StatusCode::NOT_FOUND | StatusCode::CONFLICT if response.headers.get(CONTEXT).is_some() => Ok(response),
        StatusCode::NOT_FOUND if has_revision(&response) => Ok(response),
        _ => Err(Error::of_response(&response)),
    }
}

/// Returns true if a 404 means that a strong key does not exist, unlike one for an unknown path.
fn has_revision(response: &Response) -> bool {
    ErrorBody::parse(&response.body).is_some_and(|error| error.revision.is_some())
}

/// Returns the causal context of a response.
fn context_of(response: &Response) -> Result<Context, Error> {
    let context = response.headers.get(CONTEXT).and_then(|context| context.to_str().ok());
    context
        .map(|context| Context(context.to_owned()))
        .ok_or_else(|| Error::not_understood(format!("response without a context: {}", response.summary())))
}

/// Returns the causal context of the response to a write.
pub(crate) fn written_context(response: &Response) -> Result<Context, Error> {
    context_of(response).map_err(Error::with_unknown_outcome)
}

/// Parses the response to a read.
pub(crate) fn found(response: &Response) -> Result<Found, Error> {
    let context = context_of(response)?;
    let values = match response.status {
        StatusCode::NOT_FOUND => Vec::new(),
        StatusCode::CONFLICT => siblings(&response.body)?,
        _ => {
            let content_type =
                response.headers.get(CONTENT_TYPE).and_then(|name| name.to_str().ok()).unwrap_or_default();
            vec![Value { content_type: content_type.into(), bytes: response.body.clone() }]
        }
    };
    Ok(Found { values, context })
}

/// Decodes a value in a JSON response.
pub fn decode(
    StoredValue { crdt_type, value, value_base64, content_type, .. }: StoredValue<'_>,
) -> Result<Value, Error> {
    if let Some((kind, json)) = crdt_type.zip(value) {
        return Ok(Value::of_crdt(kind, json.get()));
    }
    let Some(text) = value_base64 else { return Ok(Value::of_json(value.map_or("null", RawValue::get).to_owned())) };
    let bytes = STANDARD.decode(text).map_err(|error| Error::not_understood(format!("malformed values: {error}")))?;
    Ok(Value { content_type: content_type.unwrap_or_default(), bytes: bytes.into() })
}

/// Parses the siblings in a conflict response.
fn siblings(body: &[u8]) -> Result<Vec<Value>, Error> {
    let json = ErrorBody::parse(body).and_then(|error| error.siblings);
    let json = json.ok_or_else(|| Error::not_understood("malformed values: a conflict without siblings"))?;
    let siblings: Vec<Sibling<'_>> = parse(json.get().as_bytes())?;
    siblings.into_iter().map(|sibling| decode(sibling.into())).collect()
}

/// Parses the values and the context in a JSON response to a read.
pub(crate) fn document(response: &Response) -> Result<Found, Error> {
    let context = context_of(response)?;
    if response.status == StatusCode::NOT_FOUND {
        return Ok(Found { values: Vec::new(), context });
    }
    let values = parse::<ReadResponse<'_>>(&response.body)?.into_values();
    Ok(Found { values: values.into_iter().map(decode).collect::<Result<_, _>>()?, context })
}

/// Parses the results of a batch that a node has executed.
pub(crate) fn batch_results(response: &Response, operations: usize) -> Result<Vec<BatchResult<'_>>, Error> {
    let malformed = |reason| Error::not_understood(reason).with_unknown_outcome();
    Ok(BatchResponse::parse(&response.body, operations).map_err(malformed)?.results)
}

/// Converts an outcome to the response of a single-key request. `all` is the body of the batch response.
pub(crate) fn reply_of(outcome: &BatchResult<'_>, all: &Bytes) -> Result<Response, Error> {
    let status = StatusCode::from_u16(outcome.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut headers = HeaderMap::new();
    if let Some(context) = outcome.context.and_then(|context| HeaderValue::from_str(context).ok()) {
        headers.insert(CONTEXT, context);
    }
    let response = Response { status, headers, body: all.slice_ref(outcome.body.get().as_bytes()) };
    check_status(response)
}
