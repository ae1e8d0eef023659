//! Many keys at once: operations are gathered into batches, each for a node that owns its keys. Every operation is tried
//! again by itself, as a request for one key is.

use std::time::{Duration, Instant};

use axum::body::Body;
use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Method, Request, StatusCode};

use super::ask::{Ask, ReadOptions, WriteOptions};
use super::batch::Outcome;
use super::error::Error;
use super::session::{Answer, BATCH, CONTEXT};
use super::value::{Context, Found, Value};
use super::{Client, PAUSE_MIN, TRY_MAX, TRY_MIN, context_of, document, found};
use crate::config::Endpoint;
use crate::http;

/// The most operations of a batch, and the most bytes of their values.
const OPERATIONS_MAX: usize = 500;
const BYTES_MAX: usize = 512 * 1_024;
/// Batches that are under way at one time.
const BATCHES_MAX: usize = 8;

/// One of many operations.
struct Item {
    place: usize,
    ask: Ask,
    /// The operation as a batch has it; `None` if it must go alone.
    operation: Option<String>,
    /// The reason why the last try failed.
    failure: Option<Error>,
}

/// The answer to one of many operations: as JSON about the key if it came in a batch.
enum Told {
    Alone(Answer),
    InBatch(Answer),
}

/// Operations that go to one node together.
struct Batch {
    endpoint: Endpoint,
    items: Vec<Item>,
    bytes: usize,
}

