//! Records the outcome of each command in the metrics, the audit log and its trace. It reads the encoded responses,
//! because that is all that the leader returns.

use quorate_core::transaction::StrongKey;

use super::group::Label;
use crate::epoch;
use crate::observability::audit::Entry;
use crate::observability::spans::{self, Attribute, Recording, ServerSpan};
use crate::observability::trace::Span;
use crate::redis::protocol::responses::{skip, split_line};
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;

/// Records the commands with these labels. `responses` may end early if the connection is closing.
pub(crate) fn record(service: &Service, session: &Session, labels: &[Label], responses: &[u8]) {
    service.port(session.port).statistics.sent(responses.len());
    // The commands that complete together are sampled together.
    if let Some(recording) = service.runtime.tracer.as_ref().and_then(|tracer| spans::replace(tracer.sample())) {
        add_spans(&recording, session, labels, responses);
    }
    record_each(service, session, labels, responses);
}

fn add_spans(recording: &Recording, session: &Session, labels: &[Label], mut responses: &[u8]) {
    let start = epoch::now().saturating_sub(session.stopwatch.elapsed());
    for label in labels {
        if let Some(name) = label.name {
            let (name, result) = (name.to_ascii_uppercase().replace('|', " "), outcome(responses, session.is_closing));
            let texts =
                [("db.operation.name", &*name), ("quorate.keyspace", session.port.name()), ("quorate.result", result)];
            let attributes = texts.map(|(name, text)| (name, Attribute::Text(text.into()))).into();
            let has_failed = matches!(result, "unavailable" | "unknown");
            recording.finish(ServerSpan {
                span: Span::root(),
                trace_state: String::new(),
                name,
                start,
                attributes,
                has_failed,
            });
        }
        responses = skip(responses);
    }
}

fn record_each(service: &Service, session: &Session, labels: &[Label], mut responses: &[u8]) {
    let time = session.stopwatch.lap(labels.len());
    for (index, label) in labels.iter().enumerate() {
        if let Some(name) = label.name.filter(|_| !responses.is_empty()) {
            service.port(session.port).statistics.count(name, label.keys.len(), responses, time);
        }
        let result = outcome(responses, session.is_closing);
        if label.name == Some("exec") && result == "ok" && !matches!(responses, [b'_', ..] | [b'*', b'-', ..]) {
            note(service, session, label, result);
            record_each(service, session, &label.queued, split_line(responses).1);
        } else {
            let result = if label.name == Some("exec") && result == "ok" { "aborted" } else { result };
            std::iter::once(label).chain(&label.queued).for_each(|label| note(service, session, label, result));
        }
        if index + 1 < labels.len() {
            responses = skip(responses);
        }
    }
}

/// Classifies the first response.
fn outcome(responses: &[u8], is_closing: bool) -> &'static str {
    let Some(error) = responses.strip_prefix(b"-") else { return if responses.is_empty() { "unknown" } else { "ok" } };
    match error.split(u8::is_ascii_whitespace).next().unwrap_or_default() {
        b"NOAUTH" | b"NOPERM" | b"WRONGPASS" => "denied",
        b"TRYAGAIN" | b"CLUSTERDOWN" | b"LOADING" | b"OOM" => "unavailable",
        b"EXECABORT" => "aborted",
        _ if is_closing => "unknown",
        _ => "error",
    }
}

fn note(service: &Service, session: &Session, label: &Label, result: &str) {
    let Some(name) = label.name else { return };
    service.metrics.redis.commands.with_label_values(&[session.port.name(), name, result]).inc();
    let Some(log) = service.audit.as_ref().filter(|_| label.writes) else { return };
    let write = |key: Option<&str>| {
        log.write(&Entry {
            client: Some(session.client.address),
            token: session.token.as_ref(),
            method: &name.to_ascii_uppercase(),
            route: "redis",
            action: name,
            keyspace: Some(session.port.name()),
            key,
            result,
            ..Entry::default()
        });
    };
    if label.keys.is_empty() {
        write(None);
    }
    label.keys.iter().map(StrongKey::text).for_each(|key| write(Some(&key)));
}
