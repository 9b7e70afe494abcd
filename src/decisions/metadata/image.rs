//! The metadata of a cluster at one offset of the metadata log (`MetadataImage`).

mod acls;
mod brokers;
mod configs;
mod security;
mod topics;

use std::sync::Arc;

use model::{NodeId, ProducerId, TopicId, TopicName};

use crate::records::*;
use crate::{Map, MetadataVersion, Record};
pub use acls::Acls;
pub use brokers::is_online_dir;
pub use configs::{ConfigResource, QuotaEntity, ResourceType};
pub use topics::{Partition, Topic};

/// The metadata of a cluster. Clones are cheap and share their entries.
///
/// The image is lossless: [`Image::to_records`] returns records that rebuild it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Image {
    /// The level of each enabled feature; features at level 0 are absent.
    pub features: Map<String, i16>,
    /// The registered brokers, with all later registration changes applied.
    pub brokers: Map<NodeId, Arc<RegisterBrokerRecord>>,
    /// The registered controllers.
    pub controllers: Map<NodeId, Arc<RegisterControllerRecord>>,
    topics: Map<TopicId, Topic>,
    topic_ids: Map<TopicName, TopicId>,
    /// The explicitly set configurations, by resource and key.
    pub configs: Map<ConfigResource, Map<String, String>>,
    /// The client quotas, by entity and key.
    pub client_quotas: Map<QuotaEntity, Map<String, f64>>,
    /// The first producer id that is not allocated yet, or `None` before the first allocation.
    pub next_producer_id: Option<ProducerId>,
    /// The ACLs.
    pub acls: Acls,
    /// The SCRAM credentials by mechanism and user.
    pub scram: Map<(i8, String), Arc<UserScramCredentialRecord>>,
    /// The delegation tokens by id.
    pub delegation_tokens: Map<String, Arc<DelegationTokenRecord>>,
    /// The state of a migration from ZooKeeper, in clusters that had one.
    pub zk_migration_state: Option<i8>,
    /// The image as it was when the open metadata transaction began; `None` if none is open.
    before_transaction: Option<Arc<Image>>,
}

impl Image {
    /// Applies one record.
    ///
    /// Never fails. A record that contradicts the image, such as a change to an unknown broker or topic, is ignored, so
    /// all nodes get the same image from the same records.
    pub fn replay(&mut self, record: &Record) {
        match record {
            Record::BeginTransaction(_) => self.begin_transaction(),
            Record::EndTransaction(_) => self.before_transaction = None,
            Record::AbortTransaction(_) => self.abort_transaction(),
            Record::NoOp(_) => {}

            Record::FeatureLevel(record) => self.replay_feature_level(record),
            Record::RegisterBroker(record) => {
                self.brokers.insert_mut(record.broker_id, Arc::new(record.clone()));
            }
            Record::UnregisterBroker(record) => self.replay_unregister_broker(record),
            Record::FenceBroker(record) => self.change_broker(record.id, record.epoch, |broker| broker.fenced = true),
            Record::UnfenceBroker(record) => {
                self.change_broker(record.id, record.epoch, |broker| broker.fenced = false)
            }
            Record::BrokerRegistrationChange(record) => self.replay_broker_registration_change(record),
            Record::RegisterController(record) => {
                self.controllers.insert_mut(record.controller_id, Arc::new(record.clone()));
            }
            Record::UnregisterController(record) => {
                self.controllers.remove_mut(&record.controller_id);
            }
            Record::ProducerIds(record) => self.next_producer_id = Some(record.next_producer_id),
            Record::ZkMigrationState(record) => self.zk_migration_state = Some(record.zk_migration_state),

            Record::Topic(record) => self.replay_topic(record),
            Record::RemoveTopic(record) => self.replay_remove_topic(record),
            Record::Partition(record) => self.replay_partition(record),
            Record::PartitionChange(record) => self.replay_partition_change(record),
            Record::ClearElr(record) => self.replay_clear_elr(record),

            Record::Config(record) => self.replay_config(record),
            Record::ClientQuota(record) => self.replay_client_quota(record),

            Record::AccessControlEntry(record) => self.acls.replay(record),
            Record::RemoveAccessControlEntry(record) => self.acls.replay_remove(record),
            Record::UserScramCredential(record) => self.replay_scram(record),
            Record::RemoveUserScramCredential(record) => {
                self.scram.remove_mut(&(record.mechanism, record.name.clone()));
            }
            Record::DelegationToken(record) => {
                self.delegation_tokens.insert_mut(record.token_id.clone(), Arc::new(record.clone()));
            }
            Record::RemoveDelegationToken(record) => {
                self.delegation_tokens.remove_mut(&record.token_id);
            }
        }
    }

    /// Returns the metadata version, or `None` if no record has set it yet.
    pub fn metadata_version(&self) -> Option<MetadataVersion> {
        self.features.get(MetadataVersion::FEATURE).copied().map(MetadataVersion)
    }

    /// Returns the level of a feature, or 0 if it is disabled.
    pub fn feature(&self, name: &str) -> i16 {
        self.features.get(name).copied().unwrap_or_default()
    }

    /// Returns true if eligible leader replicas are enabled (KIP-966).
    pub fn has_elr(&self) -> bool {
        self.feature(crate::features::ELR_VERSION) >= 1
    }

    /// Returns true if a metadata transaction is open (KIP-868).
    pub fn in_transaction(&self) -> bool {
        self.before_transaction.is_some()
    }

    /// Returns the image without the records of an open metadata transaction (KIP-868).
    pub fn visible(&self) -> &Self {
        self.before_transaction.as_deref().unwrap_or(self)
    }

    fn begin_transaction(&mut self) {
        if !self.in_transaction() {
            self.before_transaction = Some(Arc::new(self.clone()));
        }
    }

    fn abort_transaction(&mut self) {
        if let Some(before) = self.before_transaction.take() {
            *self = (*before).clone();
        }
    }

    fn replay_feature_level(&mut self, record: &FeatureLevelRecord) {
        if record.feature_level == 0 {
            self.features.remove_mut(&record.name);
        } else {
            self.features.insert_mut(record.name.clone(), record.feature_level);
        }
    }
}
