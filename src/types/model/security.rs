//! Security protocols of listeners, and the principals of their clients.

use std::collections::BTreeSet;
use std::sync::Arc;

/// The security protocol of a listener (`SecurityProtocol`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i16)]
pub enum SecurityProtocol {
    /// Neither encryption nor authentication.
    Plaintext = 0,
    /// TLS.
    Ssl = 1,
    /// SASL authentication, without encryption.
    SaslPlaintext = 2,
    /// SASL authentication over TLS.
    SaslSsl = 3,
}

impl SecurityProtocol {
    /// Returns the protocol with this name, ignoring case.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Plaintext, Self::Ssl, Self::SaslPlaintext, Self::SaslSsl]
            .into_iter()
            .find(|p| p.name().eq_ignore_ascii_case(name))
    }

    /// Returns Kafka's name for the protocol.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
        }
    }

    /// Returns the id that stands for the protocol in broker registrations.
    pub const fn id(self) -> i16 {
        self as i16
    }

    /// Returns whether connections are encrypted.
    pub const fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Returns whether clients must authenticate with SASL.
    pub const fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

/// The groups that a signed token names for its user. ACLs know them as `Group:NAME`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserGroups {
    /// The groups whose rights the user has.
    pub names: Arc<BTreeSet<String>>,
    /// True if the token has its groups in a single string instead of a list. Commas in that string are ambiguous: they
    /// may separate groups, or may be part of one name such as `CN=a,OU=b`.
    pub are_one_text: bool,
    /// True if the token says that its groups were left out.
    pub are_left_out: bool,
}

impl UserGroups {
    /// Returns true if the user is known to be in no group.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty() && !self.are_left_out
    }

    /// Returns true if the user is in this group, or if the token is too incomplete or ambiguous to rule that out. In
    /// both cases, an ACL that denies access to the group applies to the user.
    pub fn may_include(&self, group: &str) -> bool {
        if self.are_left_out || self.names.contains(group) {
            return true;
        }
        self.are_one_text && self.names.iter().flat_map(|text| text.split(',')).any(|part| part.trim() == group)
    }
}

impl From<BTreeSet<String>> for UserGroups {
    fn from(names: BTreeSet<String>) -> Self {
        Self { names: Arc::new(names), are_one_text: false, are_left_out: false }
    }
}

/// The identity of a client (`KafkaPrincipal`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaPrincipal {
    /// The type, normally `User`. An Apache Kafka node with a custom `KafkaPrincipalBuilder` may set a different type.
    pub principal_type: String,
    /// The name.
    pub name: String,
}

impl KafkaPrincipal {
    /// Returns the principal of clients that are not authenticated, `User:ANONYMOUS`.
    pub fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// Returns the principal of a user.
    pub fn user(name: impl Into<String>) -> Self {
        Self { principal_type: "User".into(), name: name.into() }
    }

    /// Parses `Type:Name`. The type defaults to `User`.
    pub fn parse(text: &str) -> Self {
        let (principal_type, name) = text.split_once(':').unwrap_or(("User", text));
        Self { principal_type: principal_type.into(), name: name.into() }
    }
}

impl std::fmt::Display for KafkaPrincipal {
    /// Writes `Type:Name`, as in ACLs.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.principal_type, self.name)
    }
}
