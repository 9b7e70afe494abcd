//! The dynamic configuration of a node (`DynamicBrokerConfig`), and the task that applies it on controller-only nodes.

use std::sync::Arc;

use config::{NodeConfig, Scope};
use host::environment::ProcessEnvironment;
use host::troubles::Trouble;
use metadata::{ConfigResource, Image, ResourceType};
use net::SharedLimits;
use quorum::AppliedImage;
use requests::describe_configs::dynamic_configs;
use sorting::Collect as _;
use tls::SharedConfig;
use tokio::sync::watch;
use tracing::{info, warn};

use super::listeners;

/// Applies the dynamic configurations in `image` to a copy of `current`. Returns `None` if the result is invalid.
/// Blocks on the disk if a config provider reads a file.
pub fn resolve(current: &NodeConfig, image: &Image) -> Option<NodeConfig> {
    // The subject under which this function reports problems to `ottla cluster health`. The reports omit the error
    // messages. Anyone who may describe the cluster can read the reports, and a message may quote a value that this
    // user is not allowed to see.
    const SUBJECT: &str = "dynamic configs";
    Trouble::Config.end(SUBJECT);
    let (cluster, mut own) = dynamic_configs(image, current.node_id);
    // Resolve config provider variables in the per-broker configurations only. Variables are allowed only in sensitive
    // configurations, which cannot be set cluster-wide.
    for error in config::resolve_dynamic(current, &mut own, &ProcessEnvironment) {
        warn!(%error, "the value of a dynamic configuration cannot be resolved and is ignored");
        Trouble::Config.begin(SUBJECT, "a variable cannot be resolved; it is read again at the next change or start");
    }
    match current.with_dynamic(&cluster, &own) {
        Err(error) => {
            warn!(%error, "the dynamic configuration is inconsistent and is ignored");
            Trouble::Config.begin(SUBJECT, "they are inconsistent; its log says why");
            None
        }
        Ok((config, ignored)) => {
            for key in ignored {
                warn!(key, "the value of a dynamic configuration is invalid and is ignored");
                Trouble::Config.begin(SUBJECT, format_args!("{key} is invalid"));
            }
            let known = current.dynamic_warnings().collect_set();
            for warning in config.dynamic_warnings().iter().filter(|warning| !known.contains(*warning)) {
                warn!("{warning}");
            }
            let disputed = Vec::from_iter(config.disputed_logins()).join(", ");
            if !disputed.is_empty() {
                let cause =
                    format!("logins that depend on {disputed} are refused: put these in the file, or unset them");
                tracing::error!("{cause}");
                Trouble::Config.begin(SUBJECT, cause);
            }
            Some(config)
        }
    }
}

/// Logs the dynamic configs of `resources` that have no effect, in one line.
pub fn log_without_effect<'a>(image: &'a Image, resources: impl IntoIterator<Item = &'a ConfigResource>) {
    let configs = resources.into_iter().filter_map(|resource| {
        let scope = match resource.kind {
            ResourceType::BROKER => Scope::Broker,
            ResourceType::TOPIC => Scope::Topic,
            ResourceType::GROUP => Scope::Group,
            _ => return None,
        };
        Some(image.config(resource)?.iter().map(move |(name, value)| (scope, name.as_str(), value.as_str())))
    });
    if let Some(list) = config::without_effect(configs.flatten()) {
        info!("dynamic configs without effect: {list}");
    }
}

/// Keeps the configuration and the connection limits of a controller-only node up to date with the metadata. On a node
/// with the broker role, the metadata publisher and the periodic housekeeping task do this instead.
pub async fn publish(config: SharedConfig, limits: SharedLimits, mut images: watch::Receiver<AppliedImage>) {
    let id = config.load().node_id;
    let mut before = Arc::new(Image::default());
    loop {
        let image = images.borrow_and_update().image.clone();
        let has_new_configs = dynamic_configs(&image, id) != dynamic_configs(&before, id);
        if has_new_configs {
            let (current, image) = (config.load_full(), image.clone());
            match host::task::blocking(move || resolve(&current, &image)).await {
                Ok(Some(resolved)) => config.store(Arc::new(resolved)),
                Ok(None) => {}
                Err(error) => warn!(%error, "the dynamic configuration could not be applied"),
            }
        }
        if has_new_configs || image.client_quotas != before.client_quotas {
            limits.store(Arc::new(listeners::limits(&config.load_full(), &image).await));
        }
        before = image;
        if images.changed().await.is_err() {
            return;
        }
    }
}
