//! Reads the `oauth.*` options of Strimzi's OAuth library.

mod options;

use std::time::Duration;

use client::TokenSource;
use config::Settings;
use security::bearer_login::TokenRequest;
use security::bearer_token::{ClaimPath, SignedTokenRules, StrimziRules};
use sorting::Collect as _;
use tls::https::{Endpoint, LoginOptions};

pub(crate) use self::options::{Side, unused};
use crate::SaslProblem;
use crate::json_web_keys::KeySource;

pub(crate) const VALIDATOR: &str = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";
pub(crate) const LOGIN: &str = "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler";

/// Returns true if the options of a login module say whose tokens are valid.
pub(crate) fn names_issuer(options: &Settings) -> bool {
    let keys = ["oauth.jwks.endpoint.uri", "oauth.valid.issuer.uri", "oauth.introspection.endpoint.uri"];
    keys.into_iter().any(|key| options.contains_key(key))
}

/// Returns Strimzi's options in the environment and in the system properties.
pub(crate) fn of_process() -> Settings {
    let mut options = Settings::new();
    for (name, value) in std::env::vars_os() {
        options.insert(name.to_string_lossy().to_lowercase().replace('_', "."), value.to_string_lossy().into_owned());
    }
    let java = std::env::var("KAFKA_OPTS").unwrap_or_default();
    options.extend(config::java_properties(&java).map(|(name, value)| (name.to_owned(), value.to_owned())));
    options.retain(|name, _| name.starts_with("oauth."));
    options
}

/// Reads how a listener validates tokens.
pub(crate) fn validator(options: &Settings) -> Result<(KeySource, SignedTokenRules), SaslProblem> {
    options::check(options, Side::Validator)?;
    let options = Options(options);
    let endpoint = options.endpoint("jwks.endpoint.uri")?;
    let refresh_ms = options.number("jwks.refresh.seconds")?.unwrap_or(300) * 1_000;
    let mut rules = SignedTokenRules { allows_any_audience: true, ..SignedTokenRules::default() };
    if options.flag("check.issuer", true)? || options.text("valid.issuer.uri").is_some() {
        rules.issuer = Some(options.required("valid.issuer.uri")?.to_owned());
    }
    if options.flag("check.audience", false)? {
        rules.audiences.push(options.required("client.id")?.to_owned());
    }
    let checks_type = options.flag("check.access.token.type", !options.flag("validation.skip.type.check", false)?)?;
    rules.strimzi = Some(StrimziRules { names: options.names()?, checks_type });
    Ok((KeySource { endpoint, refresh_ms }, rules))
}

/// Returns the `variables` that fill the gaps in the options of a login module.
pub(crate) fn login_variables(module: &Settings, variables: &Settings) -> Settings {
    let names_store = |options: &Settings| {
        options.contains_key("oauth.ssl.truststore.location")
            || options.contains_key("oauth.ssl.truststore.certificates")
    };
    let mut taken = variables.clone();
    taken.retain(|name, _| options::is_login_variable(name) && !module.contains_key(name));
    // Drop the variables that would override something that the module configures with other options.
    if names_store(module) && names_store(variables) {
        taken.retain(|name, _| !name.starts_with("oauth.ssl.truststore."));
    }
    if read_token_source(module).is_ok() {
        taken.remove("oauth.access.token.location");
    }
    taken
}

/// Reads where a node, a tool or a mirror gets its token.
pub(crate) fn token_source(module: &Settings, variables: &Settings) -> Result<TokenSource, SaslProblem> {
    // If the login module's own options are enough to get a token, do not reject unsupported options in the environment
    // variables. We assume that those variables are meant for another program.
    if read_token_source(module).is_err() {
        options::check(variables, Side::Login)?;
    }
    let mut options = module.clone();
    options.extend(login_variables(module, variables));
    read_token_source(&options)
}

fn read_token_source(options: &Settings) -> Result<TokenSource, SaslProblem> {
    options::check(options, Side::Login)?;
    let options = Options(options);
    if let Some(path) = options.text("access.token.location") {
        return Ok(TokenSource::File(path.to_owned()));
    }
    let endpoint = options.endpoint("token.endpoint.uri")?;
    let mut request = TokenRequest::new(options.required("client.id")?, options.required("client.secret")?, None);
    for name in ["scope", "audience"] {
        if let Some(value) = options.text(name) {
            request.body += &format!("&{name}=");
            request.body.extend(form_urlencoded::byte_serialize(value.as_bytes()));
        }
    }
    Ok(TokenSource::Endpoint(Box::new(endpoint), request))
}

