//! The controller's effective configuration: its static configuration, overridden by the dynamic broker configs.

use std::sync::Arc;

use config::{NodeConfig, Settings, TopicConfig};
use metadata::{ConfigResource, Image, Map, ResourceType, Topic};
use model::NodeId;
use sorting::Collect as _;

/// Computes the node's effective configuration, and caches it until the dynamic broker configs change.
pub(crate) struct EffectiveConfig {
    /// The static configuration.
    file: Arc<NodeConfig>,
    id: NodeId,
    latest: Option<Cached>,
}

struct Cached {
    /// The cluster-wide and the per-broker dynamic configs that `node` was computed from.
    layers: (Layer, Layer),
    node: Arc<NodeConfig>,
    defaults: ElectionDefaults,
}

type Layer = Option<Map<String, String>>;

impl EffectiveConfig {
    pub(crate) fn new(file: Arc<NodeConfig>, id: NodeId) -> Self {
        Self { file, id, latest: None }
    }

    /// Applies the dynamic configs in `image` to the static configuration, and returns the result. Falls back to the
    /// static configuration if the result is invalid.
    pub(crate) fn node_config(&mut self, image: &Image) -> Arc<NodeConfig> {
        self.effective(image).node.clone()
    }

    /// Returns the defaults for topics without their own election settings.
    pub(crate) fn election_defaults(&mut self, image: &Image) -> ElectionDefaults {
        self.effective(image).defaults
    }

    fn effective(&mut self, image: &Image) -> &Cached {
        let layer = |name: String| image.config(&ConfigResource::new(ResourceType::BROKER, name)).cloned();
        let layers = (layer(String::new()), layer(self.id.to_string()));
        let latest = self.latest.take().filter(|latest| latest.layers == layers);
        self.latest.insert(latest.unwrap_or_else(|| {
            let (cluster_wide, per_broker) = (to_settings(layers.0.as_ref()), to_settings(layers.1.as_ref()));
            let node = match self.file.with_dynamic(&cluster_wide, &per_broker) {
                Ok((node, _)) => Arc::new(node),
                Err(_) => self.file.clone(),
            };
            let defaults = ElectionDefaults::new(&node);
            Cached { layers, node, defaults }
        }))
    }
}

/// The defaults of the two topic configs that elections depend on. Elections look up only these two instead of
/// resolving each topic's whole configuration, so electing leaders for thousands of topics at once stays cheap.
#[derive(Clone, Copy)]
pub(crate) struct ElectionDefaults {
    min_isr: i32,
    unclean: bool,
}

impl ElectionDefaults {
    fn new(node: &NodeConfig) -> Self {
        match TopicConfig::new(node, &Settings::new()) {
            Ok(it) => Self { min_isr: it.min_insync_replicas, unclean: it.unclean_leader_election_enable },
            Err(_) => Self { min_isr: 1, unclean: false }, // Never elect an unclean leader by mistake.
        }
    }

    /// Returns the topic's `min.insync.replicas` and `unclean.leader.election.enable`.
    ///
    /// The minimum is not capped here, so it may exceed a partition's number of replicas. Kafka caps it at the replica
    /// count of the topic's first partition. That is too low for a partition with more replicas, which is then left
    /// without eligible leader replicas (KAFKA-21266).
    pub(crate) fn for_topic(&self, image: &Image, topic: &Topic) -> (usize, bool) {
        let overrides = image.config(&ConfigResource::topic(&topic.name));
        let get = |key: &str| overrides.and_then(|keys| keys.get(key)).map(|value| value.trim());
        let min_isr = get("min.insync.replicas").and_then(|it| it.parse().ok()).unwrap_or(self.min_isr);
        let unclean = get("unclean.leader.election.enable").map_or(self.unclean, |it| it.eq_ignore_ascii_case("true"));
        (usize::try_from(min_isr).unwrap_or(1), unclean)
    }
}

/// Converts a resource's configs to [`Settings`].
pub(crate) fn to_settings(map: Option<&Map<String, String>>) -> Settings {
    map.into_iter().flatten().map(|(key, value)| (key.clone(), value.clone())).collect_map()
}
