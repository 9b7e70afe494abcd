//! The first records of a new cluster (`ActivationRecordsGenerator`).

use metadata::features::{Feature, KRAFT_VERSION, SUPPORTED};
use metadata::records::{
    AbortTransactionRecord, BeginTransactionRecord, ConfigRecord, EndTransactionRecord, FeatureLevelRecord,
};
use metadata::{Image, Record, ResourceType};
use model::ErrorCode;

use crate::configs::MIN_ISR;
use crate::{ApiError, Bootstrap, Controller, Decision, Reply};

/// Returns the feature levels of a new cluster, as `kafka-storage format` of Apache Kafka 4.4.0 writes them.
pub fn default_features() -> Vec<Record> {
    let kept_as_records = SUPPORTED.iter().filter(|feature| feature.name != KRAFT_VERSION);
    let record = |feature: &Feature| FeatureLevelRecord {
        name: feature.name.into(),
        feature_level: feature.max,
        ..Default::default()
    };
    kept_as_records.map(|feature| record(feature).into()).collect()
}

impl Controller {
    /// Writes the bootstrap records to an empty log. If an earlier controller left a metadata transaction open, aborts
    /// it first. Writes nothing else if the log is already bootstrapped.
    pub(crate) fn bootstrap(&mut self, image: &Image, request: Bootstrap) -> Decision {
        self.become_active();
        let mut records: Vec<Record> = Vec::new();
        if image.in_transaction() {
            let reason = Some("Controller failover".to_owned());
            records.push(AbortTransactionRecord { reason, ..Default::default() }.into());
        }
        if image.visible().metadata_version().is_some() {
            return Decision::atomic(records, Reply::Bootstrap(Ok(())));
        }
        let mut bootstrap_image = Image::default();
        request.records.iter().for_each(|record| bootstrap_image.replay(record));
        let Some(version) = bootstrap_image.metadata_version() else {
            let error = ApiError::new(ErrorCode::InvalidRequest, "The bootstrap records have no metadata.version.");
            return Decision::reply(Reply::Bootstrap(Err(error)));
        };
        if version.has_transactions() {
            let name = Some("Bootstrap records".to_owned());
            records.push(BeginTransactionRecord { name, ..Default::default() }.into());
        }
        records.extend(request.records);
        if bootstrap_image.has_elr() {
            records.push(self.cluster_min_isr().into());
        }
        if version.has_transactions() {
            records.push(EndTransactionRecord::default().into());
        }
        Decision::atomic(records, Reply::Bootstrap(Ok(())))
    }

    /// Returns the record that makes this node's static `min.insync.replicas` the cluster-wide default. The eligible
    /// leader replicas feature (KIP-966) requires the same value on all brokers.
    pub(crate) fn cluster_min_isr(&self) -> ConfigRecord {
        let value = self.config.node.value(MIN_ISR).and_then(config::Value::as_i64).unwrap_or(1);
        ConfigRecord {
            resource_type: ResourceType::BROKER.0,
            name: MIN_ISR.into(),
            value: Some(value.to_string()),
            ..Default::default()
        }
    }
}
