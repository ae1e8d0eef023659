//! Records the outcome of each command in the metrics and the audit log. It reads the encoded responses, because that is
//! all that the leader returns.

use quorate_core::transaction::StrongKey;
use quorate_redis::number::integer;

use super::group::Label;
use super::service::Service;
use super::session::Session;
use crate::server::observability::audit::Entry;

/// Records the commands with these labels. `responses` may end early if the connection is closing.
pub(super) fn record(service: &Service, session: &Session, labels: &[Label], mut responses: &[u8]) {
    for (index, label) in labels.iter().enumerate() {
        let result = outcome(responses, session.is_closing);
        if label.name == Some("exec") && result == "ok" && !matches!(responses, [b'_', ..] | [b'*', b'-', ..]) {
            note(service, session, label, result);
            record(service, session, &label.queued, split_line(responses).1);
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

/// Returns the first line without its line break, and the rest.
fn split_line(bytes: &[u8]) -> (&[u8], &[u8]) {
    let (line, rest) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\r').unwrap_or(bytes.len()));
    (line, rest.get(2..).unwrap_or_default())
}

/// Returns what follows the first response.
fn skip(mut responses: &[u8]) -> &[u8] {
    let mut missing = 1_usize;
    while missing > 0
        && let ([kind, digits @ ..], rest) = split_line(responses)
    {
        let count = || integer(digits).ok().and_then(|count| usize::try_from(count).ok());
        (responses, missing) = (rest, missing - 1);
        match kind {
            b'$' | b'=' => responses = count().map_or(rest, |length| rest.get(length + 2..).unwrap_or_default()),
            b'*' | b'~' => missing += count().unwrap_or(0),
            b'%' => missing += 2 * count().unwrap_or(0),
            _ => {}
        }
    }
    responses
}

#[cfg(test)]
mod tests {
    use quorate_redis::{Error, Protocol, Reply};

    use super::*;

    #[test]
    fn every_kind_of_response_is_skipped_exactly() {
        let pairs = vec![(Reply::text("\r\n*9\r\n"), Reply::Double(1.5))];
        let mut replies = vec![
            Reply::OK,
            Reply::Error(Error::SYNTAX),
            Reply::Integer(-3),
            Reply::text(""),
            Reply::Verbatim("a\r\nb".into()),
            Reply::Boolean(true),
            Reply::Nil,
            Reply::NilArray,
            Reply::Set(vec![Reply::Nil]),
            Reply::Map(pairs.clone()),
            Reply::Pairs(pairs),
        ];
        replies.push(Reply::Array(replies.clone()));
        for (reply, protocol) in replies.iter().flat_map(|reply| [(reply, Protocol::Resp2), (reply, Protocol::Resp3)]) {
            let mut encoded = Vec::new();
            reply.encode(protocol, &mut encoded);
            encoded.extend_from_slice(b"+next\r\n");
            assert_eq!(skip(&encoded), b"+next\r\n", "{reply:?} in {protocol:?}");
        }
    }
}
