//! The SASL configuration of a listener (`SaslChannelBuilder`, `JaasContext`).

use std::collections::BTreeMap;
use std::time::Duration;

use config::{NodeConfig, Value};
use security::bearer_token::{SignedTokenRules, UnsecuredTokenRules};
use security::jaas::{self, LoginModule};
use security::{KerberosLogin, KerberosShortNamer, Mechanism};
use sorting::Collect as _;
use tls::https::{Endpoint, LoginOptions};

use crate::json_web_keys::KeySource;
use crate::{SaslProblem, SettingsError};

/// The prefix of the JAAS options that define PLAIN users: `user_NAME="password"`.
const USER: &str = "user_";

/// The current and the former class name of the callback handler for signed OAUTHBEARER tokens.
const SIGNED_TOKENS: [&str; 2] = [
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
];
/// The default callback handler, which accepts unsigned tokens.
const UNSECURED_TOKENS: &str =
    "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler";

/// The rules for OAUTHBEARER tokens.
#[derive(Clone, Debug)]
pub enum TokenRules {
    /// Tokens are unsigned.
    Unsecured(UnsecuredTokenRules),
    /// Tokens are signed with one of these keys.
    Signed(Box<KeySource>, SignedTokenRules),
}

/// The configuration of GSSAPI.
#[derive(Clone, Debug)]
pub struct KerberosRules {
    /// This node's principal and keytab.
    pub login: KerberosLogin,
    /// `sasl.kerberos.principal.to.local.rules`.
    pub short_namer: KerberosShortNamer,
}

/// The SASL mechanisms of a listener, with their settings and the limits that apply during authentication.
#[derive(Clone, Debug, Default)]
pub struct SaslListener {
    /// `sasl.enabled.mechanisms`.
    pub mechanisms: Vec<Mechanism>,
    /// The login module of PLAIN, whose options hold the passwords.
    plain: Option<LoginModule>,
    /// The rules for OAUTHBEARER tokens.
    pub token_rules: Option<TokenRules>,
    /// The configuration of GSSAPI, if it is enabled.
    pub kerberos: Option<KerberosRules>,
    /// `connections.max.reauth.ms` of each mechanism.
    max_reauth_ms: BTreeMap<Mechanism, i64>,
    /// `sasl.server.max.receive.size`, in bytes.
    pub max_receive_size: i32,
    /// `connection.failed.authentication.delay.ms`.
    pub failure_delay: Duration,
}

impl SaslListener {
    /// Reads the configuration of a listener.
    ///
    /// # Errors
    /// A mechanism is not supported, or its `sasl.jaas.config` is missing or invalid.
    pub fn new(config: &NodeConfig, listener: &str) -> Result<Self, SettingsError> {
        let mut mechanisms = Vec::new();
        let enabled = config.listener_value(listener, "sasl.enabled.mechanisms").and_then(Value::as_list);
        for name in enabled.unwrap_or_default() {
            let mechanism =
                Mechanism::from_name(name).ok_or_else(|| SaslProblem::Mechanism(name.clone()).on(listener))?;
            let handler = callback_handler(config, listener, mechanism);
            if let Some(class) = handler.filter(|_| mechanism != Mechanism::OAuthBearer) {
                return Err(
                    SaslProblem::CallbackHandler { mechanism: name.clone(), class: class.to_owned() }.on(listener)
                );
            }
            if mechanism != Mechanism::OAuthBearer || !config.is_disputed(listener, config::Login::Token) {
                mechanisms.push(mechanism);
            }
        }
        let plain = match mechanisms.contains(&Mechanism::Plain) {
            true => Some(login_module(config, listener, Mechanism::Plain)?),
            false => None,
        };
        let token_rules = match mechanisms.contains(&Mechanism::OAuthBearer) {
            true => Some(token_rules(config, listener)?),
            false => None,
        };
        let kerberos = match mechanisms.contains(&Mechanism::Gssapi) {
            true => Some(kerberos_rules(config, listener)?),
            false => None,
        };
        let max_reauth_ms = |mechanism: &Mechanism| {
            let key = format!("{}.connections.max.reauth.ms", mechanism.name().to_lowercase());
            let ms = config.own_listener_value(listener, &key).and_then(Value::as_i64);
            let of_listener = || config.listener_value(listener, "connections.max.reauth.ms").and_then(Value::as_i64);
            (*mechanism, ms.or_else(of_listener).unwrap_or(0))
        };
        Ok(Self {
            max_reauth_ms: mechanisms.iter().map(max_reauth_ms).collect_map(),
            mechanisms,
            plain,
            token_rules,
            kerberos,
            max_receive_size: config
                .listener_value(listener, "sasl.server.max.receive.size")
                .and_then(Value::as_i64)
                .and_then(|bytes| i32::try_from(bytes).ok())
                .unwrap_or(config.socket.sasl_max_receive_size),
            failure_delay: Duration::from_millis(
                config.socket.failed_authentication_delay_ms.max(0).unsigned_abs().into(),
            ),
        })
    }

