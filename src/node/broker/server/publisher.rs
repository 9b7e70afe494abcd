//! Applies new metadata to this broker: opens and deletes logs, changes roles and configurations, and publishes the
//! image to the request handlers (`BrokerMetadataPublisher`).
//!
//! The metadata loader provides only its newest image, and does not wait for the broker to apply it. A broker with a
//! slow disk thus skips images instead of delaying the controllers. The broker's resulting state must therefore not
//! depend on which images were skipped.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use controller_server::Controllers;
use host::task::{Essential, Worker};
use metadata::{ConfigResource, Delta, Image, ResourceType};
use model::{NodeId, Offset};
use quorum::AppliedImage;
use replicas::{Published, ReplicaManager};
use requests::CredentialStore as _;
use tokio::sync::watch;
use tracing::error;

use super::{directories, dynamic_config};
use crate::client_quotas::QuotaManagers;
use crate::groups::GroupCoordinators;
use crate::lifecycle::BrokerLifecycle;
use crate::metrics::BrokerMetrics;
use crate::security::Security;
use crate::share::Share;
use crate::transactions::TransactionCoordinators;

/// Time after which postponed partitions are tried again.
const RETRY: Duration = Duration::from_millis(100);

/// The parts of a broker that follow the metadata.
pub struct Publisher {
    pub replicas: Arc<ReplicaManager>,
    pub groups: Arc<GroupCoordinators>,
    pub transactions: Arc<TransactionCoordinators>,
    pub share: Arc<Share>,
    pub security: Arc<Security>,
    pub quotas: Arc<QuotaManagers>,
    pub metrics: Arc<BrokerMetrics>,
    pub controllers: Arc<Controllers>,
    pub lifecycle: Arc<BrokerLifecycle>,
}

impl Publisher {
    /// Loads the logs, starts the coordinators, and publishes the newest metadata. Call it after the broker has
    /// registered, and before it is unfenced. Blocks on the disk.
    pub fn load(&self, images: &watch::Receiver<AppliedImage>) -> anyhow::Result<()> {
        let image = &self.replicas.metadata.published().image;
        self.apply_dynamic(image);
        self.replicas.load()?;
        dynamic_config::log_without_effect(image, image.configs.keys());
        self.groups.on_metadata(&self.replicas, image, image, None);
        self.transactions.on_metadata(&self.replicas, image);
        self.share.on_metadata(&self.replicas, image, None);
        let newest = images.borrow().clone();
        self.apply_newest_image(&newest);
        Ok(())
    }

    /// Starts the task that applies new metadata. It stops only between two images.
    pub fn start(self: &Arc<Self>, tasks: &Essential, mut images: watch::Receiver<AppliedImage>) -> Worker {
        let publisher = self.clone();
        Worker::essential(tasks, "metadata publisher", |stop| async move {
            let mut stopped = std::pin::pin!(stop.wait());
            loop {
                let newest = images.borrow_and_update().clone();
                let applying = publisher.clone();
                let applied = host::task::blocking(move || applying.apply_newest_image(&newest)).await;
                if let Err(error) = &applied {
                    error!(%error, "new metadata could not be applied; retrying");
                }
                let retry = async {
                    if applied.is_ok() {
                        publisher.replicas.partitions.until_postponed().await;
                    }
                    host::task::sleep(if applied.is_ok() { RETRY } else { 10 * RETRY }).await;
                };
                tokio::select! {
                    biased;
                    _ = &mut stopped => return,
                    changed = images.changed() => if changed.is_err() { return },
                    () = retry => {}
                }
            }
        })
    }

