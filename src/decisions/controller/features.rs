//! Finalized feature levels of the cluster (UpdateFeatures, `FeatureControlManager`).

use std::collections::BTreeMap;

use metadata::features::{ELR_VERSION, Feature, KRAFT_VERSION};
use metadata::records::{ConfigRecord, FeatureLevelRecord, NoOpRecord};
use metadata::{Image, MetadataVersion, Record, ResourceType};
use model::ErrorCode;
use sorting::Collect as _;

use crate::configs::MIN_ISR;
use crate::eligible_leader_replicas::clear_where_led;
use crate::{ApiError, Controller, Decision, FeatureUpdate, Reply, UpdateFeatures, UpgradeType};

/// Returns the error of a request that fails because one feature cannot get `level`.
pub fn invalid_feature_update(feature: &str, level: i16, why: &str) -> ApiError {
    for_all_features(invalid_update(feature, level, why))
}

fn invalid_update(feature: &str, level: i16, why: &str) -> ApiError {
    ApiError::new(
        ErrorCode::InvalidUpdateVersion,
        format!("Invalid update version {level} for feature {feature}. {why}"),
    )
}

fn for_all_features(error: ApiError) -> ApiError {
    let why = error.message.unwrap_or_default();
    ApiError::new(
        error.code,
        format!("The update failed for all features since the following feature had an error: {why}"),
    )
}

impl Controller {
    /// Applies all updates, or none if one of them is invalid.
    pub(crate) fn update_features(&self, image: &Image, request: UpdateFeatures) -> Decision {
        let mut records = Vec::new();
        let last_index: BTreeMap<&str, usize> =
            request.updates.iter().enumerate().map(|(at, update)| (update.name.as_str(), at)).collect_map();
        for (at, update) in request.updates.iter().enumerate() {
            // Skip all but the last update of each feature (`QuorumController.updateFeatures`).
            if last_index.get(update.name.as_str()) != Some(&at) {
                continue;
            }
            match self.update_feature(image, &request, update) {
                Ok(record) => records.extend(record),
                Err(error) => return Decision::reply(Reply::UpdateFeatures(Err(for_all_features(error)))),
            }
        }
        if let Some(update) = request.updates.iter().rfind(|update| update.name == ELR_VERSION) {
            let is_enabled = update.level > 0;
            let mut all = if is_enabled { self.elr_safety_records(image) } else { Vec::new() };
            if is_enabled != image.has_elr() {
                all.extend(clear_where_led(image));
            }
            all.append(&mut records);
            records = all;
        }
        if request.validate_only {
            records.clear();
        }
        Decision::atomic(records, Reply::UpdateFeatures(Ok(())))
    }

    fn update_feature(
        &self,
        image: &Image,
        request: &UpdateFeatures,
        update: &FeatureUpdate,
    ) -> Result<Option<Record>, ApiError> {
        let (name, level) = (update.name.as_str(), update.level);
        let reject = |why: String| Err(invalid_update(name, level, &why));
        if update.kind == UpgradeType::Unknown {
            return reject("The controller does not support the given upgrade type.".to_owned());
        }
        let current = if name == KRAFT_VERSION { request.kraft_version } else { image.feature(name) };
        if level < 0 {
            return reject("A feature version cannot be less than 0.".to_owned());
        }
        if let Some(why) = self.reason_not_supported(image, request, update) {
            return reject(why);
        }
        if level < current && update.kind == UpgradeType::Upgrade {
            return reject(
                "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade."
                    .to_owned(),
            );
        }
        if level > current && update.kind != UpgradeType::Upgrade {
            return reject("Can't downgrade to a newer version.".to_owned());
        }
        match name {
            MetadataVersion::FEATURE => check_metadata_version(current, update)?,
            KRAFT_VERSION if level < current => {
                return reject("Can't downgrade the version of this feature.".to_owned());
            }
            // `kraft.version` is stored in a control record, which the quorum writes, so no feature record is needed.
            // Write a no-op record, so that the response waits for a commit even if the level is unchanged.
            KRAFT_VERSION if update.kind == UpgradeType::Upgrade => return Ok(Some(NoOpRecord::default().into())),
            KRAFT_VERSION => return Ok(None),
            name if Feature::named(name).is_none() => return reject(format!("Feature {name} not found.")),
            ELR_VERSION if level > 0 && !metadata_version(image, request).has_eligible_leader_replicas() => {
                return reject(format!(
                    "{ELR_VERSION} could not be set to {level} because it depends on metadata.version level 23"
                ));
            }
            _ => {}
        }
        let record = FeatureLevelRecord { name: name.to_owned(), feature_level: level, ..Default::default() };
        Ok(Some(record.into()))
    }

