//! Rewrites the object that identifies the cluster's store each day, so that a bucket's lifecycle rule never expires
//! it.
//!
//! That object is called the *mark* (`identity.rs`). A rule such as "delete objects after 30 days" would remove it, and
//! nothing is uploaded while it is missing. The mark is rewritten only if it still exists: a store without it may be a
//! wrong bucket, or a network share that is not mounted.

use std::time::Duration;

use remote_storage::{RemoteStore, StoreError};
use tiering::StoreClaim;

const DAY: Duration = Duration::from_secs(24 * 3_600);
/// How long after startup the object that identifies the store is first rewritten, and how long after a failure the
/// rewrite is retried. If the first rewrite waited a whole day, a broker that is restarted daily would never get to it.
const HOUR: Duration = Duration::from_secs(3_600);

/// Runs for ever. `claim` returns the id of the cluster's mark, if the cluster has one.
pub(super) async fn run(store: &RemoteStore, claim: impl Fn() -> Option<StoreClaim>) {
    let mut pause = HOUR;
    loop {
        host::task::sleep(pause).await;
        let Some(StoreClaim(id)) = claim() else { continue };
        pause = match renew(store, &id.to_string()).await {
            Ok(()) => DAY,
            Err(error) => {
                tracing::info!(%error, "the remote store's mark was not written again; trying again in an hour");
                HOUR
            }
        };
    }
}

async fn renew(store: &RemoteStore, id: &str) -> Result<(), StoreError> {
    if store.has_mark(id).await? {
        store.mark(id).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_mark_is_written_again_each_day_but_only_while_it_exists() {
        let dir = tempfile::tempdir().unwrap();
        let mut settings = config::preset::single_node();
        settings.insert("remote.log.storage.system.enable".into(), "true".into());
        settings.insert(config::REMOTE_STORAGE_URL.into(), format!("file://{}", dir.path().display()));
        let store = RemoteStore::open(&config::NodeConfig::from_settings(settings).unwrap()).unwrap().unwrap();
        let id = model::Uuid::from_bytes([7; 16]);
        let mark = dir.path().join(format!("ottla-store-{id}"));
        let is_renewed_within = async |time| {
            fs::write(&mark, "old").unwrap();
            host::task::sleep(time).await;
            fs::read(&mark).unwrap() != b"old"
        };
        let watch = async {
            assert!(is_renewed_within(2 * HOUR).await);
            assert!(!is_renewed_within(22 * HOUR).await);
            assert!(is_renewed_within(2 * HOUR).await);
            fs::remove_file(&mark).unwrap();
            host::task::sleep(3 * DAY).await;
            assert!(!mark.exists());
        };
        tokio::select! {
            biased;
            () = watch => {}
            () = run(&store, || Some(StoreClaim(id))) => unreachable!(),
        }
    }
}
