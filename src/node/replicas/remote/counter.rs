//! Keeps a clone of the cluster from deleting the original's remote segments. This file reads and advances the counter;
//! [`tiering::counter`] makes the decisions, and explains why they are safe.

use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::troubles::{Held, Trouble};
use tiering::StoreClaim;
use tiering::counter::{self, CounterRecord, Reading, Timing, Verdict};
use tracing::{debug, info, warn};

use super::error::{MetadataError, TierError};
use super::identity;
use super::tier::Tier;

/// Returns true if this broker knows, without a request, that [`permit_deletion`] would fail.
pub(super) fn forbids_deletion(tier: &Tier) -> bool {
    let is_overtaken = tier.topic.claim().is_some_and(|claim| tier.topic.counter(claim).is_overtaken());
    is_overtaken || is_starting(tier)
}

/// Succeeds if the store has the cluster's mark at this moment, and no other cluster has advanced its counter.
pub(super) async fn permit_deletion(tier: &Tier) -> Result<(), TierError> {
    match read(tier).await?.verdict {
        Verdict::Own(_) => Ok(()),
        Verdict::Overtaken(_) => Err(TierError::Overtaken),
        Verdict::Wait | Verdict::AdvanceFirst(_) => {
            tier.advance_wanted.notify_one();
            Err(TierError::NotAdvanced)
        }
    }
}

/// Once the cluster has a store, advances the counter after uploads and whenever it has stood still for too long.
/// Reports a cluster that is ahead. Never returns.
pub(super) async fn run(tier: &Tier) {
    let timing = timing(tier);
    let mut advancer = Advancer { stored: None, due: wait_end(tier), is_wanted: false, overtaken: None };
    loop {
        if tier.topic.claim().is_some() {
            report(tier, advancer.round(tier).await);
        }
        host::task::sleep(timing.between_advances()).await;
        let wanted = host::task::timeout_at(advancer.next_round(timing), tier.advance_wanted.notified()).await;
        advancer.is_wanted |= wanted.is_ok();
    }
}

fn report(tier: &Tier, outcome: Result<(), TierError>) {
    let store = tier.store.location();
    match outcome {
        // `identity::watch` reports a wrong store.
        Ok(()) | Err(TierError::OtherStore(_)) => Trouble::TierCounter.end(store),
        Err(error) => {
            debug!(%error, "the remote store's counter cannot be read or advanced");
            // A round that waits for a hanging store takes longer than the pause after it, so allow a whole interval.
            Trouble::TierCounter.recurs(store, error, timing(tier).0);
        }
    }
}

struct Advancer {
    /// The value that the last round has read in the store, or has written there.
    stored: Option<u64>,
    /// When to advance, unless another broker does so first.
    due: Instant,
    /// True if an upload or a deletion has asked for an advance.
    is_wanted: bool,
    /// The report to health, while another cluster is ahead.
    overtaken: Option<Held>,
}

impl Advancer {
    async fn round(&mut self, tier: &Tier) -> Result<(), TierError> {
        let Found { claim, stored, verdict } = read(tier).await?;
        if stored != self.stored {
            self.note_change(tier, stored);
        }
        let next = match verdict {
            Verdict::Overtaken(foreign) => {
                self.report_overtaken(tier, foreign);
                return Ok(());
            }
            Verdict::Wait => None,
            Verdict::AdvanceFirst(next) => Some(next),
            Verdict::Own(next) if self.is_wanted || self.due <= monotonic() => Some(next),
            Verdict::Own(_) => None,
        };
        if let Some(next) = next {
            // The metadata must have the value before the store can have it.
            tier.topic.write_counter(claim, CounterRecord::Advanced(next)).await?;
            tier.store.set_counter(&claim.0.to_string(), next, tier.metadata.id()).await?;
            self.is_wanted = false;
            self.note_change(tier, Some(next));
        }
        let ended = self.overtaken.take();
        if ended.is_some() {
            info!(store = tier.store.location(), "the remote store counts as this cluster's again");
        }
        Ok(())
    }

    fn note_change(&mut self, tier: &Tier, stored: Option<u64>) {
        self.stored = stored;
        self.due = monotonic().plus(timing(tier).idle_time()).max(wait_end(tier));
    }

    fn report_overtaken(&mut self, tier: &Tier, foreign: u64) {
        let store = tier.store.location();
        let cause = format!(
            "its counter is at {foreign}, ahead of this cluster's; if no other cluster uses it any more, run \
             `ottla config set --broker-defaults ottla.remote.storage.adopt.counter={foreign}`"
        );
        if self.overtaken.is_none() {
            warn!(store, cause, "another cluster has used the remote store; nothing is deleted there");
        }
        Trouble::TierShared.keep(&mut self.overtaken, store, cause);
    }

    /// Returns the time of the next round. It is partly random, so that the brokers do not all advance at once.
    fn next_round(&self, timing: Timing) -> Instant {
        let now = monotonic();
        let share = 0.75 + host::random::below(200) as f64 / 1_000.0;
        let regular = now.plus(timing.between_reads().mul_f64(share));
        if self.due > now { regular.min(self.due) } else { regular }
    }
}

struct Found {
    claim: StoreClaim,
    stored: Option<u64>,
    verdict: Verdict,
}

/// Compares the store's counter with the metadata's. Records the first sign of another cluster.
async fn read(tier: &Tier) -> Result<Found, TierError> {
    // Note this before the reads. A value that was read during the wait must not permit anything after it.
    let is_starting = is_starting(tier);
    identity::check(tier).await?;
    let claim = tier.topic.claim().ok_or(MetadataError::NotReady)?;
    let stored = tier.store.counter(&claim.0.to_string()).await?;
    let mut recorded = tier.topic.current_counter(claim).await?;
    if let Some(record) = recorded.record_for(stored) {
        tier.topic.write_counter(claim, record).await?;
        recorded = tier.topic.current_counter(claim).await?;
    }
    let adopted = u64::try_from(tier.metadata.config().remote.adopt_counter).ok();
    Ok(Found { claim, stored, verdict: counter::decide(Reading { stored, recorded, adopted, is_starting }) })
}

fn timing(tier: &Tier) -> Timing {
    Timing(Duration::from_millis(tier.metadata.config().remote.counter_interval_ms.unsigned_abs()))
}

fn wait_end(tier: &Tier) -> Instant {
    tier.started.plus(timing(tier).start_wait())
}

fn is_starting(tier: &Tier) -> bool {
    monotonic() < wait_end(tier)
}
