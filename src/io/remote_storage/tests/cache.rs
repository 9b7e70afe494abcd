use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use host::task::{sleep, timeout};

use super::*;
use crate::cache::{Cache, Content, Download, Key, Piece};
use crate::{ErrorKind, StoreError};

const SECOND: Duration = Duration::from_secs(1);

fn key(block: u64) -> Key {
    (Uuid::ZERO, Piece::Block(block))
}

/// Takes a second for one MiB.
fn slow() -> Download {
    Box::pin(async {
        sleep(SECOND).await;
        Ok(Content::Bytes(vec![0; MIB as usize].into()))
    })
}

#[tokio::test(start_paused = true)]
async fn a_download_outlives_its_readers() {
    let cache = Cache::new(8 * MIB);
    assert!(timeout(SECOND * 2 / 3, cache.get(key(0), slow)).await.is_err());
    assert!(timeout(SECOND * 2 / 3, cache.get(key(0), || unreachable!())).await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn memory_is_bounded_keeps_what_is_used_and_is_returned() {
    let cache = Cache::new(8 * MIB);
    for block in 0..20 {
        assert!(cache.get(key(block), slow).await.is_ok() && cache.get(key(0), || unreachable!()).await.is_ok());
        assert!(cache.bytes() <= 8 * MIB);
    }
    (20..40).for_each(|block| cache.read_ahead(key(block), MIB, slow));
    assert_eq!((20..40).filter(|block| cache.contains(key(*block))).count(), 4);
    sleep(200 * SECOND).await;
    assert_eq!(cache.bytes(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_failure_is_repeated_only_briefly() {
    let (cache, attempts) = (Cache::new(MIB), AtomicUsize::new(0));
    let fail = || -> Download {
        attempts.fetch_add(1, Relaxed);
        Box::pin(async { Err(StoreError::new(ErrorKind::Denied, "no")) })
    };
    for _ in 0..10 {
        assert!(cache.get(key(0), fail).await.is_err());
        sleep(SECOND / 10).await;
    }
    assert_eq!(attempts.load(Relaxed), 4);
}
