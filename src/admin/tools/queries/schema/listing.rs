//! Reads the versions of many subjects with a few requests, through `GET /schemas`.
//!
//! Not every registry has that route, and some list only the default context. So a listing is only a shortcut: the
//! caller asks about each subject that the listing lacks.

use std::collections::BTreeMap;

use decoding::subject::escaped;
use model::ErrorCode;
use serde::Deserialize;
use sorting::{Collect as _, Order as _};

use super::client::RegistryClient;
use super::version::SchemaVersion;

/// The number of versions to ask for while their size is unknown.
const FIRST_PAGE: usize = 500;

/// The intended size of later pages. A registry steps over all earlier versions to find the start of a page, so many
/// small pages would take quadratic time.
const PAGE_BYTES: usize = 8 << 20;

/// All versions of each listed subject, in ascending order.
pub type Listing = BTreeMap<String, Vec<SchemaVersion>>;

#[derive(Deserialize)]
struct Listed {
    /// Older releases of Confluent's registry do not say whether a version is soft-deleted.
    deleted: Option<bool>,
    #[serde(flatten)]
    version: SchemaVersion,
}

impl RegistryClient {
    /// Lists the subjects that start with `prefix`, and perhaps others. Unlike a request for one subject, the listing
    /// does not follow aliases.
    pub(crate) async fn listing(&self, prefix: &str) -> Listing {
        // `:*:` stands for all contexts. Use it too for a prefix that may end within the name of a context.
        let prefix = escaped(if prefix.is_empty() || prefix.starts_with([':', '.']) { ":*:" } else { prefix });
        let mut listing = Listing::new();
        let Some(all) = self.pages(&prefix, true).await else { return listing };
        let mut live = None;
        if all.iter().any(|listed| listed.deleted.is_none()) {
            let Some(found) = self.pages(&prefix, false).await else { return listing };
            live = Some(found.iter().map(|listed| listed.version.key()).collect_set());
        }
        let last_subject = all.last().map(|listed| listed.version.subject.clone());
        for Listed { deleted, mut version } in all {
            version.is_deleted = match &live {
                Some(live) => !live.contains(&version.key()),
                None => deleted == Some(true),
            };
            listing.entry(version.subject.clone()).or_default().push(version);
        }
        // If the registry has ended the list early, the last subject may lack versions.
        if let Some(subject) = last_subject {
            listing.remove(&subject);
        }
        for versions in listing.values_mut() {
            versions.order_by_key(|version| version.version);
        }
        listing
    }

    /// Reads pages until one has no further version. A short page is not the end, because Confluent's registry has a
    /// limit of its own. Returns `None` if a request fails, or if versions may have been missed.
    async fn pages(&self, prefix: &str, with_deleted: bool) -> Option<Vec<Listed>> {
        let mut all: Vec<Listed> = Vec::new();
        let (mut offset, mut limit) = (0, FIRST_PAGE);
        loop {
            let target =
                format!("/schemas?subjectPrefix={prefix}&deleted={with_deleted}&offset={offset}&limit={limit}");
            let body = match self.send("GET", &target, None).await {
                // The page may be too large for the registry.
                Err(error) if error.is(ErrorCode::InvalidRequest) && limit >= 16 => {
                    limit /= 8;
                    continue;
                }
                body => body.ok()?,
            };
            let page: Vec<Listed> = serde_json::from_slice(&body).ok()?;
            // Each page repeats the last version of the page before it. If that version is absent, a delete has moved
            // the later versions forward, and some of them may now be before this page.
            let repeated = match all.last().map(|last| last.version.key()) {
                Some(last) => page.iter().position(|listed| listed.version.key() == last)? + 1,
                None => 0,
            };
            if page.len() == repeated {
                return Some(all);
            }
            offset += page.len() - 1;
            limit = (PAGE_BYTES / (body.len() / page.len())).max(2);
            all.extend(page.into_iter().skip(repeated));
        }
    }
}
