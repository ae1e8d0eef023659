//! The audit log: one JSON line for each change of a key and each admin action, whether it succeeded or not. It never holds
//! values or tokens.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use quorate_core::id::NodeId;
use quorate_storage::locked;
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

use super::audit_chain::{Chain, Link};
use super::logging::{self, LogFile, LogFileError, Unwritten};
use crate::process::reload::{self, Reloads};
use crate::security::tokens::Token;

/// The interval at which the main log records the end of the chain.
const RECORD_INTERVAL: Duration = Duration::from_mins(1);

/// The audit log of a node.
#[derive(Clone, Debug)]
pub(crate) struct AuditLog {
    file: Arc<LogFile>,
    node: NodeId,
    chain: Option<Arc<Mutex<Chain>>>,
}

impl AuditLog {
    /// Opens the file, and reopens it after a rotation. Must be called inside a tokio runtime.
    pub(crate) fn open(path: &Path, node: NodeId, reloads: &Reloads) -> Result<Self, LogFileError> {
        let file = logging::open_other(path)?;
        reloads.add(file.clone());
        tokio::spawn(reload::follow(Arc::downgrade(&file)));
        Ok(Self { file, node, chain: None })
    }

    /// Links all further lines by their hashes, and records the newest in the main log every minute.
    pub(crate) fn chained(self, path: &Path) -> Result<Self, String> {
        let failed = |error| format!("--audit-chain cannot be used for the audit log {}: {error}", path.display());
        let log = Self { chain: Some(Arc::new(Mutex::new(Chain::resume(path).map_err(failed)?))), ..self };
        let recorder = log.clone();
        tokio::spawn(async move {
            loop {
                recorder.record_hash();
                tokio::time::sleep(RECORD_INTERVAL).await;
            }
        });
        Ok(log)
    }

    /// Records the hash of the newest line in the main log.
    pub(crate) fn record_hash(&self) {
        let next = self.chain.as_ref().map(|chain| locked(chain).next.clone());
        if let Some(Link { previous, number }) = next.filter(|next| next.number > 1) {
            tracing::info!(target: logging::AUDIT_CHAIN, "the audit chain ends at seq {} with the hash {previous}", number - 1);
        }
    }

    pub(crate) fn unwritten(&self) -> Unwritten {
        self.file.unwritten()
    }

    /// Appends a line.
    pub(crate) fn write(&self, entry: &Entry<'_>) {
        let time = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
        let line = Line { time, node: &self.node, entry };
        let mut text = serde_json::to_vec(&line).expect("all keys of the line are strings");
        if let Some(chain) = &self.chain {
            // Held while the line is written, so that the file has the order of the chain.
            let mut chain = locked(chain);
            self.file.write(&chain.append(&text));
            return chain.save();
        }
        text.push(b'\n');
        self.file.write(&text);
    }
}

#[derive(Serialize)]
struct Line<'a> {
    time: String,
    node: &'a NodeId,
    #[serde(flatten)]
    entry: &'a Entry<'a>,
}

/// One change or admin action.
#[derive(Default, Serialize)]
pub(crate) struct Entry<'a> {
    pub(crate) request_id: Option<&'a str>,
    pub(crate) client: Option<SocketAddr>,
    #[serde(flatten, serialize_with = "name_and_role")]
    pub(crate) token: Option<&'a Token>,
    pub(crate) method: &'a str,
    pub(crate) route: &'a str,
    pub(crate) action: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) keyspace: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) parameters: Option<&'a Map<String, Value>>,
    pub(crate) result: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) revision: Option<u64>,
}

fn name_and_role<S: Serializer>(token: &Option<&Token>, serializer: S) -> Result<S::Ok, S::Error> {
    let mut fields = serializer.serialize_map(None)?;
    fields.serialize_entry("who", &token.map(|token| &*token.name))?;
    fields.serialize_entry("role", &token.map(|token| token.grant.role.to_string()))?;
    fields.end()
}
