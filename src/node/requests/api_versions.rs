//! The response to ApiVersions v0 to v5: the supported APIs, and the supported and finalized features (KIP-511,
//! KIP-584).

use metadata::Image;
use model::{ErrorCode, KafkaPrincipal, NodeId};
use wire::messages::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use wire::{Api, ApiKey, Context};

/// The APIs of a listener, and the metadata that contains the finalized features.
pub struct ListenerApis<'a> {
    /// The listener's APIs.
    pub apis: &'a [Api],
    /// The metadata.
    pub image: &'a Image,
    /// Offset of the last metadata record in the image.
    pub offset: i64,
    /// The level of `kraft.version`, which is not in the image.
    pub kraft_version: i16,
}

/// Builds the response of a broker or a controller. A request in an unsupported version gets UNSUPPORTED_VERSION. That
/// response lists the supported versions of ApiVersions, so that the client can retry with one of them (KIP-511).
pub fn api_versions_response(
    context: &Context,
    request: &ApiVersionsRequest,
    listener_apis: &ListenerApis<'_>,
) -> ApiVersionsResponse {
    if context.is_unknown_api_versions() {
        let api_keys = listener_apis.apis.iter().filter(|api| api.key == ApiKey::ApiVersions).map(advertise).collect();
        return ApiVersionsResponse { api_keys, ..error_response(ErrorCode::UnsupportedVersion) };
    }
    let has_valid_software = !context.names_software()
        || is_software_name(&request.client_software_name) && is_software_name(&request.client_software_version);
    // A client names both the cluster and the node that it expects, or neither (KIP-1242).
    if !has_valid_software || request.cluster_id.is_some() == (request.node_id == NodeId(-1)) {
        return error_response(ErrorCode::InvalidRequest);
    }
    // Before v4, omit features whose minimum version is 0: older Java clients fail on them.
    let supported = quorum::SUPPORTED.iter().filter(|feature| feature.min > 0 || context.knows_features_from_zero());
    let supported = supported.map(|feature| SupportedFeatureKey {
        name: feature.name.to_owned(),
        min_version: feature.min,
        max_version: feature.max,
        ..Default::default()
    });
    // Features at level 0 are not listed.
    let kraft = Some(("kraft.version", listener_apis.kraft_version)).filter(|(_, level)| *level > 0);
    let finalized = listener_apis.image.features.iter().map(|(name, level)| (name.as_ref(), *level));
    let finalized = finalized.chain(kraft).map(|(name, level): (&str, i16)| FinalizedFeatureKey {
        name: name.to_owned(),
        min_version_level: level,
        max_version_level: level,
        ..Default::default()
    });
    ApiVersionsResponse {
        api_keys: listener_apis.apis.iter().map(advertise).collect(),
        supported_features: supported.collect(),
        finalized_features_epoch: listener_apis.offset,
        finalized_features: finalized.collect(),
        ..Default::default()
    }
}

/// Returns true if the client expects another cluster or node at this address (KIP-1242). Returns false for a client
/// that has not logged in yet, because such a client could use the answers to guess the ids.
pub fn is_mistaken_for_another(
    context: &Context,
    request: &ApiVersionsRequest,
    cluster_id: &str,
    node: NodeId,
) -> bool {
    let session = context.session();
    let must_log_in = session.protocol.has_sasl() && session.principal == KafkaPrincipal::anonymous();
    let is_other = |cluster: &String| cluster != cluster_id || request.node_id != node;
    !must_log_in && request.cluster_id.as_ref().is_some_and(is_other)
}

/// Returns a response that has only an error.
pub fn error_response(error: ErrorCode) -> ApiVersionsResponse {
    ApiVersionsResponse { error_code: error.code(), ..Default::default() }
}

fn advertise(api: &Api) -> ApiVersion {
    let (min_version, max_version) = (api.advertised_min(), api.max);
    ApiVersion { api_key: api.key as i16, min_version, max_version, ..Default::default() }
}

/// Returns true if a software name or version matches `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?` (KIP-511).
fn is_software_name(text: &str) -> bool {
    let is_edge = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = text.as_bytes();
    is_edge(bytes.first())
        && is_edge(bytes.last())
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn software_names_are_validated() {
        for name in ["a", "apache-kafka-java", "4.3.1", "X9"] {
            assert!(is_software_name(name), "{name}");
        }
        for name in ["", "-a", "a-", "a b", "ä"] {
            assert!(!is_software_name(name), "{name}");
        }
    }
}
