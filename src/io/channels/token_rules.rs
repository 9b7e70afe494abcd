//! Reads which OAUTHBEARER tokens a listener takes (KIP-255, KIP-768).

use config::{NodeConfig, Settings, Value};
use security::Mechanism;
use security::bearer_token::{ClaimPath, SignedTokenRules, UnsecuredTokenRules};
use tls::https::{Endpoint, LoginOptions};

use crate::callback_handlers::{Handler, kafkas_validator};
use crate::json_web_keys::KeySource;
use crate::sasl_settings::{callback_handler, duration, login_module, oauthbearer_value};
use crate::strimzi::{self, Side};
use crate::{SaslProblem, SettingsError, token_login};

/// The option that names the token claim with the user's groups. It is set in a listener's login module and not for the
/// whole node, so that it never applies to another listener, whose tokens may come from another issuer.
const GROUPS_CLAIM: &str = "ottla.groups.claim";

/// The rules for OAUTHBEARER tokens.
#[derive(Clone, Debug)]
pub enum TokenRules {
    /// Tokens are unsigned.
    Unsecured(UnsecuredTokenRules),
    /// Tokens are signed with one of these keys.
    Signed(Box<KeySource>, SignedTokenRules),
}

pub(crate) fn token_rules(config: &NodeConfig, listener: &str) -> Result<TokenRules, SettingsError> {
    let module = login_module(config, listener, Mechanism::OAuthBearer)?;
    read(config, listener, module.options).map_err(|problem| problem.on(listener))
}

/// Checks the settings for tokens as far as a running broker reveals them, which is without its login modules.
///
/// # Errors
/// A listener would take unsigned tokens by mistake, or the tokens of any issuer.
pub fn check_visible_token_settings(config: &NodeConfig) -> Result<(), SettingsError> {
    for listener in config.listeners.all.iter().filter(|listener| listener.protocol.has_sasl()) {
        let enabled = config.listener_value(&listener.name, "sasl.enabled.mechanisms").and_then(Value::as_list);
        if !enabled.unwrap_or_default().iter().any(|name| name == Mechanism::OAuthBearer.name()) {
            continue;
        }
        // The other problems may only be due to the missing login module.
        if let Err(problem @ (SaslProblem::NoIssuer(_) | SaslProblem::Unsigned { .. })) =
            read(config, &listener.name, Settings::new())
        {
            return Err(problem.on(&listener.name));
        }
    }
    Ok(())
}

fn prefix_of(listener: &str) -> String {
    format!("listener.name.{}.", listener.to_lowercase())
}

fn read(config: &NodeConfig, listener: &str, mut options: Settings) -> Result<TokenRules, SaslProblem> {
    let class = callback_handler(config, listener, Mechanism::OAuthBearer);
    let named = class.map(|class| Handler::of_server(Mechanism::OAuthBearer.name(), class)).transpose()?;
    // If the settings name keys or an issuer, verify tokens with them, even if no handler class is configured.
    let handler = match named {
        Some(handler) if handler != Handler::Unsecured => handler,
        _ if strimzi::names_issuer(&options) || has_strimzis_variables(&options) => Handler::Strimzi,
        _ if names_issuer(config, listener) || options.contains_key(GROUPS_CLAIM) => Handler::Kafka,
        _ => {
            check_no_keys_are_meant(config, listener)?;
            // An operator who names the handler for unsigned tokens means the node's keys for other listeners.
            if named.is_none() {
                check_node_has_no_keys(config, listener)?;
            }
            return UnsecuredTokenRules::new(&options).map(TokenRules::Unsecured).map_err(SaslProblem::Options);
        }
    };
    let (keys, mut rules) = if handler == Handler::Strimzi {
        options.extend(strimzi::of_process());
        let (keys, rules) = strimzi::validator(&options)?;
        check_no_audience_is_meant(config, listener, &options)?;
        (keys, rules)
    } else {
        validator(config, listener, &options)?
    };
    let groups_claim = options.get(GROUPS_CLAIM).map(|text| ClaimPath::parse(text)).transpose();
    rules.groups_claim = groups_claim.map_err(|problem| SaslProblem::Options(format!("{GROUPS_CLAIM}: {problem}")))?;
    Ok(TokenRules::Signed(Box::new(keys), rules))
}