    /// Applies the newest image if it is newer than the published one, and retries postponed partitions. Does
    /// nothing once the broker's id has gone to another process. Blocks on the disk.
    fn apply_newest_image(&self, newest: &AppliedImage) {
        if self.lifecycle.replacement.check(&self.replicas.metadata, &newest.image) {
            return;
        }
        let published = self.replicas.metadata.published();
        let offset = newest.end.0 - 1;
        if offset > published.offset {
            self.apply_metadata(newest.image.clone(), offset);
        } else if self.replicas.partitions.has_postponed() {
            self.apply_metadata(Arc::new(published.image.clone()), published.offset);
        } else {
            self.controllers.set_published(Offset(published.offset).plus(1));
        }
    }

    /// Applies the changes from the published image to `image`. On return, the changes are in effect on this broker and
    /// visible to clients.
    pub fn apply_metadata(&self, image: Arc<Image>, offset: i64) {
        let before = self.replicas.metadata.published();
        let delta = Delta::between(&before.image, &image);
        let has_new_defaults = self.apply_broker_configs(&image, &delta);
        dynamic_config::log_without_effect(&image, &delta.configs);
        if delta.configs.iter().any(|resource| resource.kind == ResourceType::CLIENT_METRICS) {
            self.metrics.set_subscriptions(&image);
        }
        let is_handover_announced = has_rewritten_broker(&before.image, &image, self.replicas.metadata.id());
        self.replicas.apply_delta(Published { image: Image::clone(&image), offset }, &delta, has_new_defaults, || {
            if delta.credentials {
                self.security.scram_logins().close_revoked(&image);
            }
            // Update the quotas only after publishing: the housekeeping task reacts to the update by reloading the
            // per-IP quotas from the published image.
            if delta.client_quotas {
                self.quotas.update(&image);
            }
            if !delta.topics.is_empty() && self.replicas.partitions.has_leaderless() {
                // An election may wait for this broker's report.
                self.lifecycle.wake();
            }
            if !delta.brokers.is_empty() {
                // Another broker may be in controlled shutdown, waiting for this broker to see the new leaders.
                // Heartbeats report the published offset, so send a heartbeat right away.
                self.lifecycle.wake();
            }
            if is_handover_announced {
                // The response to the next heartbeat names the partitions.
                self.lifecycle.wake();
            }
        });
        self.groups.on_metadata(&self.replicas, &before.image, &image, Some(&delta));
        self.transactions.on_metadata(&self.replicas, &image);
        self.share.on_metadata(&self.replicas, &image, Some(&delta));
        self.controllers.set_published(Offset(offset).plus(1));
    }

    /// Applies changed dynamic broker configurations. Returns true if there were any.
    fn apply_broker_configs(&self, image: &Image, delta: &Delta) -> bool {
        let own_id = self.replicas.metadata.id().to_string();
        let affects_this_broker = |resource: &&ConfigResource| {
            resource.kind == ResourceType::BROKER && (resource.name.is_empty() || resource.name == own_id)
        };
        if !delta.configs.iter().any(|resource| affects_this_broker(&resource)) {
            return false;
        }
        self.apply_dynamic(image);
        true
    }

    /// Applies the dynamic broker configurations in `image`: both this broker's own and the cluster-wide defaults.
    pub fn apply_dynamic(&self, image: &Image) {
        let Some(config) = dynamic_config::resolve(&self.replicas.metadata.config(), image) else { return };
        self.replicas.throttles.apply_config(&config);
        self.security.json_web_keys().configure(&config, false);
        if self.replicas.logs.set_cordoned_dirs(&directories::cordoned(&config)) {
            self.lifecycle.wake();
        }
        self.replicas.metadata.set_config(config);
    }
}

/// Returns true if a record was applied to a broker's registration between two images, even one that changed nothing.
/// With such a record the controller announces a planned change of leader (`controller/handovers.rs`). The delta does
/// not show it, but applying it has copied the registration, which `before` still shares.
fn has_rewritten_broker(before: &Image, after: &Image, broker: NodeId) -> bool {
    match (before.brokers.get(&broker), after.brokers.get(&broker)) {
        (Some(old), Some(new)) => !Arc::ptr_eq(old, new),
        _ => false,
    }
}
