//! UpdateFeatures v0 to v2: upgrades or downgrades finalized features (KIP-584, KIP-778).

use controller::{Event, FeatureUpdate, Reply, UpdateFeatures, UpgradeType};
use kafka_protocol::messages::update_features_response::UpdatableFeatureResult;
use kafka_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use kafka_protocol::protocol::StrBytes;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::text_or_null;
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

impl Handle<UpdateFeaturesRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: UpdateFeaturesRequest,
    ) -> HandlerResponse<UpdateFeaturesResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::Alter) {
            return UpdateFeaturesResponse::default()
                .with_error_code(error.code.code())
                .with_error_message(text_or_null(error.message))
                .into();
        }
        let updates = request.feature_updates.iter().map(|update| FeatureUpdate {
            name: update.feature.to_string(),
            level: update.max_version_level,
            kind: match update.upgrade_type {
                1 => UpgradeType::Upgrade,
                2 => UpgradeType::SafeDowngrade,
                3 => UpgradeType::UnsafeDowngrade,
                _ => UpgradeType::Unknown,
            },
        });
        let kraft_version = self.images.borrow().kraft_version;
        let event = UpdateFeatures {
            updates: updates.collect(),
            validate_only: request.validate_only,
            kraft_version,
            voters: self.quorum.iter().flat_map(|quorum| quorum.voters().iter().copied()).collect(),
        };
        let response = UpdateFeaturesResponse::default().with_error_message(None);
        let result = match self.submit(Event::UpdateFeatures(event)).await {
            Ok(Reply::UpdateFeatures(result)) => result,
            other => Err(submit_error(context, &other)),
        };
        match result {
            Err(error) => response.with_error_code(error.code.code()).with_error_message(text_or_null(error.message)),
            Ok(()) if context.has_feature_results() => {
                let results = request.feature_updates.into_iter().map(|update| {
                    // On success, send the name of `Errors.NONE` as the error message, as Kafka does.
                    let message = Some(StrBytes::from_static_str("NONE"));
                    UpdatableFeatureResult::default().with_feature(update.feature).with_error_message(message)
                });
                response.with_results(results.collect())
            }
            Ok(()) => response,
        }
        .into()
    }
}
