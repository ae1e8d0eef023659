//! A RESP2 client for text, in which every error response is an error.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_local::http;

use super::refusal::Refusal;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reply {
    Nil,
    /// A simple string, a bulk string or an integer.
    Text(String),
    Array(Vec<Self>),
}

impl Reply {
    pub(super) fn text(&self) -> Result<&str> {
        match self {
            Self::Text(text) => Ok(text),
            other => bail!("expected a string or an integer, but got {other:?}"),
        }
    }

    pub(super) fn items(&self) -> Result<&[Self]> {
        match self {
            Self::Array(items) => Ok(items),
            other => bail!("expected an array, but got {other:?}"),
        }
    }

    pub(super) fn check(&self, expected: &str) -> Result<()> {
        let text = self.text()?;
        ensure!(text == expected, "expected {expected:.40}, but got {text:.40}");
        Ok(())
    }

    fn read(stream: &mut impl BufRead) -> Result<Self> {
        let mut line = String::new();
        stream.read_line(&mut line).context("no response")?;
        match line.trim_end().split_at_checked(1).context("the node closed the connection")? {
            ("-", message) => bail!(Refusal(message.to_owned())),
            ("+" | ":", text) => Ok(Self::Text(text.to_owned())),
            ("$" | "*", "-1") => Ok(Self::Nil),
            ("$", length) => {
                let length: usize = length.parse()?;
                let mut bytes = vec![0; length + 2];
                stream.read_exact(&mut bytes)?;
                bytes.truncate(length);
                Ok(Self::Text(String::from_utf8(bytes)?))
            }
            ("*", count) => {
                (0..count.parse::<usize>()?).map(|_| Self::read(stream)).collect::<Result<_>>().map(Self::Array)
            }
            _ => bail!("the response is not RESP2: {line}"),
        }
    }
}

pub(super) struct Redis {
    stream: BufReader<TcpStream>,
    unsent: String,
    queued: usize,
}

impl Redis {
    pub(super) fn connect(address: SocketAddr) -> Result<Self> {
        let stream = http::connect(address, TIMEOUT)?;
        stream.set_nodelay(true)?;
        Ok(Self { stream: BufReader::new(stream), unsent: String::new(), queued: 0 })
    }

    /// Adds a command to the pipeline.
    pub(super) fn queue(&mut self, words: &[impl AsRef<str>]) -> Result<()> {
        write!(self.unsent, "*{}\r\n", words.len())?;
        for word in words {
            write!(self.unsent, "${}\r\n{}\r\n", word.as_ref().len(), word.as_ref())?;
        }
        self.queued += 1;
        Ok(())
    }

    /// Sends the pipeline, and returns its responses.
    pub(super) fn flush(&mut self) -> Result<Vec<Reply>> {
        self.stream.get_mut().write_all(self.unsent.as_bytes())?;
        self.unsent.clear();
        (0..std::mem::take(&mut self.queued)).map(|_| Reply::read(&mut self.stream)).collect()
    }

    /// Sends a command behind the pipeline, and returns its response.
    pub(super) fn call(&mut self, words: &[impl AsRef<str>]) -> Result<Reply> {
        self.queue(words)?;
        self.flush()?.pop().context("a command was sent")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Reply> {
        Reply::read(&mut text.as_bytes())
    }

    #[test]
    fn nested_responses_are_parsed() {
        let inner = Reply::Array(vec![Reply::Text("a\r\n".into()), Reply::Nil]);
        let expected = Reply::Array(vec![Reply::Text("7".into()), inner]);
        assert_eq!(read("*2\r\n:7\r\n*2\r\n$3\r\na\r\n\r\n$-1\r\n").expect("a response"), expected);
    }

    #[test]
    fn an_error_within_a_transaction_is_a_refusal() {
        assert!(read("*2\r\n+OK\r\n-ERR too large\r\n").expect_err("refused").is::<Refusal>());
        assert!(!read("*2\r\n+OK\r\n").expect_err("truncated").is::<Refusal>());
    }
}
