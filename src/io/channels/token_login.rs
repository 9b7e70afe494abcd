//! Reads the configuration of this node's OAUTHBEARER login (`OAuthBearerLoginModule`).

use std::collections::BTreeMap;

use client::{TokenLogin, TokenSource};
use config::{NodeConfig, Settings, Value};
use security::Mechanism;
use security::bearer_login::{RefreshRules, TokenRequest, UnsecuredTokens};
use tls::https::{Endpoint, LoginOptions};

use crate::callback_handlers::Handler;
use crate::sasl_settings::{duration, login_module, oauthbearer_value};
use crate::{SaslProblem, SettingsError, strimzi};

/// The configuration key for the class that retrieves tokens.
const CALLBACK_HANDLER: &str = "sasl.login.callback.handler.class";
/// Apache Kafka declares this key only for clients.
const URLENCODE: &str = "sasl.oauthbearer.header.urlencode";
/// The configuration keys for logging in with a signed JWT assertion, which is not supported.
const ASSERTIONS: [&str; 2] = ["assertion.file", "assertion.claim.iss"];

/// Returns the token source and refresh rules with which this node authenticates to other nodes on `listener`.
///
/// # Errors
/// A value is missing, invalid, or not supported.
pub(crate) fn token_login(
    config: &NodeConfig,
    listener: &str,
    variables: &Settings,
) -> Result<TokenLogin, SettingsError> {
    let invalid = |problem: SaslProblem| problem.on(listener);
    let module = login_module(config, listener, Mechanism::OAuthBearer)?;
    let handler = handler(config, listener).map(Handler::of_login).transpose().map_err(invalid)?;
    let source = match handler {
        None if module.options.is_empty() => {
            return Err(invalid(SaslProblem::NoOption(Mechanism::OAuthBearer, "unsecuredLoginStringClaim_sub")));
        }
        None | Some(Handler::Unsecured) => TokenSource::Unsecured(
            UnsecuredTokens::new(&module.options).map_err(SaslProblem::Options).map_err(invalid)?,
        ),
        Some(Handler::Kafka) => source(config, listener, &module.options).map_err(invalid)?,
        Some(Handler::Strimzi) => strimzi::token_source(&module.options, variables).map_err(invalid)?,
    };
    let refresh_value = |key: &str| config.listener_value(listener, &format!("sasl.login.refresh.{key}"));
    let rules = RefreshRules {
        window_factor: refresh_value("window.factor").and_then(Value::as_f64).unwrap_or_default(),
        window_jitter: refresh_value("window.jitter").and_then(Value::as_f64).unwrap_or_default(),
        min_period_seconds: refresh_value("min.period.seconds").and_then(Value::as_i64).unwrap_or_default(),
        buffer_seconds: refresh_value("buffer.seconds").and_then(Value::as_i64).unwrap_or_default(),
    };
    let prefix = match source {
        TokenSource::Unsecured(_) => "unsecuredLoginExtension_",
        _ if handler == Some(Handler::Strimzi) => "oauth.sasl.extension.",
        _ => "extension_",
    };
    let mut login = TokenLogin::new(source, rules);
    login.extensions = extensions(&module.options, prefix).map_err(invalid)?;
    Ok(login)
}

pub(crate) fn handler<'a>(config: &'a NodeConfig, listener: &str) -> Option<&'a str> {
    config.own_listener_value(listener, &format!("oauthbearer.{CALLBACK_HANDLER}")).and_then(Value::as_str)
}

/// Returns the SASL extensions among the options of a login module (KIP-342), if RFC 7628 permits them.
fn extensions(options: &BTreeMap<String, String>, prefix: &str) -> Result<Vec<(String, String)>, SaslProblem> {
    let mut extensions = Vec::new();
    for (option, value) in options {
        let Some(key) = option.strip_prefix(prefix) else { continue };
        let is_key = !key.is_empty() && key != "auth" && key.chars().all(|c| c.is_ascii_alphabetic());
        let is_value = !value.is_empty() && value.chars().all(|c| matches!(c, ' '..='~' | '\t' | '\r' | '\n'));
        if !is_key || !is_value {
            let rule = "an extension needs a name of letters other than `auth`, and a value in ASCII";
            return Err(SaslProblem::Options(format!("{option}: {rule}")));
        }
        extensions.push((key.to_owned(), value.clone()));
    }
    Ok(extensions)
}