impl Client {
    /// Reads several keys, far faster than one by one. Returns for each key, in the same order, what [`Self::get`] would.
    ///
    /// The keys are sent in batches, each to a node that owns them. Each read that fails is tried again as a single one is.
    ///
    /// ```no_run
    #[doc = include_str!("../../../examples/many.rs")]
    /// ```
    pub async fn get_many(&self, keys: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<Result<Found, Error>> {
        self.get_many_with(keys, ReadOptions::default()).await
    }

    /// As [`Self::get_many`], with another quorum or time-out; that is for all keys together.
    pub async fn get_many_with(
        &self,
        keys: impl IntoIterator<Item = impl AsRef<str>>,
        options: ReadOptions,
    ) -> Vec<Result<Found, Error>> {
        let asks = keys.into_iter().map(|key| Ask::read(key.as_ref(), &options)).collect();
        let answers = self.carry_out_all(asks, options.timeout).await;
        let found = |told| match told {
            Told::Alone(answer) => found(&answer),
            Told::InBatch(answer) => document(&answer),
        };
        answers.into_iter().map(|told| told.and_then(found)).collect()
    }

    /// Writes several keys, each in place of whatever is there. Returns for each, in the same order, what [`Self::put`]
    /// would. The writes are carried out at the same time, so no key should be named twice.
    pub async fn put_many(
        &self,
        entries: impl IntoIterator<Item = (impl AsRef<str>, impl Into<Value>)>,
    ) -> Vec<Result<Context, Error>> {
        let entries = entries.into_iter().map(|(key, value)| (key, value, None));
        self.put_many_with(entries, WriteOptions::default()).await
    }

    /// As [`Self::put_many`], each key with the context of a read, if there is one. The options are for all of them; their
    /// own context is not used.
    pub async fn put_many_with(
        &self,
        entries: impl IntoIterator<Item = (impl AsRef<str>, impl Into<Value>, Option<Context>)>,
        options: WriteOptions,
    ) -> Vec<Result<Context, Error>> {
        let entries = entries.into_iter().map(|(key, value, context)| (key, Some(value.into()), context));
        self.write_many(entries, options).await
    }

    /// Deletes several keys; those that are absent are fine. Returns for each, in the same order, what [`Self::delete`] would.
    pub async fn delete_many(&self, keys: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<Result<Context, Error>> {
        self.delete_many_with(keys.into_iter().map(|key| (key, None)), WriteOptions::default()).await
    }

    /// As [`Self::delete_many`], with contexts and options as [`Self::put_many_with`] has them.
    pub async fn delete_many_with(
        &self,
        keys: impl IntoIterator<Item = (impl AsRef<str>, Option<Context>)>,
        options: WriteOptions,
    ) -> Vec<Result<Context, Error>> {
        self.write_many(keys.into_iter().map(|(key, context)| (key, None, context)), options).await
    }

    async fn write_many(
        &self,
        entries: impl Iterator<Item = (impl AsRef<str>, Option<Value>, Option<Context>)>,
        options: WriteOptions,
    ) -> Vec<Result<Context, Error>> {
        let asks = entries
            .map(|(key, value, context)| Ask::write(key.as_ref(), value, WriteOptions { context, ..options.clone() }));
        let answers = self.carry_out_all(asks.collect(), options.timeout).await;
        let context = |told| match told {
            Told::Alone(answer) | Told::InBatch(answer) => context_of(&answer),
        };
        answers.into_iter().map(|told| told.and_then(context)).collect()
    }

    /// Sends operations until each is answered, or the time is over.
    async fn carry_out_all(
        &self,
        asks: Vec<Result<Ask, Error>>,
        timeout: Option<Duration>,
    ) -> Vec<Result<Told, Error>> {
        let deadline = Instant::now() + timeout.unwrap_or(self.0.timeout);
        let (mut outcomes, mut waiting) = (Vec::with_capacity(asks.len()), Vec::new());
        for (place, ask) in asks.into_iter().enumerate() {
            let taken = ask.map(|ask| {
                let operation = ask.operation().filter(|operation| operation.len() <= BYTES_MAX);
                waiting.push(Item { place, ask, operation, failure: None });
            });
            outcomes.push(taken.err().map(Err));
        }
        let (mut pause, mut patience) = (PAUSE_MIN, TRY_MAX);
        for round in 1_usize.. {
            let batches = self.batches(waiting, round - 1);
            let tried = stream::iter(batches).map(|batch| self.try_batch(batch, deadline, patience));
            let tried: Vec<Vec<_>> = tried.buffer_unordered(BATCHES_MAX).collect().await;
            waiting = Vec::new();
            for (item, outcome) in tried.into_iter().flatten() {
                let outcome = outcome.map_err(|error| if item.ask.is_read() { error.of_a_read() } else { error });
                match outcome.map_err(|error| error.after(item.failure.clone())) {
                    Err(error) if error.is_retryable() && Instant::now() < deadline => {
                        waiting.push(Item { failure: Some(error), ..item });
                    }
                    outcome => outcomes[item.place] = Some(outcome),
                }
            }
            if waiting.is_empty() {
                break;
            }
            if round % self.0.layout().nodes.len().max(1) == 0 {
                self.learn_soon(None);
                self.pause(&mut pause, deadline).await;
                patience = patience.saturating_mul(2);
            }
        }
        outcomes.into_iter().flatten().collect()
    }

    /// Gathers operations by the node that is asked. In each round that is the next one for each key.
    fn batches(&self, items: Vec<Item>, round: usize) -> Vec<Batch> {
        let (mut open, mut full) = (Vec::<Batch>::new(), Vec::new());
        for item in items {
            let nodes = self.0.nodes_for(item.ask.key.as_ref());
            let endpoint = nodes[round % nodes.len()].clone();
            let Some(bytes) = item.operation.as_ref().map(String::len) else {
                full.push(Batch { endpoint, items: vec![item], bytes: 0 });
                continue;
            };
            let has_room = |batch: &Batch| batch.items.len() < OPERATIONS_MAX && batch.bytes + bytes <= BYTES_MAX;
            match open.iter().position(|batch| batch.endpoint == endpoint) {
                Some(index) if has_room(&open[index]) => {
                    open[index].items.push(item);
                    open[index].bytes += bytes;
                }
                index => {
                    full.extend(index.map(|index| open.swap_remove(index)));
                    open.push(Batch { endpoint, items: vec![item], bytes });
                }
            }
        }
        full.extend(open);
        full
    }

    /// Sends the operations of a batch once.
    async fn try_batch(&self, batch: Batch, deadline: Instant, patience: Duration) -> Vec<(Item, Result<Told, Error>)> {
        let Batch { endpoint, mut items, .. } = batch;
        let limit = (deadline.saturating_duration_since(Instant::now()) / 2).clamp(TRY_MIN, patience);
        if let [Item { ask, operation: None, .. }] = &items[..] {
            let told = self.try_at(&endpoint, ask, limit).await.map(Told::Alone);
            return items.pop().map(|item| (item, told)).into_iter().collect();
        }
        match self.send_batch(&endpoint, &items, limit).await {
            Ok(outcomes) => items.into_iter().zip(outcomes).collect(),
            Err(error) => items.into_iter().map(|item| (item, Err(error.clone()))).collect(),
        }
    }

    async fn send_batch(
        &self,
        endpoint: &Endpoint,
        items: &[Item],
        limit: Duration,
    ) -> Result<Vec<Result<Told, Error>>, Error> {
        let operations: Vec<&str> = items.iter().filter_map(|item| item.operation.as_deref()).collect();
        let body = format!(r#"{{"operations":[{}]}}"#, operations.join(","));
        let patience_ms = (limit - limit / 10).as_millis().max(1);
        // The options are the same for all.
        let query = items.first().map_or("", |item| item.ask.query());
        let request = Request::builder()
            .method(Method::POST)
            .uri(format!("{BATCH}?{query}timeout_ms={patience_ms}"))
            .header(CONTENT_TYPE, "application/json")
            .header(http::LAYOUT_HEADER, self.0.layout().version);
        let answer =
            self.send_to(endpoint, async |session| session.send(request, Body::from(body), limit).await).await?;
        if answer.status != StatusCode::OK {
            return Err(Error::of_answer(&answer));
        }
        let outcomes = Outcome::all_of(&answer.body, items.len()).map_err(Error::not_understood)?;
        Ok(outcomes.iter().map(|outcome| told(outcome, &answer.body)).collect())
    }
}

/// The response to a batch if all its operations succeeded, else the first error.
pub(super) fn all_succeeded(answer: Answer, operations: usize) -> Result<Answer, Error> {
    let outcomes = Outcome::all_of(&answer.body, operations).map_err(Error::not_understood)?;
    outcomes.iter().try_for_each(|outcome| told(outcome, &answer.body).map(drop))?;
    Ok(answer)
}

/// An outcome as the answer to a request for one key; `all` is the answer to the batch.
fn told(outcome: &Outcome<'_>, all: &Bytes) -> Result<Told, Error> {
    let status = StatusCode::from_u16(outcome.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut headers = HeaderMap::new();
    if let Some(context) = outcome.context.and_then(|context| HeaderValue::from_str(context).ok()) {
        headers.insert(CONTEXT, context);
    }
    let answer = Answer { status, headers, body: all.slice_ref(outcome.body.get().as_bytes()) };
    super::judged(answer).map(Told::InBatch)
}
