//! The SASL configuration of a listener (`SaslChannelBuilder`, `JaasContext`).

use std::collections::BTreeMap;
use std::time::Duration;

use config::{NodeConfig, Value};
use security::jaas::LoginModule;
use security::{KerberosLogin, KerberosShortNamer, Mechanism};
use sorting::Collect as _;

use crate::callback_handlers::Handler;
use crate::sasl_settings::{callback_handler, login_module};
use crate::token_rules::{TokenRules, token_rules};
use crate::{SaslProblem, SettingsError};

/// The prefix of the JAAS options that define PLAIN users: `user_NAME="password"`.
const USER: &str = "user_";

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
            if mechanism == Mechanism::OAuthBearer && config.is_disputed(listener, config::Login::Token) {
                continue;
            }
            if let Some(class) = callback_handler(config, listener, mechanism) {
                Handler::of_server(name, class).map_err(|problem| problem.on(listener))?;
            }
            mechanisms.push(mechanism);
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

    /// Returns warnings about how tokens are validated. Reads the TLS stores that are used for the authorization
    /// server.
    pub fn warnings(&self, config: &NodeConfig, listener: &str) -> Vec<String> {
        let mut warnings = self.token_rules.as_ref().map(|rules| rules.warnings(config, listener)).unwrap_or_default();
        let of_plain = self.plain.iter().flat_map(|module| module.options.keys()).filter(|it| it.starts_with("oauth."));
        warnings.extend(of_plain.map(|option| format!("{option} has no effect on PLAIN: use OAUTHBEARER")));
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

#[cfg(test)]
mod tests {
    use config::preset;

    use super::*;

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
