//! An HTTP client that keeps its connection open, so that the cost of a request does not include that of connecting.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_local::http;
use serde_json::Value;

use super::refusal::Refusal;

const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Http {
    address: SocketAddr,
    stream: BufReader<TcpStream>,
}

impl Http {
    pub(super) fn connect(address: SocketAddr) -> Result<Self> {
        let stream = http::connect(address, TIMEOUT)?;
        stream.set_nodelay(true)?;
        Ok(Self { address, stream: BufReader::new(stream) })
    }

    /// Sends a request such as `PUT /path`, and returns the body of its response, which must have status 200.
    pub(super) fn call(&mut self, request: &str, body: &str) -> Result<String> {
        self.send(request, body)?;
        self.receive()
    }

    pub(super) fn get_json(&mut self, path: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.call(&format!("GET {path}"), "")?)?)
    }

    pub(super) fn send(&mut self, request: &str, body: &str) -> Result<()> {
        let message = format!(
            "{request} HTTP/1.1\r\nHost: {}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            self.address,
            body.len()
        );
        Ok(self.stream.get_mut().write_all(message.as_bytes())?)
    }

    pub(super) fn receive(&mut self) -> Result<String> {
        if let Some(length) = self.receive_head()? {
            return self.read_text(length);
        }
        let mut body = String::new();
        while let Some(chunk) = self.receive_chunk()? {
            body.push_str(&chunk);
        }
        Ok(body)
    }

    /// Reads the head of a response with status 200. Returns the length of its body, unless that is chunked.
    pub(super) fn receive_head(&mut self) -> Result<Option<usize>> {
        let first = self.read_line()?;
        let status = first.split(' ').nth(1).with_context(|| format!("the response is not HTTP: {first}"))?;
        let mut length = None;
        while let Some((name, value)) = self.read_line()?.split_once(':') {
            if name.eq_ignore_ascii_case("content-length") {
                length = Some(value.trim().parse()?);
            }
        }
        if status != "200" {
            let body: Value = serde_json::from_str(&self.read_text(length.unwrap_or(0))?).unwrap_or_default();
            bail!(Refusal(format!("{status} {}", body["error"]["message"].as_str().unwrap_or_default())));
        }
        Ok(length)
    }

    /// Returns the next part of a chunked body, or `None` at its end.
    pub(super) fn receive_chunk(&mut self) -> Result<Option<String>> {
        let length = usize::from_str_radix(self.read_line()?.trim_end(), 16)?;
        let chunk = self.read_text(length)?;
        self.read_line()?;
        Ok((length > 0).then_some(chunk))
    }

    fn read_line(&mut self) -> Result<String> {
        let mut line = String::new();
        let length = self.stream.read_line(&mut line).context("no response")?;
        ensure!(length > 0, "the node closed the connection");
        Ok(line)
    }

    fn read_text(&mut self, length: usize) -> Result<String> {
        let mut bytes = vec![0; length];
        self.stream.read_exact(&mut bytes)?;
        Ok(String::from_utf8(bytes)?)
    }
}
