//! Lists which of Strimzi's options are read, refused, or without effect. The names omit the prefix `oauth.`. A name
//! that ends with a dot stands for all options that begin with it.

use config::Settings;

use crate::SaslProblem;

/// One of Strimzi's two callback handlers. They may share a login module.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Validator,
    Login,
}

const READ_BY_BOTH: &[&str] = &[
    "client.id",
    "ssl.truststore.location",
    "ssl.truststore.certificates",
    "ssl.truststore.password",
    "ssl.truststore.type",
    "connect.timeout.seconds",
    "read.timeout.seconds",
];
const READ_BY_VALIDATOR: &[&str] = &[
    "jwks.endpoint.uri",
    "jwks.refresh.seconds",
    "valid.issuer.uri",
    "check.issuer",
    "check.audience",
    "check.access.token.type",
    "validation.skip.type.check",
    "username.claim",
    "username.prefix",
    "fallback.username.claim",
    "fallback.username.prefix",
];
const READ_BY_LOGIN: &[&str] =
    &["token.endpoint.uri", "client.secret", "scope", "audience", "access.token.location", "sasl.extension."];

const SIGNED: &str = "use signed tokens, and oauth.jwks.endpoint.uri";
const SECRET: &str = "use oauth.client.secret, or a file in oauth.access.token.location";

/// The options that are refused, each with advice on what to use instead.
const REFUSED: &[(Side, &str, &str)] = &[
    (Side::Validator, "introspection.endpoint.uri", SIGNED),
    (Side::Validator, "userinfo.endpoint.uri", SIGNED),
    (Side::Validator, "custom.claim.check", "use oauth.check.audience, and ACLs for groups with ottla.groups.claim"),
    (Side::Validator, "force.jsonpath.username.extraction", "write a path as ['user']['name']"),
    (Side::Login, "access.token", SECRET),
    (Side::Login, "refresh.token", SECRET),
    (Side::Login, "refresh.token.location", SECRET),
    (Side::Login, "password.grant.", SECRET),
    (Side::Login, "client.assertion", SECRET),
    (Side::Login, "client.assertion.location", SECRET),
];

const REASONS: &[(&str, &str)] = &[
    ("groups.claim", "the option ottla.groups.claim turns on ACLs for groups"),
    ("jwks.expiry.seconds", "keys are kept while the authorization server is down"),
    ("ssl.endpoint.identification.algorithm", "the server's name is always checked"),
    ("fail.fast", "a node starts while the authorization server is down"),
];

fn is(option: &str, entry: &str) -> bool {
    option.strip_prefix("oauth.").is_some_and(|name| name == entry || (entry.ends_with('.') && name.starts_with(entry)))
}

/// Returns true if a login may take this option from the environment. SASL extensions may not, because their names are
/// case-sensitive, and the names of environment variables are converted to lower case.
pub(super) fn is_login_variable(option: &str) -> bool {
    !is(option, "sasl.extension.") && READ_BY_BOTH.iter().chain(READ_BY_LOGIN).any(|entry| is(option, entry))
}

pub(super) fn check(options: &Settings, side: Side) -> Result<(), SaslProblem> {
    for option in options.keys() {
        if let Some((.., replacement)) = REFUSED.iter().find(|(by, entry, _)| *by == side && is(option, entry)) {
            return Err(SaslProblem::Options(format!("{option} is not supported; {replacement}")));
        }
    }
    Ok(())
}

/// Returns a warning for each `oauth.*` option that none of `sides` reads.
pub(crate) fn unused(options: &Settings, sides: &[Side]) -> Vec<String> {
    let mut read = Vec::<&str>::new();
    for side in sides {
        read.extend(READ_BY_BOTH);
        read.extend(if *side == Side::Login { READ_BY_LOGIN } else { READ_BY_VALIDATOR });
    }
    let mut warnings = Vec::new();
    for option in options.keys().filter(|it| it.starts_with("oauth.") && !read.iter().any(|entry| is(it, entry))) {
        warnings.push(match REASONS.iter().find(|(entry, _)| is(option, entry)) {
            Some((_, reason)) => format!("{option} has no effect: {reason}"),
            None if sides.is_empty() => format!("{option} has no effect without Strimzi's callback handler"),
            None => format!("{option} has no effect"),
        });
    }
    warnings
}