    /// Checks the Kerberos keytab, if GSSAPI is enabled, as Apache Kafka does at startup.
    ///
    /// # Errors
    /// The keytab contains no key for this node's principal.
    pub async fn check_files(&self) -> Result<(), kerberos::KerberosError> {
        match &self.kerberos {
            Some(kerberos) => kerberos::check_keytab(&kerberos.login).await,
            None => Ok(()),
        }
    }

    /// Returns what is doubtful about the validation of signed tokens. Apache Kafka 4.4 does not start with any of it.
    /// Reads the stores for the connection to the authorization server.
    pub fn warnings(&self, config: &NodeConfig, listener: &str) -> Vec<String> {
        let Some(TokenRules::Signed(keys, rules)) = &self.token_rules else { return Vec::new() };
        let mut warnings = Vec::new();
        if rules.audiences.is_empty() && !rules.allows_any_audience {
            let warning = "sasl.oauthbearer.expected.audience is not set, so tokens that name an audience are \
                           rejected; set it, or sasl.oauthbearer.allow.unverified.audience=true";
            warnings.push(warning.to_owned());
        }
        let allows_any_issuer = oauthbearer_value(config, listener, "allow.unverified.issuer").and_then(Value::as_bool);
        if rules.issuer.is_none() && allows_any_issuer != Some(true) {
            let warning = "sasl.oauthbearer.expected.issuer is not set, so tokens of any issuer are accepted; \
                           set it, or sasl.oauthbearer.allow.unverified.issuer=true";
            warnings.push(warning.to_owned());
        }
        let stores = keys.endpoint.check_stores().err();
        warnings.extend(stores.map(|error| format!("the JWKS cannot be fetched, so all tokens are rejected: {error}")));
        warnings
    }

    /// Returns the password of a PLAIN user.
    pub fn password(&self, user: &str) -> Option<String> {
        self.plain.as_ref()?.options.get(&format!("{USER}{user}")).cloned()
    }

    /// Returns the longest lifetime of a session in milliseconds; 0 for no limit.
    pub fn max_reauth_ms(&self, mechanism: Mechanism) -> i64 {
        self.max_reauth_ms.get(&mechanism).copied().unwrap_or(0).max(0)
    }
}

/// The configuration key for the class that verifies client credentials. Custom Java classes cannot be loaded.
const CALLBACK_HANDLER: &str = "sasl.server.callback.handler.class";

fn callback_handler<'a>(config: &'a NodeConfig, listener: &str, mechanism: Mechanism) -> Option<&'a str> {
    let key = format!("{}.{CALLBACK_HANDLER}", mechanism.name().to_lowercase());
    config.own_listener_value(listener, &key).and_then(Value::as_str)
}

