//! The connections that the web console opens on behalf of its users.

use std::net::{Ipv4Addr, SocketAddr};

use client::{ChannelBuilder, Login, Shortcut};
use config::{NodeConfig, Value};
use security::Mechanism;
use tls::{ClientTls, SharedConfig};

use crate::{SaslListener, SettingsError};

/// The broker listener that the web console connects to on behalf of its users.
#[derive(Clone, Debug)]
pub struct UserListener {
    /// The listener's advertised address, as `HOST:PORT`.
    pub address: String,
    /// The way to the listener from this node: a mapped port is reachable only from outside its container.
    shortcut: Shortcut,
    tls: Option<ClientTls>,
    /// The mechanisms that take a password; empty if the listener needs no login.
    mechanisms: Vec<Mechanism>,
}

impl UserListener {
    /// Chooses the first listener that accepts passwords (SASL PLAIN or SCRAM). If no listener authenticates its
    /// clients, chooses the inter-broker listener, on which this node can reach the others. `address` maps a listener's
    /// name to its advertised host and port, and to the address that it is bound to.
    ///
    /// # Errors
    /// Fails if at least one listener authenticates its clients, but no listener accepts passwords. Also fails if the
    /// TLS or SASL configuration is invalid.
    pub fn new(
        config: &SharedConfig,
        address: impl Fn(&str) -> Option<((String, u16), SocketAddr)>,
    ) -> Result<Self, SettingsError> {
        let current = config.load_full();
        let listeners = &current.listeners;
        let (mut open, mut all_are_open) = (None, true);
        for name in listeners.advertised.iter().map(|listener| listener.name.as_str()) {
            let protocol = listeners.protocol(name);
            let Some(((host, port), mut bound)) = address(name) else { continue };
            if bound.ip().is_unspecified() {
                bound.set_ip(Ipv4Addr::LOCALHOST.into());
            }
            let shortcut = Shortcut { host: host.clone(), port, bound };
            let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
            let tls = || match protocol.has_tls() {
                true => ClientTls::new(config, name).map(Some),
                false => Ok(None),
            };
            if protocol.has_sasl() {
                all_are_open = false;
                let takes_password = |it: &Mechanism| matches!(it, Mechanism::Plain | Mechanism::Scram(_));
                let mut mechanisms = SaslListener::new(&current, name)?.mechanisms;
                mechanisms.retain(takes_password);
                if !mechanisms.is_empty() {
                    return Ok(Self { address, shortcut, tls: tls()?, mechanisms });
                }
            } else if protocol.has_tls() && !is_without_client_certificates(&current, name) {
                // Skip this listener: the console would connect with this node's certificate, giving users the node's
                // permissions.
                all_are_open = false;
            } else if open.is_none() || name == listeners.inter_broker {
                open = Some(Self { address, shortcut, tls: tls()?, mechanisms: Vec::new() });
            }
        }
        open.filter(|_| all_are_open).ok_or(SettingsError::NoPasswordListener)
    }

    /// Returns the names of the SASL mechanisms with which users can log in.
    pub fn mechanisms(&self) -> Vec<&'static str> {
        self.mechanisms.iter().map(|mechanism| mechanism.name()).collect()
    }

    /// Returns true if users must log in.
    pub fn needs_login(&self) -> bool {
        !self.mechanisms.is_empty()
    }

    /// Returns the channel builders for a user's connections: one for each mechanism, since the user may have
    /// credentials for only one of them.
    pub fn channels(&self, user: &str, password: &str) -> Vec<ChannelBuilder> {
        let login = |mechanism: &Mechanism| Login::Password {
            mechanism: *mechanism,
            user: user.to_owned(),
            password: password.to_owned(),
        };
        let channel = |login| ChannelBuilder {
            tls: self.tls.clone(),
            login,
            metrics: None,
            shortcut: Some(self.shortcut.clone()),
            cluster_id: None,
        };
        match self.needs_login() {
            false => vec![channel(None)],
            true => self.mechanisms.iter().map(login).map(Some).map(channel).collect(),
        }
    }
}

fn is_without_client_certificates(config: &NodeConfig, listener: &str) -> bool {
    let value = config.listener_value(listener, "ssl.client.auth").and_then(Value::as_str);
    value.is_none_or(|value| value.eq_ignore_ascii_case("none"))
}
