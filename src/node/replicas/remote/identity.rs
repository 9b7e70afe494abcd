//! Makes sure that the store which this broker sees is the cluster's store, and not an empty mount point or a wrong
//! bucket.
//!
//! Before the cluster's first upload, a broker writes a *mark*, which is an object with a random id, into its store. It
//! then *claims* the store, by recording that id in `__remote_log_metadata` ([`StoreClaim`]). Only the first claim
//! counts. If the metadata already lists remote segments, the broker looks for a sample of them, and claims the store
//! only if most are there.

use host::troubles::Trouble;
use remote_storage::{ErrorKind, StoreError};
use tiering::{SegmentState, StoreClaim};
use tracing::{debug, info, warn};

use super::error::{MetadataError, TierError};
use super::stored;
use super::tier::Tier;

/// About this many segments are looked for in a store that lacks the mark.
const SAMPLE: usize = 9;

/// Succeeds if the store has the cluster's mark at this moment. Claims the store if the cluster has none.
pub(super) async fn check(tier: &Tier) -> Result<(), TierError> {
    let StoreClaim(id) = match tier.topic.claim() {
        Some(claim) => claim,
        None => Box::pin(claim(tier)).await?,
    };
    let id = id.to_string();
    if tier.store.has_mark(&id).await? { Ok(()) } else { Err(TierError::OtherStore(tier.store.mark_location(&id))) }
}

/// Once the cluster uses tiered storage, checks regularly that this broker sees the cluster's store. A wrong bucket or
/// a missing mount is thus noticed before the next upload is due.
pub(super) async fn watch(tier: &Tier) {
    let (mut failures, mut trouble) = (0_u32, None);
    let mut has_asked_for_right = false;
    loop {
        if tier.store.denies_missing_objects() && !has_asked_for_right {
            warn!("the remote store denies some objects, which count as missing; grant s3:ListBucket to be sure");
            has_asked_for_right = true;
        }
        if tier.topic.claim().is_none() && tier.topic.histories().is_empty() {
            trouble = None;
            host::task::sleep(tier.pause(1)).await;
            continue;
        }
        match check_or_restore(tier).await {
            Ok(()) => (failures, trouble) = (0, None),
            Err(error) => {
                failures += 1;
                if failures.is_power_of_two() {
                    warn!(%error, "the remote store cannot be identified; nothing is copied, and local data is kept");
                }
                Trouble::TierStore.keep(&mut trouble, tier.store.location(), error);
            }
        }
        host::task::sleep(tier.pause(failures)).await;
    }
}

/// Checks that the store has the mark, the object that identifies it as the cluster's. A bucket's lifecycle rule may
/// have removed the mark, so this looks for a few of the cluster's segments. If the store has all of them, it is the
/// right store, and the mark is written again.
async fn check_or_restore(tier: &Tier) -> Result<(), TierError> {
    let checked = check(tier).await;
    // S3 denies access to a missing object unless the broker may list the bucket.
    let Err(TierError::OtherStore(_) | TierError::Store(StoreError { kind: ErrorKind::Denied, .. })) = checked else {
        return checked;
    };
    // The object that identifies the store is missing or denied, so the remote segments may be gone too. Forget which
    // of them this broker has seen in the store, so that local retention keeps what may be the only remaining data.
    tier.topic.forget_sightings();
    if let Some(StoreClaim(id)) = tier.topic.claim()
        && let Ok((found @ 1.., sampled)) = sample(tier).await
        && found == sampled
    {
        tier.store.mark(&id.to_string()).await?;
        warn!(%id, "the remote store has the cluster's segments but lacked its mark; marked it again");
        return check(tier).await;
    }
    checked
}

async fn claim(tier: &Tier) -> Result<StoreClaim, TierError> {
    let mut candidate = tier.candidate.lock().await;
    if tier.topic.current_claim().await?.is_none() {
        check_adoptable(tier).await?;
        let id = *candidate.get_or_insert_with(host::random::uuid);
        tier.store.mark(&id.to_string()).await?;
        tier.topic.write_claim(StoreClaim(id)).await?;
    }
    let claim = tier.topic.current_claim().await?.ok_or(MetadataError::NotReady)?;
    let Some(id) = candidate.take() else { return Ok(claim) };
    if id == claim.0 {
        info!(mark = tier.store.mark_location(&id.to_string()), "marked the remote store as the cluster's");
    } else if let Err(error) = tier.store.unmark(&id.to_string()).await {
        debug!(%error, "the mark of a claim that came second stays in the store");
    }
    Ok(claim)
}

/// Checks that this store may be recorded as the cluster's. The check takes a sample of the remote segments that the
/// metadata lists, and more than half of them must be in the store. If the segments are really lost, an operator can
/// approve the store by creating the object `ottla-store-CLUSTERID`.
async fn check_adoptable(tier: &Tier) -> Result<(), TierError> {
    let cluster = tier.metadata.cluster_id();
    match sample(tier).await {
        Ok((found, sampled)) if sampled == 0 || 2 * found > sampled => Ok(()),
        _ if tier.store.has_mark(cluster).await? => Ok(()),
        Ok((found, sampled)) => Err(TierError::Unadopted { found, sampled, mark: tier.store.mark_location(cluster) }),
        Err(error) => Err(error),
    }
}

/// Looks in the store for a sample of the remote segments, spread over partitions and offsets. Returns how many were
/// found, and the size of the sample.
async fn sample(tier: &Tier) -> Result<(usize, usize), TierError> {
    tier.topic.read_all().await?;
    let (histories, mut sample) = (tier.topic.histories(), Vec::new());
    let of_each = SAMPLE.div_ceil(histories.len().max(1));
    for segments in spread(histories, SAMPLE) {
        let finished = segments.all().rev().filter(|segment| segment.state == SegmentState::CopyFinished);
        sample.extend(spread(finished.collect(), of_each).map(|segment| stored(segment)));
    }
    let mut found = 0;
    let mut denied = Vec::new();
    for segment in &sample {
        match tier.store.has_manifest(segment).await {
            Err(StoreError { kind: ErrorKind::Denied, .. }) => denied.push(segment),
            answer => found += usize::from(answer?),
        }
    }
    // Ask again for the segments to which access was denied. Some stores answer "access denied" for a missing object.
    // `has_manifest` takes that answer to mean "missing" only after a successful read has proved that the credentials
    // work, and such a read may have happened by now.
    for segment in denied {
        found += usize::from(tier.store.has_manifest(segment).await?);
    }
    Ok((found, sample.len()))
}

/// Returns up to `count` items at equal distances.
fn spread<T>(items: Vec<T>, count: usize) -> impl Iterator<Item = T> {
    let step = items.len().div_ceil(count).max(1);
    items.into_iter().step_by(step)
}