    /// Returns why the level cannot be set: either a node does not support it, or a voter has not yet registered its
    /// supported levels. Offline nodes are checked too. `None` means that all nodes support the level.
    fn reason_not_supported(&self, image: &Image, request: &UpdateFeatures, update: &FeatureUpdate) -> Option<String> {
        let check = |node: String, range: Option<(i16, i16)>| match range.unwrap_or_default() {
            (min, max) if (min..=max).contains(&update.level) => None,
            (_, 0) => Some(format!("{node} does not support this feature.")),
            (min, max) if min == max => Some(format!("{node} only supports versions {min}")),
            (min, max) => Some(format!("{node} only supports versions {min}-{max}")),
        };
        let own = self.config.node_id;
        let local_range = Feature::named(&update.name).map(|feature| (feature.min, feature.max));
        let local = check(format!("Local controller {own}"), local_range);
        let mut brokers = image.brokers.iter().map(|(id, broker)| {
            let feature = broker.features.iter().find(|feature| feature.name == update.name);
            let range = feature.map(|it| (it.min_supported_version, it.max_supported_version));
            check(format!("Broker {id}"), range)
        });
        let rejection = local.or_else(|| brokers.find_map(|reason| reason));
        if rejection.is_some() || !image.metadata_version().is_some_and(MetadataVersion::has_controller_registration) {
            return rejection;
        }
        let mut others = image.controllers.iter().filter(|(id, _)| **id != own).map(|(id, controller)| {
            let feature = controller.features.iter().find(|feature| feature.name == update.name);
            let range = feature.map(|it| (it.min_supported_version, it.max_supported_version));
            check(format!("Controller {id}"), range)
        });
        others.find_map(|reason| reason).or_else(|| {
            let absent = request.voters.iter().find(|id| **id != own && !image.controllers.contains_key(id));
            absent.map(|id| format!("controller {id} has not registered, and may not support this feature"))
        })
    }

    /// The ELR feature requires a cluster-wide `min.insync.replicas` without per-broker overrides. Returns records that
    /// set the cluster-wide value if it is missing, and remove any overrides (`maybeGenerateElrSafetyRecords`).
    fn elr_safety_records(&self, image: &Image) -> Vec<Record> {
        let of_brokers = || image.configs.iter().filter(|(resource, _)| resource.kind == ResourceType::BROKER);
        let has_min_isr =
            |name: &str| of_brokers().any(|(resource, keys)| resource.name == name && keys.contains_key(MIN_ISR));
        let mut records: Vec<Record> = Vec::new();
        if !has_min_isr("") {
            records.push(self.cluster_min_isr().into());
        }
        for (resource, _) in
            of_brokers().filter(|(resource, keys)| !resource.name.is_empty() && keys.contains_key(MIN_ISR))
        {
            let record = ConfigRecord {
                resource_type: resource.kind.0,
                resource_name: resource.name.clone(),
                name: MIN_ISR.into(),
                value: None,
                ..Default::default()
            };
            records.push(record.into());
        }
        records
    }
}

/// Returns the metadata version that the cluster will have once the request is applied.
fn metadata_version(image: &Image, request: &UpdateFeatures) -> MetadataVersion {
    let update = request.updates.iter().rev().find(|update| update.name == MetadataVersion::FEATURE);
    MetadataVersion(update.map_or(image.feature(MetadataVersion::FEATURE), |update| update.level))
}

fn check_metadata_version(current: i16, update: &FeatureUpdate) -> Result<(), ApiError> {
    let (from, to) = (MetadataVersion(current), MetadataVersion(update.level));
    if to >= from || !from.changed_metadata_since(to) {
        return Ok(());
    }
    let why = match update.kind {
        UpgradeType::UnsafeDowngrade => "Unsafe metadata downgrade is not supported in this version.",
        _ => "Refusing to perform the requested downgrade because it might delete metadata information.",
    };
    let message = format!("Unsupported metadata.version downgrade from {current} to {}. {why}", update.level);
    Err(ApiError::new(ErrorCode::InvalidUpdateVersion, message))
}
