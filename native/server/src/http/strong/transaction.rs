//! The transaction route, and the parsing of its conditions and steps.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use hyper::http::Extensions;
use quorate_api::{
    TRANSACTION_STEPS_MAX, TransactionCondition, TransactionRequest, TransactionResponse, TransactionStep, TtlUnit,
};
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::id::Key;
use quorate_core::limits;
use quorate_core::transaction::{Compare, Condition, Op, Revision, StrongKey, Transaction};

use super::conditions::has_revision;
use super::render::step_result;
use super::{strong, ttl_ms};
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::eventual::single_key;
use crate::http::middleware::access::check_key;
use crate::http::middleware::unknown_fields::parse_body;
use crate::http::spec::route::Access;

/// The maximum body size. Base64 and escapes make a value longer in JSON.
const BODY_BYTES_MAX: usize = 2 * limits::TRANSACTION_BYTES_MAX;

const _: () = assert!(TRANSACTION_STEPS_MAX == limits::TRANSACTION_KEYS_MAX);

impl<'a> Form<'a> for TransactionRequest<'a> {
    const FORMAT: &'static str = r#"{"if": [{"key": KEY, "revision": NUMBER}], "then": [{"put": KEY, "value": ANY JSON}], "else": [{"get": KEY}]}"#;
}

fn condition(
    given: &TransactionCondition<'_>,
    check: &impl Fn(&str) -> Result<StrongKey, ApiError>,
) -> Result<Condition, ApiError> {
    let value = single_key::value_in_fields(given.value, given.value_base64.as_deref(), given.content_type.as_deref())?;
    let has_bound = given.at_least.is_some() || given.at_most.is_some();
    let test = match (given.revision, given.exists, value, has_bound) {
        (Some(revision), None, None, false) => has_revision(Revision(revision)),
        (None, Some(exists), None, false) => Compare::Exists(exists),
        (None, None, Some(value), false) => Compare::Value(value),
        (None, None, None, true) => {
            Compare::Between { min: given.at_least.unwrap_or(i64::MIN), max: given.at_most.unwrap_or(i64::MAX) }
        }
        _ => {
            return Err(ApiError::invalid(
                "a condition needs a \"key\" and one of \"revision\", \"value\" and \"exists\", or else \"at_least\", \
                 \"at_most\" or both",
            ));
        }
    };
    Ok(Condition { key: check(&given.key)?, test })
}

fn step(
    given: &TransactionStep<'_>,
    unit: TtlUnit,
    check: &impl Fn(&str) -> Result<StrongKey, ApiError>,
) -> Result<Op, ApiError> {
    let value = single_key::value_in_fields(given.value, given.value_base64.as_deref(), given.content_type.as_deref())?;
    let ttl_ms = match (unit, given.ttl_s.flatten()) {
        // The range is that of the strong Redis port.
        (TtlUnit::Milliseconds, Some(ttl_ms)) if ttl_ms.cast_signed() > 0 => Some(ttl_ms),
        (_, ttl_s) => ttl_ms(ttl_s)?,
    };
    let verbs = (&given.get, &given.put, &given.delete, &given.add, &given.renew);
    match (verbs, value, given.amount, ttl_ms) {
        ((Some(key), None, None, None, None), None, None, None) => Ok(Op::Get(check(key)?)),
        ((None, Some(key), None, None, None), Some(value), None, ttl_ms) => {
            Ok(Op::Put { key: check(key)?, value: single_key::validate_value(value)?, ttl_ms })
        }
        ((None, None, Some(key), None, None), None, None, None) => Ok(Op::Delete(check(key)?)),
        ((None, None, None, Some(key), None), None, amount, None) => {
            Ok(Op::Add { key: check(key)?, amount: amount.unwrap_or(1) })
        }
        ((None, None, None, None, Some(_)), None, None, _) if given.ttl_s.is_none() => Err(ApiError::invalid(
            "\"renew\" needs \"ttl_s\": the new TTL in seconds, or null to remove the TTL; nothing was changed",
        )),
        ((None, None, None, None, Some(key)), None, None, ttl_ms) => Ok(Op::Renew { key: check(key)?, ttl_ms }),
        _ => Err(ApiError::invalid(
            "a step must be {\"get\": KEY}, {\"put\": KEY, \"value\": ANY JSON, \"ttl_s\": SECONDS}, \
             {\"delete\": KEY}, {\"add\": KEY, \"amount\": NUMBER} or {\"renew\": KEY, \"ttl_s\": SECONDS}",
        )),
    }
}

/// Parses a transaction. `check` validates and authorises each key.
fn read(
    request: &Extensions,
    body: &[u8],
    unit: TtlUnit,
    check: &impl Fn(&str) -> Result<StrongKey, ApiError>,
) -> Result<Transaction, ApiError> {
    let TransactionRequest { conditions, then, otherwise } = parse_body(request, body)?;
    let steps =
        |steps: Vec<TransactionStep<'_>>| steps.iter().map(|given| step(given, unit, check)).collect::<Result<_, _>>();
    let conditions = conditions.iter().map(|given| condition(given, check)).collect::<Result<_, _>>()?;
    let transaction = Transaction { conditions, then: steps(then)?, otherwise: steps(otherwise)? };
    if transaction.keys() == 0 {
        return Err(ApiError::invalid("the transaction is empty: it needs at least one step in \"then\""));
    }
    Ok(transaction)
}

