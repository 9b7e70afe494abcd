//! `ottla` and `ottla serve`: run a node until SIGTERM, SIGHUP or Ctrl-C.

use std::io::Write as _;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use config::{Finding, Hint, NodeConfig, Scope, Settings, preset};
use console::Console;
use host::environment::ProcessEnvironment;
use host::signals::{HANGUP, Stop};

use crate::container::{self, Apply};
use crate::{Failure, jaas_file};
use tools::SystemProperties;

/// How long startup may continue after SIGTERM or Ctrl-C. If startup finishes within this time, the node then shuts
/// down cleanly. The wait must be limited, because startup never finishes while the controllers are down.
const STARTUP_GRACE: Duration = Duration::from_secs(2);

/// Reads the configuration and runs the node.
pub fn serve(file: Option<&Path>, overrides: &[String], announce_as_kafka: bool) -> Result<(), Failure> {
    let config = match file {
        Some(_) => read(file, overrides)?,
        None => container::default_config::read(overrides)?,
    };
    container::leave_root(&config).map_err(Failure::InvalidUsage)?;
    let apply = Apply::requested(&config).map_err(Failure::InvalidUsage)?;
    let id = config.node_id;
    run(config, apply, || {
        if announce_as_kafka {
            container::announce(id);
        }
    })
}

/// Runs the node until SIGTERM, SIGHUP or Ctrl-C, then stops it cleanly. `on_ready` is called once the node is ready
/// for clients and `apply` has finished.
pub fn run(config: NodeConfig, apply: Option<Apply>, on_ready: impl FnOnce()) -> Result<(), Failure> {
    let started = host::clock::monotonic();
    for (key, hint) in config.unknown_keys() {
        match hint {
            Hint::Similar(similar) => tracing::warn!("unknown configuration key {key}; did you mean {similar}?"),
            Hint::None => tracing::warn!("unknown configuration key {key}"),
        }
    }
    for correction in &config.layers().corrections {
        tracing::warn!("{correction}");
    }
    let settings = config.settings().iter().map(|(name, value)| (Scope::Broker, name.as_str(), value.as_str()));
    if let Some(list) = config::without_effect(settings) {
        tracing::info!("settings without effect: {list}");
    }
    let name = config.layers().file.get("ottla.console.cluster.name").filter(|name| !name.is_empty()).cloned();
    let (has_console, schema_registry) = (config.console_enable, config.schema_registry_url.clone());
    let node_id = config.node_id.0;
    let voters = config.voters.iter().map(|voter| format!("{}@{}", voter.id, voter.address));
    let controllers = voters.chain(config.bootstrap_servers.iter().map(ToString::to_string)).collect();
    let settings = config.settings().clone();
    let max_workers = usize::try_from(config.server.max_worker_threads).ok().and_then(std::num::NonZeroUsize::new);
    let runtime =
        host::task::NodeRuntime::new(config.log_dirs.len(), max_workers).context("the runtime cannot be started")?;
    runtime.block_on(async {
        let mut stop = Stop::listen_with_hangup().context("signal handlers cannot be installed")?;
        let mut node = start(config).await?;
        if has_console {
            match node.user_listener() {
                Ok(listener) => {
                    let history = node.history();
                    let console = Console::new(listener, node_id, node.cluster_id(), schema_registry)
                        .with_name(name).with_activity(node.record_activity())
                        .with_settings(settings)
                        .with_clients(node.clients())
                        .with_mirrors(node.has_mirrors())
                        .with_controller(node.has_controller())
                        .with_controller_addresses(controllers)
                        .with_changes(Arc::new(move || history.latest()));
                    node.serve_console(Arc::new(console));
                }
                Err(reason) => tracing::warn!("the console cannot be started: {reason}"),
            }
        }
        let serving = async {
            if let Some(apply) = apply {
                apply.run(&node).await?;
            }
            announce(&node, started.elapsed_ms());
            on_ready();
            host::service::notify("READY=1");
            std::future::pending::<anyhow::Result<()>>().await
        };
        let served = tokio::select! {
            biased;
            served = serving => served.map_err(Failure::Failed),
            reason = node.failed() => return Err(anyhow!(reason).into()),
            signal = stop.requested() => {
                tracing::info!("{signal}: stopping");
                host::service::notify("STOPPING=1");
                if signal == HANGUP { Err(Failure::HungUp) } else { Ok(()) }
            }
        };
        // SIGHUP does not cut the stop short: a terminal that closes may send it twice.
        let second_signal = async { while stop.requested().await == HANGUP {} };
        tokio::select! {
            biased;
            outcome = node.stop() => match served {
                Ok(()) | Err(Failure::HungUp) => outcome.map_err(Failure::Failed).and(served),
                Err(failure) => Err(failure),
            },
            () = second_signal => Err(anyhow!("stopped by a second signal before all logs were closed; the next start recovers them").into()),
        }
    })
}

