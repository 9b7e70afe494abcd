//! `ottla container`: runs a node that is configured by environment variables, like the container images `apache/kafka`,
//! `confluentinc/cp-kafka` and `bitnami/kafka`.

mod apply;
mod bitnami;
pub mod default_config;
mod mounts;
mod user;
mod variables;

use std::io::{self, Write as _};
use std::path::Path;

use anyhow::Context;
use model::NodeId;
use sorting::Collect as _;

use crate::args::Container;
use crate::{Failure, serve};
pub use apply::Apply;
use mounts::Inputs;
pub use mounts::Mounts;
pub use user::leave_root;
use variables::Variables;

/// The cluster id that `apache/kafka` uses if CLUSTER_ID is not set.
const CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";

/// The directory in which Kafka's images expect key stores and the files with their passwords.
const SECRETS: &str = "/etc/kafka/secrets";

/// Formats the node if it is new, and runs it. `overrides` take precedence over the variables.
pub fn container(args: &Container, overrides: &[String]) -> Result<(), Failure> {
    // Skip variables that are not UTF-8: they cannot be settings.
    let variables: Variables = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect_map();
    let mounts = Mounts(Path::new("/"));
    let Inputs { mut settings, cluster_id, warnings } = mounts.read(args, &variables).map_err(Failure::InvalidUsage)?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    add_key_stores(&mut settings).map_err(Failure::InvalidUsage)?;
    for text in overrides {
        settings.extend([config::parse_override(text)?]);
    }
    if args.print {
        return Ok(print(&settings).context("the settings cannot be printed")?);
    }
    let mut config = serve::resolve(settings)?;
    mounts.check_no_data_is_left(&config.log_dirs).map_err(Failure::InvalidUsage)?;
    leave_root(&config).map_err(Failure::InvalidUsage)?;
    let apply = Apply::requested(&config).map_err(Failure::InvalidUsage)?;
    if !bitnami::skips_format(&variables) {
        config.container_cluster_id = Some(cluster_id.unwrap_or_else(|| CLUSTER_ID.to_owned()));
    }
    let id = config.node_id;
    serve::run(config, apply, || announce(id))
}

/// Sets store locations and passwords from variables such as KAFKA_SSL_KEYSTORE_FILENAME and
/// KAFKA_SSL_KEYSTORE_CREDENTIALS, which name files in [`SECRETS`].
///
/// As in Kafka's images, these variables apply only if an advertised listener's name ends in `SSL`. The trust store
/// variables apply only if, in addition, `ssl.client.auth` is `required` or `requested`.
fn add_key_stores(settings: &mut config::Settings) -> anyhow::Result<()> {
    let has = |key: &str, text: &str| settings.get(key).is_some_and(|value| value.contains(text));
    if !has("advertised.listeners", "SSL://") {
        return Ok(());
    }
    let has_client_auth = has("ssl.client.auth", "required") || has("ssl.client.auth", "requested");
    for prefix in ["ssl.key", "ssl.keystore"].into_iter().chain(has_client_auth.then_some("ssl.truststore")) {
        if let Some(file) = settings.remove(&format!("{prefix}.filename")) {
            settings.insert(format!("{prefix}.location"), Path::new(SECRETS).join(file).display().to_string());
        }
        if let Some(file) = settings.remove(&format!("{prefix}.credentials")) {
            let file = Path::new(SECRETS).join(file);
            let password = std::io::read_to_string(tools::without_mark(&file, &host::fs::read_config(&file)?)?)?;
            settings.insert(format!("{prefix}.password"), password.trim_end().to_owned());
        }
    }
    Ok(())
}

/// Prints Kafka's startup messages regardless of the log level, because Testcontainers and scripts wait for them.
pub fn announce(id: NodeId) {
    serve::print_ready(&format!("[BrokerLifecycleManager id={id}] Transitioning from RECOVERY to RUNNING"));
    serve::print_ready(&format!("[KafkaServer id={id}] started"));
    serve::print_ready(&format!("[KafkaRaftServer nodeId={id}] Kafka Server started"));
}

fn print(settings: &config::Settings) -> io::Result<()> {
    let mut out = io::stdout().lock();
    settings.iter().try_for_each(|(key, value)| writeln!(out, "{key}={}", config::escape_property(value)))
}