/// Returns true if one of Kafka's settings with this listener's prefix names a JWKS or an issuer.
fn names_issuer(config: &NodeConfig, listener: &str) -> bool {
    let is_set =
        |key: &str| config.own_listener_value(listener, key).and_then(Value::as_str).is_some_and(|it| !it.is_empty());
    let keys = ["sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.expected.issuer"];
    keys.into_iter().any(|key| is_set(key) || is_set(&format!("oauthbearer.{key}")))
}

fn has_strimzis_variables(options: &Settings) -> bool {
    options.keys().any(|name| name.starts_with("oauth.")) && strimzi::names_issuer(&strimzi::of_process())
}

/// Guards against a listener that accepts unsigned tokens by mistake. Fails if one of the listener's settings looks as
/// if it named signing keys or an issuer, but has no effect. Such a setting may be misspelled, misplaced, meant for
/// another library, or overridden by a dynamic config.
fn check_no_keys_are_meant(config: &NodeConfig, listener: &str) -> Result<(), SaslProblem> {
    let own = prefix_of(listener);
    for (name, value) in config.settings().iter().chain(config.layers().file.iter()) {
        let lower = name.to_lowercase();
        let Some(key) = lower.strip_prefix(&own) else { continue };
        let module = (key == "oauthbearer.sasl.jaas.config").then(|| security::jaas::parse(value).ok()).flatten();
        let options = module.map(|module| module.options).unwrap_or_default();
        if let Some(found) = options.keys().chain([name]).find(|name| names_keys(name)) {
            let line = format!("{own}oauthbearer.sasl.oauthbearer.jwks.endpoint.url=URL");
            return Err(SaslProblem::Unsigned { setting: found.clone(), line });
        }
    }
    Ok(())
}

/// Fails if the file or the environment names signing keys or an issuer for no listener in particular. Only a callback
/// handler would read those. Also fails if the file names such a handler, but with a wrong prefix or none.
fn check_node_has_no_keys(config: &NodeConfig, listener: &str) -> Result<(), SaslProblem> {
    let own = prefix_of(listener);
    let unsigned = |setting: &str, handler: &str| SaslProblem::Unsigned {
        setting: setting.to_owned(),
        line: format!("{own}oauthbearer.sasl.server.callback.handler.class={handler}"),
    };
    for (name, value) in config.layers().file.iter() {
        let lower = name.to_lowercase();
        let is_for_listener = config.listeners.protocols.keys().any(|other| lower.starts_with(&prefix_of(other)));
        // A name that begins in another way is a plug-in's.
        let is_for_node = ["sasl.", "oauth", "listener"].iter().any(|start| lower.starts_with(start));
        let is_for_any = is_for_node && !is_for_listener;
        let value = value.trim();
        if is_for_any && names_keys(name) && !value.is_empty() {
            return Err(unsigned(name, &kafkas_validator()));
        }
        if (is_for_any || lower.starts_with(&own)) && names_validator(&lower, value) {
            return Err(unsigned(name, value));
        }
    }
    if strimzi::names_issuer(&strimzi::of_process()) {
        return Err(unsigned("the issuer in Strimzi's OAUTH_* variables", strimzi::VALIDATOR));
    }
    Ok(())
}

/// Returns true if a setting looks as if it named a handler that verifies tokens. `name` is in lower case.
fn names_validator(name: &str, class: &str) -> bool {
    let is_for_tokens = name.contains("oauthbearer") || class.to_lowercase().contains("oauth");
    let verifies = !class.is_empty() && !class.ends_with("UnsecuredValidatorCallbackHandler");
    name.contains("server.callback.handler") && is_for_tokens && verifies
}

/// Returns true if the name of a setting or an option looks as if it named signing keys, an issuer or an audience.
fn names_keys(name: &str) -> bool {
    const WORDS: [&str; 9] = [
        "jwks.endpoint.ur",
        "jwks.ur",
        "expected.audience",
        "jwksendpoint",
        "expected.issuer",
        "expectedissuer",
        "issuer.uri",
        "publickey",
        GROUPS_CLAIM,
    ];
    let name = name.to_lowercase().replace('_', ".");
    WORDS.iter().any(|word| name.contains(word))
}

