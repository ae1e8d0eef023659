//! Redis collections of any size: reads one in parts, and takes the pages of a large one from a restore or an import.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_api::{CollectionPart, CollectionUpload, CollectionUploadResponse, STRONG_COLLECTION};
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::id::Key;
use quorate_core::transaction::{
    Compare, Condition, Op, OpResult, PagesId, ReadConsistency, ResponsePayload, Revision, Snapshot, StrongKey,
    StrongQuery, StrongRequest, StrongResponse, Transaction,
};
use quorate_redis::collection::parts::{self, Unread};
use quorate_redis::collection::{Kind, page_value};
use quorate_redis::limits::MEMBER_BYTES_MAX;

use super::{moment, strong};
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;
use crate::http::common::query::{Query, key_in_path};
use crate::http::common::response;
use crate::http::middleware::access::check_key;
use crate::http::middleware::unknown_fields::parse_body;
use crate::http::spec::route::{self, Parameter, TIMEOUT};
use crate::memory::Account;

/// The most bytes of the pages of one part, and of the body of an upload.
const PART_BYTES_MAX: usize = 3 * MEMBER_BYTES_MAX;
/// The pages of a part that are read at once.
const CONCURRENT_READS: usize = 32;
/// The time after its last request at which an unfinished upload becomes garbage.
const UPLOAD_TTL_MS: u64 = 120_000;

/// The parameters of a read.
pub(crate) const READ_PART: &[Parameter] = &[
    Parameter(
        "from",
        route::Kind::Whole,
        "the rank of the first member; to resume, pass `next` from the previous response",
    ),
    Parameter("limit", route::Kind::Whole, "the most members to return; a response also ends after about 1 MiB"),
    Parameter("at", route::Kind::Whole, "read as of this revision; pass the first part's for a consistent snapshot"),
    Parameter("stale", route::Kind::Flag, "true: read from this node's replica alone, which may be stale"),
    TIMEOUT,
];

impl Form<'_> for CollectionUpload {
    const FORMAT: &'static str = r#"{"type": "hash", "upload": ID, "pages": [{"number": 1, "page_base64": TEXT}]}"#;
}

/// Reads consecutive members of a collection.
pub(crate) async fn read_part(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (head, _) = request.into_parts();
    let key = key_in_path(&head.uri, STRONG_COLLECTION)?;
    let query = Query::of(&head.uri)?;
    check_key(&head.extensions, &key)?;
    let count = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    let from = query.number("from")?.map_or(0, count);
    let limit = query.number("limit")?.map_or(usize::MAX, count);
    if limit == 0 {
        return Err(ApiError::invalid("limit must be at least 1"));
    }
    let timeout = query.bounded_timeout()?;
    let get = StrongQuery::Get { key: strong(&key)?, at: moment(&query)? };
    let StrongResponse { revision, found, .. } = app.execute_strong(get, timeout).await?;
    let ResponsePayload::Key(Some(stored)) = found else {
        return Err(ApiError::not_found(format!("strong key {key:?} not found")).with_revision(revision));
    };
    let _reserved = Account::current().reserve_strong_read(PART_BYTES_MAX).await?;
    let mut pages = Snapshot::default();
    let part = loop {
        match parts::read(&stored.value, &pages, from, limit) {
            Ok(part) => break part,
            Err(Unread::NeedsPages(keys)) => app.read_pages(&key, keys, revision, timeout, &mut pages).await?,
            Err(Unread::WrongType) => return Err(ApiError::invalid(format!("{key:?} is not a Redis collection"))),
            Err(Unread::Damaged) => return Err(damaged(&key)),
        }
    };
    Ok(response::json(&CollectionPart {
        key: key.to_string(),
        revision: revision.0,
        content_type: part.kind.content_type().into(),
        members: part.total as u64,
        value_base64: STANDARD.encode(part.bytes),
        next: (part.end < part.total).then_some(part.end as u64),
    }))
}

fn damaged(key: &Key) -> ApiError {
    ApiError::invalid(format!("the collection {key:?} is malformed or lacks a page: delete it, or restore it"))
}

