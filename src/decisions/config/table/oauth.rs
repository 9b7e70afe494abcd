//! SASL/OAUTHBEARER: retrieval and validation of tokens.

use crate::key::keys;
use crate::validator::{Validator, any, between, list};

keys! {
    pub(crate) ROWS;
    "sasl.oauthbearer.jwt.retriever.class" Class "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever" any(), Medium ReadOnly,
        "Java class that retrieves tokens.";
    "sasl.oauthbearer.jwt.validator.class" Class "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator" any(), Medium ReadOnly,
        "Java class that validates tokens.";
    "sasl.oauthbearer.scope" String null any(), Medium ReadOnly,
        "Scope that is requested for a token.";
    "sasl.oauthbearer.client.credentials.client.id" String null any(), Medium ReadOnly,
        "Client id for the client credentials grant.";
    "sasl.oauthbearer.client.credentials.client.secret" Password null any(), Medium ReadOnly,
        "Client secret for the client credentials grant.";
    "sasl.oauthbearer.assertion.algorithm" String "RS256" Validator::OneOfAnyCase(&["ES256", "RS256"]), Medium ReadOnly,
        "Algorithm that signs assertions.";
    "sasl.oauthbearer.assertion.claim.aud" String null any(), Medium ReadOnly,
        "Audience (aud) claim of assertions.";
    "sasl.oauthbearer.assertion.claim.exp.seconds" Int "300" between(0.0, 86400.0), Low ReadOnly,
        "Lifetime of an assertion, in seconds.";
    "sasl.oauthbearer.assertion.claim.iss" String null any(), Medium ReadOnly,
        "Issuer (iss) claim of assertions.";
    "sasl.oauthbearer.assertion.claim.jti.include" Boolean "false" any(), Medium ReadOnly,
        "Adds a unique id (jti) to each assertion.";
    "sasl.oauthbearer.assertion.claim.nbf.seconds" Int "60" between(0.0, 3600.0), Low ReadOnly,
        "Seconds by which an assertion's not-before (nbf) claim is backdated, to allow for clock skew.";
    "sasl.oauthbearer.assertion.claim.sub" String null any(), Medium ReadOnly,
        "Subject (sub) claim of assertions.";
    "sasl.oauthbearer.assertion.file" String null any(), Medium ReadOnly,
        "File with a pre-generated assertion, read again when it changes.";
    "sasl.oauthbearer.assertion.private.key.file" String null any(), Medium ReadOnly,
        "PEM file with the private key that signs assertions.";
    "sasl.oauthbearer.assertion.private.key.passphrase" Password null any(), Medium ReadOnly,
        "Password of the key that signs assertions.";
    "sasl.oauthbearer.assertion.template.file" String null any(), Medium ReadOnly,
        "JSON template file with the headers and claims of assertions.";
    "sasl.oauthbearer.scope.claim.name" String "scope" any(), Low ReadOnly,
        "Name of the claim that holds a token's scope.";
    "sasl.oauthbearer.sub.claim.name" String "sub" any(), Low ReadOnly,
        "Name of the claim that holds a token's subject, which becomes the principal.";
    "sasl.oauthbearer.token.endpoint.url" String null any(), Medium ReadOnly,
        "URL of the provider's token endpoint, or of a local file that contains a token.";
    "sasl.oauthbearer.jwks.endpoint.url" String null any(), Medium ReadOnly,
        "URL of the provider's keys (JWKS) that verify the signatures of tokens. It may point to a local file.";
    "sasl.oauthbearer.jwks.endpoint.refresh.ms" Long "3600000" any(), Low ReadOnly,
        "Interval at which the keys that verify tokens are fetched again.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms" Long "100" any(), Low ReadOnly,
        "Initial backoff between attempts to fetch the JWKS.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms" Long "10000" any(), Low ReadOnly,
        "Maximum backoff between attempts to fetch the JWKS.";
    "sasl.oauthbearer.clock.skew.seconds" Int "30" any(), Low ReadOnly,
        "Maximum difference between the provider's clock and the broker's.";
    "sasl.oauthbearer.allow.unverified.audience" Boolean "false" any(), Medium ReadOnly,
        "Permits a JWKS endpoint without sasl.oauthbearer.expected.audience.";
    "sasl.oauthbearer.expected.audience" List "" list(), High ReadOnly,
        "Accepted audiences. A token's aud claim must contain at least one of them.";
    "sasl.oauthbearer.allow.unverified.issuer" Boolean "false" any(), Medium ReadOnly,
        "Permits a JWKS endpoint without sasl.oauthbearer.expected.issuer.";
    "sasl.oauthbearer.expected.issuer" String null any(), High ReadOnly,
        "Issuer that a token must name.";
}
