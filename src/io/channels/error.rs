//! Invalid security settings.

use security::Mechanism;
use security::jaas::JaasError;
use tls::TlsError;

/// Why the security settings of a connection cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The TLS settings are invalid.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The SASL settings of the named listener are invalid.
    #[error("listener {0}: {1}")]
    Sasl(String, SaslProblem),
    /// A key names a mechanism with which this node cannot log in.
    #[error("{key}: {name} is not supported")]
    LoginMechanism {
        /// The key.
        key: &'static str,
        /// Its value.
        name: String,
    },
    /// The named `sasl.jaas.config` is not set.
    #[error("{0} is not set")]
    NoLoginModule(String),
    /// The named `sasl.jaas.config` is invalid.
    #[error("{0}: {1}")]
    LoginModule(String, JaasError),
    /// A listener authenticates its clients, but none takes passwords.
    #[error("no listener has SASL PLAIN or SCRAM enabled, and ottla.console.token.listener is not set")]
    NoPasswordListener,
    /// The named listener cannot vouch for the console's users.
    #[error(
        "ottla.console.token.listener: {0} must be a broker's listener that verifies the signatures and the audience of tokens"
    )]
    TokenListener(String),
}

/// What is wrong with the SASL settings of a listener.
#[derive(Debug, thiserror::Error)]
pub enum SaslProblem {
    /// An enabled mechanism is unknown.
    #[error(
        "SASL mechanism {0} is not supported; sasl.enabled.mechanisms accepts {all}",
        all = Mechanism::ALL.map(Mechanism::name).join(", ")
    )]
    Mechanism(String),
    /// GSSAPI is enabled, but not built in.
    #[error("the SASL mechanism GSSAPI needs a build with `--features gssapi`")]
    NoGssapi,
    /// A mechanism other than OAUTHBEARER has a callback handler.
    #[error(
        "{mechanism}.sasl.server.callback.handler.class: the class {class} is not supported; use OAUTHBEARER for tokens, or SCRAM"
    )]
    CallbackHandler {
        /// The mechanism, as the configuration spells it.
        mechanism: String,
        /// The Java class.
        class: String,
    },
    /// The class that verifies OAUTHBEARER tokens is not one of Kafka's.
    #[error(
        "oauthbearer.sasl.server.callback.handler.class: the class {0} is not supported; \
         use org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
    )]
    TokenValidator(String),
    /// The class that retrieves OAUTHBEARER tokens is not one of Kafka's.
    #[error(
        "oauthbearer.sasl.login.callback.handler.class: the class {0} is not supported; \
         use org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler instead"
    )]
    TokenRetriever(String),
    /// Tokens must be signed, but no URL has the keys.
    #[error("sasl.oauthbearer.jwks.endpoint.url is not set, so no signature can be verified")]
    NoKeys,
    /// Tokens must be signed, but no setting says by whom. The field is the prefix of the listener's settings.
    #[error(
        "no issuer is set, so the tokens of every tenant that shares these keys would log in: write \
         {0}sasl.oauthbearer.expected.issuer=ISSUER, or else sasl.oauthbearer.allow.unverified.issuer=true"
    )]
    NoIssuer(String),
    /// A setting names keys or an issuer, but the listener would take unsigned tokens.
    #[error("{setting} is not in effect, so the listener would take unsigned tokens: write {line}")]
    Unsigned {
        /// The name of that setting.
        setting: String,
        /// The line that turns verification on.
        line: String,
    },
    /// A setting that is needed to retrieve tokens is missing.
    #[error("sasl.oauthbearer.{0} is not set")]
    NoTokenSetting(&'static str),
    /// A setting asks for a login with a signed assertion.
    #[error("sasl.oauthbearer.{0} is not supported; use a client secret")]
    Assertion(&'static str),
    /// The login module of a mechanism lacks the named option.
    #[error("sasl.jaas.config for {mechanism} has no {1}", mechanism = .0.name())]
    NoOption(Mechanism, &'static str),
    /// The options of a login module are invalid, for this reason.
    #[error("{0}")]
    Options(String),
    /// A rule for the names of Kerberos principals is invalid, for this reason.
    #[error("sasl.kerberos.principal.to.local.rules: {0}")]
    KerberosRules(String),
}

impl SaslProblem {
    /// Returns the error for this problem on a listener.
    pub(crate) fn on(self, listener: &str) -> SettingsError {
        SettingsError::Sasl(listener.to_owned(), self)
    }
}
