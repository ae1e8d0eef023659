//! HTTP requests to a port on 127.0.0.1.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown};
use std::time::Duration;

use quorate_local::http;
pub(crate) use quorate_local::http::Response;

/// Timeout for each read and write on the socket. A profile takes over 20 s on an overloaded machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Sends a request and reads the whole response.
pub(crate) fn send(port: u16, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> io::Result<Response> {
    http::send((Ipv4Addr::LOCALHOST, port).into(), &format!("{method} {path} HTTP/1.1"), headers, body, TIMEOUT)
}

/// Sends raw bytes and reads until the server closes the connection.
pub(crate) fn send_bytes(port: u16, bytes: &[u8]) -> io::Result<Vec<u8>> {
    let (mut stream, mut response) = (http::connect((Ipv4Addr::LOCALHOST, port).into(), TIMEOUT)?, Vec::new());
    stream.write_all(bytes)?;
    stream.shutdown(Shutdown::Write)?;
    stream.read_to_end(&mut response)?;
    Ok(response)
}
