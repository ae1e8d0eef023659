//! The responses to listings and to requests for strong keys, with the fields and error codes of the HTTP API.

use std::time::Duration;

use quorate_core::causality::{CrdtType, SiblingSet};
use quorate_core::id::Key;
use quorate_core::transaction::{
    Changed, KeyPage, Op, OpResult, Outcome, ResponsePayload, Revision, Stored, StrongKey, StrongQuery, StrongResponse,
    Transaction,
};
use quorate_core::value::Value;
use quorate_core::view::value_text;
use quorate_sim::{Action, Response, StrongOperation};
use serde::{Deserialize, Serialize};
use wasm_bindgen::prelude::*;

use crate::Cluster;
use crate::convert::{array, invalid, object, plain};

/// The simulated time that one call of [`Cluster::wait`] may take. A running node responds or fails much sooner.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The handle of a request. It is plain data, so it is also valid in a fork and in an imported run.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Pending {
    pub(crate) id: u32,
    pub(crate) method: Method,
}

/// The method that sent a request, which determines the form of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Method {
    List,
    StrongGet,
    StrongPut,
    StrongDelete,
    StrongTransaction,
    StrongList,
    StrongWatch,
}

// Both methods are generic in TypeScript, so `types` declares them.
#[wasm_bindgen]
impl Cluster {
    /// Returns the response to a request, or null while it is in flight.
    ///
    /// # Errors
    /// `request` is not a request of this cluster, or a number is too large for JavaScript.
    #[wasm_bindgen(skip_typescript)]
    pub fn response(&self, request: JsValue) -> Result<JsValue, JsError> {
        let (Pending { id, method }, action) = self.request(request)?;
        match (self.world.response(id), action) {
            (None, _) => Ok(JsValue::NULL),
            (Some(Response::Unreachable), _) => {
                Ok(failure("unreachable", "the node went down before it responded: a write may still take effect", []))
            }
            (Some(Response::Listing(Err(error))), _) => Ok(failure(error.code(), &error.to_string(), [])),
            (Some(Response::Strong(Err(error))), _) => Ok(failure(error.code(), &error.to_string(), [])),
            (Some(Response::Listing(Ok(keys))), Action::ListPrefix { values, .. }) => listing(keys, *values),
            (
                Some(Response::Strong(Ok(response))),
                Action::Strong { operation: StrongOperation::Query { query, .. }, .. },
            ) => strong(method, query, response),
            _ => Err(unknown_request()),
        }
    }

    /// Advances simulated time until the response to a request has arrived, and returns it.
    ///
    /// # Errors
    /// As for [`Cluster::response`], or there is no response within a simulated minute.
    #[wasm_bindgen(skip_typescript)]
    pub fn wait(&mut self, request: JsValue) -> Result<JsValue, JsError> {
        let (Pending { id, .. }, _) = self.request(request.clone())?;
        let until = self.world.now() + WAIT_MAX;
        while self.world.response(id).is_none() && self.world.now() < until {
            self.world.run_until(self.world.next_at().map_or(until, |at| at.min(until)));
        }
        self.collect_events();
        let late = || invalid(format!("no response in {WAIT_MAX:?}: if the node is paused, resume it and wait again"));
        self.world.response(id).ok_or_else(late)?;
        self.response(request)
    }
}

impl Cluster {
    pub(crate) fn next_request_id(&self) -> u32 {
        let ids = self.schedule.steps.iter().filter_map(|step| id_of(&step.action));
        ids.max().map_or(1, |id| id.saturating_add(1))
    }

    /// Parses a handle, and finds the action that sent its request.
    fn request(&self, handle: JsValue) -> Result<(Pending, &Action), JsError> {
        let pending: Pending = serde_wasm_bindgen::from_value(handle).map_err(|_| unknown_request())?;
        let step = self.schedule.steps.iter().rfind(|step| id_of(&step.action) == Some(pending.id));
        Ok((pending, &step.ok_or_else(unknown_request)?.action))
    }
}

const fn id_of(action: &Action) -> Option<u32> {
    match action {
        Action::ListPrefix { id, .. } | Action::Strong { operation: StrongOperation::Query { id, .. }, .. } => {
            Some(*id)
        }
        _ => None,
    }
}

fn unknown_request() -> JsError {
    invalid(
        "not a request of this cluster: pass what list or a strong… method returned. The outcome of put, get and \
         delete is in view().operations",
    )
}

fn failure<const N: usize>(code: &str, message: &str, details: [(&str, JsValue); N]) -> JsValue {
    let fields = [("code", code.into()), ("message", message.into())];
    object([("failed", object(fields.into_iter().chain(details)))])
}

fn listing(keys: &[(Key, SiblingSet)], with_values: bool) -> Result<JsValue, JsError> {
    let entry = |(key, set): &(Key, SiblingSet)| {
        if !with_values {
            return plain(key);
        }
        let values = set.values().into_iter().filter_map(|(_, version)| version.value.value());
        let values: Vec<_> = values.collect();
        let kind = values.first().and_then(|value| CrdtType::of(&value.content_type));
        let fields = [("key", plain(key)?), ("values", array(values.into_iter().map(|value| Ok(parsed(value))))?)];
        Ok(object(fields.into_iter().chain(kind.map(|kind| ("type", kind.name().into())))))
    };
    Ok(object([("keys", array(keys.iter().map(entry))?)]))
}

