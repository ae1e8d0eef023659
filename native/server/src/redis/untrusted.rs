//! The fuzz target of the request parser, and its tests.

use super::commands::table;
use super::protocol::parser::{Bounds, Parser, ProtocolError, Request, memory_of};

/// Small enough for short inputs to exceed them.
const BOUNDS: Bounds = Bounds { is_authenticated: true, argument_bytes: 40, command_bytes: 400, divisible_bytes: 400 };

/// Parses a client's bytes. The result must not depend on how the network has divided them.
pub(crate) fn read_requests(bytes: &[u8]) {
    for bounds in [BOUNDS, Bounds { is_authenticated: false, ..BOUNDS }] {
        let whole = parse(bytes, usize::MAX, bounds);
        assert!([1, 7].into_iter().all(|chunk_bytes| parse(bytes, chunk_bytes, bounds) == whole));
        for args in whole.0.iter().flatten() {
            assert!(memory_of(args) <= 64 * bytes.len());
            let _ = table::find(args);
        }
    }
}

/// Returns the requests in bytes that arrive in chunks, and the error that ends them.
fn parse(bytes: &[u8], chunk_bytes: usize, bounds: Bounds) -> (Vec<Request>, Option<ProtocolError>) {
    let (mut parser, mut requests, mut consumed, mut arrived) = (Parser::default(), Vec::new(), 0, 0);
    for chunk in bytes.chunks(chunk_bytes) {
        arrived += chunk.len();
        let mut input = &bytes[consumed..arrived];
        loop {
            match parser.next(&mut input, bounds) {
                Ok(Some(request)) => requests.push(request),
                Ok(None) => break,
                Err(error) => return (requests, Some(error)),
            }
        }
        assert!(parser.bytes() <= bounds.command_bytes);
        consumed = arrived - input.len();
    }
    (requests, None)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use quorate_redis::{Protocol, Reply};

    use super::*;
    use crate::redis::protocol::parser::TooLarge;

    #[test]
    fn inline_commands_are_split_into_words() {
        let cases: [(&[u8], &[&[u8]]); 5] = [
            (b"\r\n*0\r\n*-1\r\n  PING\n", &[b"PING"]),
            (b"a\t\"b c\" '' d\"e\"\r\n", &[b"a", b"b c", b"", b"de"]),
            (b"\"\\x41\\xff\\xg\\n\\\"\\\\\"\n", &[b"A\xffxg\n\"\\"]),
            (b"'\\n\\'\"'\n", &[b"\\n'\""]),
            (b"SET /path 1\n", &[b"SET", b"/path", b"1"]),
        ];
        for (line, words) in cases {
            let expected: Vec<_> = words.iter().copied().map(Bytes::from_static).collect();
            assert_eq!(parse(line, 1, BOUNDS), (vec![Ok(expected)], None), "{}", line.escape_ascii());
        }
    }

    #[test]
    fn malformed_input_is_a_protocol_error() {
        let long = |start: &str| format!("{start}{}", "1".repeat(70_000));
        let cases = [
            (long("x"), ProtocolError::LongInline),
            (long("*"), ProtocolError::LongCount),
            (long("*1\r\n$"), ProtocolError::LongLength),
            ("a \"b\n".into(), ProtocolError::UnbalancedQuotes),
            ("'a'b\n".into(), ProtocolError::UnbalancedQuotes),
            ("*\r\n".into(), ProtocolError::InvalidCount),
            ("*2147483648\r\n".into(), ProtocolError::InvalidCount),
            ("*11\r\n".into(), ProtocolError::UnauthenticatedCount),
            ("*1\r\n:1\r\n".into(), ProtocolError::NotBulk(':')),
            ("*1\r\n\r\n".into(), ProtocolError::NotBulk('\r')),
            ("*1\r\n$-1\r\n".into(), ProtocolError::InvalidLength),
            ("*1\r\n$01\r\n".into(), ProtocolError::InvalidLength),
            ("*1\r\n$536870913\r\n".into(), ProtocolError::InvalidLength),
            ("*1\r\n$16385\r\n".into(), ProtocolError::UnauthenticatedLength),
            ("SET /key HTTP/1.1\r\n".into(), ProtocolError::Http),
            ("host: example\r\n".into(), ProtocolError::Http),
        ];
        for (input, error) in cases {
            let parsed = parse(input.as_bytes(), 1, Bounds { is_authenticated: false, ..BOUNDS });
            assert_eq!(parsed, (Vec::new(), Some(error)), "{input:.20}");
        }
    }

    /// Returns what the parser must make of a well-formed command.
    fn expected(args: &[Bytes]) -> Request {
        for (index, arg) in args.iter().enumerate() {
            if arg.len() > BOUNDS.argument_bytes {
                return Err(TooLarge::Argument { bytes: arg.len(), max: BOUNDS.argument_bytes });
            }
            if memory_of(&args[..=index]) > BOUNDS.command_bytes {
                return Err(TooLarge::Command { max: BOUNDS.command_bytes });
            }
        }
        Ok(args.to_vec())
    }

    fn fragments() -> impl Strategy<Value = Vec<u8>> {
        let all = ["*", "$", "*2\r\n", "$1\r\n", "\r\n", "\r", "\n", "1", "99", "-", " ", "\"", "'", "\\", "x", "\0"];
        prop::collection::vec(prop::sample::select(all.to_vec()), 0..24).prop_map(|parts| parts.concat().into_bytes())
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(1_000) })]

        #[test]
        fn commands_come_back_or_are_skipped_whole(
            commands in prop::collection::vec(prop::collection::vec(fragments().prop_map(Bytes::from), 1..9), 0..5),
            chunk_bytes in 1_usize..64,
        ) {
            let mut bytes = Vec::new();
            for args in &commands {
                Reply::Array(args.iter().cloned().map(Reply::Bulk).collect()).encode(Protocol::Resp2, &mut bytes);
            }
            let requests: Vec<_> = commands.iter().map(|args| expected(args)).collect();
            prop_assert_eq!(parse(&bytes, chunk_bytes, BOUNDS), (requests, None));
        }

        #[test]
        fn malformed_input_is_parsed_alike_in_any_chunks(bytes in fragments()) {
            read_requests(&bytes);
        }
    }
}