/// Returns the file or token endpoint named by `sasl.oauthbearer.token.endpoint.url` (`DefaultJwtRetriever`).
fn source(config: &NodeConfig, listener: &str, options: &BTreeMap<String, String>) -> Result<TokenSource, SaslProblem> {
    let text = |key: &str| oauthbearer_value(config, listener, key).and_then(Value::as_str);
    let url = text("token.endpoint.url").ok_or(SaslProblem::NoTokenSetting("token.endpoint.url"))?;
    if let Some(path) = url.strip_prefix("file:") {
        return Ok(TokenSource::File(path.trim_start_matches("//").to_owned()));
    }
    if let Some(key) = ASSERTIONS.into_iter().find(|key| text(key).is_some()) {
        return Err(SaslProblem::Assertion(key));
    }
    // Fall back to the login module's options, where older configurations set these values.
    let value = |key: &str, option: &str| text(key).or_else(|| options.get(option).map(String::as_str));
    let required = |key: &'static str, option: &str| {
        let value = value(key, option).filter(|value| !value.trim().is_empty());
        value.ok_or(SaslProblem::NoTokenSetting(key))
    };
    let id = required("client.credentials.client.id", "clientId")?;
    let secret = required("client.credentials.client.secret", "clientSecret")?;
    let scope = value("scope", "scope");
    let request = if config.settings().get(URLENCODE).is_some_and(|it| it.trim().eq_ignore_ascii_case("true")) {
        // RFC 6749, 2.3.1.
        let encode = |text: &str| String::from_iter(form_urlencoded::byte_serialize(text.trim_ascii().as_bytes()));
        TokenRequest::new(&encode(id), &encode(secret), scope.map(encode).as_deref())
    } else {
        TokenRequest::new(id, secret, scope)
    };
    let time = |key: &str| duration(config.listener_value(listener, key));
    // To Java, 0 means that there is no timeout.
    let timeout = |key: &str| time(key).filter(|timeout| !timeout.is_zero());
    let endpoint = Endpoint {
        url: url.to_owned(),
        tls: LoginOptions::new(options),
        retry_backoff: time("sasl.login.retry.backoff.ms").unwrap_or_default(),
        retry_limit: time("sasl.login.retry.backoff.max.ms").unwrap_or_default(),
        connect_timeout: timeout("sasl.login.connect.timeout.ms"),
        read_timeout: timeout("sasl.login.read.timeout.ms"),
    };
    Ok(TokenSource::Endpoint(Box::new(endpoint), request))
}

#[cfg(test)]
mod tests {
    use security::SaslClient;

    use super::*;

    #[test]
    fn extensions_follow_the_token_and_cannot_replace_it() {
        let of = |key: &str, value: &str| extensions(&[(key.to_owned(), value.to_owned())].into(), "extension_");
        let client = SaslClient::new(Mechanism::OAuthBearer, String::new(), "t".into(), String::new());
        let message = client.with_extensions(&of("extension_pool", "p-1").unwrap()).first_token();
        assert_eq!(message, b"n,,\x01auth=Bearer t\x01pool=p-1\x01\x01");
        assert!(of("clientId", "a").unwrap().is_empty());
        assert!(of("extension_auth", "x").is_err() && of("extension_a", "x\x01auth=y").is_err());
    }

    #[test]
    fn the_id_the_secret_and_the_scope_are_encoded_on_request() {
        let request = |urlencode: &str| {
            let mut settings = config::preset::single_node();
            settings.insert("sasl.oauthbearer.token.endpoint.url".into(), "http://127.0.0.1/token".into());
            settings.insert(URLENCODE.into(), urlencode.into());
            let module =
                security::jaas::parse(r#"M required clientId="a:b" clientSecret="c+/= " scope="d e";"#).unwrap();
            match source(&NodeConfig::from_settings(settings).unwrap(), "PLAINTEXT", &module.options).unwrap() {
                TokenSource::Endpoint(_, request) => request,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(request("true"), TokenRequest::new("a%3Ab", "c%2B%2F%3D", Some("d+e")));
        assert_eq!(request("false"), TokenRequest::new("a:b", "c+/=", Some("d e")));
    }
}
