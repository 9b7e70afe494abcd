//! The connections that the web console opens on behalf of its users.

use std::net::{Ipv4Addr, SocketAddr};

use client::{ChannelBuilder, Login, Shortcut};
use config::{NodeConfig, Value};
use security::Mechanism;
use security::bearer_token::SignedTokenRules;
use tls::{ClientTls, SharedConfig};

use crate::token_rules::TokenRules;
use crate::{SaslListener, SettingsError};

/// The broker listener that the web console connects to on behalf of its users.
#[derive(Clone, Debug)]
pub struct UserListener {
    /// The listener's advertised address, as `HOST:PORT`.
    pub address: String,
    /// The address at which this node reaches its own listener. The advertised address may not work for that: in a
    /// container, it may have a mapped port that is reachable only from outside.
    shortcut: Shortcut,
    tls: Option<ClientTls>,
    /// The SASL mechanisms with which users can log in; empty if the listener needs no login.
    mechanisms: Vec<Mechanism>,
    /// Set if users log in with an access token instead of a password.
    pub token_rules: Option<SignedTokenRules>,
    /// The address and the channel with which the node connects to the cluster under its own identity. The console uses
    /// them to finish a change that may take longer than the user's token is valid. Set only if `token_rules` is set.
    pub of_node: Option<(String, ChannelBuilder)>,
}

impl UserListener {
    /// Returns the name of the listener in `ottla.console.token.listener`, and its rules for validating tokens. Returns
    /// `None` if that setting is absent.
    ///
    /// # Errors
    /// That listener would accept tokens that are unsigned, or that are meant for another service.
    pub fn for_tokens(config: &NodeConfig) -> Result<Option<(String, SignedTokenRules)>, SettingsError> {
        let wanted = config.layers().file.get("ottla.console.token.listener").map(|name| name.trim());
        let Some(wanted) = wanted.filter(|name| !name.is_empty()) else { return Ok(None) };
        let unfit = || SettingsError::TokenListener(wanted.to_owned());
        let found = config.listeners.broker().find(|it| it.name.eq_ignore_ascii_case(wanted) && it.protocol.has_sasl());
        let name = found.ok_or_else(unfit)?.name.clone();
        match SaslListener::new(config, &name)?.token_rules {
            Some(TokenRules::Signed(_, rules)) if !rules.audiences.is_empty() => Ok(Some((name, rules))),
            _ => Err(unfit()),
        }
    }

    /// Chooses the listener for the console's users. If there is a listener [for tokens](Self::for_tokens), chooses
    /// that listener. Otherwise chooses the first listener that accepts passwords (SASL PLAIN or SCRAM). If no listener
    /// authenticates its clients, chooses the inter-broker listener, on which this node can reach the other nodes.
    ///
    /// `address` maps a listener's name to its advertised host and port, and to the address that it is bound to.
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
        let for_tokens = Self::for_tokens(&current)?;
        let own = address(&listeners.inter_broker).map(|((host, port), _)| host_and_port(&host, port));
        let (mut open, mut all_are_open) = (None, true);
        for name in listeners.advertised.iter().map(|listener| listener.name.as_str()) {
            let protocol = listeners.protocol(name);
            let Some(((host, port), mut bound)) = address(name) else { continue };
            if bound.ip().is_unspecified() {
                bound.set_ip(Ipv4Addr::LOCALHOST.into());
            }
            let shortcut = Shortcut { host: host.clone(), port, bound };
            let address = host_and_port(&host, port);
            let tls = || match protocol.has_tls() {
                true => ClientTls::new(config, name).map(Some),
                false => Ok(None),
            };
            if let Some((wanted, rules)) = &for_tokens {
                if wanted == name {
                    let of_node = own.zip(Some(crate::outbound::inter_broker_channel(config)?));
                    let mechanisms = vec![Mechanism::OAuthBearer];
                    return Ok(Self {
                        address,
                        shortcut,
                        tls: tls()?,
                        mechanisms,
                        token_rules: Some(rules.clone()),
                        of_node,
                    });
                }
            } else if protocol.has_sasl() {
                all_are_open = false;
                let takes_password = |it: &Mechanism| matches!(it, Mechanism::Plain | Mechanism::Scram(_));
                let mut mechanisms = SaslListener::new(&current, name)?.mechanisms;
                mechanisms.retain(takes_password);
                if !mechanisms.is_empty() {
                    return Ok(Self { address, shortcut, tls: tls()?, mechanisms, token_rules: None, of_node: None });
                }
            } else if protocol.has_tls() && !is_without_client_certificates(&current, name) {
                // Skip this listener: the console would connect with this node's certificate, giving users the node's
                // permissions.
                all_are_open = false;
            } else if open.is_none() || name == listeners.inter_broker {
                open = Some(Self {
                    address,
                    shortcut,
                    tls: tls()?,
                    mechanisms: Vec::new(),
                    token_rules: None,
                    of_node: None,
                });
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
            shortcut: Some(self.shortcut.clone()),
            ..ChannelBuilder::default()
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

fn host_and_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
