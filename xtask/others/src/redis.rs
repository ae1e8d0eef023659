//! A minimal Redis client that speaks RESP.

use std::net::SocketAddr;

use anyhow::Result;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufStream};
use tokio::net::TcpStream;

use super::expect;

pub(super) struct Connection {
    stream: BufStream<TcpStream>,
    /// True if a write is replicated only after `WAIT`.
    waits: bool,
}

impl Connection {
    pub(super) async fn open(address: SocketAddr, waits: bool) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream: BufStream::new(stream), waits })
    }

    /// Writes a key, and waits until one replica has acknowledged it.
    pub(super) async fn put(&mut self, key: &str, value: &[u8]) -> Result<()> {
        self.send(&[b"SET", key.as_bytes(), value]).await?;
        if self.waits {
            self.send(&[b"WAIT", b"1", b"10000"]).await?;
        }
        self.stream.flush().await?;
        let set = self.line().await?;
        expect(&set, set == b"+OK\r\n")?;
        if self.waits {
            let waited = self.line().await?;
            expect(&waited, waited.starts_with(b":") && waited != b":0\r\n")?;
        }
        Ok(())
    }

    pub(super) async fn get(&mut self, key: &str) -> Result<()> {
        self.send(&[b"GET", key.as_bytes()]).await?;
        self.stream.flush().await?;
        let head = self.line().await?;
        let length = head.strip_prefix(b"$").and_then(|text| std::str::from_utf8(text).ok()?.trim().parse().ok());
        expect(&head, length.is_some())?;
        let mut value = vec![0; length.unwrap_or(0) + 2];
        self.stream.read_exact(&mut value).await?;
        Ok(())
    }

    async fn send(&mut self, parts: &[&[u8]]) -> Result<()> {
        let mut command = format!("*{}\r\n", parts.len()).into_bytes();
        for part in parts {
            command.extend(format!("${}\r\n", part.len()).into_bytes());
            command.extend_from_slice(part);
            command.extend_from_slice(b"\r\n");
        }
        self.stream.write_all(&command).await?;
        Ok(())
    }

    async fn line(&mut self) -> Result<Vec<u8>> {
        let mut line = Vec::new();
        self.stream.read_until(b'\n', &mut line).await?;
        Ok(line)
    }
}