impl App {
    /// Adds pages of the collection `owner` to a snapshot.
    async fn read_pages(
        &self,
        owner: &Key,
        keys: Vec<StrongKey>,
        revision: Revision,
        timeout: Option<Duration>,
        pages: &mut Snapshot,
    ) -> Result<(), ApiError> {
        let read = |key: StrongKey| async move {
            let query = StrongQuery::Get { key: key.clone(), at: ReadConsistency::At(revision) };
            let reply = self.runtime.strong(StrongRequest { query, timeout }).await;
            Ok::<_, ApiError>((key, reply.ok_or_else(ApiError::shutting_down)??.found))
        };
        let mut reads = stream::iter(keys).map(read).buffer_unordered(CONCURRENT_READS);
        let mut bytes = 0;
        while let Some((key, found)) = reads.try_next().await? {
            let ResponsePayload::Key(Some(page)) = found else { return Err(damaged(owner)) };
            // Only uploaded pages can be larger than their parents say.
            bytes += page.value.bytes.len();
            if bytes > PART_BYTES_MAX {
                return Err(damaged(owner));
            }
            pages.items.insert(key, page.into());
        }
        Ok(())
    }
}

/// Takes pages of a large collection. They belong to a hidden root until the last request sets the key, so no client
/// sees a part, and an upload that is abandoned expires.
pub(crate) async fn upload(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let key = key_in_path(&head.uri, STRONG_COLLECTION)?;
    let query = Query::of(&head.uri)?;
    check_key(&head.extensions, &key)?;
    app.require(ClusterVersion::LARGE_COLLECTIONS)?;
    let body = app.read_whole_body(&head, body, PART_BYTES_MAX).await?;
    let given: CollectionUpload = parse_body(&head.extensions, &body)?;
    // A client that chose the id could overwrite the pages of another key.
    let id = match &given.upload {
        Some(text) => PagesId(u128::from_str_radix(text, 16).map_err(|_| ApiError::invalid("upload is not an ID"))?),
        None => new_id()?,
    };
    let transaction = transaction_of(&given, id, strong(&key)?)?;
    let transact = StrongQuery::Transact { name: None, transaction };
    let ResponsePayload::Outcome(outcome) = app.execute_strong(transact, query.bounded_timeout()?).await?.found else {
        return Err(ApiError::internal("unexpected reply to a transaction").with_unknown_outcome());
    };
    let written = match &outcome.results[..] {
        _ if outcome.succeeded => given.root_base64.is_some(),
        // This repeats the last request.
        [_, OpResult::Found(Some(stored))] if PagesId::of_root(&stored.value) == Some(id) => true,
        [OpResult::Found(Some(_)), _] => false,
        _ => return Err(ApiError::conflict("the upload has expired or is finished, and nothing was changed")),
    };
    Ok(response::json(&CollectionUploadResponse { upload: format!("{:032x}", id.0), written }))
}

fn new_id() -> Result<PagesId, ApiError> {
    let mut bytes = [0; size_of::<PagesId>()];
    getrandom::fill(&mut bytes).map_err(|error| ApiError::internal(error.to_string()))?;
    Ok(PagesId(u128::from_be_bytes(bytes)))
}

/// Returns the transaction for one request of an upload.
fn transaction_of(given: &CollectionUpload, id: PagesId, key: StrongKey) -> Result<Transaction, ApiError> {
    let decode = |text: &str| STANDARD.decode(text).map_err(|error| ApiError::invalid(format!("not Base64: {error}")));
    let kind =
        Kind::of_redis_name(&given.kind).ok_or_else(|| ApiError::invalid("type must be hash, set, list or zset"))?;
    let mut conditions = Vec::new();
    if given.upload.is_some() {
        conditions.push(Condition { key: id.upload(), test: Compare::Exists(true) });
    }
    let mut then = Vec::new();
    for page in &given.pages {
        let value = page_value(decode(&page.page_base64)?.into());
        then.push(Op::Put { key: id.page(page.number.into()), value, ttl_ms: None });
    }
    if let Some(text) = &given.root_base64 {
        let root = parts::root(kind, id, &decode(text)?);
        if !parts::is_valid_root(&root) {
            return Err(ApiError::invalid("root_base64 is not the root of a large collection"));
        }
        if !given.replace {
            conditions.push(Condition { key: key.clone(), test: Compare::Exists(false) });
        }
        then.push(Op::Delete(id.upload()));
        then.push(Op::Put { key: key.clone(), value: root, ttl_ms: given.ttl_ms });
    } else {
        then.push(Op::Put { key: id.upload(), value: parts::root(kind, id, &[]), ttl_ms: Some(UPLOAD_TTL_MS) });
    }
    Ok(Transaction { conditions, then, otherwise: vec![Op::Get(id.upload()), Op::Get(key)] })
}
