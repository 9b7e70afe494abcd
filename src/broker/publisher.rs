//! Applies new metadata to this broker: opens and deletes logs, changes roles and configurations, and publishes the
//! image to the request handlers (`BrokerMetadataPublisher`).
//!
//! The metadata loader provides only its newest image, and does not wait for the broker to apply it. A broker with a
//! slow disk thus skips images instead of delaying the controllers. The broker's resulting state must therefore not
//! depend on which images were skipped.

mod configs;
mod replicas;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use host::task::Worker;
use metadata::{Delta, Image};
use model::Offset;
use quorum::AppliedImage;
use tokio::sync::watch;
use tracing::error;

use crate::node::{Node, Published};

/// Time after which logs that could not be opened are tried again.
const OPEN_RETRY: Duration = Duration::from_secs(1);

/// The task that applies new metadata.
pub struct Publisher(Worker);

impl Publisher {
    /// Starts the task. The node must have loaded its logs.
    pub fn start(node: &Arc<Node>, mut images: watch::Receiver<AppliedImage>) -> Self {
        let (node, tasks) = (node.clone(), node.tasks.clone());
        Self(Worker::essential(&tasks, "metadata publisher", |stop| async move {
            let mut stopped = std::pin::pin!(stop.wait());
            loop {
                let newest = images.borrow_and_update().clone();
                let applying = node.clone();
                let applied = host::task::blocking(move || applying.apply_newest_image(&newest)).await;
                let is_complete = applied.unwrap_or_else(|error| {
                    error!(%error, "new metadata could not be applied; retrying");
                    false
                });
                tokio::select! {
                    biased;
                    _ = &mut stopped => return,
                    changed = images.changed() => if changed.is_err() { return },
                    () = host::task::sleep(OPEN_RETRY), if !is_complete => {}
                }
            }
        }))
    }

    /// Stops the task once it has finished applying the current image.
    pub async fn stop(self) {
        self.0.stop().await;
    }
}

impl Node {
    /// Applies the newest image if it is newer than the published one, and retries logs that failed to open. Returns
    /// false if some logs still need a retry. Blocks on the disk.
    pub fn apply_newest_image(&self, newest: &AppliedImage) -> bool {
        let published = self.published();
        let offset = newest.end.0 - 1;
        if offset > published.offset {
            self.apply_metadata(newest.image.clone(), offset);
        } else if self.partitions.has_unopened() {
            self.apply_metadata(Arc::new(published.image.clone()), published.offset);
        } else {
            self.controllers.set_published(Offset(published.offset).plus(1));
        }
        !self.partitions.has_unopened()
    }

    /// Applies the changes from the published image to `image`. On return, the changes are in effect on this broker and
    /// visible to clients.
    pub fn apply_metadata(&self, image: Arc<Image>, offset: i64) {
        let before = self.published();
        let delta = Delta::between(&before.image, &image);
        if self.brokers.update(&image) {
            self.partitions.all().iter().for_each(|partition| partition.on_brokers_changed());
        }
        let has_new_defaults = self.apply_broker_configs(&image, &delta);
        // Delete logs before creating new ones: a topic may have been created again under the same name.
        self.delete_logs(&before.image, &image, &delta);
        self.prepare_min_isr(&image, &delta, has_new_defaults);
        let to_fetch = self.apply_topics(&image, delta.topics.clone(), &self.partitions.take_unopened());
        self.apply_configs(&image, &delta, has_new_defaults);
        // Publish the image only after the logs are open, so that no handler finds a topic without its log.
        self.publish(Published { image: Image::clone(&image), offset });
        // Update the quotas only after publishing: the housekeeping task reacts to the update by reloading the per-IP
        // quotas from the published image.
        if delta.client_quotas {
            self.quotas.update(&image);
        }
        if let Some(node) = self.me() {
            // Start fetching only now, because fetchers look up the leaders' addresses in the published image.
            self.fetchers.add_partitions(&node, &to_fetch);
        }
        self.alter_log_dirs.metadata_watchers.wake();
        if !delta.brokers.is_empty() {
            // Another broker may be in controlled shutdown, waiting for this broker to see the new leaders. Heartbeats
            // report the published offset, so send a heartbeat right away.
            self.lifecycle.wake();
        }
        self.remove_stopped_replicas(&before.image, &image, &delta);
        self.groups.on_metadata(self, &before.image, &image, Some(&delta));
        self.transactions.on_metadata(self, &image);
        self.controllers.set_published(Offset(offset).plus(1));
    }
}