/// Starts the node. After SIGTERM or Ctrl-C, waits at most [`STARTUP_GRACE`] for startup to finish.
async fn start(config: NodeConfig) -> anyhow::Result<broker::Running> {
    // Use a separate signal subscription, so that the caller receives the signal too. The caller stops the node if
    // startup finishes within the grace period.
    let mut stop = Stop::listen_with_hangup().context("signal handlers cannot be installed")?;
    let mut starting = broker::Running::start(config);
    let signal = tokio::select! {
        biased;
        started = &mut starting => return started,
        signal = stop.requested() => signal,
    };
    host::task::timeout(STARTUP_GRACE, starting).await.map_err(|_| anyhow!("stopped by {signal} during startup"))?
}

/// Reads the configuration from `file`, or uses the single-node defaults if there is none, and applies `overrides`.
pub fn read(file: Option<&Path>, overrides: &[String]) -> Result<NodeConfig, Failure> {
    resolve(read_settings(file, overrides)?)
}

/// As [`read`], without the step [`resolve`].
pub fn read_settings(file: Option<&Path>, overrides: &[String]) -> Result<Settings, Failure> {
    let mut settings = match file {
        None => preset::single_node(),
        Some(file) => {
            let bytes = host::fs::read_config(file)
                .with_context(|| format!("{} cannot be read", file.display()))
                .map_err(Failure::InvalidUsage)?;
            let text = tools::server_properties(file, &bytes).map_err(|error| Failure::InvalidUsage(error.into()))?;
            let mut settings = NodeConfig::settings_of(&text, &[])?;
            container::Mounts(Path::new("/")).replace_stock_log_dir(file, &mut settings);
            settings
        }
    };
    for text in overrides {
        settings.extend([config::parse_override(text)?]);
    }
    Ok(settings)
}

/// Builds the configuration from `settings` and the JAAS file, with variables such as `${env:NAME}` replaced.
pub fn resolve(mut settings: Settings) -> Result<NodeConfig, Failure> {
    // Replace the variables first: JAAS sections are looked up by listener name, which may come from a variable.
    config::resolve_providers(&mut settings, &ProcessEnvironment)?;
    let properties = SystemProperties::of_process();
    jaas_file::apply(&mut settings, &properties).map_err(Failure::InvalidUsage)?;
    let config = NodeConfig::from_settings(settings)?;
    properties.check(&config).map_err(Failure::InvalidUsage)?;
    Ok(config)
}

/// Runs the checks of a node's start on `settings`, for `ottla check-config`. Returns warnings, or the reason of a
/// failure.
pub fn check(settings: Settings) -> Result<Vec<String>, String> {
    let checked = resolve(settings).and_then(|config| {
        let runtime = host::task::runtime().context("the runtime cannot be started")?;
        runtime.block_on(broker::check_config(&config))?;
        Ok([broker::login_warnings(&config), broker::certificate_warnings(config)?].concat())
    });
    checked.map_err(|failure| match failure {
        Failure::Failed(error) | Failure::InvalidUsage(error) => format!("{error:#}"),
        Failure::HungUp => format!("stopped by {HANGUP}"),
    })
}

/// Says what a start would do with the directories that `file` names, for `ottla check-config`.
pub fn check_directories(file: &Path) -> Vec<Finding> {
    // If either of these fails, [`check`] has failed for the same reason.
    let (Ok(config), Ok(runtime)) = (read(Some(file), &[]), host::task::runtime()) else { return Vec::new() };
    runtime.block_on(broker::check_directories(&config))
}

fn announce(node: &broker::Running, after_ms: u64) {
    let addresses: Vec<String> = node.addresses().iter().map(ToString::to_string).collect();
    let mut message = format!(
        "ottla is ready on {} (cluster {}, data in {}, after {after_ms} ms)",
        addresses.join(", "),
        node.cluster_id(),
        node.directories().join(", "),
    );
    if let Some(mut address) = node.console_address() {
        // A browser cannot open the wildcard address.
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        message += &format!("\nthe console is at http://{address}/");
    }
    print_ready(&message);
}

/// Prints a startup message. The node keeps running if stdout cannot be written, such as a file on a full disk.
pub fn print_ready(message: &str) {
    // Write all lines at once, because `ottla run` closes the pipe after reading the first line.
    if let Err(error) = std::io::stdout().write_all(format!("{message}\n").as_bytes()) {
        tracing::warn!(%error, "the standard output cannot be written: {message}");
    }
}
