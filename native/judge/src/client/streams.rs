//! The clients of watches and of the change feed. They record each value that they receive.

use std::io::Write as _;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value as Json;

use super::http;
use super::session::Session;
use super::wire::{PREFIX, Socket, read_line};
use crate::history::{Action, Key, Kind, Operation, Outcome, Request, Stage, Value, now};

fn record(session: &mut Session, key: Key, values: Vec<Value>) {
    session.history.push(Operation {
        client: session.client,
        node: session.endpoint().node,
        stage: Stage::Load,
        start: now(),
        end: now(),
        request: Request::new(key, Action::Follow),
        attempts: 1,
        outcome: Outcome::Ok(values),
    });
}

/// A watch of a strong counter.
#[derive(Default)]
pub(super) struct Watch {
    pub(super) stream: Option<Socket>,
    revision: u64,
    value: Value,
}

impl Watch {
    /// Reads events until the counter has this value. After a failure, the next call resumes on another node.
    pub(super) fn follow(&mut self, session: &mut Session, key: &Key, until: Value) {
        if self.try_follow(session, key, until).is_err() {
            session.skip(1);
        }
    }

    fn try_follow(&mut self, session: &mut Session, key: &Key, until: Value) -> Result<()> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.open(session, key)?,
        };
        let deadline = now() + session.timeout;
        while self.value < until {
            ensure!(now() < deadline, "the stream has only heartbeats");
            let line = read_line(&mut stream)?;
            let Some(data) = line.strip_prefix("data: ") else { continue };
            let event: Json = serde_json::from_str(data)?;
            self.revision = event["revision"].as_u64().context("an event has no revision")?;
            for change in event["changes"].as_array().into_iter().flatten() {
                self.value = http::values(key, change).first().copied().unwrap_or_default();
                record(session, key.clone(), vec![self.value]);
            }
        }
        self.stream = Some(stream);
        Ok(())
    }

    fn open(&self, session: &mut Session, key: &Key) -> Result<Socket> {
        let mut stream = session.connect(session.endpoint().http)?;
        let path = format!("/api/v1/strong/watch?prefix={}&since={}", http::escape(&http::name(key)), self.revision);
        // An HTTP/1.0 response is never chunked.
        stream.get_mut().write_all(format!("GET {path} HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n").as_bytes())?;
        ensure!(http::read_head(&mut stream)?.0 == 200, "the watch was rejected");
        Ok(stream)
    }
}

/// A consumer of the change feed. It never starts over, so a cursor that is rejected shows as missing writes.
#[derive(Default)]
pub(super) struct Feed {
    cursor: Option<String>,
}

impl Feed {
    /// Reads to the end of the feed, or until a request fails.
    pub(super) fn follow(&mut self, session: &mut Session) {
        session.skip(1);
        let deadline = now() + session.timeout;
        while now() < deadline && self.read_page(session).unwrap_or(false) {}
    }

    /// Returns true if there are more pages.
    fn read_page(&mut self, session: &mut Session) -> Result<bool> {
        let prefix = format!("{PREFIX}{:?}-", Kind::Followed);
        let since = self.cursor.as_deref().unwrap_or("now");
        let line = format!("GET /api/v1/changes?prefix={}&since={since}&limit=10000", http::escape(&prefix));
        // An HTTP/1.0 response is never chunked.
        let page = quorate_local::http::send_json(session.endpoint().http, &line, &[], None, session.timeout)?;
        for entry in page["changes"].as_array().into_iter().flatten() {
            let name = entry["key"].as_str().and_then(|key| key.strip_prefix(&prefix)).context("a foreign key")?;
            let key = Key { kind: Kind::Followed, name: name.into() };
            let siblings = entry["values"].as_array().into_iter().flatten();
            let values = siblings.flat_map(|sibling| http::values(&key, sibling)).collect();
            record(session, key, values);
        }
        self.cursor = Some(page["cursor"].as_str().context("a page has no cursor")?.into());
        Ok(page["more"] == true)
    }
}
