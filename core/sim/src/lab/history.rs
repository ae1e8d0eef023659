//! What the clients of a lab send and receive. The bodies follow Maelstrom's workloads.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use quorate_core::id::NodeId;
use quorate_core::time::Time;
use serde::{Deserialize, Serialize};

use super::Lab;
use super::trace::Seconds;
use crate::ClientOperation;

/// The body of a client's request, without its `msg_id`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Request {
    Broadcast {
        message: i64,
    },
    Add {
        delta: i64,
    },
    Read {
        #[serde(skip_serializing_if = "Option::is_none")]
        key: Option<String>,
    },
    Get {
        key: String,
    },
    Put {
        key: String,
        value: i64,
        /// The context of the client's latest `get`, as JSON.
        context: String,
    },
    Write {
        key: String,
        value: i64,
    },
    Cas {
        key: String,
        from: i64,
        to: i64,
    },
}

/// The body of a response.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Response {
    BroadcastOk {},
    AddOk {},
    ReadOk { messages: Option<Vec<i64>>, value: Option<i64> },
    GetOk { values: Vec<i64>, context: String },
    PutOk {},
    WriteOk {},
    CasOk {},
    Error { code: u32 },
}

/// The error which says that nothing was applied. After any other but the next, the outcome is unknown.
pub(super) const UNAVAILABLE: u32 = 11;
/// The error of a `cas` that found another value.
pub(super) const MISMATCH: u32 = 22;

/// A request that has reached a node, and its fate.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) client: String,
    pub(super) node: NodeId,
    pub(super) request: Request,
    /// The values that the context of a `put` has seen.
    pub(super) saw: Vec<i64>,
    pub(super) start: Time,
    pub(super) outcome: Option<(Time, Response)>,
    /// True for a read after all faults have ended.
    pub(super) is_final: bool,
}

impl Request {
    /// Translates a scheduled operation, and returns the values that its context has seen. An informed put builds on
    /// the client's earlier operations: with their context, or as a `cas` from their value.
    pub(super) fn of(lab: Lab, client: &str, operation: &ClientOperation, past: &[Operation]) -> (Self, Vec<i64>) {
        let (key, value, is_informed) = match operation {
            ClientOperation::Put { key, value, informed } => (key, value.parse().ok(), *informed),
            ClientOperation::Get { key }
            | ClientOperation::Delete { key, .. }
            | ClientOperation::Change { key, .. } => (key, None, false),
        };
        let key = String::from(key.as_str());
        let is_own = |earlier: &&Operation| is_informed && earlier.client == client && earlier.key() == Some(&key);
        let mut own = past.iter().rev().filter(is_own);
        let request = match (lab, value) {
            (Lab::Broadcast | Lab::Counter, None) => Self::Read { key: None },
            (Lab::Broadcast, Some(message)) => Self::Broadcast { message },
            (Lab::Counter, Some(delta)) => Self::Add { delta },
            (Lab::Siblings, None) => Self::Get { key },
            (Lab::Siblings, Some(value)) => {
                let read = own.find_map(|earlier| match earlier.response()? {
                    Response::GetOk { values, context } => Some((values.clone(), context.clone())),
                    _ => None,
                });
                let (saw, context) = read.unwrap_or_else(|| (Vec::new(), "null".into()));
                return (Self::Put { key, value, context }, saw);
            }
            (Lab::Register | Lab::Consensus, None) => Self::Read { key: Some(key) },
            (Lab::Consensus, Some(to)) if let Some(from) = own.find_map(Operation::known_value) => {
                Self::Cas { key, from, to }
            }
            (Lab::Register | Lab::Consensus, Some(value)) => Self::Write { key, value },
        };
        (request, Vec::new())
    }

