//! The task of a share partition: loads its state, stores its changes, expires its locks and sends its dead letters.

use std::sync::Arc;
use std::time::Duration;

use host::task::BoxFuture;
use host::troubles::Trouble;
use model::{ApiError, ErrorCode, Offset, Timestamp};
use share::SharePartition;
use share::dead_letters::DeadLetter;
use share_state::StateUpdate;

use super::led_partition::{LedPartition, Phase, Reply};
use super::{Delivery, log, settings};

/// The pause before a coordinator that was not available is asked again.
const BACKOFF: Duration = Duration::from_millis(200);

/// What the task waits for.
#[derive(Default)]
struct Work {
    /// The write in progress, and the requests that wait for it.
    write: Option<BoxFuture<'static, Result<(), ApiError>>>,
    replies: Vec<Reply>,
    /// The pause after a failed write.
    backoff: Option<BoxFuture<'static, ()>>,
    /// The write of dead letters that is in progress. Its result lists the letters that need no further attempt.
    dead_letters: Option<BoxFuture<'static, Vec<DeadLetter>>>,
    /// The timer for locks, and the time for which it is set.
    timer: Option<BoxFuture<'static, ()>>,
    expiry: Option<Timestamp>,
}

/// The task of a share partition. When this value is dropped, even by a panic, the share partition is unloaded, so that
/// the next fetch loads it again.
struct Driver {
    delivery: Arc<Delivery>,
    led: Arc<LedPartition>,
}

pub(super) async fn run(delivery: Arc<Delivery>, led: Arc<LedPartition>) {
    let driver = Driver { delivery, led };
    // Box the load, so that the task of an idle share partition is small.
    if Box::pin(driver.load()).await {
        driver.serve().await;
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.led.end(None);
        self.delivery.remove(&self.led);
    }
}

impl Driver {
    fn has_members(&self) -> bool {
        self.delivery.sessions.cache.lock().has_group(&self.led.key.group)
    }

    /// Loads the state from the share coordinator, and returns true if the share partition has become active. Keeps
    /// retrying while the coordinator is not available. Meanwhile fetches get no records, but no error either, because
    /// Kafka's consumer would pass an error on to the application.
    async fn load(&self) -> bool {
        let records = loop {
            match self.read_state().await {
                Ok(records) => break records,
                Err(error) if is_temporary(error.code) => host::task::sleep(BACKOFF).await,
                Err(error) => {
                    Trouble::SharePartition.recurs(&self.led.key, &error, BACKOFF);
                    if self.delivery.may_warn() {
                        tracing::warn!(partition = %self.led.key, %error, "a share partition cannot be loaded");
                    }
                    self.led.end(Some(for_client(error.code)));
                }
            }
            if self.led.has_ended() || !self.has_members() {
                return false;
            }
        };
        let mut phase = self.led.phase.lock();
        let is_wanted = matches!(*phase, Phase::Loading);
        if is_wanted {
            *phase = Phase::Active { records, replies: Vec::new() };
        }
        drop(phase);
        self.led.fetches.wake();
        is_wanted
    }

    async fn read_state(&self) -> Result<SharePartition, ApiError> {
        let Delivery { replicas, persister, .. } = &*self.delivery;
        let (key, leader_epoch) = (&self.led.key, self.led.leader_epoch());
        let mut state = persister.read(key.clone(), leader_epoch).await?;
        if state.start_offset < Offset(0) {
            let reset = replicas.metadata.with_image(|image| settings::offset_reset(image, &key.group));
            let (replicas, replica) = (replicas.clone(), self.led.replica.clone());
            state.start_offset = log::reset_offset(replicas, replica, reset).await.map_err(ApiError::code)?;
            // Store the offset at once. Otherwise the next leader would look for `latest` again, and skip records.
            let update = StateUpdate {
                state_epoch: state.state_epoch,
                leader_epoch,
                start_offset: state.start_offset,
                delivery_complete_count: 0,
                batches: Vec::new(),
            };
            persister.write(key.clone(), update).await?;
        }
        SharePartition::load(&state, leader_epoch, &self.delivery.settings(&key.group).rules)
    }

    async fn serve(&self) {
        let mut work = Work::default();
        while self.start_work(&mut work) {
            tokio::select! {
                biased;
                result = finish(&mut work.write) => self.on_written(&mut work, result),
                () = finish(&mut work.timer) => self.expire(&mut work),
                () = finish(&mut work.backoff) => {}
                letters = finish(&mut work.dead_letters) => {
                    self.led.with_records(|records| records.archive(&letters));
                    self.led.fetches.wake();
                }
                () = self.led.changed.notified() => {}
            }
        }
        // Before this task ends, wait for the write that is still in flight. The coordinator may still store it, and
        // the members that wait for it should learn the result.
        if let Some(write) = work.write.take() {
            self.on_written(&mut work, write.await);
        }
    }

