//! Kerberos logins: the SASL mechanism GSSAPI (RFC 4752), for both server and client.
//!
//! - [`SaslServer`] evaluates the tokens of a client, and returns its principal.
//! - [`SaslClient`] produces the tokens with which this node authenticates to another node.
//!
//! MIT's C library handles the tickets. It reads `krb5.conf` and the keytab and contacts the KDC, so any call may
//! block. Without the feature `gssapi` every login fails: see [`IS_SUPPORTED`].

#[cfg(feature = "gssapi")]
mod context;
#[cfg(not(feature = "gssapi"))]
#[path = "no_context.rs"]
mod context;
#[cfg(feature = "gssapi")]
mod credential;
mod sasl;

use host::task::blocking;
use security::KerberosLogin;

pub use context::default_realm;
pub use sasl::{Evaluation, SaslClient, SaslServer};

/// True if this program was built with the feature `gssapi`.
pub const IS_SUPPORTED: bool = cfg!(feature = "gssapi");

/// Checks that the keytab contains a key for this node's principal.
///
/// # Errors
/// The key is missing, or the keytab cannot be read.
pub async fn check_keytab(login: &KerberosLogin) -> Result<(), KerberosError> {
    let login = login.clone();
    let checked = blocking(move || context::Context::accept(&login).map(drop)).await;
    checked.map_err(|error| KerberosError(error.to_string()))?
}

/// The reason a login failed. Never send it to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct KerberosError(String);