/// Fails if Strimzi's validator would take tokens for any audience, although a setting asks for a certain one. That
/// validator reads only the option `oauth.check.audience`.
fn check_no_audience_is_meant(config: &NodeConfig, listener: &str, options: &Settings) -> Result<(), SaslProblem> {
    const CHECK: &str = "oauth.check.audience";
    const EXPECTED: &str = "sasl.oauthbearer.expected.audience";
    if options.contains_key(CHECK) {
        return Ok(());
    }
    let reads_kafkas_settings = |other: &String| match callback_handler(config, other, Mechanism::OAuthBearer) {
        Some(class) => class != strimzi::VALIDATOR,
        None => names_issuer(config, other),
    };
    let audience = oauthbearer_value(config, listener, "expected.audience").and_then(Value::as_list);
    let is_inherited = audience == config.value(EXPECTED).and_then(Value::as_list);
    let is_for_others = is_inherited && config.listeners.protocols.keys().any(reads_kafkas_settings);
    let misspelled = options.iter().find(|(name, value)| config::is_misspelling(name, CHECK) && *value != "false");
    let (setting, audience) = match (misspelled, audience.unwrap_or_default().first()) {
        (Some((name, _)), _) => (name.as_str(), "AUDIENCE"),
        (None, Some(audience)) if !is_for_others => (EXPECTED, audience.as_str()),
        _ => return Ok(()),
    };
    Err(SaslProblem::Options(format!(
        "{setting} has no effect on Strimzi's validator, so tokens for any audience would log in: write \
         {CHECK}=\"true\" oauth.client.id=\"{audience}\" in {}oauthbearer.sasl.jaas.config",
        prefix_of(listener)
    )))
}

/// Reads the settings of Apache Kafka's own validator.
fn validator(
    config: &NodeConfig,
    listener: &str,
    options: &Settings,
) -> Result<(KeySource, SignedTokenRules), SaslProblem> {
    let value = |key: &str| oauthbearer_value(config, listener, key);
    let text = |key: &str| value(key).and_then(Value::as_str).map(str::to_owned);
    let number = |key: &str| value(key).and_then(Value::as_i64).unwrap_or_default();
    let url = text("jwks.endpoint.url").ok_or(SaslProblem::NoKeys)?;
    let endpoint = Endpoint {
        url,
        tls: LoginOptions::new(options),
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
        ..SignedTokenRules::default()
    };
    let allows_any_issuer = value("allow.unverified.issuer").and_then(Value::as_bool) == Some(true);
    if rules.issuer.is_none() && !allows_any_issuer {
        return Err(SaslProblem::NoIssuer(prefix_of(listener)));
    }
    Ok((keys, rules))
}

impl TokenRules {
    pub(crate) fn warnings(&self, config: &NodeConfig, listener: &str) -> Vec<String> {
        let mut warnings = self.unused_settings(config, listener);
        let Self::Signed(keys, rules) = self else {
            warnings.push(format!(
                "it takes unsigned tokens, so anybody can log in as any user; to verify them, set \
                 listener.name.{}.oauthbearer.sasl.oauthbearer.jwks.endpoint.url",
                listener.to_lowercase()
            ));
            return warnings;
        };
        if rules.audiences.is_empty() && !rules.allows_any_audience {
            let warning = "sasl.oauthbearer.expected.audience is not set, so tokens that name an audience are \
                           rejected; set it, or sasl.oauthbearer.allow.unverified.audience=true";
            warnings.push(warning.to_owned());
        }
        let stores = keys.endpoint.check_stores().err();
        warnings.extend(stores.map(|error| format!("the JWKS cannot be fetched, so no token can log in: {error}")));
        warnings
    }

