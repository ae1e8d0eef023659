//! Reads and writes Redis collections that are too large for one value. In a record, such a collection is a RESP array
//! like a small one, so only one of them should be in memory at a time.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use quorate_api::{
    CollectionPage, CollectionPart, CollectionUpload, CollectionUploadResponse, STRONG_COLLECTION, StrongEntry,
    UPLOAD_PAGES_MAX, encoded,
};
use quorate_client::raw::{Request, parse};
use quorate_client::{Client, Error};
use quorate_collection::{Kind, without_header};
use quorate_redis::collection::{kind_of_root, parts};

use super::record::Record;

/// The most bytes of pages in a request with several.
const UPLOAD_BYTES: usize = 512 * 1_024;

/// If a key holds the root of a large collection, replaces its value with all members as of a revision.
pub(crate) async fn expand(client: &Client, entry: &mut StrongEntry<'_>, revision: u64) -> Result<(), Error> {
    let Some(kind) = entry.content_type.as_deref().and_then(kind_of_root) else { return Ok(()) };
    let mut array = Vec::new();
    let mut next = Some(0);
    while let Some(from) = next {
        let target = format!("{STRONG_COLLECTION}{}?from={from}&at={revision}&", encoded(&entry.key));
        let part: CollectionPart = parse(&client.execute(Request::get(target), None).await?.body)?;
        if from == 0 {
            array = format!("*{}\r\n", part.members * kind.width() as u64).into_bytes();
        }
        let members = STANDARD.decode(part.value_base64).map_err(|error| Error::not_understood(error.to_string()))?;
        array.extend_from_slice(without_header(&members));
        next = part.next;
    }
    entry.content_type = Some(kind.content_type().into());
    entry.value_base64 = Some(STANDARD.encode(array));
    Ok(())
}

/// Writes a large collection. Returns false if the key exists, and may not be replaced.
pub(super) async fn upload(
    client: &Client,
    record: &Record,
    kind: Kind,
    replace: bool,
    ttl_ms: impl Fn() -> Option<u64>,
) -> Result<bool, Error> {
    let built = parts::build(kind, &record.versions[0].value.bytes).map_err(Error::invalid)?;
    let send = async |request: CollectionUpload| -> Result<CollectionUploadResponse, Error> {
        let json = serde_json::to_string(&CollectionUpload { kind: kind.redis_name().into(), ..request });
        let target = format!("{STRONG_COLLECTION}{}?", encoded(record.key.as_str()));
        parse(&client.execute(Request::upload(target, json.expect("plain data")), None).await?.body)
    };
    let mut upload = None;
    let mut rest = &built.pages[..];
    while !rest.is_empty() {
        let (pages, later) = rest.split_at(next_count(rest));
        let page = |(number, bytes): &(u64, Bytes)| CollectionPage {
            number: u32::try_from(*number).expect("a collection is within its size limit"),
            page_base64: STANDARD.encode(bytes),
        };
        let request = CollectionUpload { upload, pages: pages.iter().map(page).collect(), ..Default::default() };
        upload = Some(send(request).await?.upload);
        rest = later;
    }
    let root_base64 = Some(STANDARD.encode(built.root));
    Ok(send(CollectionUpload { upload, root_base64, ttl_ms: ttl_ms(), replace, ..Default::default() }).await?.written)
}

/// Returns the number of pages at the start of a list that go into one request.
fn next_count(pages: &[(u64, Bytes)]) -> usize {
    let mut bytes = 0;
    let fits = |(_, page): &&(u64, Bytes)| {
        bytes += page.len();
        bytes <= UPLOAD_BYTES
    };
    pages.iter().take(UPLOAD_PAGES_MAX).take_while(fits).count().max(1)
}
