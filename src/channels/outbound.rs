//! TLS and SASL settings for connections to other nodes (`ChannelBuilders.clientChannelBuilder`).

use std::sync::Arc;

use client::{ChannelBuilder, Login};
use config::{NodeConfig, Value};
use security::Mechanism;
use tls::{ClientTls, SharedConfig};

use crate::sasl_listener::{kerberos_login, login_module};
use crate::token_login::token_login;
use crate::{SaslProblem, SettingsError};

/// Returns the channel builder for this node's connections to the inter-broker listener of other brokers.
///
/// # Errors
/// The TLS configuration is invalid; the SASL mechanism is not supported, or its `sasl.jaas.config` is missing or
/// invalid.
pub fn inter_broker_channel(config: &SharedConfig) -> Result<ChannelBuilder, SettingsError> {
    channel(config, &config.load().listeners.inter_broker, "sasl.mechanism.inter.broker.protocol")
}

/// Returns the channel builder for this node's connections to the controller listener.
///
/// # Errors
/// As for [`inter_broker_channel`].
pub fn controller_channel(config: &SharedConfig) -> Result<ChannelBuilder, SettingsError> {
    match config.load().listeners.controller_names.first() {
        Some(listener) => channel(config, listener, "sasl.mechanism.controller.protocol"),
        None => Ok(ChannelBuilder::default()),
    }
}

fn channel(
    shared_config: &SharedConfig,
    listener: &str,
    mechanism_key: &'static str,
) -> Result<ChannelBuilder, SettingsError> {
    let config = &*shared_config.load_full();
    let tls = match config.listeners.protocol(listener).has_tls() {
        true => Some(ClientTls::new(shared_config, listener)?),
        false => None,
    };
    Ok(ChannelBuilder { tls, login: login(config, listener, mechanism_key)?, ..ChannelBuilder::default() })
}

fn login(config: &NodeConfig, listener: &str, key: &'static str) -> Result<Option<Login>, SettingsError> {
    if !config.listeners.protocol(listener).has_sasl() {
        return Ok(None);
    }
    let name = config.value(key).and_then(Value::as_str).unwrap_or_default();
    let mechanism =
        Mechanism::from_name(name).ok_or_else(|| SettingsError::LoginMechanism { key, name: name.to_owned() })?;
    match mechanism {
        Mechanism::OAuthBearer => return Ok(Some(Login::Token(Arc::new(token_login(config, listener)?)))),
        Mechanism::Gssapi => return Ok(Some(Login::Kerberos(kerberos_login(config, listener)?))),
        Mechanism::Plain | Mechanism::Scram(_) => {}
    }
    let module = login_module(config, listener, mechanism)?;
    let option = |name: &'static str| {
        let value = module.options.get(name).cloned();
        value.ok_or_else(|| SaslProblem::NoOption(mechanism, name).on(listener))
    };
    let (user, password) = (option("username")?, option("password")?);
    let is_token = module.options.get("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    Ok(Some(match mechanism {
        Mechanism::Scram(_) if is_token => Login::DelegationToken { mechanism, id: user, hmac: password },
        _ => Login::Password { mechanism, user, password },
    }))
}
