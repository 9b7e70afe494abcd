//! Has the cluster's next producer id raised above the ids in a mirror's records (see [`mirroring::producer_ids`]).
//!
//! The raise needs only the controller, and the copying needs only the source, so neither waits for the other. A raise
//! that is due stays due when the source dies, or when the mirror is paused or promoted.

use std::time::Duration;

use host::sync::Mutex;
use host::task::sleep;
use mirroring::Change;
use mirroring::producer_ids::raised_next_id;
use model::batch::Batches;
use tokio::sync::Notify;

use crate::Mirror;

/// The shortest time between two requests. A request can succeed without a raise, because a controller of Ottla 0.7
/// raises the next id only when a copied id has reached it.
const PAUSE: Duration = Duration::from_secs(1);

/// The highest producer id in the records that this broker has copied for a mirror.
#[derive(Default)]
pub struct CopiedProducerIds {
    highest: Mutex<Option<i64>>,
    has_grown: Notify,
}

impl CopiedProducerIds {
    /// Notes the producer ids of some batches.
    pub fn note(&self, batches: &[u8]) {
        let ids = Batches::new(batches).map_while(Result::ok).map(|batch| batch.producer_id().0);
        let found = ids.filter(|id| (0..i64::MAX / 2).contains(id)).max();
        let mut highest = self.highest.lock();
        if found > *highest {
            *highest = found;
            self.has_grown.notify_one();
        }
    }

    /// Asks the controller for a raise whenever one is due. Never returns.
    pub async fn keep_next_id_above(&self, mirror: &Mirror) {
        loop {
            self.has_grown.notified().await;
            while let Some(producer_id) = self.id_that_needs_raise(mirror) {
                let raise = Change::Raise { mirror: mirror.name.clone(), epochs: Vec::new(), producer_id };
                if let Err(error) = mirror.all.change(raise).await {
                    tracing::debug!(mirror = mirror.name, %error, "the next producer id cannot be raised yet");
                }
                sleep(PAUSE).await;
            }
        }
    }

    /// Returns the highest copied id, if the cluster's next producer id is too close to it.
    fn id_that_needs_raise(&self, mirror: &Mirror) -> Option<i64> {
        let highest = (*self.highest.lock())?;
        let next_id = mirror.all.metadata.with_image(|image| image.next_producer_id.map_or(0, |id| id.0));
        raised_next_id(next_id, highest).map(|_| highest)
    }
}
