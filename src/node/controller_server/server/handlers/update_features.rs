//! UpdateFeatures v0 to v2: upgrades or downgrades finalized features (KIP-584, KIP-778).

use controller::{ApiError, Event, FeatureUpdate, Reply, UpdateFeatures, UpgradeType};
use kafka_protocol::messages::update_features_response::UpdatableFeatureResult;
use kafka_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use kafka_protocol::protocol::StrBytes;
use metadata::features::KRAFT_VERSION;
use model::ErrorCode;
use model::acl::AclOperation;
use quorum::VoterChangeError;
use requests::FileSlice;
use requests::audit::Caller;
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
            voters: self.quorum.iter().flat_map(|quorum| quorum.voters()).collect(),
        };
        let response = UpdateFeaturesResponse::default().with_error_message(None);
        match self.update_features(context, event).await {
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

impl ControllerNode {
    /// Updates the features. The quorum itself raises `kraft.version`, once the controller has found all updates valid.
    async fn update_features(&self, context: &Context, mut event: UpdateFeatures) -> Result<(), ApiError> {
        let kraft = event.updates.iter().rfind(|update| update.name == KRAFT_VERSION);
        if let Some(level) = kraft.map(|update| update.level).filter(|level| *level > event.kraft_version)
            && let Some(quorum) = &self.quorum
        {
            self.submit_features(context, UpdateFeatures { validate_only: true, ..event.clone() }).await?;
            quorum.reconfiguration().upgrade(event.validate_only).await.map_err(|error| match error {
                VoterChangeError::Submit(error) => submit_error(context, &Err(error)),
                VoterChangeError::TimedOut => ApiError::new(ErrorCode::RequestTimedOut, error.to_string()),
                _ => controller::invalid_feature_update(KRAFT_VERSION, level, &error.to_string()),
            })?;
            if !event.validate_only {
                let old = format!("level={}", event.kraft_version);
                Caller::of(context).changed(&format!("feature {KRAFT_VERSION}"), &old, &format!("level={level}"));
            }
            event.kraft_version = level;
        }
        self.submit_features(context, event).await
    }

    async fn submit_features(&self, context: &Context, event: UpdateFeatures) -> Result<(), ApiError> {
        match self.submit_for(context, Event::UpdateFeatures(event)).await {
            Ok(Reply::UpdateFeatures(result)) => result,
            other => Err(submit_error(context, &other)),
        }
    }
}
