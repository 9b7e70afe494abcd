//! Configs for SASL sessions, principals and TLS.

use crate::key::keys;
use crate::validator::{Validator, any, list};

keys! {
    pub(crate) ROWS;
    "connections.max.reauth.ms" Long "0" any(), Medium ReadOnly,
        "Maximum duration of a SASL session before the client must authenticate again; 0 is unlimited.";
    "sasl.server.max.receive.size" Int "524288" any(), Medium ReadOnly,
        "Largest request before a connection has authenticated.";
    "security.providers" String null any(), Low ReadOnly,
        "Java classes that provide security algorithms. Kept for compatibility.";
    "principal.builder.class" Class "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder" any(), Medium PerBroker,
        "Java class that builds the principal of a connection. Only the default is supported.";
    "ssl.client.auth" String "none" Validator::OneOf(&["required", "requested", "none"]), Medium PerBroker,
        "Client certificates: required, requested (optional), or none.";
    "ssl.principal.mapping.rules" String "DEFAULT" any(), Low ReadOnly,
        "Rules that map the distinguished name of a client certificate to a principal. The first matching one applies; DEFAULT is the whole name.";
    "ssl.allow.dn.changes" Boolean "false" any(), Low ReadOnly,
        "Permits the certificate's distinguished name to change when the key store is replaced at runtime.";
    "ssl.allow.san.changes" Boolean "false" any(), Low ReadOnly,
        "Permits the certificate to drop subject alternative names when the key store is replaced at runtime.";
    "ssl.protocol" String "TLSv1.3" any(), Medium PerBroker,
        "Newest TLS version to use.";
    "ssl.provider" String null any(), Medium PerBroker,
        "Java security provider for TLS. Kept for compatibility.";
    "ssl.enabled.protocols" List "TLSv1.2,TLSv1.3" list(), Medium PerBroker,
        "TLS versions that are accepted.";
    "ssl.keystore.type" String "JKS" any(), Medium PerBroker,
        "Format of the key store: PEM, PKCS12 or JKS.";
    "ssl.keystore.location" String null any(), Medium PerBroker,
        "File with the node's own key and certificates.";
    "ssl.keystore.password" Password null any(), Medium PerBroker,
        "Password of the key store file. PEM has none.";
    "ssl.key.password" Password null any(), Medium PerBroker,
        "Password of the private key.";
    "ssl.keystore.key" Password null any(), Medium PerBroker,
        "Private key as PEM text, instead of a file.";
    "ssl.keystore.certificate.chain" Password null any(), Medium PerBroker,
        "Certificates as PEM text, the node's own first, instead of a file.";
    "ssl.truststore.type" String "JKS" any(), Medium PerBroker,
        "Format of the trust store: PEM, PKCS12 or JKS.";
    "ssl.truststore.location" String null any(), Medium PerBroker,
        "File with the certificates that are trusted.";
    "ssl.truststore.password" Password null any(), Medium PerBroker,
        "Password of the trust store file. PEM has none.";
    "ssl.truststore.certificates" Password null any(), Medium PerBroker,
        "Trusted certificates as PEM text, instead of a file.";
    "ssl.keymanager.algorithm" String "SunX509" any(), Medium PerBroker,
        "Java's key manager algorithm. Kept for compatibility.";
    "ssl.trustmanager.algorithm" String "PKIX" any(), Medium PerBroker,
        "Java's trust manager algorithm. Only Java's own are supported.";
    "ssl.endpoint.identification.algorithm" String "https" any(), Low PerBroker,
        "Verification of host names against the server's certificate: https, or empty to disable it.";
    "ssl.secure.random.implementation" String null any(), Low PerBroker,
        "Java's source of random numbers for TLS. Kept for compatibility.";
    "ssl.cipher.suites" List "" list(), Medium PerBroker,
        "Cipher suites that are accepted. If empty, all safe ones are accepted.";
    "ssl.engine.factory.class" Class null any(), Low PerBroker,
        "Java class that creates TLS engines. Only Kafka's own are supported.";
}