/// Reads the configuration of OAUTHBEARER (KIP-255, KIP-768).
fn token_rules(config: &NodeConfig, listener: &str) -> Result<TokenRules, SettingsError> {
    let module = login_module(config, listener, Mechanism::OAuthBearer)?;
    match callback_handler(config, listener, Mechanism::OAuthBearer) {
        None | Some(UNSECURED_TOKENS) => {
            let rules = UnsecuredTokenRules::new(&module.options);
            return rules.map(TokenRules::Unsecured).map_err(|error| SaslProblem::Options(error).on(listener));
        }
        Some(class) if SIGNED_TOKENS.contains(&class) => {}
        Some(class) => return Err(SaslProblem::TokenValidator(class.to_owned()).on(listener)),
    }
    let value = |key: &str| oauthbearer_value(config, listener, key);
    let text = |key: &str| value(key).and_then(Value::as_str).map(str::to_owned);
    let number = |key: &str| value(key).and_then(Value::as_i64).unwrap_or_default();
    let url = text("jwks.endpoint.url").ok_or_else(|| SaslProblem::NoKeys.on(listener))?;
    let endpoint = Endpoint {
        url,
        tls: LoginOptions::new(&module.options),
        retry_backoff: duration(value("jwks.endpoint.retry.backoff.ms")).unwrap_or_default(),
        retry_limit: duration(value("jwks.endpoint.retry.backoff.max.ms")).unwrap_or_default(),
        ..Endpoint::default()
    };
    let keys = KeySource { endpoint, refresh_ms: number("jwks.endpoint.refresh.ms").max(0).unsigned_abs() };
    let rules = SignedTokenRules {
        principal_claim: text("sub.claim.name").unwrap_or_default(),
        scope_claim: text("scope.claim.name").unwrap_or_default(),
        audiences: value("expected.audience").and_then(Value::as_list).unwrap_or_default().to_vec(),
        allows_any_audience: value("allow.unverified.audience").and_then(Value::as_bool) == Some(true),
        issuer: text("expected.issuer"),
        clock_skew_seconds: number("clock.skew.seconds"),
    };
    Ok(TokenRules::Signed(Box::new(keys), rules))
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

fn kerberos_rules(config: &NodeConfig, listener: &str) -> Result<KerberosRules, SettingsError> {
    let key = "sasl.kerberos.principal.to.local.rules";
    let rules = config.listener_value(listener, key).and_then(Value::as_list).unwrap_or_default();
    let short_namer = KerberosShortNamer::new(rules).map_err(|error| SaslProblem::KerberosRules(error).on(listener))?;
    Ok(KerberosRules { login: kerberos_login(config, listener)?, short_namer })
}

/// Returns this node's Kerberos login for a listener. The node also uses this login as a client, when it connects to
/// the listener of the same name on another node.
pub(crate) fn kerberos_login(config: &NodeConfig, listener: &str) -> Result<KerberosLogin, SettingsError> {
    if !kerberos::IS_SUPPORTED {
        return Err(SaslProblem::NoGssapi.on(listener));
    }
    let module = login_module(config, listener, Mechanism::Gssapi)?;
    let service = config.listener_value(listener, "sasl.kerberos.service.name").and_then(Value::as_str);
    KerberosLogin::new(&module.options, service).map_err(|error| SaslProblem::Options(error).on(listener))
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

#[cfg(test)]
mod tests {
    use config::preset;

    use super::*;

    #[test]
    fn doubtful_settings_for_tokens_are_warned_about() {
        let warnings = |more: &str, options: &str| {
            let own = "listener.name.plaintext.oauthbearer.sasl";
            let text = format!(
                "sasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url=http://127.0.0.1/keys\n\
                 {own}.jaas.config=x.OAuthBearerLoginModule required {options};\n\
                 {own}.server.callback.handler.class={}\n{}",
                SIGNED_TOKENS[0],
                more.split(' ').map(|setting| format!("sasl.oauthbearer.{setting}\n")).collect::<String>()
            );
            let mut settings = preset::single_node();
            settings.extend(config::parse_properties(&text).unwrap());
            let config = NodeConfig::from_settings(settings).unwrap();
            SaslListener::new(&config, "PLAINTEXT").unwrap().warnings(&config, "PLAINTEXT").join("\n")
        };
        assert_eq!(warnings("expected.audience=a expected.issuer=i", ""), "");
        assert_eq!(warnings("allow.unverified.audience=true allow.unverified.issuer=true", ""), "");
        assert!(warnings("expected.audience=a", "").starts_with("sasl.oauthbearer.expected.issuer is not set"));
        assert!(warnings("expected.issuer=i", "").starts_with("sasl.oauthbearer.expected.audience is not set"));
        let absent = warnings("jwks.endpoint.url=https://127.0.0.1/keys", r#"ssl.truststore.location="/absent""#);
        assert!(absent.contains("/absent: No such file"), "{absent}");
    }

    #[test]
    fn kerberos_needs_the_gssapi_feature() {
        let mut settings = preset::single_node();
        settings
            .insert("listener.security.protocol.map".into(), "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT".into());
        // Leave `sasl.enabled.mechanisms` unset: it defaults to GSSAPI.
        let error =
            SaslListener::new(&NodeConfig::from_settings(settings).unwrap(), "PLAINTEXT").unwrap_err().to_string();
        assert_eq!(error.contains("--features gssapi"), !kerberos::IS_SUPPORTED, "{error}");
    }
}
