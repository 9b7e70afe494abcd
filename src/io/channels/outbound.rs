//! TLS and SASL settings for connections to other nodes (`ChannelBuilders.clientChannelBuilder`).

use std::sync::Arc;

use client::{ChannelBuilder, Login};
use config::{NodeConfig, Settings, Value};
use security::Mechanism;
use tls::{ClientTls, SharedConfig};

use crate::sasl_listener::kerberos_login;
use crate::sasl_settings::login_module;
use crate::token_login::token_login;
use crate::{SaslProblem, SettingsError, strimzi};

const INTER_BROKER_MECHANISM: &str = "sasl.mechanism.inter.broker.protocol";
const CONTROLLER_MECHANISM: &str = "sasl.mechanism.controller.protocol";

/// Returns the channel builder for this node's connections to the inter-broker listener of other brokers. As in Apache
/// Kafka, a JAAS login module without credentials is accepted. The builder then has a [`Login::Missing`], with which
/// every login fails.
///
/// # Errors
/// The TLS configuration is invalid; the SASL mechanism is not supported, or its `sasl.jaas.config` is missing or
/// invalid.
pub fn inter_broker_channel(shared_config: &SharedConfig) -> Result<ChannelBuilder, SettingsError> {
    let config = shared_config.load_full();
    let listener = &config.listeners.inter_broker;
    let login = match login(&config, listener, INTER_BROKER_MECHANISM, &strimzi::of_process()) {
        Err(error @ SettingsError::Sasl(_, SaslProblem::NoOption(mechanism, _))) => {
            Some(Login::Missing { mechanism, reason: error.to_string() })
        }
        other => other?,
    };
    channel(shared_config, listener, login)
}

/// Returns the channel builder for a client, such as a command. The client's settings must already be translated into
/// the settings of an inter-broker listener.
///
/// # Errors
/// As for [`inter_broker_channel`], or the login module has no credentials.
pub(crate) fn client_channel(
    shared_config: &SharedConfig,
    variables: &Settings,
) -> Result<ChannelBuilder, SettingsError> {
    let config = shared_config.load_full();
    let listener = &config.listeners.inter_broker;
    channel(shared_config, listener, login(&config, listener, INTER_BROKER_MECHANISM, variables)?)
}

/// Returns the channel builder for this node's connections to the controller listener.
///
/// # Errors
/// As for [`client_channel`].
pub fn controller_channel(shared_config: &SharedConfig) -> Result<ChannelBuilder, SettingsError> {
    let config = shared_config.load_full();
    let Some(listener) = config.listeners.controller_names.first() else { return Ok(ChannelBuilder::default()) };
    let login = login(&config, listener, CONTROLLER_MECHANISM, &strimzi::of_process())?;
    channel(shared_config, listener, login)
}

/// What a SCRAM login depends on in the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScramIdentity {
    /// The name of a user.
    User(String),
    /// The id of a delegation token.
    Token(String),
}

/// Returns the SCRAM users or tokens with which this node logs in to brokers and controllers.
pub fn own_scram_identities(config: &NodeConfig) -> Vec<ScramIdentity> {
    let to_brokers = (&config.listeners.inter_broker, INTER_BROKER_MECHANISM);
    let to_controllers = config.listeners.controller_names.first().map(|listener| (listener, CONTROLLER_MECHANISM));
    let mut identities = Vec::new();
    for (listener, key) in std::iter::once(to_brokers).chain(to_controllers) {
        let mechanism = config.value(key).and_then(Value::as_str).and_then(Mechanism::from_name);
        if !matches!(mechanism, Some(Mechanism::Scram(_))) {
            continue;
        }
        match login(config, listener, key, &Settings::default()) {
            Ok(Some(Login::Password { user, .. })) => identities.push(ScramIdentity::User(user)),
            Ok(Some(Login::DelegationToken { id, .. })) => identities.push(ScramIdentity::Token(id)),
            _ => {}
        }
    }
    identities
}

fn channel(config: &SharedConfig, listener: &str, login: Option<Login>) -> Result<ChannelBuilder, SettingsError> {
    let tls = match config.load().listeners.protocol(listener).has_tls() {
        true => Some(ClientTls::new(config, listener)?),
        false => None,
    };
    Ok(ChannelBuilder { tls, login, ..ChannelBuilder::default() })
}

fn login(
    config: &NodeConfig,
    listener: &str,
    key: &'static str,
    variables: &Settings,
) -> Result<Option<Login>, SettingsError> {
    if !config.listeners.protocol(listener).has_sasl() {
        return Ok(None);
    }
    let name = config.value(key).and_then(Value::as_str).unwrap_or_default();
    let mechanism =
        Mechanism::from_name(name).ok_or_else(|| SettingsError::LoginMechanism { key, name: name.to_owned() })?;
    match mechanism {
        Mechanism::OAuthBearer => return Ok(Some(Login::Token(Arc::new(token_login(config, listener, variables)?)))),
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
