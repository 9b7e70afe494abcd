//! Reads the subscriptions to the metrics that clients push (KIP-714) from the metadata.

use metadata::{Image, ResourceType};
use telemetry::clients::{DEFAULT_INTERVAL_MS, Subscription};

/// Returns the subscriptions in the metadata: the configurations of resources of type CLIENT_METRICS.
pub fn subscriptions(image: &Image) -> Vec<Subscription> {
    let resources = image.configs.iter().filter(|(resource, _)| resource.kind == ResourceType::CLIENT_METRICS);
    let subscription = |(_, configs): (_, &metadata::Map<String, String>)| {
        let list = |key: &str| -> Vec<String> {
            let entries = configs.get(key).map(|value| value.split(',')).into_iter().flatten();
            entries.map(|entry| entry.trim().to_owned()).filter(|entry| !entry.is_empty()).collect()
        };
        let interval_ms = configs.get("interval.ms").and_then(|value| value.trim().parse().ok());
        let subscription =
            Subscription::new(list("metrics"), interval_ms.unwrap_or(DEFAULT_INTERVAL_MS), &list("match"));
        subscription
            .inspect_err(|entry| tracing::warn!(entry, "ignoring a client metrics subscription: invalid pattern"))
            .ok()
    };
    resources.filter_map(subscription).collect()
}
