//! The checks of a node's configuration that `ottla serve` and `ottla check-config` share.

use std::sync::Arc;

use anyhow::anyhow;
use arc_swap::ArcSwap;
use channels::{SaslListener, principal_mapper};
use client::Login;
use config::{NodeConfig, Value};
use host::task::BoxFuture;
use remote_storage::RemoteStore;
use replicas::replica_selector;
use tls::{ListenerTls, ServerTls, SharedConfig};
use tracing::warn;

use crate::metrics;

/// Checks what a valid [`NodeConfig`] may still get wrong: restrictions, plug-ins, key stores, keytabs, logins and the
/// remote store. Opens no socket and no log directory.
///
/// # Errors
/// A node would not start with this configuration.
pub fn check_config(config: &NodeConfig) -> BoxFuture<'_, anyhow::Result<()>> {
    Box::pin(async move {
        check_values(config)?;
        RemoteStore::check(config)?;
        let shared: SharedConfig = Arc::new(ArcSwap::from_pointee(config.clone()));
        for listener in &config.listeners.all {
            if listener.protocol.has_sasl() {
                let sasl = SaslListener::new(config, &listener.name)?;
                sasl.check_files().await.map_err(|error| anyhow!("listener {}: {error}", listener.name))?;
            }
            if listener.protocol.has_tls() {
                if let Err(error) = principal_mapper(config, &listener.name) {
                    let client_auth = config.listener_value(&listener.name, "ssl.client.auth").and_then(Value::as_str);
                    if !listener.protocol.has_sasl() && client_auth.is_some_and(|it| it != "none") {
                        return Err(anyhow!("listener {}: {error}", listener.name));
                    }
                    warn!("listener {}: {error}; this listener takes no principals from certificates", listener.name);
                }
                tls::check_client_trust(config, &listener.name)?;
                ServerTls::new(&shared, &listener.name)?;
            }
        }
        for warning in login_warnings(config) {
            warn!("{warning}");
        }
        channels::controller_channel(&shared)?;
        if config.is_broker {
            channels::UserListener::for_tokens(config)?;
            let channel = channels::inter_broker_channel(&shared)?;
            if channel.tls.is_some() {
                tls::check_default_trust(config, &config.listeners.inter_broker)?;
            }
            if let Some(Login::Missing { reason, .. }) = channel.login {
                warn!("{reason}, so this broker cannot connect to other brokers");
            }
        }
        Ok(())
    })
}

/// Runs the part of [`check_config`] that reads no file and no credentials.
///
/// # Errors
/// A node would not start with this configuration.
pub fn check_values(config: &NodeConfig) -> anyhow::Result<()> {
    config.check_restrictions()?;
    replica_selector::check(config)?;
    metrics::naming(config)?;
    requests::authorizer(config)?;
    Ok(())
}

/// Returns warnings about the settings by which the listeners accept tokens.
pub fn login_warnings(config: &NodeConfig) -> Vec<String> {
    let mut all = Vec::new();
    for listener in config.listeners.all.iter().filter(|listener| listener.protocol.has_sasl()) {
        let warnings = SaslListener::new(config, &listener.name).map(|sasl| sasl.warnings(config, &listener.name));
        all.extend(warnings.unwrap_or_default().iter().map(|warning| format!("listener {}: {warning}", listener.name)));
    }
    all
}

/// Tries a TLS handshake in each role of the node, and returns a warning for each handshake that fails and each
/// certificate that expires soon. These warnings do not prevent the node from starting.
///
/// # Errors
/// A store cannot be read, or a running node would refuse it.
pub fn certificate_warnings(config: NodeConfig) -> anyhow::Result<Vec<String>> {
    let mut warnings = Vec::new();
    for listener in ListenerTls::of_node(&Arc::new(ArcSwap::from_pointee(config)))? {
        let warning =
            listener.check_as_renewal().map_err(|reason| anyhow!("listener {}: {reason}", listener.name()))?;
        warnings.extend(
            warning.map(|warning| format!("listener {}: {warning}, unless the clients trust that", listener.name())),
        );
        for (_, cause) in listener.examine() {
            warnings.push(format!("listener {}: {cause}", listener.name()));
        }
    }
    Ok(warnings)
}
