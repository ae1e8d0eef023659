//! Transactions on strong keys, and their outcomes.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::value::RawValue;

use super::Written;
use super::entry::Entry;
use crate::api::{
    StrongEntry, TransactionCondition, TransactionRequest, TransactionResponse, TransactionResult, TransactionStep,
};
use crate::error::Error;
use crate::response::parse;
use crate::value::Value;

/// An atomic if-then-else over strong keys: conditions, and the steps to execute depending on them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    /// The conditions, which must all hold for `then` to run.
    pub conditions: Vec<Condition>,
    /// The steps if all conditions hold.
    pub then: Vec<Step>,
    /// The steps if any condition fails.
    pub otherwise: Vec<Step>,
}

/// A condition on a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// It exists.
    Exists(String),
    /// It does not exist.
    Absent(String),
    /// It was last modified at this revision.
    Revision(String, u64),
    /// It has this value, byte for byte.
    Value(String, Value),
    /// It holds this integer or a larger one. An absent key counts as 0, and any other value fails the transaction.
    AtLeast(String, i64),
    /// It holds this integer or a smaller one, by the same rules.
    AtMost(String, i64),
}

/// A step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Reads a key, including the effects of earlier steps.
    Get(String),
    /// Writes a key.
    Put {
        /// The key.
        key: String,
        /// Its value.
        value: Value,
        /// The TTL, in whole seconds; `None` for no expiry.
        ttl: Option<Duration>,
    },
    /// Deletes a key.
    Delete(String),
    /// Adds to an integer. An absent key counts as 0.
    Add {
        /// The key.
        key: String,
        /// The number to add.
        amount: i64,
    },
    /// Resets a key's TTL without changing its revision.
    Renew {
        /// The key.
        key: String,
        /// The new TTL, in whole seconds; `None` for no expiry.
        ttl: Option<Duration>,
    },
}

/// The outcome of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// True if all conditions held.
    pub succeeded: bool,
    /// The revision after the transaction: its own, if it changed something.
    pub revision: u64,
    /// The result of each step that was executed.
    pub results: Vec<StepResult>,
}

/// The result of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepResult {
    /// The key that was read; `None` if it does not exist.
    Found(Option<Entry>),
    /// The key was written. Holds the revision at which it was created.
    Put(u64),
    /// True if the key existed.
    Deleted(bool),
    /// The new number.
    Sum(i64),
    /// True if the key exists.
    Renewed(bool),
}

impl Outcome {
    /// Returns the revisions of the write, if the first executed step was one.
    pub(super) fn written(&self) -> Option<Written> {
        match self.results.first() {
            Some(StepResult::Put(created_revision)) => {
                Some(Written { revision: self.revision, created_revision: *created_revision })
            }
            _ => None,
        }
    }
}

/// Returns the fields `value`, `value_base64` and `content_type`. JSON is passed through verbatim.
fn value_fields(value: &Value) -> (Option<&RawValue>, Option<String>, Option<String>) {
    match value.is_json().then(|| serde_json::from_slice::<&RawValue>(&value.bytes)) {
        // `value` cannot preserve surrounding whitespace.
        Some(Ok(json)) if json.get().len() == value.bytes.len() => (Some(json), None, None),
        _ => (None, Some(STANDARD.encode(&value.bytes)), Some(value.content_type.clone())),
    }
}

/// Rounds a TTL up to whole seconds.
fn ttl_s(ttl: Option<Duration>) -> Option<u64> {
    ttl.map(|ttl| ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0))
}

impl Condition {
    fn request(&self) -> TransactionCondition<'_> {
        let on = |key: &String| TransactionCondition { key: key.clone(), ..TransactionCondition::default() };
        match self {
            Self::Exists(key) => TransactionCondition { exists: Some(true), ..on(key) },
            Self::Absent(key) => TransactionCondition { exists: Some(false), ..on(key) },
            Self::Revision(key, revision) => TransactionCondition { revision: Some(*revision), ..on(key) },
            Self::AtLeast(key, min) => TransactionCondition { at_least: Some(*min), ..on(key) },
            Self::AtMost(key, max) => TransactionCondition { at_most: Some(*max), ..on(key) },
            Self::Value(key, value) => {
                let (value, value_base64, content_type) = value_fields(value);
                TransactionCondition { value, value_base64, content_type, ..on(key) }
            }
        }
    }
}

