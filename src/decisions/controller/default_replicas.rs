//! Chooses the replication factor of a topic whose creator names none.
//!
//! Unless a node's file sets `default.replication.factor`, such a topic gets a replica on each broker, up to three. The
//! brokers of a new cluster register one by one, and a topic keeps the replicas that it was created with. So a new
//! cluster with three voters puts these creations off until three brokers have registered, for at most a minute.

use config::automatic::{AWAIT_BROKERS_UNTIL, DEFAULT_REPLICATION_FACTOR, REPLICAS};
use metadata::{Image, Record};
use model::{ErrorCode, Timestamp};

use crate::configs::{cluster_default, cluster_default_record};
use crate::placement::has_uncordoned_dir;
use crate::sessions::Elapsed;
use crate::{ApiError, Controller};

const AWAIT_BROKERS_MS: i64 = 60_000;

/// The replication factor of a new topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Factor {
    /// A request or a file names it.
    Named(i16),
    /// It follows from the number of brokers.
    Automatic(i16),
}

impl Factor {
    pub(crate) fn replicas(self) -> i16 {
        let (Self::Named(replicas) | Self::Automatic(replicas)) = self;
        replicas
    }
}

/// Returns the record with which a new cluster begins to wait for its brokers, if it has enough `voters` to expect three.
pub fn await_brokers_record(voters: usize, now: Timestamp) -> Option<Record> {
    if voters < REPLICAS {
        return None;
    }
    let until = now.plus_ms(AWAIT_BROKERS_MS);
    Some(cluster_default_record(AWAIT_BROKERS_UNTIL, Some(&until.0.to_string())).into())
}

/// Returns the record that ends the wait for brokers, once it is over. `active_for` is the time since this controller
/// became active. It limits the wait if this controller's clock is behind that of the first one.
pub(crate) fn end_of_wait(image: &Image, wall: Timestamp, active_for: Elapsed) -> Option<Record> {
    let until = cluster_default(image, AWAIT_BROKERS_UNTIL)?.parse().unwrap_or(0);
    let is_time_up = wall.0 >= until || active_for >= AWAIT_BROKERS_MS;
    if !is_time_up && image.brokers.size() < REPLICAS {
        return None;
    }
    Some(cluster_default_record(AWAIT_BROKERS_UNTIL, None).into())
}

impl Controller {
    /// Returns the replication factor of a topic whose creator names none.
    ///
    /// # Errors
    /// LEADER_NOT_AVAILABLE, which every client knows to be retriable: the cluster still waits for its brokers.
    pub(crate) fn default_factor(&self, image: &Image) -> Result<Factor, ApiError> {
        if let Some(factor) = self.number_in_files(image, DEFAULT_REPLICATION_FACTOR) {
            return Ok(Factor::Named(i16::try_from(factor).unwrap_or(i16::MAX)));
        }
        let registered = image.brokers.size();
        if registered < REPLICAS && cluster_default(image, AWAIT_BROKERS_UNTIL).is_some() {
            let message = format!(
                "This new cluster waits up to a minute for {REPLICAS} brokers, and has {registered} so far. Try again, \
                 or name a replication factor."
            );
            return Err(ApiError::new(ErrorCode::LeaderNotAvailable, message));
        }
        // Brokers that are down or stopping count. Otherwise a topic that is created during a restart would lack a
        // replica for good.
        let uncordoned = image.brokers.values().filter(|broker| has_uncordoned_dir(broker)).count();
        Ok(Factor::Automatic(uncordoned.clamp(1, REPLICAS) as i16))
    }
}
