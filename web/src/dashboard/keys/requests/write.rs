//! Writes or deletes a key only if it still has the version that was read.
//!
//! A strong key is compared and swapped atomically. An eventual key has no such operation: it is read again just before
//! the write, whose context then keeps any write that still got in between as a sibling. Batches and transactions carry
//! the request, because only they take any key and store JSON byte for byte.

use std::rc::Rc;

use quorate_api::{BATCH, BatchResponse, TransactionResponse, covers_siblings};
use serde::de::IgnoredAny;
use serde_json::json;

use super::change::Edit;
use super::read::{VALUE_TIMEOUT_MS, read};
use crate::dashboard::http::{Error, JSON, Request};
use crate::dashboard::keys::model::clock::now_ms;
use crate::dashboard::keys::model::draft::{Draft, Ttl};
use crate::dashboard::keys::model::name::Name;
use crate::dashboard::keys::model::snapshot::{Precondition, Snapshot};
use crate::dashboard::session::Session;

/// A change of a key.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Change {
    /// Save an edit.
    Save(Draft),
    /// Delete the versions of this read.
    Delete(Rc<Snapshot>),
}

impl Change {
    /// Returns the read that the change applies to.
    pub(crate) const fn base(&self) -> &Rc<Snapshot> {
        match self {
            Self::Save(Draft { base, .. }) | Self::Delete(base) => base,
        }
    }

    /// Returns true if a later read shows the result of this change.
    pub(crate) fn is_reflected_in(&self, current: &Snapshot) -> bool {
        let Self::Save(draft) = self else { return current.versions.is_empty() };
        let [version] = &current.versions[..] else { return false };
        // A kept TTL is the one at the time of the write, which another client may have changed during the edit.
        version.value == draft.value && (draft.ttl == Ttl::Keep || version.ttl_s.is_none() == (draft.ttl == Ttl::Never))
    }
}

/// A change with the identity that its retries share.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Write {
    /// The change.
    pub(crate) change: Change,
    /// The unsaved edit at the time of the request, which an applied change replaces.
    pub(crate) edit: Option<Draft>,
    /// True once an attempt has had an unknown outcome.
    pub(crate) is_retry: bool,
    idempotency_key: String,
}

/// The outcome of a write.
pub(crate) enum Outcome {
    /// It was applied. Holds a read after it.
    Applied(Result<Snapshot, Error>),
    /// The key has another version, so this attempt changed nothing. Holds a read of that version.
    Conflict(Result<Snapshot, Error>),
    /// This attempt changed nothing, for this reason.
    Rejected(String),
    /// It may have been applied, or may still be.
    Unknown(String),
}

impl Outcome {
    /// Describes an outcome other than success, for a user who has left the key. `action` is a noun.
    pub(crate) fn failure(&self, action: &str) -> Option<String> {
        match self {
            Self::Applied(_) => None,
            Self::Conflict(_) => Some(format!("Your {action} failed: the key changed after you read it.")),
            Self::Rejected(reason) => Some(format!("Your {action} failed: {reason}.")),
            Self::Unknown(reason) => Some(format!("Outcome unknown. Your {action} may still take effect: {reason}.")),
        }
    }
}

impl Write {
    /// Gives a change a new idempotency key.
    pub(crate) fn new(change: Change, edit: Option<Draft>) -> Self {
        Self { change, edit, is_retry: false, idempotency_key: idempotency_key() }
    }