impl Step {
    fn request(&self) -> TransactionStep<'_> {
        let empty = TransactionStep::default();
        match self {
            Self::Get(key) => TransactionStep { get: Some(key.clone()), ..empty },
            Self::Put { key, value, ttl } => {
                let (value, value_base64, content_type) = value_fields(value);
                TransactionStep {
                    put: Some(key.clone()),
                    value,
                    value_base64,
                    content_type,
                    ttl_s: ttl_s(*ttl).map(Some),
                    ..empty
                }
            }
            Self::Delete(key) => TransactionStep { delete: Some(key.clone()), ..empty },
            Self::Add { key, amount } => TransactionStep { add: Some(key.clone()), amount: Some(*amount), ..empty },
            Self::Renew { key, ttl } => TransactionStep { renew: Some(key.clone()), ttl_s: Some(ttl_s(*ttl)), ..empty },
        }
    }

    fn result(&self, json: &RawValue) -> Result<StepResult, Error> {
        let json = json.get().as_bytes();
        let fields = || parse::<TransactionResult<'_>>(json);
        let result = match self {
            Self::Get(_) => {
                Some(StepResult::Found(parse::<Option<StrongEntry<'_>>>(json)?.map(Entry::of).transpose()?))
            }
            Self::Put { .. } => fields()?.created_revision.map(StepResult::Put),
            Self::Delete(_) => fields()?.deleted.map(StepResult::Deleted),
            Self::Add { .. } => fields()?.sum.map(StepResult::Sum),
            Self::Renew { .. } => fields()?.renewed.map(StepResult::Renewed),
        };
        result.ok_or_else(|| Error::not_understood("unexpected result for a transaction step"))
    }
}

impl Transaction {
    /// Encodes the transaction as JSON.
    pub(super) fn body(&self) -> String {
        let request = TransactionRequest {
            conditions: self.conditions.iter().map(Condition::request).collect(),
            then: self.then.iter().map(Step::request).collect(),
            otherwise: self.otherwise.iter().map(Step::request).collect(),
        };
        serde_json::to_string(&request).expect("plain data")
    }

    /// Parses the response to this transaction.
    pub(super) fn outcome(&self, json: &[u8]) -> Result<Outcome, Error> {
        let TransactionResponse::<&RawValue> { succeeded, revision, results } = parse(json)?;
        let steps = if succeeded { &self.then } else { &self.otherwise };
        let results = steps.iter().zip(&results).map(|(step, json)| step.result(json)).collect::<Result<_, _>>()?;
        Ok(Outcome { succeeded, revision, results })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_is_encoded_and_its_outcome_parsed() {
        let transaction = Transaction {
            conditions: vec![Condition::Absent("a".into()), Condition::Value("b\"".into(), Value::of_json("1.50"))],
            then: vec![
                Step::Put { key: "a".into(), value: vec![1, 2].into(), ttl: Some(Duration::from_millis(1_500)) },
                Step::Add { key: "n".into(), amount: -1 },
            ],
            otherwise: vec![Step::Get("a".into()), Step::Renew { key: "a".into(), ttl: None }],
        };
        assert_eq!(
            transaction.body(),
            r#"{"if":[{"key":"a","exists":false},{"key":"b\"","value":1.50}],"#.to_owned()
                + r#""then":[{"put":"a","value_base64":"AQI=","content_type":"application/octet-stream","ttl_s":2},"#
                + r#"{"add":"n","amount":-1}],"else":[{"get":"a"},{"renew":"a","ttl_s":null}]}"#
        );
        let outcome = |json: &str| transaction.outcome(json.as_bytes()).expect("a response").results;
        assert_eq!(
            outcome(r#"{"succeeded":true,"revision":5,"results":[{"created_revision":5},{"sum":-1}]}"#),
            [StepResult::Put(5), StepResult::Sum(-1)]
        );
        assert_eq!(
            outcome(r#"{"succeeded":false,"revision":5,"results":[null,{"renewed":false}]}"#),
            [StepResult::Found(None), StepResult::Renewed(false)]
        );
    }
}