    /// Returns the response that it needs, for an error message, unless this one fits.
    pub(super) const fn expects_instead(&self, lab: Lab, response: &Response) -> Option<&'static str> {
        let (fits, expected) = match (self, lab) {
            _ if matches!(response, Response::Error { .. }) => return None,
            (Self::Broadcast { .. }, _) => (matches!(response, Response::BroadcastOk {}), "broadcast_ok"),
            (Self::Add { .. }, _) => (matches!(response, Response::AddOk {}), "add_ok"),
            (Self::Read { .. }, Lab::Broadcast) => {
                (matches!(response, Response::ReadOk { messages: Some(_), .. }), "read_ok {messages: [INTEGER]}")
            }
            (Self::Read { .. }, Lab::Counter) => {
                (matches!(response, Response::ReadOk { value: Some(_), .. }), "read_ok {value: INTEGER}")
            }
            (Self::Read { .. }, _) => (matches!(response, Response::ReadOk { .. }), "read_ok"),
            (Self::Get { .. }, _) => (matches!(response, Response::GetOk { .. }), "get_ok"),
            (Self::Put { .. }, _) => (matches!(response, Response::PutOk {}), "put_ok"),
            (Self::Write { .. }, _) => (matches!(response, Response::WriteOk {}), "write_ok"),
            (Self::Cas { .. }, _) => (matches!(response, Response::CasOk {}), "cas_ok"),
        };
        if fits { None } else { Some(expected) }
    }
}

impl Operation {
    pub(super) const fn key(&self) -> Option<&String> {
        match &self.request {
            Request::Broadcast { .. } | Request::Add { .. } => None,
            Request::Read { key } => key.as_ref(),
            Request::Get { key } | Request::Put { key, .. } | Request::Write { key, .. } | Request::Cas { key, .. } => {
                Some(key)
            }
        }
    }

    pub(super) fn response(&self) -> Option<&Response> {
        self.outcome.as_ref().map(|(_, response)| response)
    }

    pub(super) fn end(&self) -> Option<Time> {
        self.outcome.as_ref().map(|(at, _)| *at)
    }

    /// Returns the number that it writes.
    pub(super) const fn written(&self) -> Option<i64> {
        match self.request {
            Request::Broadcast { message: number }
            | Request::Add { delta: number }
            | Request::Put { value: number, .. }
            | Request::Write { value: number, .. }
            | Request::Cas { to: number, .. } => Some(number),
            Request::Read { .. } | Request::Get { .. } => None,
        }
    }

    /// Returns the numbers that a read has returned, or `None` if it has returned nothing.
    pub(super) fn returned(&self) -> Option<&[i64]> {
        match self.response()? {
            Response::ReadOk { messages: Some(values), .. } if self.key().is_none() => Some(values),
            Response::GetOk { values, .. } => Some(values),
            Response::ReadOk { value, .. } => Some(value.as_slice()),
            _ => None,
        }
    }

    pub(super) fn is_acknowledged(&self) -> bool {
        self.response().is_some_and(|response| !matches!(response, Response::Error { .. }))
    }

    /// Returns true if its response states its outcome.
    pub(super) fn is_served(&self) -> bool {
        let is_mismatch = self.response() == Some(&Response::Error { code: MISMATCH });
        self.is_acknowledged() || is_mismatch && matches!(self.request, Request::Cas { .. })
    }

    /// Returns the value that the register had when it took effect.
    fn known_value(&self) -> Option<i64> {
        let read = || self.returned()?.first().copied();
        self.written().filter(|_| self.is_acknowledged()).or_else(read)
    }
}

/// Names it, such as “alice’s write of x = 3 at A (2.100 s)”.
impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}’s ", self.client)?;
        match &self.request {
            Request::Broadcast { message } => write!(f, "broadcast of {message}"),
            Request::Add { delta } => write!(f, "add of {delta}"),
            Request::Read { key: None } => write!(f, "read"),
            Request::Read { key: Some(key) } => write!(f, "read of {key}"),
            Request::Get { key } => write!(f, "get of {key}"),
            Request::Put { key, value, .. } => write!(f, "put of {key} = {value}"),
            Request::Write { key, value } => write!(f, "write of {key} = {value}"),
            Request::Cas { key, from, to } => write!(f, "cas of {key} from {from} to {to}"),
        }?;
        write!(f, " at {} ({})", self.node, Seconds(self.start))
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ReadOk { messages: Some(values), .. } | Self::GetOk { values, .. } => write!(f, "{values:?}"),
            Self::ReadOk { value: Some(value), .. } => write!(f, "{value}"),
            Self::ReadOk { .. } => f.write_str("null"),
            Self::Error { code } => write!(f, "error {code}"),
            _ => f.write_str("ok"),
        }
    }
}
