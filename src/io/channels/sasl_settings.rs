//! Looks up the settings of one SASL mechanism on a listener.

use std::time::Duration;

use config::{NodeConfig, Value};
use security::Mechanism;
use security::jaas::{self, LoginModule};

use crate::SettingsError;

/// The configuration key for the class that verifies client credentials. Custom Java classes cannot be loaded.
const CALLBACK_HANDLER: &str = "sasl.server.callback.handler.class";

pub(crate) fn callback_handler<'a>(config: &'a NodeConfig, listener: &str, mechanism: Mechanism) -> Option<&'a str> {
    let key = format!("{}.{CALLBACK_HANDLER}", mechanism.name().to_lowercase());
    config.own_listener_value(listener, &key).and_then(Value::as_str)
}

/// Returns the login module of a mechanism on a listener.
pub(crate) fn login_module(
    config: &NodeConfig,
    listener: &str,
    mechanism: Mechanism,
) -> Result<LoginModule, SettingsError> {
    let key = format!("{}.sasl.jaas.config", mechanism.name().to_lowercase());
    let name = format!("listener.name.{}.{key}", listener.to_lowercase());
    let text = config
        .own_listener_value(listener, &key)
        .and_then(Value::as_str)
        .ok_or_else(|| SettingsError::NoLoginModule(name.clone()))?;
    jaas::parse(text).map_err(|error| SettingsError::LoginModule(name, error))
}

/// Reads a number of milliseconds.
pub(crate) fn duration(value: Option<&Value>) -> Option<Duration> {
    value?.as_i64().map(|ms| Duration::from_millis(ms.max(0).unsigned_abs()))
}

/// Returns the value of `sasl.oauthbearer.KEY` for a listener.
pub(crate) fn oauthbearer_value<'a>(config: &'a NodeConfig, listener: &str, key: &str) -> Option<&'a Value> {
    let key = format!("sasl.oauthbearer.{key}");
    let own = config.own_listener_value(listener, &format!("oauthbearer.{key}"));
    own.or_else(|| config.listener_value(listener, &key))
}
