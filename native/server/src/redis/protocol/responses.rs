//! Reads responses that are already encoded.

use quorate_redis::number::integer;

/// Returns the first line without its line break, and the rest.
pub(crate) fn split_line(bytes: &[u8]) -> (&[u8], &[u8]) {
    let (line, rest) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\r').unwrap_or(bytes.len()));
    (line, rest.get(2..).unwrap_or_default())
}

/// Returns what follows the first response.
pub(crate) fn skip(mut responses: &[u8]) -> &[u8] {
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