    /// Makes one attempt. `is_strict` requires a read quorum of owners for the check.
    pub(crate) async fn execute(&self, session: &Session, name: &Name, is_strict: bool) -> Outcome {
        // A strong key is read again too: a renewal changes its TTL, but not its revision.
        let current = match read(session, name, is_strict).await {
            Ok(current) if current.is_same_version(self.change.base()) => current,
            Ok(current) => return Outcome::Conflict(Ok(current)),
            Err(error) => return Outcome::Rejected(format!("cannot check for a newer version: {error}")),
        };
        let step = match self.step(&name.key, &current) {
            Ok(step) => step,
            Err(reason) => return Outcome::Rejected(reason),
        };
        let result = match &current.precondition {
            Precondition::Context(context) => self.write_eventual(session, step, context).await.map(|()| true),
            Precondition::Revision(revision) => self.compare_and_swap(session, step, &name.key, *revision).await,
        };
        match result {
            Ok(true) => Outcome::Applied(read(session, name, false).await),
            Ok(false) => Outcome::Conflict(read(session, name, false).await),
            Err(error) if error.changed_nothing() => Outcome::Rejected(error.to_string()),
            Err(error) => Outcome::Unknown(error.to_string()),
        }
    }

    /// Returns the change as an operation of a batch, which is also a step of a transaction.
    fn step(&self, key: &str, current: &Snapshot) -> Result<serde_json::Value, String> {
        let Change::Save(draft) = &self.change else { return Ok(json!({ "delete": key })) };
        let value = &draft.value;
        let ttl_s = draft.ttl_s(current, now_ms())?;
        Ok(json!({ "put": key, "value_base64": value.base64(), "content_type": value.content_type, "ttl_s": ttl_s }))
    }

    /// Writes an eventual key. If only its TTL differs, that is sent as a change, which cannot undo a concurrent write.
    async fn write_eventual(&self, session: &Session, mut step: serde_json::Value, context: &str) -> Result<(), Error> {
        if let (Change::Save(draft), Some(key)) = (&self.change, step["put"].as_str())
            && draft.keeps_value()
        {
            let operation = Edit::Ttl(step["ttl_s"].as_u64()).operation(key);
            return send_batch(session, &operation, self.idempotency_key.clone()).await;
        }
        step["context"] = context.into();
        // The editor has shown every sibling.
        if covers_siblings(context) {
            step["merged"] = true.into();
        }
        send_batch(session, &step.to_string(), self.idempotency_key.clone()).await
    }

    /// Returns false if the key has another revision.
    async fn compare_and_swap(
        &self,
        session: &Session,
        step: serde_json::Value,
        key: &str,
        revision: u64,
    ) -> Result<bool, Error> {
        let transaction = json!({ "if": [{ "key": key, "revision": revision }], "then": [step] });
        let mut request = Request::post("/api/v1/strong/transaction").json(&transaction).timeout_ms(VALUE_TIMEOUT_MS);
        // The condition makes a retry safe, except that a key can become absent again. Other retries cannot reuse the
        // idempotency key, because their remaining TTL differs.
        if revision == 0 {
            request = request.header("idempotency-key", self.idempotency_key.clone());
        }
        Ok(session.call::<TransactionResponse<IgnoredAny>>(request).await?.succeeded)
    }
}

/// Sends a change once. It has an idempotency key, because a browser resends a request if a reused connection closes.
pub(crate) async fn send_change(session: &Session, name: &Name, edit: &Edit) -> Outcome {
    match send_batch(session, &edit.operation(&name.key), idempotency_key()).await {
        Ok(()) => Outcome::Applied(read(session, name, false).await),
        Err(error) if error.changed_nothing() => Outcome::Rejected(error.to_string()),
        Err(error) => Outcome::Unknown(error.to_string()),
    }
}

fn idempotency_key() -> String {
    format!("dashboard-{}-{}", now_ms(), js_sys::Math::random())
}

/// Sends a batch of one operation, given as JSON text.
async fn send_batch(session: &Session, operation: &str, idempotency_key: String) -> Result<(), Error> {
    let body = format!(r#"{{"operations":[{operation}]}}"#);
    let request = Request::post(BATCH).header("idempotency-key", idempotency_key).bytes(JSON, body.into_bytes());
    let response = session.send(request.timeout_ms(VALUE_TIMEOUT_MS)).await?.success()?;
    let result = BatchResponse::parse(&response.body, 1).map_err(Error::Invalid)?.results.remove(0);
    if result.status == 200 { Ok(()) } else { Err(Error::of(result.status, result.body.get().as_bytes())) }
}