    fn unused_settings(&self, config: &NodeConfig, listener: &str) -> Vec<String> {
        let Ok(module) = login_module(config, listener, Mechanism::OAuthBearer) else { return Vec::new() };
        let mut warnings = Vec::new();
        let mut sides = Vec::new();
        if matches!(self, Self::Signed(_, rules) if rules.strimzi.is_some()) {
            sides.push(Side::Validator);
            for key in [
                "jwks.endpoint.url",
                "expected.issuer",
                "expected.audience",
                ".claim.name",
                "clock.skew.seconds",
                "jwks.endpoint.refresh.ms",
            ] {
                let own = prefix_of(listener);
                let is_it =
                    |name: &&String| name.ends_with(key) && (name.starts_with("sasl.") || name.starts_with(&own));
                let set = config.settings().keys().filter(is_it);
                warnings.extend(set.map(|name| format!("{name} has no effect beside Strimzi's options")));
            }
        }
        let mut variables = strimzi::of_process();
        let has_strimzis_login = token_login::handler(config, listener) == Some(strimzi::LOGIN);
        if has_strimzis_login {
            let of_login = strimzi::login_variables(&module.options, &variables);
            variables.retain(|name, _| !of_login.contains_key(name));
        }
        let of_process = strimzi::unused(&variables, &sides);
        warnings.extend(of_process.into_iter().map(|warning| format!("in the environment, {warning}")));
        if has_strimzis_login {
            sides.push(Side::Login);
        }
        warnings.extend(strimzi::unused(&module.options, &sides));
        let unknown = module.options.keys().filter(|name| name.starts_with("ottla.") && *name != GROUPS_CLAIM);
        warnings.extend(unknown.map(|name| format!("{name} has no effect: the only such option is {GROUPS_CLAIM}")));
        warnings
    }
}

#[cfg(test)]
mod tests {
    use config::preset;

    use super::*;

    #[test]
    fn doubtful_settings_for_tokens_are_warned_about() {
        let warnings = |more: &str, options: &str| {
            let own = "listener.name.plaintext.oauthbearer.sasl";
            let handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
            let text = format!(
                "sasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url=http://127.0.0.1/keys\n\
                 {own}.jaas.config=x.OAuthBearerLoginModule required {options};\n\
                 {own}.server.callback.handler.class={handler}\n{}",
                more.split(' ').map(|setting| format!("sasl.oauthbearer.{setting}\n")).collect::<String>()
            );
            let mut settings = preset::single_node();
            settings.extend(config::parse_properties(&text).unwrap());
            let config = NodeConfig::from_settings(settings).unwrap();
            token_rules(&config, "PLAINTEXT").unwrap().warnings(&config, "PLAINTEXT").join("\n")
        };
        assert_eq!(warnings("expected.audience=a expected.issuer=i", ""), "");
        assert_eq!(warnings("allow.unverified.audience=true allow.unverified.issuer=true", ""), "");
        assert!(warnings("expected.issuer=i", "").starts_with("sasl.oauthbearer.expected.audience is not set"));
        let absent = warnings(
            "expected.issuer=i jwks.endpoint.url=https://127.0.0.1/keys",
            r#"ssl.truststore.location="/absent""#,
        );
        assert!(absent.contains("/absent: No such file"), "{absent}");
    }

    const STRIMZI: &str = r#"oauth.jwks.endpoint.uri="http://127.0.0.1/keys" oauth.valid.issuer.uri="i""#;

    /// Returns the warnings or the error of a listener without a callback handler.
    fn said(line: &str, options: &str) -> Result<String, String> {
        let text = format!(
            "{line}\nlistener.name.plaintext.oauthbearer.sasl.jaas.config=x.OAuthBearerLoginModule required {options};"
        );
        let mut settings = preset::single_node();
        settings.extend(config::parse_properties(&text).unwrap());
        let config = NodeConfig::from_settings(settings).unwrap();
        let rules = token_rules(&config, "PLAINTEXT").map_err(|error| error.to_string())?;
        Ok(rules.warnings(&config, "PLAINTEXT").join("\n"))
    }