fn strong(method: Method, query: &StrongQuery, response: &StrongResponse) -> Result<JsValue, JsError> {
    let (revision, clock_ms) = (("revision", plain(&response.revision)?), response.clock_ms);
    match (query, &response.found) {
        (StrongQuery::Get { key, .. }, ResponsePayload::Key(Some(stored))) => entry(key, stored, clock_ms),
        (StrongQuery::Get { key, .. }, ResponsePayload::Key(None)) => {
            Ok(failure("not_found", &format!("strong key {:?} not found", key.text()), [revision]))
        }
        (StrongQuery::Transact { transaction, .. }, ResponsePayload::Outcome(outcome))
            if method == Method::StrongTransaction =>
        {
            transaction_outcome(transaction, outcome, clock_ms)
        }
        (StrongQuery::Transact { transaction, .. }, ResponsePayload::Outcome(outcome)) => {
            write_outcome(transaction, outcome, clock_ms)
        }
        (_, ResponsePayload::Keys(KeyPage { keys, next })) => {
            let keys = array(keys.iter().map(|(key, stored)| entry(key, stored, clock_ms)))?;
            let next = plain(&next.as_deref().map(String::from_utf8_lossy))?;
            Ok(object([revision, ("keys", keys), ("next", next)]))
        }
        (_, ResponsePayload::Events { changes, expired }) => {
            Ok(object([revision, ("events", array(changes.iter().map(|changed| event(changed, expired, clock_ms)))?)]))
        }
        _ => Err(unknown_request()),
    }
}

fn transaction_outcome(transaction: &Transaction, outcome: &Outcome, clock_ms: u64) -> Result<JsValue, JsError> {
    let result = |(step, done): (&Op, &OpResult)| match done {
        OpResult::Found(stored) => found(step.key(), stored.as_ref(), clock_ms),
        OpResult::Put(created) => Ok(object([("created_revision", plain(created)?)])),
        OpResult::Deleted(deleted) => Ok(object([("deleted", plain(deleted)?)])),
        OpResult::Sum(sum) => Ok(object([("sum", plain(sum)?)])),
        OpResult::Renewed(renewed) => Ok(object([("renewed", plain(renewed)?)])),
        OpResult::Reply(_) => Err(unknown_request()),
    };
    let steps = if outcome.succeeded { &transaction.then } else { &transaction.otherwise };
    let results = array(steps.iter().zip(&outcome.results).map(result))?;
    Ok(object([("succeeded", outcome.succeeded.into()), ("revision", plain(&outcome.revision)?), ("results", results)]))
}

/// Formats the outcome of a put or a delete, which read the key if their condition fails.
fn write_outcome(transaction: &Transaction, outcome: &Outcome, clock_ms: u64) -> Result<JsValue, JsError> {
    let key = transaction.then.first().ok_or_else(unknown_request)?.key();
    let revision = ("revision", plain(&outcome.revision)?);
    match &outcome.results[..] {
        [OpResult::Put(created)] => Ok(object([name(key), revision, ("created_revision", plain(created)?)])),
        [OpResult::Deleted(deleted)] => Ok(object([name(key), revision, ("deleted", plain(deleted)?)])),
        [OpResult::Found(stored)] => {
            let message = format!("if_revision does not match {:?}: \"found\" holds its current state", key.text());
            Ok(failure("precondition_failed", &message, [("found", found(key, stored.as_ref(), clock_ms)?), revision]))
        }
        _ => Err(unknown_request()),
    }
}

/// Formats the changes of one revision.
fn event((revision, keys): &Changed, expired: &[(Revision, StrongKey)], clock_ms: u64) -> Result<JsValue, JsError> {
    let change = |(key, stored): &(StrongKey, Option<Stored>)| match stored {
        Some(stored) => entry(key, stored, clock_ms),
        None => {
            let expiry = expired.contains(&(*revision, key.clone())).then_some(("expired", JsValue::TRUE));
            Ok(object([name(key), ("deleted", JsValue::TRUE)].into_iter().chain(expiry)))
        }
    };
    Ok(object([("revision", plain(revision)?), ("changes", array(keys.iter().map(change))?)]))
}

fn found(key: &StrongKey, stored: Option<&Stored>, clock_ms: u64) -> Result<JsValue, JsError> {
    stored.map_or(Ok(JsValue::NULL), |stored| entry(key, stored, clock_ms))
}

/// Formats a strong key. `clock_ms` is the time on the Raft group's clock, by which keys expire.
fn entry(key: &StrongKey, stored: &Stored, clock_ms: u64) -> Result<JsValue, JsError> {
    let mut fields = vec![
        name(key),
        ("value", parsed(&stored.value)),
        ("revision", plain(&stored.revision)?),
        ("created_revision", plain(&stored.created)?),
    ];
    if let Some(deadline_ms) = stored.deadline_ms {
        fields.push(("ttl_s", plain(&deadline_ms.saturating_sub(clock_ms).div_ceil(1_000))?));
    }
    Ok(object(fields))
}

fn name(key: &StrongKey) -> (&'static str, JsValue) {
    ("key", JsValue::from_str(&key.text()))
}

/// Parses a value as JSON. A run from the playground may also hold bare text.
pub(crate) fn parsed(value: &Value) -> JsValue {
    js_sys::JSON::parse(&String::from_utf8_lossy(&value.bytes)).unwrap_or_else(|_| value_text(value).into())
}
