//! The scan of strong keys for a backup: a linearizable read at one revision. If that fails, the scan falls back to the
//! best data available, and records the gap.

use quorate_api::{StrongEntry, StrongListResponse};
use quorate_client::raw::parse;
use quorate_client::{Client, Error, ErrorKind};
use quorate_server::epoch;

use super::file::SavedStrong;
use super::gap::Gap;
use super::requests;
use crate::cli::copy::collection;
use crate::cli::copy::value::{SavedValue, listed_key};

/// The size of its large collections at which a page ends early.
const PAGE_BYTES: usize = 32 * 1_024 * 1_024;

/// A scan in key order.
pub(super) struct StrongScan<'a> {
    cluster: &'a Client,
    prefix: &'a str,
    /// The first key of the next page; `None` at the end.
    from: Option<String>,
    /// The revision of the pages so far.
    revision: Option<u64>,
    /// The highest revision of any page.
    pub(super) highest_revision: Option<u64>,
    /// True once reads with a quorum have failed.
    is_stale: bool,
    pub(super) gaps: Vec<Gap>,
}

impl<'a> StrongScan<'a> {
    pub(super) const fn begin(cluster: &'a Client, prefix: &'a str) -> Self {
        let from = Some(String::new());
        Self { cluster, prefix, from, revision: None, highest_revision: None, is_stale: false, gaps: Vec::new() }
    }

    /// True if no page is left.
    pub(super) const fn is_finished(&self) -> bool {
        self.from.is_none()
    }

    /// Returns the next page of keys, which is empty at the end.
    pub(super) async fn next(&mut self) -> Vec<SavedStrong> {
        let mut keys = Vec::new();
        while keys.is_empty()
            && let Some(from) = self.from.take()
        {
            match self.read(&from).await {
                Ok(page) => keys = page,
                Err(error) => self.recover(from, &error),
            }
        }
        keys
    }

    /// Reads the page at `from`, and moves past it.
    async fn read(&mut self, from: &str) -> Result<Vec<SavedStrong>, Error> {
        let moment = match self.revision {
            Some(revision) => format!("at={revision}&"),
            None if self.is_stale => "stale=true&".into(),
            None => String::new(),
        };
        let response = requests::strong_page(self.cluster, self.prefix, from, &moment).await?;
        let StrongListResponse::<StrongEntry<'_>> { revision, keys, mut next } = parse(&response.body)?;
        let now_ms = epoch::now_ms();
        let mut saved = Vec::new();
        let mut gaps = Vec::new();
        let mut bytes = 0;
        for mut entry in keys {
            let key = listed_key(&entry.key)?;
            if bytes > PAGE_BYTES {
                next = Some(key.to_string());
                break;
            }
            match collection::expand(self.cluster, &mut entry, revision).await {
                // The page is read again at a later revision.
                Err(error) if error.kind() == ErrorKind::Compacted && self.revision.is_some() => return Err(error),
                Err(error) => gaps.push(Gap::StrongKey { key: key.to_string(), reason: error.to_string() }),
                Ok(()) if entry.value.is_none() && entry.value_base64.is_none() => {
                    let reason = "the cluster listed it without its value".into();
                    gaps.push(Gap::StrongKey { key: key.to_string(), reason });
                }
                Ok(()) => {
                    bytes += entry.value_base64.as_ref().map_or(0, String::len);
                    saved.push(SavedStrong { key, values: [SavedValue::of(entry.into(), now_ms).in_one_line()] });
                }
            }
        }
        self.gaps.append(&mut gaps);
        (self.from, self.revision) = (next, Some(revision));
        self.highest_revision = self.highest_revision.max(self.revision);
        Ok(saved)
    }

    /// Records the failure of the page at `from`, and chooses a fallback. Each fallback either makes progress or is
    /// used only once.
    fn recover(&mut self, from: String, error: &Error) {
        let reason = error.to_string();
        let corrupt = error.key().filter(|key| error.kind() == ErrorKind::Storage && **key >= *from);
        let gap = if let Some(key) = corrupt {
            self.from = Some(format!("{key}\0"));
            Gap::StrongKey { key: key.into(), reason }
        } else if error.kind() == ErrorKind::Compacted && self.revision.is_some() {
            (self.from, self.revision) = (Some(from.clone()), None);
            Gap::LaterStrongKeys { from, reason }
        } else if error.kind() == ErrorKind::QuorumNotMet && !self.is_stale {
            (self.from, self.revision, self.is_stale) = (Some(from.clone()), None, true);
            Gap::StaleStrongKeys { from, reason }
        } else {
            // The fallback has read nothing.
            self.gaps.retain(|gap| {
                !matches!(gap, Gap::StaleStrongKeys { from: same, .. } | Gap::LaterStrongKeys { from: same, .. } if *same == from)
            });
            Gap::StrongKeys { from, reason }
        };
        self.gaps.push(gap);
    }
}