    /// Starts whatever is due. Returns false if the share partition has ended.
    fn start_work(&self, work: &mut Work) -> bool {
        let mut phase = self.led.phase.lock();
        let Phase::Active { records, replies } = &mut *phase else { return false };
        // Unload the share partition when its group has no more sessions. An operator may then alter or delete the
        // group's offsets, which would make the loaded state stale.
        if records.is_settled() && !self.has_members() {
            *phase = Phase::Ended(None);
            return false;
        }
        if work.backoff.is_none()
            && let Some(update) = records.begin_write()
        {
            work.replies = std::mem::take(replies);
            // Queue the write while we still hold the lock. If the share partition is then unloaded and loaded again,
            // the read of its state is queued behind this write, and so sees the result.
            work.write = Some(Box::pin(self.delivery.persister.write(self.led.key.clone(), update)));
        }
        let letters = if work.dead_letters.is_none() { records.dead_letters() } else { Vec::new() };
        let expiry = records.next_expiry();
        drop(phase);
        if !letters.is_empty() {
            let (delivery, led) = (self.delivery.clone(), self.led.clone());
            work.dead_letters = Some(Box::pin(async move { delivery.dead_letter_queues.send(&led, letters).await }));
        }
        if expiry != work.expiry {
            work.expiry = expiry;
            work.timer = expiry.map(|expiry| pause(expiry.ms_since(host::clock::uptime())));
        }
        true
    }

    fn on_written(&self, work: &mut Work, result: Result<(), ApiError>) {
        match &result {
            Ok(()) => {}
            Err(error) if is_temporary(error.code) => work.backoff = Some(Box::pin(host::task::sleep(BACKOFF))),
            Err(error) => {
                tracing::info!(partition = %self.led.key, %error, "the share coordinator has refused a write");
                // Unload the share partition. If the write was refused because there is a newer leader epoch or state
                // epoch, let the waiting fetches load the new state at once. After any other refusal, fail the waiting
                // fetches with the error, because loading the state again would be refused too.
                self.led.end(Some(for_client(error.code)).filter(|code| *code != ErrorCode::NotLeaderOrFollower));
            }
        }
        self.led.with_records(|records| records.end_write(result.is_ok()));
        let result = result.map_err(|error| ApiError { code: for_client(error.code), ..error });
        work.replies.drain(..).for_each(|reply| drop(reply.send(result.clone())));
        self.led.fetches.wake();
    }

    fn expire(&self, work: &mut Work) {
        work.expiry = None;
        let rules = self.delivery.settings(&self.led.key.group).rules;
        let expired = self.led.with_records(|records| records.expire(host::clock::uptime(), &rules)).unwrap_or(0);
        if expired > 0 {
            self.led.expired_locks.add(expired.unsigned_abs());
            self.led.fetches.wake();
        }
    }
}

/// Waits for the future in `slot`, and empties the slot. Waits forever if it is empty.
async fn finish<T>(slot: &mut Option<BoxFuture<'static, T>>) -> T {
    let Some(future) = slot else { return std::future::pending().await };
    let result = future.await;
    *slot = None;
    result
}

fn pause(ms: i64) -> BoxFuture<'static, ()> {
    Box::pin(host::task::sleep(Duration::from_millis(ms.max(1).unsigned_abs())))
}

/// Returns true for the errors of a coordinator that is moving, and of a leader whose high watermark is not yet known.
fn is_temporary(code: ErrorCode) -> bool {
    use ErrorCode as E;
    let of_coordinator = [E::NotCoordinator, E::CoordinatorNotAvailable, E::CoordinatorLoadInProgress];
    of_coordinator.contains(&code) || [E::NetworkException, E::RequestTimedOut, E::OffsetNotAvailable].contains(&code)
}

/// Converts an error of the coordinator (`SharePartition.fetchPersisterError`).
fn for_client(code: ErrorCode) -> ErrorCode {
    use ErrorCode as E;
    match code {
        E::FencedLeaderEpoch | E::FencedStateEpoch | E::NotLeaderOrFollower => E::NotLeaderOrFollower,
        E::GroupIdNotFound | E::UnknownTopicOrPartition | E::KafkaStorageError => code,
        _ if is_temporary(code) => E::CoordinatorNotAvailable,
        _ => E::UnknownServerError,
    }
}
