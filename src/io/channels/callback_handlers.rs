//! The Java callback handlers whose behaviour a node reimplements. A node cannot load Java classes, so it recognizes
//! these handlers by their class names.

use config::Settings;
use security::Mechanism;

use crate::{SaslProblem, SettingsError, strimzi};

const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer.";

/// Returns the class name of Apache Kafka's handler for signed tokens.
pub(crate) fn kafkas_validator() -> String {
    format!("{PACKAGE}OAuthBearerValidatorCallbackHandler")
}

/// The OAUTHBEARER handler that a class name refers to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handler {
    /// Apache Kafka's default, for unsigned tokens.
    Unsecured,
    Kafka,
    Strimzi,
}

impl Handler {
    /// Reads `sasl.server.callback.handler.class` of a mechanism.
    pub(crate) fn of_server(mechanism: &str, class: &str) -> Result<Self, SaslProblem> {
        if mechanism != Mechanism::OAuthBearer.name() {
            return Err(SaslProblem::CallbackHandler { mechanism: mechanism.to_owned(), class: class.to_owned() });
        }
        match class.strip_prefix(PACKAGE) {
            Some("internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler") => Ok(Self::Unsecured),
            Some("OAuthBearerValidatorCallbackHandler" | "secured.OAuthBearerValidatorCallbackHandler") => {
                Ok(Self::Kafka)
            }
            None if class == strimzi::VALIDATOR => Ok(Self::Strimzi),
            _ => Err(SaslProblem::TokenValidator(class.to_owned())),
        }
    }

    /// Reads `sasl.login.callback.handler.class`.
    pub(crate) fn of_login(class: &str) -> Result<Self, SaslProblem> {
        match class.strip_prefix(PACKAGE) {
            Some("internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler") => Ok(Self::Unsecured),
            Some("OAuthBearerLoginCallbackHandler" | "secured.OAuthBearerLoginCallbackHandler") => Ok(Self::Kafka),
            None if class == strimzi::LOGIN => Ok(Self::Strimzi),
            _ => Err(SaslProblem::TokenRetriever(class.to_owned())),
        }
    }
}

/// If the broker setting `name` names a callback handler, checks that Ottla supports that handler. The check does not
/// look at the JAAS login module, because a running broker does not reveal `sasl.jaas.config`.
///
/// # Errors
/// The broker uses this handler class, and Ottla does not reimplement it.
pub fn check_callback_handler(settings: &Settings, name: &str, class: &str) -> Result<(), SettingsError> {
    let parts: Vec<&str> = name.splitn(5, '.').collect();
    let ["listener", "name", listener, mechanism, key] = parts[..] else { return Ok(()) };
    // `None` if the list is not set.
    let lists =
        |key: &str, entry: &str| Some(settings.get(key)?.split(',').any(|it| it.trim().eq_ignore_ascii_case(entry)));
    let is_enabled = lists(&format!("listener.name.{listener}.sasl.enabled.mechanisms"), mechanism);
    let is_enabled = is_enabled.or_else(|| lists("sasl.enabled.mechanisms", mechanism)).unwrap_or(true);
    let own_logins = [
        ("inter.broker.listener.name", "sasl.mechanism.inter.broker.protocol"),
        ("security.inter.broker.protocol", "sasl.mechanism.inter.broker.protocol"),
        ("controller.listener.names", "sasl.mechanism.controller.protocol"),
    ];
    let logs_in =
        own_logins.iter().any(|(on, with)| lists(on, listener) == Some(true) && lists(with, mechanism) == Some(true));
    let handler = match key {
        "sasl.server.callback.handler.class" if is_enabled => {
            Handler::of_server(&mechanism.to_uppercase(), class.trim())
        }
        "sasl.login.callback.handler.class" if logs_in => Handler::of_login(class.trim()),
        _ => return Ok(()),
    };
    handler.map(drop).map_err(|problem| problem.on(&listener.to_uppercase()))
}