    #[test]
    fn a_listener_that_names_keys_or_an_issuer_takes_no_unsigned_token() {
        let keys = "sasl.oauthbearer.jwks.endpoint.url=http://127.0.0.1/keys";
        assert!(said("", "").unwrap().contains("unsigned"));
        for prefix in ["listener.name.plaintext.", "listener.name.plaintext.oauthbearer."] {
            let signed = format!("{prefix}{keys}\nsasl.oauthbearer.expected.issuer=i");
            assert!(!said(&signed, "").unwrap().contains("unsigned"));
            assert!(said(&format!("{prefix}sasl.oauthbearer.expected.issuer=i"), "").is_err());
        }
        assert_eq!(said("", STRIMZI).unwrap(), "");
        assert!(said("", r#"oauth.valid.issuer.uri="i""#).is_err());
        assert!(said("", "publicKeyPath=key").unwrap_err().contains("publicKeyPath"));
        assert!(said(&format!("listener.name.PLAINTEXT.{keys}"), "").is_err());
        assert!(said("", r#"ottla.groups.claim="groups""#).is_err());
    }

    #[test]
    fn the_nodes_keys_need_a_handler_and_an_issuer() {
        let line_to_write = |error: String| error.split_once(": write ").unwrap().1.to_owned();
        let keys = "sasl.oauthbearer.jwks.endpoint.url=http://127.0.0.1/keys\nsasl.oauthbearer.expected.audience=a";
        let handler = line_to_write(said(keys, "").unwrap_err());
        let issuers = line_to_write(said(&format!("{keys}\n{handler}"), "").unwrap_err());
        assert_eq!(issuers.split(", or else ").count(), 2);
        for issuer in issuers.split(", or else ") {
            assert_eq!(said(&format!("{keys}\n{handler}\n{issuer}"), "").unwrap(), "");
        }
        assert!(said(&format!("listener.name.absent.{keys}"), "").is_err());

        let unsecured = handler.replace("OAuthBearerValidator", "internals.unsecured.OAuthBearerUnsecuredValidator");
        for meant_for_others in [
            format!("{keys}\n{unsecured}"),
            keys.replace("sasl.", "listener.name.controller.sasl."),
            keys.replace("sasl.", "some.plugin.sasl."),
            "sasl.oauthbearer.jwks.endpoint.url=".to_owned(),
        ] {
            assert!(said(&meant_for_others, "").unwrap().contains("unsigned"), "{meant_for_others}");
        }
    }

    #[test]
    fn a_misplaced_validator_or_an_audience_leaves_no_listener_with_unsigned_tokens() {
        let key = "sasl.server.callback.handler.class";
        let handler = format!("{key}={}", kafkas_validator());
        for line in [
            handler.clone(),
            format!("listener.name.plaintext.{handler}"),
            format!("listener.name.PLAINTEXT.oauthbearer.{handler}"),
            "sasl.oauthbearer.expected.audience=a".to_owned(),
            "sasl.oauthbearer.jwks.url=file:keys".to_owned(),
        ] {
            let error = said(&line, "").expect_err(&line);
            assert!(error.ends_with(&format!("write listener.name.plaintext.oauthbearer.{handler}")), "{error}");
        }
        for line in [format!("listener.name.controller.oauthbearer.{handler}"), format!("{key}=x.Passwords")] {
            assert!(said(&line, "").unwrap().contains("unsigned"), "{line}");
        }
    }

    #[test]
    fn strimzis_validator_does_not_drop_an_audience() {
        let audience = "sasl.oauthbearer.expected.audience=a";
        let options = r#"oauth.check.audience="true" oauth.client.id="a""#;
        assert!(said(audience, STRIMZI).unwrap_err().contains(options));
        assert!(said("", &format!("{STRIMZI} oauth.check.audiance=true")).unwrap_err().contains("audiance"));
        said(audience, &format!("{STRIMZI} {options}")).unwrap();
        said(audience, &format!("{STRIMZI} oauth.check.audience=false")).unwrap();
        said(&format!("{audience}\nlistener.name.controller.sasl.oauthbearer.expected.issuer=i"), STRIMZI).unwrap();
    }

    #[test]
    fn no_option_is_dropped_in_silence() {
        for name in ["oauth.custom.claim.check", "oauth.introspection.endpoint.uri", "oauth.check.audience"] {
            assert!(said("", &format!("{STRIMZI} {name}=x")).unwrap_err().contains(name));
        }
        for name in ["oauth.groups.claim", "oauth.mistyped", "ottla.group.claim", "oauth.client.secret"] {
            assert!(said("", &format!("{STRIMZI} {name}=x")).unwrap().contains(name));
        }
    }
}
