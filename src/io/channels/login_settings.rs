//! The parsed login settings of a node's listeners, shared by their connections.

use std::collections::BTreeMap;
use std::sync::Arc;

use config::NodeConfig;
use host::troubles::Trouble;
use parking_lot::Mutex;
use security::SslPrincipalMapper;
use tracing::error;

use crate::{MappingRulesError, SaslListener, principal_mapper};

/// A cache of each listener's login settings. They are parsed on first use, and again after a configuration change.
#[derive(Default)]
pub struct LoginSettings {
    sasl: ByListener<SaslListener>,
    mappers: ByListener<Result<SslPrincipalMapper, MappingRulesError>>,
}

/// A value for each listener name, with the configuration from which it was parsed.
type ByListener<T> = Mutex<BTreeMap<String, (Arc<NodeConfig>, Arc<T>)>>;

impl LoginSettings {
    /// Returns the SASL settings of a listener.
    pub fn sasl(&self, config: &Arc<NodeConfig>, listener: &str) -> Arc<SaslListener> {
        cached(&self.sasl, config, listener, || {
            // The configuration was validated at startup, but may have changed since. If it is invalid now, fall back
            // to empty SASL settings, with which no client can authenticate.
            let sasl = SaslListener::new(config, listener);
            let subject = format!("all logins on the listener {listener}");
            match &sasl {
                Ok(_) => Trouble::Config.end(subject),
                Err(error) => {
                    error!(reason = error.to_string(), "invalid SASL settings: all logins will fail");
                    Trouble::Config.begin(subject, "its SASL settings are invalid; its log says why");
                }
            }
            sasl.unwrap_or_default()
        })
    }

    /// Returns `ssl.principal.mapping.rules` of a listener, or the reason why they are invalid.
    pub fn mapper(
        &self,
        config: &Arc<NodeConfig>,
        listener: &str,
    ) -> Arc<Result<SslPrincipalMapper, MappingRulesError>> {
        cached(&self.mappers, config, listener, || principal_mapper(config, listener))
    }
}

fn cached<T>(cache: &ByListener<T>, config: &Arc<NodeConfig>, listener: &str, parse: impl FnOnce() -> T) -> Arc<T> {
    let mut cache = cache.lock();
    if let Some((_, value)) = cache.get(listener).filter(|(source, _)| Arc::ptr_eq(source, config)) {
        return value.clone();
    }
    let value = Arc::new(parse());
    cache.insert(listener.to_owned(), (config.clone(), value.clone()));
    value
}

#[cfg(test)]
mod tests {
    use config::preset;

    use super::*;

    fn with_password(password: &str) -> Arc<NodeConfig> {
        let mut settings = preset::single_node();
        settings.insert("sasl.enabled.mechanisms".into(), "PLAIN".into());
        let jaas = format!("x.PlainLoginModule required user_bob=\"{password}\";");
        settings.insert("listener.name.plaintext.plain.sasl.jaas.config".into(), jaas);
        Arc::new(NodeConfig::from_settings(settings).unwrap())
    }

    #[test]
    fn a_withheld_validator_does_not_leave_unsigned_tokens() {
        let validator = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
        let stored = [
            ("sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER"),
            ("oauthbearer.sasl.jaas.config", "x.OAuthBearerLoginModule required;"),
            ("oauthbearer.sasl.server.callback.handler.class", validator),
            ("ssl.principal.mapping.rules", "RULE:^CN=(.*)$/$1/"),
        ];
        let stored = stored.map(|(key, value)| (format!("listener.name.plaintext.{key}"), value.to_owned()));
        let config = Arc::new(with_password("old").with_dynamic(&Default::default(), &stored.into()).unwrap().0);
        let sasl = LoginSettings::default().sasl(&config, "PLAINTEXT");
        assert!(sasl.token_rules.is_none() && sasl.mechanisms.len() == 1 && sasl.password("bob").is_some());
        let disputed = ["PLAINTEXT", "CONTROLLER"].map(|name| config.is_disputed(name, config::Login::Certificate));
        assert_eq!(disputed, [true, false]);
    }

    #[test]
    fn a_secret_that_cannot_be_read_does_not_bring_the_files_password_back() {
        let mut file = with_password("old").settings().clone();
        file.insert("config.providers".into(), "file".into());
        let class = "org.apache.kafka.common.config.provider.FileConfigProvider";
        file.insert("config.providers.file.class".into(), class.into());
        let change = |node: &NodeConfig, password: &str| {
            let jaas = format!("x.PlainLoginModule required user_bob=\"{password}\";");
            let mut stored = [("listener.name.plaintext.plain.sasl.jaas.config".to_owned(), jaas)].into();
            config::resolve_dynamic(node, &mut stored, &host::environment::ProcessEnvironment);
            Arc::new(node.with_dynamic(&Default::default(), &stored).unwrap().0)
        };
        let (started, missing) = (NodeConfig::from_settings(file).unwrap(), "${file:/no/such/file:bob}");
        let password = |node| LoginSettings::default().sasl(&node, "PLAINTEXT").password("bob");
        assert_eq!(password(change(&started, missing)), None);
        assert_eq!(password(change(&change(&started, "new"), missing)).as_deref(), Some("new"));
    }

    #[test]
    fn connections_share_a_listeners_settings_until_the_configuration_changes() {
        let (logins, config) = (LoginSettings::default(), with_password("old"));
        assert!(Arc::ptr_eq(&logins.sasl(&config, "PLAINTEXT"), &logins.sasl(&config, "PLAINTEXT")));
        assert!(Arc::ptr_eq(&logins.mapper(&config, "PLAINTEXT"), &logins.mapper(&config, "PLAINTEXT")));
        assert_eq!(logins.sasl(&config, "CONTROLLER").password("bob"), None);
        assert_eq!(logins.sasl(&with_password("new"), "PLAINTEXT").password("bob").as_deref(), Some("new"));
    }
}