/// Strimzi's options. The methods take option names without the prefix `oauth.`.
struct Options<'a>(&'a Settings);

fn invalid(name: &str, problem: &str) -> SaslProblem {
    SaslProblem::Options(format!("oauth.{name}: {problem}"))
}

impl Options<'_> {
    fn text(&self, name: &str) -> Option<&str> {
        self.0.get(&format!("oauth.{name}")).map(String::as_str)
    }

    fn required(&self, name: &str) -> Result<&str, SaslProblem> {
        self.text(name)
            .filter(|text| !text.is_empty())
            .ok_or_else(|| invalid(name, "sasl.jaas.config needs this option"))
    }

    fn flag(&self, name: &str, default: bool) -> Result<bool, SaslProblem> {
        match self.text(name).map(str::to_lowercase).as_deref() {
            None => Ok(default),
            Some("true" | "yes" | "y" | "1") => Ok(true),
            Some("false" | "no" | "n" | "0") => Ok(false),
            Some(_) => Err(invalid(name, "it must be true or false")),
        }
    }

    fn number(&self, name: &str) -> Result<Option<u64>, SaslProblem> {
        let number = self.text(name).map(str::parse::<u32>).transpose();
        Ok(number.map_err(|error| invalid(name, &error.to_string()))?.filter(|number| *number > 0).map(u64::from))
    }

    fn names(&self) -> Result<Vec<(ClaimPath, String)>, SaslProblem> {
        let mut names = Vec::new();
        for which in ["username", "fallback.username"] {
            let key = format!("{which}.claim");
            let prefix = self.text(&format!("{which}.prefix"));
            if self.text(&key).or(prefix).is_some() {
                self.required("username.claim")?;
                let path = ClaimPath::parse(self.required(&key)?).map_err(|problem| invalid(&key, &problem))?;
                // Reject a claim path such as `$.user.name`, because Strimzi would choose a different user name than we
                // do. It would take the whole path as the name of one claim, not find it, and use the fallback claim.
                if self.required(&key)?.trim().starts_with('$') {
                    return Err(invalid(&key, "write a path as ['user']['name']"));
                }
                names.push((path, prefix.unwrap_or_default().to_owned()));
            }
        }
        if names.is_empty() {
            names.push((ClaimPath::parse("sub").map_err(SaslProblem::Options)?, String::new()));
        }
        Ok(names)
    }

    fn endpoint(&self, name: &str) -> Result<Endpoint, SaslProblem> {
        let stores = self.0.iter().filter(|(key, _)| key.starts_with("oauth.ssl.truststore."));
        let mut tls: Settings = stores.map(|(key, value)| (key.replacen("oauth.", "", 1), value.clone())).collect_map();
        if tls.contains_key("ssl.truststore.certificates") {
            tls.insert("ssl.truststore.type".to_owned(), "PEM".to_owned());
        }
        Ok(Endpoint {
            url: self.required(name)?.to_owned(),
            tls: LoginOptions::new(&tls),
            retry_backoff: Duration::from_millis(100),
            retry_limit: Duration::from_secs(10),
            connect_timeout: self.number("connect.timeout.seconds")?.map(Duration::from_secs),
            read_timeout: self.number("read.timeout.seconds")?.map(Duration::from_secs),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(module: &str, variables: &str) -> Result<TokenSource, SaslProblem> {
        let options = |text: &str| {
            let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.map(|(name, value)| (format!("oauth.{name}"), value.to_owned())).collect_map()
        };
        token_source(&options(module), &options(variables))
    }

    #[test]
    fn variables_fill_only_the_gaps_of_a_login() {
        let whole = "token.endpoint.uri=u client.id=a client.secret=s ssl.truststore.location=own";
        for (module, variables) in [
            ("", whole),
            ("client.id=a", &whole.replace("id=a", "id=b")),
            (whole, "client.secret=x access.token.location=x refresh.token=x ssl.truststore.certificates=x"),
        ] {
            assert_eq!(source(module, variables).unwrap(), source(whole, "").unwrap(), "{variables}");
        }
        assert!(source("", &format!("{whole} password.grant.username=x")).is_err());
    }
}
