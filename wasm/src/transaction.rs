//! Builds transactions from JavaScript values, which have the form of the HTTP API's request body.

use quorate_core::transaction::{Compare, Condition, Op, Revision, StrongKey, StrongQuery, Transaction};
use quorate_core::value::Value;
use serde::Deserialize;
use serde_wasm_bindgen::preserve;
use wasm_bindgen::prelude::*;

use crate::convert::{invalid, json_text, read};
use crate::options::{self, Options, SAFE_INTEGER_MAX};

/// The lists stay JavaScript values, so that [`read`] checks the field names of each element.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct TransactionBody {
    #[serde(rename = "if", with = "preserve")]
    conditions: JsValue,
    #[serde(with = "preserve")]
    then: JsValue,
    #[serde(rename = "else", with = "preserve")]
    otherwise: JsValue,
}

impl Options for TransactionBody {
    const WHAT: &'static str = "the fields of a transaction";
    const NAMES: &'static [&'static str] = &["if", "then", "else"];
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ConditionBody {
    key: Option<String>,
    revision: Option<f64>,
    exists: Option<bool>,
    at_least: Option<f64>,
    at_most: Option<f64>,
    #[serde(with = "preserve")]
    value: JsValue,
}

impl Options for ConditionBody {
    const WHAT: &'static str = "the fields of a condition";
    const NAMES: &'static [&'static str] = &["key", "revision", "exists", "value", "at_least", "at_most"];
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct StepBody {
    get: Option<String>,
    put: Option<String>,
    delete: Option<String>,
    add: Option<String>,
    renew: Option<String>,
    #[serde(with = "preserve")]
    value: JsValue,
    amount: Option<f64>,
    /// Undefined and null differ for `renew`.
    #[serde(with = "preserve")]
    ttl_s: JsValue,
}

impl Options for StepBody {
    const WHAT: &'static str = "the fields of a step";
    const NAMES: &'static [&'static str] = &["get", "put", "delete", "add", "renew", "value", "amount", "ttl_s"];
}

/// Parses `{ if, then, else }`.
pub(crate) fn parse(body: JsValue) -> Result<StrongQuery, JsError> {
    let TransactionBody { conditions, then, otherwise } = read(body)?;
    let transaction = Transaction {
        conditions: each("if", &conditions, condition)?,
        then: each("then", &then, step)?,
        otherwise: each("else", &otherwise, step)?,
    };
    if transaction.keys() == 0 {
        return Err(invalid("the transaction is empty: it needs at least one step in \"then\""));
    }
    Ok(StrongQuery::Transact { name: None, transaction })
}

/// Builds a transaction of one step. If the key is not at `if_revision`, it reads the key instead.
pub(crate) fn of_one(step: Op, if_revision: Option<f64>) -> Result<StrongQuery, JsError> {
    let key = step.key().clone();
    let mut transaction = Transaction::of(vec![step]);
    if let Some(revision) = if_revision {
        transaction.conditions.push(Condition { key: key.clone(), test: has_revision("if_revision", revision)? });
        transaction.otherwise.push(Op::Get(key));
    }
    Ok(StrongQuery::Transact { name: None, transaction })
}

pub(crate) fn put(key: &str, value: &JsValue, ttl_s: Option<f64>) -> Result<Op, JsError> {
    Ok(Op::Put { key: strong_key(key)?, value: json(value)?, ttl_ms: ttl_ms(ttl_s)? })
}

pub(crate) fn strong_key(key: &str) -> Result<StrongKey, JsError> {
    StrongKey::new(key.to_owned()).map_err(invalid)
}

/// Parses the elements of an optional array.
fn each<B: Options, T>(name: &str, list: &JsValue, parse: fn(B) -> Result<T, JsError>) -> Result<Vec<T>, JsError> {
    match list.dyn_ref::<js_sys::Array>() {
        Some(list) => list.iter().map(|element| parse(read(element)?)).collect(),
        None if list.is_undefined() => Ok(Vec::new()),
        None => Err(invalid(format!("{name:?} of a transaction must be an array, even for one element"))),
    }
}

fn condition(
    ConditionBody { key, revision, exists, at_least, at_most, value }: ConditionBody,
) -> Result<Condition, JsError> {
    let bound = |name, given: Option<f64>, default| match given {
        Some(given) => options::whole(name, given, -SAFE_INTEGER_MAX..=SAFE_INTEGER_MAX).map_err(invalid),
        None => Ok(default),
    };
    let (key, test) = match (key, revision, exists, !value.is_undefined(), at_least.or(at_most).is_some()) {
        (Some(key), Some(revision), None, false, false) => (key, has_revision("revision", revision)?),
        (Some(key), None, Some(exists), false, false) => (key, Compare::Exists(exists)),
        (Some(key), None, None, true, false) => (key, Compare::Value(json(&value)?)),
        (Some(key), None, None, false, true) => {
            let min = bound("at_least", at_least, i64::MIN)?;
            let max = bound("at_most", at_most, i64::MAX)?;
            (key, Compare::Between { min, max })
        }
        _ => {
            return Err(invalid(
                "a condition needs a key and exactly one of revision, value and exists, or else at_least, at_most or both",
            ));
        }
    };
    Ok(Condition { key: strong_key(&key)?, test })
}

fn step(body: StepBody) -> Result<Op, JsError> {
    let verbs = (body.get, body.put, body.delete, body.add, body.renew);
    let has_ttl = !body.ttl_s.is_undefined();
    let ttl_s: Option<f64> =
        serde_wasm_bindgen::from_value(body.ttl_s).map_err(|_| invalid("ttl_s must be a number or null"))?;
    match (verbs, !body.value.is_undefined(), body.amount, ttl_s) {
        ((Some(key), None, None, None, None), false, None, None) => Ok(Op::Get(strong_key(&key)?)),
        ((None, Some(key), None, None, None), true, None, ttl_s) => put(&key, &body.value, ttl_s),
        ((None, None, Some(key), None, None), false, None, None) => Ok(Op::Delete(strong_key(&key)?)),
        ((None, None, None, Some(key), None), false, amount, None) => {
            let amount = options::whole("amount", amount.unwrap_or(1.0), -SAFE_INTEGER_MAX..=SAFE_INTEGER_MAX);
            Ok(Op::Add { key: strong_key(&key)?, amount: amount.map_err(invalid)? })
        }
        ((None, None, None, None, Some(key)), false, None, ttl_s) if has_ttl => {
            Ok(Op::Renew { key: strong_key(&key)?, ttl_ms: ttl_ms(ttl_s)? })
        }
        _ => Err(invalid(
            "a step must be { get: KEY }, { put: KEY, value, ttl_s? }, { delete: KEY }, { add: KEY, amount? } or \
             { renew: KEY, ttl_s }",
        )),
    }
}

/// Returns the test for a revision; 0 means that the key does not exist.
fn has_revision(name: &str, given: f64) -> Result<Compare, JsError> {
    Ok(match options::revision(name, given).map_err(invalid)? {
        Revision(0) => Compare::Exists(false),
        revision => Compare::Revision(revision),
    })
}

fn ttl_ms(ttl_s: Option<f64>) -> Result<Option<u64>, JsError> {
    Ok(options::ttl(ttl_s, true).map_err(invalid)?.map(|ttl_s| ttl_s * 1_000))
}

fn json(value: &JsValue) -> Result<Value, JsError> {
    json_text(value).map(Value::json)
}
