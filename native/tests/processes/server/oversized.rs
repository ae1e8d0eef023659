//! A client that sends all of an oversized request before it reads gets the error, and not a reset.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use crate::redis::open_ports;
use crate::security::trust::{Certificates, tls_client};
use crate::support::{Node, TIMEOUT, wait_until};

/// More than the socket buffers of both sides hold.
const FILLER_BYTES: usize = 8 << 20;

fn exchange(mut stream: impl Read + Write, start: &str, end: &str) -> io::Result<String> {
    stream.write_all(&[start.as_bytes(), &vec![b'x'; FILLER_BYTES], end.as_bytes()].concat())?;
    stream.flush()?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

#[test]
fn a_request_past_a_limit_gets_its_error_with_and_without_tls() {
    let root = tempfile::tempdir().expect("a directory");
    let certificates = Certificates::make(root.path(), "node");
    let put =
        |headers: &str| format!("PUT /api/v1/data/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}");
    let length = format!("Content-Length: {FILLER_BYTES}\r\n\r\n");
    for has_tls in [false, true] {
        let flags = if has_tls { certificates.flags() } else { Vec::new() };
        let mut node = Node::new(root.path(), &format!("tls-{has_tls}"), &flags);
        open_ports(&mut node);
        node.start(&[]);
        let (http, redis) = (node.port, node.flag("--redis-port").parse().expect("a port"));
        let connect = |port: u16| {
            wait_until("it listens", || TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok());
            quorate_local::http::connect((Ipv4Addr::LOCALHOST, port).into(), TIMEOUT).expect("connects")
        };
        for (port, start, end, expected) in [
            (http, put("X: "), "\r\n\r\n", "65536 bytes"),
            (http, "GET /".into(), " HTTP/1.1\r\n\r\n", "HTTP/1.1 431"),
            (http, put(&("X: x\r\n".repeat(100) + &length)), "", "HTTP/1.1 431"),
            (http, put(&length), "", "HTTP/1.1 413"),
            (http, put(&format!("Expect: 100-continue\r\n{length}")), "", "HTTP/1.1 413"),
            (
                http,
                put(&format!("Transfer-Encoding: chunked\r\n\r\n{FILLER_BYTES:x}\r\n")),
                "\r\n0\r\n\r\n",
                "HTTP/1.1 413",
            ),
            (redis, "SET k ".into(), "\r\n", "too big inline request"),
            (redis, format!("*2\r\n$4\r\nECHO\r\n${FILLER_BYTES}\r\n"), "\r\nQUIT\r\n", "exceeds this port's limit"),
            (redis, "*2\r\n$4\r\nECHO\r\n$999999999\r\n".into(), "", "invalid bulk length"),
        ] {
            let response = match has_tls {
                true => exchange(tls_client(&certificates.authority, connect(port)), &start, end),
                false => exchange(connect(port), &start, end),
            };
            assert!(
                response.as_ref().is_ok_and(|text| text.contains(expected)),
                "TLS {has_tls}, {start:?}: {response:?}"
            );
        }
        if has_tls {
            assert!(exchange(connect(http), &put(&length), "").expect("a response").contains("requires TLS"));
        }
    }
}