/// Parses a transaction, for the fuzzer.
#[cfg(any(test, fuzzing))]
pub(crate) fn read_body(bytes: &[u8]) {
    let _ = read(&Extensions::new(), bytes, TtlUnit::Seconds, &|text| strong(&Key::new(text)?));
}

/// Executes a transaction.
pub(crate) async fn transact(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let query = Query::of(&head.uri)?;
    let body = app.read_whole_body(&head, body, BODY_BYTES_MAX).await?;
    let check = |text: &str| {
        let key = Key::new(text)?;
        check_key(&head.extensions, &key)?;
        strong(&key)
    };
    let transaction = read(&head.extensions, &body, query.ttl_unit()?, &check)?;
    if !transaction.is_read() {
        app.may(Access::Write, &head.headers).await?;
    }
    if transaction.conditions.iter().any(|condition| matches!(condition.test, Compare::Between { .. })) {
        app.require(ClusterVersion::NUMERIC_CONDITIONS)?;
    }
    let keys = |steps: &[Op]| steps.iter().map(|step| step.key().clone()).collect::<Vec<_>>();
    let then = keys(&transaction.then);
    let otherwise = keys(&transaction.otherwise);
    let (outcome, clock_ms) = app.transact(transaction, &head, &query).await?;
    let keys = if outcome.succeeded { &then } else { &otherwise };
    let results = outcome.results.iter().zip(keys).map(|(done, key)| step_result(done, key, clock_ms)).collect();
    Ok(response::json(&TransactionResponse { succeeded: outcome.succeeded, revision: outcome.revision.0, results }))
}

#[cfg(test)]
mod tests {
    use quorate_core::value::Value;

    use super::*;

    fn parsed(body: &str) -> Result<Transaction, String> {
        let check = |text: &str| strong(&Key::new(text)?);
        read(&Extensions::new(), body.as_bytes(), TtlUnit::Seconds, &check).map_err(|error| error.to_string())
    }

    #[test]
    fn a_transaction_has_conditions_and_steps() {
        let key = |name: &'static str| StrongKey::new(name).expect("good");
        let transaction = parsed(
            r#"{"if": [{"key": "a", "revision": 3}, {"key": "b", "exists": false}, {"key": "c", "value": 1.50}],
                "then": [{"put": "a", "value": null, "ttl_s": 2}, {"add": "n", "amount": -2}, {"renew": "a", "ttl_s": null}],
                "else": [{"get": "a"}, {"delete": "b"}, {"put": "d", "value_base64": "AAE=", "content_type": "x/y"}]}"#,
        );
        let bytes = single_key::raw_value("x/y", vec![0, 1].into()).expect("good");
        let expected = Transaction {
            conditions: vec![
                Condition { key: key("a"), test: Compare::Revision(Revision(3)) },
                Condition { key: key("b"), test: Compare::Exists(false) },
                Condition { key: key("c"), test: Compare::Value(Value::json("1.50")) },
            ],
            then: vec![
                Op::Put { key: key("a"), value: Value::json("null"), ttl_ms: Some(2_000) },
                Op::Add { key: key("n"), amount: -2 },
                Op::Renew { key: key("a"), ttl_ms: None },
            ],
            otherwise: vec![
                Op::Get(key("a")),
                Op::Delete(key("b")),
                Op::Put { key: key("d"), value: bytes, ttl_ms: None },
            ],
        };
        assert_eq!(transaction, Ok(expected));
    }

    #[test]
    fn parsing_stops_at_the_limit_of_steps() {
        let body = |steps| format!(r#"{{"then": [{}]}}"#, vec![r#"{"get": "a"}"#; steps].join(","));
        assert!(parsed(&body(128)).is_ok());
        assert!(parsed(&body(129)).expect_err("too many").contains("at most 128"));
    }

    #[test]
    fn errors_describe_the_expected_format() {
        for (body, part) in [
            ("{}", "is empty"),
            ("[", "the body must be JSON like"),
            (r#"{"if": [{"key": "a"}], "then": [{"get": "a"}]}"#, "one of \"revision\", \"value\" and \"exists\""),
            (r#"{"if": [{"key": "a", "exists": true, "at_least": 1}]}"#, "or else \"at_least\""),
            (r#"{"if": [{"key": "a", "at_most": 0.5}]}"#, "whole number"),
            (r#"{"then": [{"get": "a", "put": "b"}]}"#, "a step must be"),
            (r#"{"then": [{"put": "a"}]}"#, "a step must be"),
            (r#"{"then": [{"put": "a", "value": 1, "ttl_s": 0}]}"#, "ttl_s must be"),
            (r#"{"then": [{"put": "a", "value": 1, "value_base64": ""}]}"#, "either \"value\""),
            (r#"{"then": [{"add": "a", "amount": 1.5}]}"#, "invalid type"),
            (r#"{"then": [{"get": "a"}], "else": [{"renew": "a"}]}"#, "needs \"ttl_s\""),
            (r#"{"then": [{"get": ""}]}"#, "1 to 1024"),
        ] {
            let refusal = parsed(body).expect_err("refused");
            assert!(refusal.contains(part), "{body}: {refusal}");
        }
    }
}
